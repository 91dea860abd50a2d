"""The refusal of a write that would take a name from a guest."""

import pytest

from agent.cluster.view.reported_cells import GivenCells
from agent.edits.names.checks import rename_errors, rename_warnings
from agent.edits.names.guests import guest_errors, takes_a_name
from agent.edits.renames import find_renames
from apply.cells.apply_outcome import ApplyError, ApplyOutcome, ApplyState, apply_cell
from apply.cells.audit.facts import facts_cell
from apply.cells.audit.names import NameFacts, UsedName
from apply.cells.map_names import MapNameFacts, MdListing
from store.codes.host import PRUNE_DEFERRED
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell

A, B = "3624a93700000000000000000000000a1", "3624a93700000000000000000000000b2"
DB = {"alias": "db"}
NEW = {"alias": "new"}
MONITORING = Cell(NODE_FACTS, "node", "healthy", (), {"mode": "monitor"})


def map_of(name, state="healthy", **detail):
    return Cell(MULTIPATH_MAP, A, state, (), {"alias": name, **detail}, {}, 0.0)


def using(name, map_name="", guests=("VM 150",)):
    return facts_cell(NameFacts.SUBJECT, NameFacts([UsedName(name, ["an entry"], map_name, guests=guests)]))


def own_files(**facts):
    return facts_cell(MapNameFacts.SUBJECT, MapNameFacts(**facts))


def write(old, new, *cells):
    reported = GivenCells({"n1": list(cells)})
    return find_renames({f"wwid/{A}": old} if old is not None else {}, {f"wwid/{A}": new}, reported), reported


def errors(old, new, *cells, fresh=("n1",)):
    return guest_errors(*write(old, new, *cells), fresh)


@pytest.mark.parametrize(
    ("old", "new", "name"),
    [(DB, NEW, "db"), (DB, {}, "db"), (DB, None, "db"), (DB, {**DB, "disable": "1"}, "db"), ({}, NEW, A), (None, NEW, "mpatha")],
)
def test_every_loss_of_a_used_name_is_refused_with_the_link(old, new, name):
    [error] = errors(old, new, map_of(name), using(f"{name}-part2", name))
    assert error.code == "guest-uses-name" and "VM 150" in error.message and "n1" in error.message
    assert f"/dev/disk/by-id/dm-uuid-part2-mpath-{A}" in error.hint
    assert takes_a_name(*write(old, new, map_of(name)))


@pytest.mark.parametrize(
    ("old", "new", "cells"),
    [
        (None, DB, []),
        (NEW, DB, []),
        (DB, NEW, [MONITORING]),
        (DB, {}, [own_files(local_aliases={A: "db"})]),
        (DB, None, [own_files(local_aliases={A: "db"})]),
        (None, {}, [own_files(local_aliases={A: "db"})]),
    ],
)
def test_a_guest_does_not_count_where_the_name_stays(old, new, cells):
    assert not errors(old, new, map_of("db"), using("db", "db"), *cells)


def test_the_name_of_another_map_and_a_user_that_is_no_guest_do_not_count():
    assert not errors(None, NEW, map_of("mpathb"), using("mpatha", "mpatha"))
    assert not errors(DB, NEW, map_of("db"), using("db", "db", guests=()))


def test_a_lost_map_counts_but_not_one_that_the_node_never_had():
    assert errors(DB, NEW, map_of("db", "missing", baseline=["fc:1"]), using("db"))
    assert not errors(DB, NEW, map_of("db", "missing"), using("db"))


def test_a_silent_node_keeps_the_name_and_no_other_lun_gets_it():
    cells = (map_of("db"), using("db", "db"), own_files())
    assert not errors(DB, NEW, *cells, fresh=())
    renames, reported = write(DB, NEW, *cells)
    [warning] = rename_warnings(renames, reported)
    assert warning.code == "rename-waits" and "VM 150" in warning.message
    handover = find_renames({}, {f"wwid/{B}": DB}, reported)
    assert [error.code for error in rename_errors(handover, reported, {f"wwid/{B}": DB})] == ["name-still-used"]


@pytest.mark.parametrize(("alias", "waits"), [("new", True), ("db-new", False)])
def test_the_prediction_for_an_md_member_depends_on_the_new_name(alias, waits):
    facts = own_files(md_listings={A: [MdListing("db", 0, "/etc/mdadm.conf", ["/dev/mapper/db*"])]})
    warnings = rename_warnings(*write(DB, {"alias": alias}, map_of("db"), facts))
    assert [warning.code for warning in warnings] == (["rename-waits"] if waits else [])


def listed_by_mdadm(pattern):
    return own_files(md_listings={A: [MdListing("db", 0, "/etc/mdadm.conf", [pattern])]})


def postponing(wwid):
    return apply_cell(ApplyOutcome(ApplyState.IN_SYNC, "d", errors=(ApplyError(PRUNE_DEFERRED, "a unit is bound", wwid=wwid),)), 0.0)


@pytest.mark.parametrize(
    ("report", "holder", "reason"),
    [
        (listed_by_mdadm("/dev/mapper/db"), None, "mdadm.conf"),
        (listed_by_mdadm("/dev/mapper/d*"), None, ""),
        (postponing(A), None, "a unit is bound"),
        (postponing(A), NEW, ""),
        (postponing("another"), None, ""),
        (own_files(local_aliases={A: "db"}), None, "own multipath files"),
        (own_files(local_aliases={A: "db"}), {}, "own multipath files"),
        (own_files(local_aliases={A: "db"}), NEW, ""),
    ],
)
def test_no_lun_gets_the_name_that_a_node_keeps_for_another(report, holder, reason):
    reported = GivenCells({"n1": [map_of("db"), report]})
    after = {f"wwid/{B}": DB} | ({} if holder is None else {f"wwid/{A}": holder})
    found = rename_errors(find_renames({}, {f"wwid/{B}": DB}, reported), reported, after)
    assert [(error.code, reason in error.message) for error in found] == ([("name-still-used", True)] if reason else [])


@pytest.mark.parametrize("new", [NEW, None])
def test_only_a_refused_removal_suggests_the_retirement_of_a_dead_lun(new):
    [error] = errors(DB, new, map_of("db"), using("db", "db"))
    assert (f"`pathmesh lun retire {A} --dead --dry-run`" in error.hint) == (new is None)
