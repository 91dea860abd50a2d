"""The LUNs for which the end of a maintenance waits."""

import pytest

from agent.cluster.view.queries.absent_luns import awaited_luns, present_luns
from apply.cells.audit.boot import BootFacts, BootLunFacts, Logins
from apply.cells.audit.facts import facts_cell
from apply.cells.remembered import REMEMBERED_CELL, Remembered
from store.health.cells import MULTIPATH_MAP, Cell
from tests.agent.cluster.view.san.fake_view import IDS, FakeView, map_cell

TARGET = "iqn.2010-06.com.example:array"
SESSIONS = [f"iscsi:10.0.{number}.5>10.0.{number}.10:3260,1,{TARGET}" for number in range(4)]


def without_lun(paths=IDS, used_by=("open",)):
    """Return a view in which n2 has not come back with a LUN of n1."""
    absent = Cell(*REMEMBERED_CELL, "healthy", (), Remembered(absent_luns=["lun"]).to_plain())
    return (
        FakeView().report("n1", map_cell("lun", ids=paths, **({} if used_by is None else {"used_by": list(used_by)}))).report("n2", absent)
    )


@pytest.mark.parametrize(("used_by", "awaited"), [(["open"], ["lun"]), (None, ["lun"]), ([], [])])
@pytest.mark.parametrize("silent", [set(), {"n1"}])
def test_a_lun_is_awaited_unless_the_other_node_last_left_it_unused(used_by, awaited, silent):
    view = without_lun(used_by=used_by)
    view.silent = silent
    assert awaited_luns(view, "n2") == awaited


@pytest.mark.parametrize(
    ("platform", "paths", "own_targets", "is_awaited"),
    [
        ("Kubernetes", SESSIONS, [], False),
        ("Kubernetes", SESSIONS, [TARGET], True),
        ("Kubernetes", IDS, [], True),
        ("", SESSIONS, [], True),
    ],
)
def test_a_lun_whose_session_only_a_platform_makes_is_not_awaited(platform, paths, own_targets, is_awaited):
    view = without_lun(paths)
    facts = (BootLunFacts(platform=platform), BootFacts(logins=[Logins(targets=own_targets)]))
    view.report("n2", *(facts_cell(each.SUBJECT, each) for each in facts))
    assert bool(awaited_luns(view, "n2")) == is_awaited


def test_a_lun_that_is_only_expected_after_a_boot_is_not_present():
    cells = [Cell(MULTIPATH_MAP, state, state) for state in ("pending", "missing", "unknown")]
    assert present_luns(FakeView().report("n1", map_cell("lun"), *cells), "n1") == {"lun", "unknown"}
