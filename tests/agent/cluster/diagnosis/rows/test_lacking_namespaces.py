"""The comparison of the namespaces that the nodes of a subsystem have."""

import pytest

from agent.cluster.diagnosis.rows.nvme import diagnose_subsystem, lacking_namespaces
from apply.cells.nvme_subsystem import SubsystemDetail
from store.health.cells import NVME_SUBSYSTEM, Cell
from store.health.matrix import CellState, EffectiveCell, Expectation

LACKS = ("namespace-not-visible",)


def node(*wwids, state="healthy", **detail):
    detail = {"paths": {"usable": 2}, "namespaces": [{"wwid": wwid} for wwid in wwids], "namespace_count": len(wwids)} | detail
    return EffectiveCell(CellState(state), (), Cell(NVME_SUBSYSTEM, "nqn.a", state, (), detail))


@pytest.mark.parametrize(
    ("peer", "own", "state", "reasons"),
    [
        (node("a", "b"), node(), "absent", LACKS),
        (node("a", "b"), node("a"), "healthy", LACKS),
        (node("a", "b"), node("a", "b"), "healthy", ()),
        (node(), node(), "healthy", ()),
        (node("a", state="unknown"), node(), "healthy", ()),
        (node("a"), node(state="degraded"), "degraded", ()),
        (node("a", "b"), node("a", namespace_count=65), "healthy", ()),
        (node("a", "b"), node("a", lost_namespaces=[{"wwid": "b"}]), "healthy", ()),
        (node("a"), node(paths={"usable": 0}), "healthy", ()),
        (node("a"), node(state="pending"), "pending", ()),
        (node(""), node(), "healthy", ()),
        (node("a"), node(namespaces=None), "healthy", ()),
    ],
)
def test_a_node_lacks_a_namespace_only_if_both_lists_prove_it(peer, own, state, reasons):
    diagnosis = diagnose_subsystem("nqn.a", {"n1": peer, "n2": own}, Expectation(), ())
    assert (diagnosis.nodes["n2"].state, diagnosis.nodes["n2"].reasons, diagnosis.findings) == (state, reasons, ())


@pytest.mark.parametrize(("state", "expected"), [("healthy", {"n2": {"a"}}), ("pending", {})])
def test_a_node_that_is_starting_lacks_nothing_yet(state, expected):
    cells = {"n1": node("a"), "n2": node(state=state)}
    assert lacking_namespaces(cells, {name: cell.cell.read(SubsystemDetail) for name, cell in cells.items()}) == expected
