"""The state of a LUN once the paths that a maintenance explains are left out."""

import pytest

from agent.cluster.diagnosis.outages import Explanation, Outages
from store.codes.finding import Subject, finding
from store.codes.maps import PATH_FAILED
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import CellState, EffectiveCell, RollUp, Row


@pytest.mark.parametrize(
    ("other", "counted", "expected"),
    [
        ("healthy", ["n1", "n2"], "healthy"),
        ("unknown", ["n1", "n2"], "unknown"),
        ("pending", ["n1", "n2"], "pending"),
        ("unknown", ["n1"], "healthy"),
    ],
)
def test_a_maintenance_does_not_hide_a_node_whose_state_is_unknown(other, counted, expected):
    outages = Outages(explained={"n1": {"a": Explanation({}, True, frozenset({PATH_FAILED}))}}, maintenance=["CT0"])
    states = {"n1": "degraded", "n2": other}
    cells = {node: EffectiveCell(CellState(state), (), Cell(MULTIPATH_MAP, "a", state, (), {})) for node, state in states.items()}
    row = Row(MULTIPATH_MAP, "a", RollUp.DEGRADED, cells, (finding(PATH_FAILED, about=Subject.LUN, ids=["a"], nodes=["n1"]),))
    assert outages.without_planned({MULTIPATH_MAP: {"a": row}}, counted)[MULTIPATH_MAP]["a"].state == expected
