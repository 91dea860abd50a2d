"""Pending repairs of a reloaded map, at moments that a simulated host cannot reach."""

import pytest
from msgspec.structs import replace

from apply.health.classify import PathClass
from apply.health.observation import MapView, PathView
from apply.multipathd.topology import DaemonPath, Map
from apply.reconcile.maps.repair_rules import (
    MAX_REFUSALS,
    PendingRepair,
    RepairAction,
    after_load,
    after_reconfigure,
    before_reconfigure,
    next_repair_action,
    table_of,
)


def view(*groups: str, failed: str = "", queueing: str = "-", dm_st: str = "active") -> MapView:
    """Return a map with one group per argument and one path per letter."""
    paths = [
        PathView(path, PathClass.FAILED if path in failed else PathClass.ACTIVE, "", number, DaemonPath())
        for number, group in enumerate(groups, 1)
        for path in group
    ]
    return MapView(Map(queueing=queueing, dm_st=dm_st), tuple(paths), False)


def test_a_path_failure_during_a_reload_does_not_count_as_an_attempt() -> None:
    owed = PendingRepair(before=table_of(view("ab")), left=table_of(view("a", "b")), queueing="-")
    assert next_repair_action(owed, view("a", "b")) is RepairAction.LOAD
    again = after_load(owed, view("b", "a", failed="b"))
    assert again is not None and not again.tried
    assert next_repair_action(again, view("b", "a", failed="b")) is RepairAction.WAIT
    assert next_repair_action(again, view("b", "a")) is RepairAction.LOAD
    assert after_load(again, view("ab")) is None
    unhelped = after_load(again, view("b", "a"))
    assert unhelped is not None and next_repair_action(unhelped, view("b", "a")) is RepairAction.WAIT


def test_a_map_that_has_gone_or_has_a_new_path_is_not_repaired():
    owed = PendingRepair(before=table_of(view("ab")), left=table_of(view("a", "b")), queueing="-")
    assert after_load(owed, None) is None
    assert next_repair_action(owed, view("a", "bc", failed="c")) is RepairAction.FORGET


WHOLE = table_of(view("ab"))
SPLIT = PendingRepair(before=WHOLE, left=table_of(view("a", "b")), queueing="-")
RENAMED = PendingRepair(lags=True)


def test_only_the_table_of_a_map_with_an_unusable_path_is_recorded():
    views = {"degraded": view("ab", failed="b"), "healthy": view("ab"), "empty": view()}
    assert before_reconfigure({}, views, ()) == {"degraded": PendingRepair(before=WHOLE)}


def test_a_path_that_fails_after_the_recording_still_leads_to_a_repair():
    assert after_reconfigure(PendingRepair(), view("ab"), view("a", "b", failed="b")) == SPLIT


@pytest.mark.parametrize("after", [view("ab"), view("a", "c", failed="c")], ids=["intact", "other paths"])
def test_a_reconfigure_that_leaves_nothing_to_restore_ends_the_repair(after):
    assert after_reconfigure(PendingRepair(before=WHOLE), None, after) == PendingRepair()


@pytest.mark.parametrize(
    ("repair", "now", "action"),
    [
        pytest.param(RENAMED, view("ab"), RepairAction.LOAD, id="renamed"),
        pytest.param(RENAMED, view("ab", dm_st="suspend"), RepairAction.WAIT, id="suspended"),
        pytest.param(RENAMED, view("ab", failed="ab"), RepairAction.WAIT, id="no path serves I/O"),
        pytest.param(replace(RENAMED, refused=MAX_REFUSALS), view("ab"), RepairAction.WAIT, id="refused too often"),
        pytest.param(SPLIT, view("a"), RepairAction.WAIT, id="a path is absent"),
        pytest.param(replace(SPLIT, left=replace(WHOLE, handler="0")), view("ab"), RepairAction.FORGET, id="the handler is back"),
        pytest.param(replace(SPLIT, left=None), view("a", "b"), RepairAction.FORGET, id="the result was never read"),
        pytest.param(replace(SPLIT, left=WHOLE), view("a", "b"), RepairAction.FORGET, id="regrouped by another program"),
        pytest.param(replace(SPLIT, queueing="off"), view("a", "b", queueing="off"), RepairAction.LOAD, id="it never queued"),
        pytest.param(replace(SPLIT, queueing="on"), view("a", "b", queueing="off"), RepairAction.WAIT, id="queueing was disabled"),
    ],
)
def test_the_next_step_of_a_repair(repair, now, action):
    assert next_repair_action(repair, now) is action


def test_a_renamed_map_that_was_reloaded_with_a_failed_path_waits_for_that_path():
    degraded = view("a", "b", failed="b")
    again = after_load(RENAMED, degraded)
    assert [next_repair_action(again, now) for now in (degraded, view("a", "b"))] == [RepairAction.WAIT, RepairAction.LOAD]
