"""Lost paths that will probably return. No hint offers `pathmesh accept` for them, which would refuse."""

import json

import pytest

from agent.cluster.diagnosis.cluster import NO_ROWS, Evidence
from agent.cluster.diagnosis.grouped.listing import ProblemList
from agent.cluster.diagnosis.rows.builder import diagnosed_rows
from apply.cells.multipath_map import ListedPath, MapDetail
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
        night.cluster.run("san", "maintenance", "CT0", "on", "--even-if-unsafe", "--reason", "firmware")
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


LOST, OTHER = (f"iscsi:10.0.{net}.1>10.0.{net}.200:3260,1,iqn.a" for net in (1, 2))


@pytest.mark.parametrize(
    ("on_n1", "on_n2", "offer"),
    [
        ({OTHER: "active"}, {LOST: "active"}, "pathmesh accept"),
        ({OTHER: "active"}, {OTHER: "active"}, "pathmesh san forget"),
        ({OTHER: "active", f"{OTHER}#2": "failed"}, {LOST: "active"}, ""),
        ({OTHER: "active"}, {LOST: "active", OTHER: "failed"}, "pathmesh accept"),
    ],
)
def test_a_loss_without_a_cause_offers_only_the_command_that_works(on_n1, on_n2, offer):
    def cells(state, reasons, paths, **fields):
        detail = MapDetail(path_list=[ListedPath(id=path, cls=cls) for path, cls in paths.items()], **fields)
        return {"a": pack(Cell(MULTIPATH_MAP, "a", state, reasons, detail.to_plain()))}

    reporters = dict.fromkeys(("n1", "n2"), Freshness.FRESH)
    reports = {"n1": cells("degraded", ("path-lost",), on_n1, missing_paths=[LOST]), "n2": cells("healthy", (), on_n2)}
    [row] = diagnosed_rows(MULTIPATH_MAP, RowInputs(reports, reporters), {"a": Expectation(frozenset(reporters), wanted=True)})
    listed = ProblemList(Evidence({**NO_ROWS, MULTIPATH_MAP: {"a": row}}, reporters))
    [problem] = [problem for problem in listed.problems if problem.code == "path-lost"]
    assert [command for command in ("pathmesh accept", "pathmesh san forget") if command in problem.next_step] == [offer] * bool(offer)
    hints = [problem.symptoms[0].hint, listed.with_ids(problem.findings[0]).hint]
    assert {problem.offers_acceptance, *("pathmesh accept" in hint for hint in hints)} == {offer == "pathmesh accept"}
