"""Lost paths that will probably return. No hint offers `pathmesh accept` for them, which would refuse."""

import json

import pytest

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from store.health.cells import MULTIPATH_MAP, Cell, pack
from store.health.matrix import Expectation, Freshness, RowInputs
from tests.agent.features.incidents.night import running_night


@pytest.mark.slow
def test_no_hint_offers_to_give_up_paths_in_a_maintenance():
    def status():
        return night.cluster.get("/v1/status")

    def offers_acceptance():
        current = status()
        assert current["problems"]
        details = [night.cluster.get(f"/v1/problems/{problem['id']}") for problem in current["problems"]]
        return "pathmesh accept" in json.dumps([current, details])

    with running_night("pure-fc") as night:
        night.cluster.run("san", "maintenance", "CT0", "on", "--reason", "firmware")
        night.fail("CT0", vanish=True)
        assert not offers_acceptance()
        night.restore()

        night.fail("n1-hba0", vanish=True)
        assert not offers_acceptance(), "one of the port's links leads to the controller"
        night.cluster.run("san", "maintenance", "CT0", "off")
        assert offers_acceptance()


@pytest.mark.parametrize(("reasons", "is_offered"), [(("path-lost",), True), (("path-lost", "recovering"), False)])
def test_no_hint_offers_to_give_up_paths_that_have_just_returned(reasons, is_offered):
    reporters = {"n1": Freshness.FRESH}
    inputs = RowInputs({"n1": {"a": pack(Cell(MULTIPATH_MAP, "a", "degraded", reasons))}}, reporters)
    [row] = diagnosed_rows(MULTIPATH_MAP, inputs, {"a": Expectation(frozenset({"n1"}), wanted=True)})
    listed = ProblemList(Evidence({**NO_ROWS, MULTIPATH_MAP: {"a": row}}, reporters))
    [problem] = listed.problems
    hints = (problem.next_step, listed.with_ids(row.findings[0]).hint)
    assert ["pathmesh accept" in hint for hint in hints] == [is_offered] * 2
