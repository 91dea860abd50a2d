"""Retirements on task loops that are cut off or lose their journals."""

from types import SimpleNamespace
from typing import Any

import pytest

from agent.api.operations.tasks.existing import _unreached_nodes
from agent.features.tasks.report import task_report
from agent.features.tasks.summary import RETIRED_EVERYWHERE
from agent.host.tasks import rules
from apply.cells.tasks import TASK_PROGRESS, TaskProgress
from apply.tasks import entry
from apply.tasks.task import Operation
from tests.agent.host.tasks.harness import DONE, FACTS, LUN_A, LUN_B, WAITING, Disk, StartCluster, TaskAgent, returning
from tests.support.waiting import until

pytestmark = pytest.mark.anyio


def report_of(name: str, viewer: TaskAgent, task_id: str) -> TaskProgress:
    cell = viewer.node.view.cell(name, TASK_PROGRESS, task_id)
    return cell.read(TaskProgress) if cell else TaskProgress()


async def test_a_node_that_is_cut_off_retires_only_if_all_peers_are_excused(cluster: StartCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rules, "RECONNECT_SECONDS", 0)
    n1, *_ = await cluster("n1", "n2", "n3")
    n1.operation = returning(WAITING)
    task_id = await n1.create(Operation.RETIRE, ignored_nodes=("n2",))
    await n1.reports(task_id, "waiting")
    with monkeypatch.context() as partition:
        partition.setattr(n1.node.view, "fresh_nodes", lambda: ["n1"])
        await n1.reports(task_id, "pending", "task-cut-off")
        n1.operation = returning(DONE)
        await n1.reports(await n1.create(Operation.RETIRE_DEAD, LUN_B, ignored_nodes=("n2", "n3")), "done")
        await n1.reports(task_id, "pending", "task-cut-off")
    await n1.reports(task_id, "done")


async def test_a_node_that_has_the_cancellation_counts_as_reached_before_it_reports(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    await n2.stop()
    task_id = await n1.create()
    await n1.cancel(task_id)
    node: Any = SimpleNamespace(view=n1.node.view, runner=SimpleNamespace(engine=n1.node.engine))
    await until("n2 has confirmed", lambda: n2.node.tick() or not _unreached_nodes(node, task_id))


async def test_a_lun_that_was_added_again_is_remembered_through_compaction_and_restores(
    cluster: StartCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    n1, n2 = await cluster("n1", "n2")
    task_id = await n1.create(Operation.RETIRE)
    await until("all are done", lambda: task_report(n1.node.view, task_id)["message"] == RETIRED_EVERYWHERE)
    await n1.node.writer.record({f"wwid/{LUN_A}": {}})
    await until("n2 knows", lambda: report_of("n2", n1, task_id).lun_added_again)
    monkeypatch.setattr(entry, "_is_added_again", lambda *_: False)  # as after the next deletion was compacted
    await n1.node.writer.record({f"wwid/{LUN_A}": None})
    for restored, peer in ((n1, n2), (n2, n1)):
        await until("each remembers the other's success", lambda: report_of("n1", n2, task_id).done and report_of("n2", n1, task_id).done)
        restored.disk = Disk()
        await restored.start(restored=True)
        assert (await restored.reports(task_id, "done", "task-done-before-restore")).lun_added_again
        assert restored.passes == [task_id] and not restored.state.tasks.retired
        report = task_report(peer.node.view, task_id)
        assert "The LUN was added again" in report["message"] and report["hint"].startswith("Do not unmap")


async def test_a_node_stays_done_while_it_reports_something_else(cluster: StartCluster) -> None:
    n1, n2 = await cluster("n1", "n2")
    task_id = await n1.create(Operation.RETIRE)
    await until("n1 has seen n2 succeed", lambda: report_of("n1", n1, task_id).done)
    await n2.stop()
    n2.node.runner.observe([FACTS])
    await until("the result is withdrawn", lambda: n2.node.tick() or n1.node.view.cell("n2", TASK_PROGRESS, task_id) is None)
    assert task_report(n1.node.view, task_id)["nodes"][1]["state"] == "done"


async def test_restored_nodes_alone_do_not_advise_to_unmap(cluster: StartCluster) -> None:
    [n1] = await cluster("n1")
    task_id = await n1.create(Operation.RETIRE)
    await n1.reports(task_id, "done")
    await n1.start(restored=True)
    await until("the advice is withdrawn", lambda: task_report(n1.node.view, task_id)["hint"].startswith("Do not unmap"))
    assert task_report(n1.node.view, task_id)["state"] == "done"
