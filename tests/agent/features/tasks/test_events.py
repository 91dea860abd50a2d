"""Events of tasks: each result is logged once, also across a restart of the agent."""

from typing import Any

import msgspec
import pytest

from agent.cluster.events.log import EventLog
from agent.cluster.events.producer import EventProducer
from agent.features.tasks.edits import cancel_task, create_task
from agent.features.tasks.events import TASK_KINDS, TaskEvents
from apply.cells.tasks import TASK_PROGRESS, TaskProgress
from apply.tasks.task import Operation, Task
from store.health.cells import Cell
from store.replica.feature_level import LEVEL_KEY, TASKS_LEVEL, level_value
from tests.agent.cluster.events.recorder import A, EventRecorder, Journal

pytestmark = pytest.mark.anyio

TASK = Task(id="0a1b2c3d", operation=Operation.RESIZE, nodes=("n1",), wwid=A, name="vm-01")


@pytest.fixture
async def recorder(memory_cluster: Any) -> EventRecorder:
    """The events of a node on which `TASK` was just created."""
    node = memory_cluster("n1")["n1"]
    await node.writer.record({LEVEL_KEY: level_value(TASKS_LEVEL)}, reason="")
    recorder = EventRecorder(node)
    await create_task(node.view, node.writer, TASK, reason="more space")
    return recorder


def summary(recorder: EventRecorder) -> list[str]:
    return [f"{event['kind']} {event.get('state', '')}".strip() for event in recorder.of(*TASK_KINDS)]


def report(recorder: EventRecorder, state: str, **progress: Any) -> list[str]:
    """Publish the node's progress, and return a summary of the new events."""
    recorder.node.runner.observe([Cell(TASK_PROGRESS, TASK.id, state, (), msgspec.to_builtins(TaskProgress(**progress)))])
    return summary(recorder)


def restart(recorder: EventRecorder, *, keeps_log: bool) -> EventRecorder:
    """Replace the producer. As in a new process, the node has not reported its progress yet."""
    node = recorder.node
    node.runner.observe([])
    restarted = EventRecorder(node)
    restarted.events = recorder.events if keeps_log else EventLog(Journal())
    restarted.producer = EventProducer(node.engine, node.view, restarted.events, node.members.status_of, [TaskEvents(node.view)])
    restarted.producer.on_start()
    restarted.new_events()
    return restarted


async def test_creation_waiting_and_the_result_are_each_logged_once(recorder: EventRecorder) -> None:
    [created] = recorder.of(*TASK_KINDS)
    assert created["message"] == "task 0a1b2c3d (resize vm-01) was created by n1: more space"
    assert (created["task"], created["operation"], created["wwid"], created["name"]) == (TASK.id, "resize", A, "vm-01")
    assert report(recorder, "running", step="rescan") == []
    assert report(recorder, "waiting", code="a", message="sdb is down") == ["task-step waiting"]
    assert report(recorder, "waiting", code="a", message="sdb is down", age_seconds=3600) == []
    assert report(recorder, "running") == report(recorder, "waiting", code="a") == []
    assert report(recorder, "waiting", code="b") == ["task-step waiting"]
    assert report(recorder, "done") == ["task-step done", "task-finished done"]
    assert report(recorder, "done", finished=["n1"]) == []


async def test_a_failure_is_logged_with_the_message_of_the_node(recorder: EventRecorder) -> None:
    recorder.new_events()
    recorder.node.runner.observe([Cell(TASK_PROGRESS, TASK.id, "failed", (), {"code": "a", "message": "the LUN has shrunk"})])
    step, finished = recorder.of(*TASK_KINDS)
    assert step["message"] == "task 0a1b2c3d (resize vm-01): n1 has failed: the LUN has shrunk"
    assert (step["node"], step["code"], step["detail"], finished["state"]) == ("n1", "a", "the LUN has shrunk", "failed")


async def test_a_cancellation_is_logged_and_the_cleanup_is_not(recorder: EventRecorder) -> None:
    node = recorder.node
    assert summary(recorder) == ["task-created"]
    await cancel_task(node.view, node.writer, TASK.id)
    assert summary(recorder) == ["task-finished cancelled"]
    assert report(recorder, "skipped") == ["task-step skipped"]
    await node.writer.record({f"task/{TASK.id}": None}, reason="")
    assert summary(recorder) == []


@pytest.mark.parametrize("keeps_log", [True, False])
async def test_a_restart_repeats_no_event_and_later_results_are_logged(recorder: EventRecorder, keeps_log: bool) -> None:
    assert report(recorder, "waiting", code="a") == ["task-created", "task-step waiting"]
    recorder = restart(recorder, keeps_log=keeps_log)
    assert report(recorder, "waiting", code="a") == []
    assert report(recorder, "done") == ["task-step done", "task-finished done"]
    assert report(restart(recorder, keeps_log=keeps_log), "done") == []


async def test_a_result_that_is_first_reported_after_a_restart_is_logged(recorder: EventRecorder) -> None:
    assert report(recorder, "running") == ["task-created"]
    assert report(restart(recorder, keeps_log=True), "done") == ["task-step done", "task-finished done"]
