"""Pending repairs of a reloaded map, at moments that a simulated host cannot reach."""

from apply.health.classify import PathClass
from apply.health.observation import MapView, PathView
from apply.multipathd.topology import DaemonPath, Map
from apply.reconcile.maps.repair_rules import PendingRepair, RepairAction, after_load, next_repair_action, table_of


def view(*groups: str, failed: str = "") -> MapView:
    """Return a map with one group per argument and one path per letter."""
    paths = [
        PathView(path, PathClass.FAILED if path in failed else PathClass.ACTIVE, "", number, DaemonPath())
        for number, group in enumerate(groups, 1)
        for path in group
    ]
    return MapView(Map(queueing="-"), tuple(paths), False)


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
