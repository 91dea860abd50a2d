"""The prediction that a node keeps a map's name, which delays a rename and forbids giving the name to another LUN."""

import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.edits.names.checks import rename_errors, rename_warnings
from agent.edits.renames import find_renames
from apply.cells.apply_outcome import ApplyOutcome, ApplyState, apply_cell
from apply.cells.audit.facts import facts_cell
from apply.cells.map_names import Content, FilteredDevice, KeptName, LvmFilters, MapNameFacts
from apply.volumes.names.model import ClusterTool, step_for_tools
from tests.agent.edits.reporting import WWID, lun_cell

KEY, OTHER = f"wwid/{WWID}", "wwid/3624a93700000000000000000000000b2"
DB, NEW = {"alias": "db"}, {"alias": "new"}
VOLUMES = {WWID: [FilteredDevice("db", content=Content.VOLUME)]}


def facts(**fields):
    return facts_cell(MapNameFacts.SUBJECT, MapNameFacts(**fields))


def keeping(reason):
    return apply_cell(ApplyOutcome(ApplyState.IN_SYNC, "d", kept={WWID: KeptName(WWID, "db", "new", reason)}), 0.0)


def write(changes, report, used_by=()):
    cells = GivenCells({"n1": [lun_cell(alias="db", used_by=list(used_by)), report]})
    return find_renames({KEY: DB}, changes, cells), cells


@pytest.mark.parametrize(
    ("section", "report", "used_by", "reason"),
    [
        (None, facts(obstacles={WWID: "fstab has it"}), [], "fstab has it"),
        (None, keeping("a unit is bound"), [], "a unit is bound"),
        (None, facts(), ["pv:vg"], "it is in use"),
        (NEW, facts(filters=LvmFilters(unknown="a timeout"), filtered=VOLUMES), [], "filters are unknown"),
        (NEW, facts(), ["pv:vg"], ""),
    ],
)
def test_a_name_that_a_map_keeps_is_not_given_to_another_lun(section, report, used_by, reason):
    changes = {KEY: section, OTHER: DB}
    after = {key: value for key, value in changes.items() if value is not None}
    errors = rename_errors(*write(changes, report, used_by), after)
    assert [(error.code, reason in error.message) for error in errors] == ([("name-still-used", True)] if reason else [])


def test_a_rename_that_waits_has_the_step_for_its_obstacle():
    report = facts(obstacles={WWID: "SBD uses it"}, cluster_tools={WWID: [ClusterTool.SBD]})
    [warning] = rename_warnings(*write({KEY: NEW}, report))
    assert warning.code == "rename-waits" and "SBD uses it" in warning.message
    assert warning.hint.startswith(step_for_tools([ClusterTool.SBD]).partition(".")[0])


def test_devices_that_are_reported_without_filters_are_no_obstacle():
    assert not list(rename_warnings(*write({KEY: NEW}, facts(filtered=VOLUMES))))
