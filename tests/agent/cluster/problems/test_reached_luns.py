"""No step offers to remove a LUN that another node reaches, and a reason replaces the general steps of the symptoms. Time is virtual."""

import json
from types import SimpleNamespace

import pytest

from agent.cluster.diagnosis.grouped.reason_choice import without_guesses
from agent.cluster.diagnosis.reached_luns import without_removal
from apply.cells.multipath_map import no_paths
from store.codes.finding import Subject, finding
from store.codes.host import WAITING_IO
from store.codes.maps import ALL_PATHS_FAILED, IO_HANGS, NO_PATHS, PATH_REASSIGNED, PATH_TRANSITIONING, WRONG_DISK
from store.codes.table import advice_for
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.matrix import CellState, EffectiveCell, RollUp, Row
from tests.agent.cluster.problems.site import running_site

OFFERS = [
    finding(code, about=Subject.LUN, ids=["36b", "36a"], nodes=["n1"])
    for code in (ALL_PATHS_FAILED, NO_PATHS, IO_HANGS, PATH_REASSIGNED, WRONG_DISK)
]
REPORTED = finding(WAITING_IO, hint=advice_for(WAITING_IO, MAP="vm", WWID="36a"), nodes=["n1"])


def rows(node, state, usable, *reasons):
    cell = Cell(MULTIPATH_MAP, "36a", "healthy", reasons, {"paths": no_paths() | {"usable": usable}})
    return {"36a": Row(MULTIPATH_MAP, "36a", RollUp.PARTIAL, {node: EffectiveCell(state, reasons, cell)})}


@pytest.mark.parametrize("item", [*OFFERS, REPORTED], ids=lambda item: item.code)
def test_only_a_lun_that_no_other_node_reaches_may_be_retired(item):
    shown = without_removal(item, rows("n2", CellState.DEGRADED, 1))
    assert "lun retire" not in shown.hint and len(shown.advice.steps) == len(item.advice.steps) - 1
    assert without_removal(item, rows("n2", CellState.DEGRADED, 0, PATH_TRANSITIONING)) == shown
    unreached = [rows("n2", CellState.FAILED, 0), rows("n2", CellState.UNKNOWN, 2), rows("n2", CellState.FAILED, 2, WRONG_DISK), {}]
    assert all("lun retire" in without_removal(item, maps).hint for maps in (*unreached, rows("n1", CellState.DEGRADED, 1)))


@pytest.mark.parametrize(
    ("reason", "candidates", "is_offered"), [("no-link", (), False), ("lun-refused", (), True), ("", ("lun-refused",), True)]
)
def test_a_reason_leaves_the_offer_only_if_the_array_may_have_removed_the_lun(reason, candidates, is_offered):
    symptom = without_guesses(finding(IO_HANGS), [SimpleNamespace(reason=reason, candidates=candidates)])
    assert [bool(step.retires) for step in symptom.advice.steps] == ([True] if is_offered else [])


@pytest.mark.slow
def test_no_interface_offers_to_retire_the_luns_of_a_node_without_cables():
    with running_site(nodes=2) as site:
        site.fail("n2-hba0", "n2-hba1")
        [problem] = site.problems()
        symptoms = site.json("status", problem["id"])["symptoms"]
        assert problem["reason"] == "no-link" and "all-paths-failed" in [item["code"] for item in symptoms]
        assert [item["hint"] for item in symptoms if item["severity"] == "error" and item["hint"]] == []
        commands = [
            ("status",),
            ("status", "--node", "n2"),
            ("lun", "show", "vm-01"),
            ("doctor",),
            ("audit", "--no-refresh"),
            ("guest", "show", "102"),
        ]
        documents = [*(site.json(*words, on="n2") for words in commands), site.cluster.get("/v1/status/headlines")]
        assert [index for index, document in enumerate(documents) if "lun retire" in json.dumps(document)] == []
