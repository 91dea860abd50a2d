"""The proof that a task is recent, between task loops whose clocks the tests move."""

import pytest

from agent.cluster.view.expiry.timers import ClockReading, read_clocks
from agent.host.tasks.journal import TaskRecord
from agent.host.tasks.recency import answered_age, is_recent, with_age_exchange
from apply.cells.tasks import StepState, TaskProgress
from apply.tasks.context import Outcome, TaskContext
from tests.agent.host.tasks.harness import StartCluster, TaskAgent

pytestmark = pytest.mark.anyio

SEEN = ClockReading("boot", 100.0, 5000.0)


async def report_recency(context: TaskContext) -> Outcome:
    return Outcome(StepState.WAITING, TaskProgress(code=str(context.is_recent())))


def set_ahead(agent: TaskAgent, seconds: float) -> None:
    def clocks() -> ClockReading:
        now = read_clocks()
        return ClockReading(now.boot, now.steady + seconds, now.wall + seconds)

    agent.clocks = clocks


async def test_a_task_is_recent_on_every_node_for_ten_minutes_across_restarts(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    n1.operation = n2.operation = report_recency
    await n2.stop()
    task_id = await n1.create(pvresize_node="n2")
    set_ahead(n1, 400)
    for agent in (n1, n2):
        await agent.start()
        await agent.reports(task_id, "waiting", "True")
    for agent, seconds in ((n2, 200), (n1, 600)):
        set_ahead(agent, seconds)
        await agent.start()
        await agent.reports(task_id, "waiting", "False")


async def test_an_author_that_does_not_answer_proves_nothing(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    n2.operation = report_recency
    task_id = await n1.create(author_knows_age=False, pvresize_node="n2")
    await n1.tasks._store.update(task_id, created_at=n1.tasks._store.now())  # the record of an older version
    await n2.reports(task_id, "waiting", "None")
    set_ahead(n2, 600)
    await n2.start()
    await n2.reports(task_id, "waiting", "False")


@pytest.mark.parametrize(
    "now",
    [ClockReading("next", 101.0, 5001.0), ClockReading("boot", 101.0, 5600.0), ClockReading("boot", 700.0, 0.0)],
    ids=["reboot", "paused machine", "date set back"],
)
def test_either_clock_or_a_reboot_ends_the_proof(now: ClockReading) -> None:
    assert is_recent(TaskRecord(seen=SEEN, age_when_seen=0), now) is False


def test_an_answer_counts_only_for_the_request_that_preceded_it() -> None:
    early, late = TaskRecord(seen=SEEN), TaskRecord(seen=ClockReading("boot", 900.0, 5800.0))
    request = with_age_exchange(TaskProgress(), early, SEEN, ()).age_request
    answer = with_age_exchange(TaskProgress(), TaskRecord(seen=SEEN, age_when_seen=0), SEEN, [request])
    assert (answered_age(early, answer), answered_age(late, answer)) == (1, None)
