"""A node does not take up a task again after the task has disappeared, or after a peer has revealed a restore."""

from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.bootstrap import init_cluster
from agent.features.tasks.edits import create_task
from apply.cells.tasks import StepState
from apply.tasks.entry import creation_changes
from apply.tasks.task import Operation, Task
from scripts.cluster.nodes import wait_for
from tests.support.nodes import LiveNode, make_settings

WWID = "360014050000000100004000800000000"
TASK = Task(id="0123abcd", operation=Operation.RESCAN, nodes=("n1",))


@pytest.fixture
def settings(tmp_path: Path) -> Any:
    settings = make_settings(tmp_path)
    init_cluster(settings, "n1", "san")
    return settings


def result(live: Any) -> tuple[StepState, str]:
    store = live.node.host.tasks._store
    wait_for("the task has a result", lambda: TASK.id in store.tasks and store.tasks[TASK.id].state.final)
    return store.tasks[TASK.id].state, store.tasks[TASK.id].progress.code


def test_a_task_that_returns_after_its_deletion_does_not_run_again(settings: Any) -> None:
    with LiveNode(settings, luns=(WWID,)) as live:
        live.run(live.node.host.tasks.created(TASK.id))
        live.run(create_task(live.node.view, live.node.writer, TASK))
        assert result(live) == (StepState.DONE, "")
        live.run(live.node.writer.record(dict.fromkeys(creation_changes(TASK))))
        wait_for("the record is deleted", lambda: not live.node.host.tasks._store.tasks)
    with LiveNode(settings, luns=(WWID,)) as live:
        live.run(live.node.writer.record(creation_changes(TASK)))
        assert result(live) == (StepState.SKIPPED, "task-removed")


def test_a_restore_that_a_peer_reveals_ends_the_open_tasks(settings: Any) -> None:
    with LiveNode(settings, luns=(WWID,)) as live:
        live.run(live.node.writer.record(creation_changes(TASK)))  # its age is unknown, so it stays open
        live.call(lambda: live.node.runner.engine._replication.author.mark_restored("n2 has seen a newer state of this node"))
        assert result(live) == (StepState.SKIPPED, "task-restored")
