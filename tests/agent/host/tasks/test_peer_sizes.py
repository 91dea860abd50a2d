"""The nodes for which `pvresize` on a namespace waits."""

from types import SimpleNamespace

import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.host.tasks.peer_sizes import nodes_without_namespace_size
from apply.cells.nvme_subsystem import ListedNamespace, SubsystemDetail
from apply.cells.tasks import TASK_PROGRESS, TaskProgress
from apply.tasks.task import Operation, Task
from store.health.cells import NODE_FACTS, NVME_SUBSYSTEM, Cell

TASK = Task(id="0123abcd", operation=Operation.RESIZE, nodes=("n1", "n2"), wwid="eui.01", namespaces=True)
OLD, NEW = 512, 1024
FACTS = Cell(NODE_FACTS, "node", "healthy", (), {})


def device(size, wwid=TASK.wwid, count=1):
    detail = SubsystemDetail(namespaces=[ListedNamespace(1, wwid, size, "healthy")], namespace_count=count)
    return Cell(NVME_SUBSYSTEM, "nqn.a", "healthy", (), detail.to_plain())


def progress(state, **fields):
    return Cell(TASK_PROGRESS, TASK.id, state, (), TaskProgress(**fields).to_plain())


@pytest.mark.parametrize(
    ("is_fresh", "cells", "waits"),
    [
        (True, [device(NEW), progress("done", size_bytes=NEW)], False),
        (True, [progress("done")], False),
        (True, [device(NEW)], True),
        (True, [device(NEW), progress("waiting")], True),
        (True, [device(NEW), progress("done", size_bytes=OLD)], True),
        (True, [device(OLD), progress("done", size_bytes=NEW)], True),
        (False, [FACTS, device(NEW), progress("done", size_bytes=NEW)], True),
        (False, [FACTS, device(OLD, "eui.02")], False),
        (False, [FACTS, device(OLD, "eui.02", count=2)], True),
        (False, [], True),
    ],
)
def test_a_peer_must_have_verified_the_size_or_lack_the_namespace(is_fresh, cells, waits):
    view = GivenCells({"n2": cells})
    view.own_name = "n1"
    view.config = SimpleNamespace(members=frozenset(TASK.nodes))
    view.fresh_nodes = lambda: ["n1", "n2"] if is_fresh else ["n1"]
    assert bool(nodes_without_namespace_size(view, TASK, NEW)) == waits
