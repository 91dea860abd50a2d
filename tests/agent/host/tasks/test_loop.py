"""The task loop on in-memory nodes, with operations that the tests supply."""

import asyncio
from typing import Any

import msgspec
import pytest

from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, maintenance_value
from agent.host.tasks import inspections, passes
from agent.host.tasks.peer_sizes import nodes_without_size
from apply.cells.direct_disks import DirectDisk, direct_disk_cells
from apply.cells.tasks import INSPECTIONS_CELL, TASK_PROGRESS, InspectionRequest, Inspections, LunInspection, StepState, TaskProgress
from apply.multipathd.client import DaemonStopped
from apply.tasks.context import Outcome, TaskContext
from apply.tasks.entry import task_options
from apply.tasks.task import Operation
from store.codes.host import WRITE_FAILED
from store.errors import UnavailableError, UsageError
from store.health.cells import MULTIPATH_MAP, Cell
from store.replica.feature_level import TASKS_LEVEL
from tests.agent.host.tasks.harness import DONE, FACTS, LUN_A, LUN_B, WAITING, Disk, StartCluster, returning
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


async def test_each_node_runs_a_task_once_even_across_a_restart(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    assert n1.state.tasks.cells == ()
    first = await n1.create()
    assert (await n2.reports(first, "done")).age_seconds == 3600
    await n2.start()
    second = await n1.create()
    for agent in (n1, n2):
        await agent.reports(second, "done")
        assert agent.passes == [first, second]


async def test_an_interrupted_pass_is_repeated_with_its_journal(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")

    async def operation(context: TaskContext) -> Outcome:
        if not context.journal.data:
            await context.journal.save(b"paths")
            context.report("remove map")
            await asyncio.Event().wait()
        return Outcome(StepState.DONE, TaskProgress(message=context.journal.data.decode()))

    n1.operation = operation
    task_id = await n1.create(Operation.RETIRE)
    await until("the step is shown", lambda: [cell.detail["step"] for cell in n1.state.tasks.cells] == ["remove map"])
    await n1.start()
    assert n1.state.tasks.retiring == {LUN_A}, "the first poll must know of the retirement"
    assert [task.id for task in await n1.tasks.open_retirements(n1.node.view.config)] == [task_id]
    assert (await n1.reports(task_id, "done")).message == "paths"
    assert n1.state.tasks.retired == {LUN_A} and n1.state.apply.is_set() and not await n1.tasks.open_retirements(n1.node.view.config)


@pytest.mark.parametrize(
    ("error", "state", "code"),
    [
        (KeyError("x"), "failed", "internal"),
        (UnavailableError("cannot write /etc/\udcff", code=WRITE_FAILED), "failed", "write-failed"),
        (DaemonStopped("multipathd is stopped"), "waiting", "daemon-down"),
        (None, "failed", "task-timeout"),
    ],
    ids=["bug", "error", "multipathd stopped", "hangs"],
)
async def test_a_broken_pass_ends_in_a_named_state_and_releases_the_lock(
    cluster: StartCluster, monkeypatch: pytest.MonkeyPatch, error: Exception | None, state: str, code: str
) -> None:
    [n1] = await cluster("n1")

    async def operation(context: TaskContext) -> Outcome:
        async with context.exclusive():
            context.report("resize map")
            if error is None:
                await asyncio.Event().wait()
            raise error or AssertionError

    with monkeypatch.context() as patch:
        patch.setattr(passes, "PASS_SECONDS", 0.05 if error is None else 300.0)
        n1.operation = operation
        task_id = await n1.create()
        progress = await n1.reports(task_id, state, code)
    assert progress.hint and (state == "waiting" or progress.step == "resize map")
    n1.operation = returning(DONE)
    await n1.reports(await n1.create(), "done")
    await n1.reports(task_id, *(("done",) if state == "waiting" else (state, code)))
    assert not n1.state.lock.locked()


async def test_the_passes_of_one_lun_run_in_order_and_a_waiting_task_delays_no_other(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    release = asyncio.Event()

    async def operation(context: TaskContext) -> Outcome:
        if context.task.wwid == LUN_A and context.task.operation is Operation.RESIZE:
            await release.wait()
            return WAITING
        return DONE

    n1.operation = operation
    resize, dead, rescan = await n1.create(), await n1.create(Operation.RETIRE_DEAD), await n1.create(Operation.RESCAN, "")
    other = await n1.create(wwid=LUN_B)
    await n1.reports(other, "done")
    assert n1.passes == [resize, other] and n1.state.tasks.rescanning == {LUN_A}
    release.set()
    await n1.reports(rescan, "done")
    assert [task_id for task_id in n1.passes if task_id != resize] == [other, dead, rescan]
    await n1.reports(resize, "waiting")


async def test_a_cancellation_lets_the_steps_under_the_lock_finish_and_prevents_the_next(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    release, steps = asyncio.Event(), list[str]()

    async def operation(context: TaskContext) -> Outcome:
        async with context.exclusive():
            context.report("end queueing")
            steps.append("begun")
            await release.wait()
            steps.append("completed")
        async with context.exclusive():
            steps.append("next")
        return DONE

    n1.operation = operation
    task_id = await n1.create(Operation.RETIRE_DEAD)
    await until("the pass holds the lock", lambda: steps)
    await n1.cancel(task_id)
    release.set()
    progress = await n1.reports(task_id, "skipped", "task-cancelled")
    assert steps == ["begun", "completed"] and not n1.state.tasks.retired
    assert "queueing may still be off" in progress.notes[0] and f"`pathmesh lun retire {LUN_A} --dead`" in progress.hint


async def test_a_node_that_has_not_caught_up_or_is_purging_waits_and_then_checks_again(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    n1.caught_up = False
    cancelled, added, kept = await n1.create(), await n1.create(Operation.RETIRE, LUN_B), await n1.create()
    await n1.reports(kept, "pending", "task-catching-up")
    n1.caught_up = n1.state.purging = True
    await n1.reports(kept, "pending", "left")
    await n1.cancel(cancelled)
    await n1.node.writer.record({f"wwid/{LUN_B}": {}})
    n1.state.purging = False
    assert not (await n1.reports(cancelled, "skipped", "task-cancelled")).notes
    await n1.reports(added, "skipped", "task-lun-added")
    await n1.reports(kept, "done")
    assert n1.passes == [kept] and not n1.state.tasks.retiring


async def test_a_lun_that_a_storage_has_come_to_need_is_not_retired(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    n1.caught_up = False
    task_id = await n1.create(Operation.RETIRE)
    await n1.node.writer.record({"storage/vm": {"type": "multipath", "wwids": LUN_A}})
    n1.caught_up = True
    assert "the storage vm" in (await n1.reports(task_id, "skipped", "task-lun-needed")).message and not n1.passes


async def test_a_task_that_is_created_while_the_agent_stops_runs_after_the_restart(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    await n1.stop()
    task_id = await n1.create()
    await n1.start()
    await n1.reports(task_id, "done")


async def test_a_task_of_unknown_age_does_not_run(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    assert (await n1.reports(await n1.create(author_knows_age=False), "pending", "task-age-unknown")).age_seconds is None
    assert not n1.passes


async def test_a_task_runs_although_the_only_peer_has_become_unreachable(cluster: StartCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    n1, n2 = await cluster("n1", "n2")
    await until("the loop has seen the peer's report", lambda: not n1.node.published)
    await n2.stop()
    monkeypatch.setattr(n1.node.view, "fresh_nodes", lambda: ["n1"])
    await n1.reports(await n1.create(), "done")
    answers = await n1.tasks.inspect_everywhere(LUN_A, 30)
    assert answers == {"n1": LunInspection(complete=True, map_name=f"n1:{LUN_A}"), "n2": "it is unreachable"}


async def test_a_node_that_has_lost_its_journal_does_not_repeat_a_task(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    task_id = await n1.create()
    await until(
        "n2 knows that n1 has seen it finish",
        lambda: (cell := n2.node.view.cell("n1", TASK_PROGRESS, task_id)) and "n2" in cell.read(TaskProgress).finished,
    )
    n2.disk = Disk()
    await n2.start()
    await n2.reports(task_id, "done", "task-done-before-restore")
    assert n2.passes == [task_id]


async def test_a_restored_node_runs_only_tasks_that_are_newer_than_its_restore(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    n1.caught_up = False
    old = await n1.create()
    await n1.reports(old, "pending", "task-catching-up")
    await n1.start(restored=True)
    n1.caught_up = True
    new = await n1.create()
    await n1.reports(old, "skipped", "task-restored")
    await n1.reports(new, "done")
    assert n1.passes == [new]


async def test_a_result_is_reported_only_once_it_is_stored(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")

    async def fill_disk(_: TaskContext) -> Outcome:
        n1.disk.full, n1.operation = True, returning(DONE)
        return DONE

    n1.operation = fill_disk
    task_id = await n1.create()
    assert "the disk is full" in (await n1.reports(task_id, "waiting", "task-journal")).message
    n1.disk.full = False
    await n1.reports(task_id, "done")


async def test_a_deleted_task_leaves_no_cell_and_does_not_run_if_it_comes_back(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    n1.operation = returning(WAITING)
    task_id = await n1.create()
    await n1.reports(task_id, "waiting")
    options = task_options(n1.node.view.config.tasks[task_id].task)
    await n1.node.writer.record({f"task/{task_id}": None})
    await until("the record is gone", lambda: not n1.state.tasks.cells and not n1.tasks._store.tasks)
    assert task_id not in await n1.disk.load("tasks")
    await n1.start()
    await n1.node.writer.record({f"task/{task_id}": options})
    await n1.reports(task_id, "skipped", "task-removed")


async def test_a_resize_excuses_the_other_nodes_until_they_have_reported(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    n2.caught_up, n2.operation = False, returning(WAITING)
    await n1.reports(await n1.create(), "done")
    assert n1.state.tasks.resizing == {LUN_A}
    n2.caught_up = True
    await until("the wait of n2 is a problem", lambda: not n1.state.tasks.resizing)


async def test_every_node_that_has_or_expects_a_lun_must_report_the_size(cluster: StartCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    n1, *others = await cluster(*(f"n{number}" for number in range(1, 9)))
    view = n1.node.view

    def a_map(state: str, size: int) -> list[Cell]:
        return [Cell(MULTIPATH_MAP, LUN_A, state, (), {"size_bytes": size})]

    direct = direct_disk_cells([DirectDisk(LUN_A, "sda")], 0.0)
    reports = [a_map("healthy", 2048), a_map("unexpected", 1024), a_map("missing", 2048), a_map("unknown", 2048), direct, [], []]
    for agent, cells in zip(others, reports, strict=True):
        agent.cells = [FACTS, *cells, Cell("test", "reported", "healthy")]
    await n1.node.writer.record({f"wwid/{LUN_A}": {"nodes": "n1,n7"}, MAINTENANCE_PREFIX + "n3": maintenance_value("", 0, 2**33)})
    await until("all have reported", lambda: all(view.cell(agent.node.name, "test", "reported") for agent in others), 30)
    monkeypatch.setattr(view, "fresh_nodes", view.node_names)
    assert nodes_without_size(view, LUN_A, 2048) == {
        "n3": "its map has 1 KiB",
        "n4": "it has no map of the LUN",
        "n5": "the size of its map is unknown",
        "n6": "it uses the LUN without a map",
        "n7": "it has no map of the LUN",
    }
    monkeypatch.setattr(view, "fresh_nodes", lambda: ["n1"])
    assert nodes_without_size(view, LUN_A, 2048) == {f"n{number}": "it is unreachable" for number in range(2, 8)}


async def test_an_inspection_is_answered_anew_each_time_and_leaves_no_trace(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    clock = dict(n1.node.view.config.clock)
    for _ in range(2):
        answers: Any = await n1.tasks.inspect_everywhere(LUN_A, 30)
        assert {node: answer.map_name for node, answer in answers.items()} == {"n1": f"n1:{LUN_A}", "n2": f"n2:{LUN_A}"}
    await until("the cells are withdrawn", lambda: not n1.state.tasks.cells and not n2.state.tasks.cells)
    assert n2.inspected == [LUN_A, LUN_A] and n1.node.view.config.clock == clock


async def test_a_failed_or_late_inspection_permits_nothing(cluster: StartCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    n1, n2 = await cluster("n1", "n2")

    async def broken(_: str) -> LunInspection:
        raise KeyError

    async def huge(_: str) -> LunInspection:
        return LunInspection(complete=True, users=["x" * 100] * 1000)

    monkeypatch.setattr(n1.tasks._host, "inspect", broken)
    monkeypatch.setattr(n2.tasks._host, "inspect", huge)
    answers: Any = await n1.tasks.inspect_everywhere(LUN_A, 30)
    assert [(answer.complete, list(answer.unknown)) for answer in answers.values()] == [
        (False, ["internal error: KeyError"]),
        (False, ["the answer is too large to be sent"]),
    ]
    await n2.stop()
    assert (await n1.tasks.inspect_everywhere(LUN_A, 0.05))["n2"] == "it did not answer within 0.05 s"


async def test_only_a_few_valid_requests_of_a_peer_are_served(cluster: StartCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inspections, "PAUSE_SECONDS", 0.0)
    n1, n2 = await cluster("n1", "n2")
    requests = [InspectionRequest(number, LUN_A if number > 1 else "../x") for number in range(1, 100)]
    n1.cells = [FACTS, Cell(*INSPECTIONS_CELL, "healthy", (), msgspec.to_builtins(Inspections(requests)))]

    def answers() -> list[Any]:
        cell = n1.node.view.cell("n2", *INSPECTIONS_CELL)
        return list(cell.read(Inspections).answers) if cell else []

    await until("the requests are answered", lambda: len(answers()) >= inspections.MAX_REQUESTS)
    assert [answer.result.complete for answer in answers()] == [False, True, True, True] and n2.inspected == [LUN_A] * 3


async def test_an_inspection_requires_the_feature_level(cluster: StartCluster) -> None:
    [n1] = await cluster("n1", level=TASKS_LEVEL - 1)
    with pytest.raises(UsageError, match="feature level"):
        await n1.tasks.inspect_everywhere(LUN_A, 30)


@pytest.mark.parametrize("level", [TASKS_LEVEL - 1, TASKS_LEVEL])
async def test_a_write_inspects_this_host_and_asks_the_peers_if_the_level_allows_it(cluster: StartCluster, level: int) -> None:
    n1, n2 = await cluster("n1", "n2", level=level)
    answers: Any = await n1.tasks.inspect_before_write(LUN_A)
    assert (answers["n1"].map_name, n2.inspected) == (f"n1:{LUN_A}", [LUN_A] if level == TASKS_LEVEL else [])
    assert answers["n2"].complete and (answers["n2"].disk_users is None) == (level == TASKS_LEVEL)


async def test_many_writes_at_once_do_not_exhaust_the_requests(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    await asyncio.gather(*(n1.tasks.inspect_before_write(LUN_A) for _ in range(inspections.MAX_REQUESTS + 1)))
    assert len(n1.inspected) == inspections.MAX_REQUESTS + 1
