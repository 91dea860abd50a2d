"""Accepting lost namespaces, which needs a current report of the subsystem."""

from types import SimpleNamespace

import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.edits.accept.namespaces import NamespaceLosses, accept_namespaces, namespace_losses
from store.errors import UsageError
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import Freshness

NQN = "nqn.2001-05.com.example:a"


def view():
    def subsystem(*lost):
        return Cell(NVME_SUBSYSTEM, NQN, "degraded", (), {"lost_namespaces": [{"nsid": 1, "wwid": wwid} for wwid in lost]})

    cells = {"losing": [subsystem("eui.1")], "complete": [subsystem()], "silent": [subsystem("eui.1")], "starting": []}
    return SimpleNamespace(
        matrix=SimpleNamespace(rows=lambda _: {NQN: SimpleNamespace(nodes=cells)}),
        freshness_by_node=lambda: dict.fromkeys(cells, Freshness.FRESH) | {"silent": Freshness.OFFLINE},
        cell=GivenCells(cells).cell,
    )


def test_only_the_losses_in_current_reports_count():
    assert namespace_losses(view(), NQN, None) == {"losing": NamespaceLosses(["eui.1"], 0)}


@pytest.mark.parametrize(("node", "code"), [("silent", "cell-unknown"), ("starting", "cell-unknown"), ("other", "not-found")])
def test_a_named_node_needs_a_current_report(node, code):
    with pytest.raises(UsageError) as caught:
        namespace_losses(view(), NQN, ["losing", node])
    assert caught.value.code == code


@pytest.mark.anyio
async def test_nothing_is_written_without_losses(memory_cluster):
    node = memory_cluster("n1")["n1"]
    assert await accept_namespaces(node.writer, NQN, {}, by="n1", reason="", expires_seconds=None, dry_run=False) is None
    assert not node.log.edits
