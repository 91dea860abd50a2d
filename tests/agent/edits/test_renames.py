"""The warnings about the names that a write takes from a LUN or gives to one."""

import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.edits.renames import find_renames, local_name_warnings, unchecked_notes, user_warnings
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.map_names import MapNameFacts
from tests.agent.edits.reporting import WWID, lun_cell

KEY = f"wwid/{WWID}"


def renames_to(section, **facts):
    cells = GivenCells({"n1": [lun_cell(alias="db"), facts_cell(MapNameFacts.SUBJECT, MapNameFacts(**facts))]})
    return find_renames({KEY: {"alias": "db"}}, {KEY: section}, cells).with_local_names(cells)


@pytest.mark.parametrize(("used", "codes"), [("db", ["used-name-lost"]), ("new", ["used-name-given"]), ("other", [])])
def test_the_users_of_the_old_and_of_the_new_name_are_listed(used, codes):
    warnings = list(user_warnings(renames_to({"alias": "new"}), {"n1": NameFacts([UsedName(used, ["/etc/fstab"])])}))
    assert [warning.code for warning in warnings] == codes
    assert all("/etc/fstab on n1" in warning.message for warning in warnings)


@pytest.mark.parametrize(
    ("facts", "name", "codes"),
    [
        ({}, WWID, []),
        ({"local_aliases": {WWID: "own"}}, "own", ["alias-changed"]),
        ({"local_aliases": {WWID: "db"}}, "db", []),
        ({"generated": {WWID: "/etc/multipath.conf:2"}}, "db", ["friendly-name"]),
    ],
)
def test_without_an_alias_the_files_of_the_host_decide_the_name(facts, name, codes):
    renames = renames_to({}, **facts)
    assert renames.next_name(renames.changes[0], "n1") == name
    assert [warning.code for warning in local_name_warnings(renames)] == codes


def test_generated_names_do_not_concern_a_write_that_sets_an_alias():
    assert not renames_to({"alias": "new"}, generated={WWID: ""}).generated


def test_the_nodes_that_were_not_checked_are_listed():
    [note] = unchecked_notes({"n2": "offline", "n1": "offline"})
    assert note.code == "used-names-unchecked" and all(word in note.message for word in ("n1", "n2", "offline"))
    assert not list(unchecked_notes({}))
