"""The rules that decide which repair a map's device-mapper table needs after a `reconfigure`.

multipathd rebuilds a map from its current paths. A failed path then gets a group of its own, and stays there when it recovers. This
goes unnoticed because all paths work. Up to 0.9.4, a renamed map also keeps its old table. In all releases, a map continues to
queue after its `no_path_retry` is removed.
"""

import enum
from collections.abc import Collection, Mapping

import msgspec

from apply.health.classify import SERVING
from apply.health.observation import MapView
from apply.reconcile.maps.drift import has_stale_queueing
from store.limits import limit

MAX_PENDING_REPAIRS = limit("maps_noted")
MAX_REFUSALS = 5
"""How often the daemon may refuse one repair before it is abandoned. Retries are needed because udev may still be using the map."""


class MapTable(msgspec.Struct, frozen=True):
    """The path groups of a map, as path identities in no meaningful order, and its hardware handler."""

    groups: tuple[tuple[str, ...], ...]
    handler: str

    @property
    def paths(self) -> frozenset[str]:
        """The identities of all paths."""
        return frozenset(path for group in self.groups for path in group)


def table_of(view: MapView) -> MapTable:
    """Return the table of a map as the daemon reports it."""
    groups: dict[int, list[str]] = {}
    for path in view.paths:
        groups.setdefault(path.group, []).append(path.id)
    return MapTable(tuple(sorted(tuple(sorted(group)) for group in groups.values())), view.map.hwhandler)


class PendingRepair(msgspec.Struct, frozen=True, omit_defaults=True):
    """The pending repair of one map. The field names are stored.

    - `before`: the table before Pathmesh's `reconfigure`.
    - `left`: the table after it, or None until that has been read.
    - `queueing`: the daemon's raw queueing value at that time.
    - `regrouped`: the new configuration itself groups the paths differently.
    - `lags`: the map was renamed, and its table still reflects the old configuration.
    - `ends_queueing`: the map queues although nothing configures that any more.
    - `tried`: the map has already been reloaded.
    - `refused`: how often the daemon has refused the repair.
    """

    before: MapTable | None = None
    left: MapTable | None = None
    queueing: str = ""
    regrouped: bool = False
    lags: bool = False
    ends_queueing: bool = False
    tried: bool = False
    refused: int = 0

    @property
    def is_abandoned(self) -> bool:
        """Whether the repair was abandoned although the map is still wrong."""
        return (self.tried and not self.lags) or self.refused >= MAX_REFUSALS


class RepairAction(enum.Enum):
    """The next step in the repair of a map."""

    WAIT = enum.auto()
    FORGET = enum.auto()
    LOAD = enum.auto()
    END_QUEUEING = enum.auto()


def before_reconfigure(
    pending: Mapping[str, PendingRepair], views: Mapping[str, MapView], regrouped: Collection[str]
) -> dict[str, PendingRepair]:
    """Return the records to store before a `reconfigure`: the tables of the maps that have an unusable path.

    A table recorded before an earlier `reconfigure` is retained, because the map has had the worse table since then. `regrouped`
    are the maps for which the new configuration changes the grouping rule.
    """
    records: dict[str, PendingRepair] = {}
    for wwid, view in views.items():
        if view.paths and not all_paths_usable(view) and len(pending) + len(records) < MAX_PENDING_REPAIRS:
            previous = pending.get(wwid, PendingRepair())
            same = previous.before is not None and previous.before.paths == table_of(view).paths and not previous.tried
            records[wwid] = PendingRepair(
                previous.before if same else table_of(view), regrouped=wwid in regrouped or (same and previous.regrouped)
            )
    return records


def after_reconfigure(repair: PendingRepair, before: MapView | None, view: MapView) -> PendingRepair:
    """Return the record after the `reconfigure`. `before` is the previous map, since a path may have failed just after recording."""
    target = repair.before
    if target is None and before is not None and not all_paths_usable(view):
        target = table_of(before)
    if target is None:
        return PendingRepair()
    table = table_of(view)
    if target.paths != table.paths or (target == table and all_paths_usable(view)):
        return PendingRepair()
    return msgspec.structs.replace(repair, before=target, left=table, queueing=view.map.queueing)


def next_repair_action(repair: PendingRepair, view: MapView | None) -> RepairAction:
    """Decide the next repair step for one map. `view` is None if the map no longer exists.

    A map that is suspended or has no path that serves I/O is left alone. With only standby paths, I/O is queued until the array
    fails over. That I/O would be lost if queueing ended, which a reload can also cause.
    """
    if view is None:
        return RepairAction.FORGET
    if view.map.dm_st == "suspend" or not view.count(*SERVING) or repair.refused >= MAX_REFUSALS:
        return RepairAction.WAIT
    if repair.lags:
        return RepairAction.WAIT if repair.tried and not all_paths_usable(view) else RepairAction.LOAD
    if repair.ends_queueing and has_stale_queueing(view.map):
        return RepairAction.END_QUEUEING
    return RepairAction.FORGET if repair.before is None else _action_after_rebuild(repair, repair.before, view)


def after_load(repair: PendingRepair, view: MapView | None) -> PendingRepair | None:
    """Return the repair that is still pending after the map was reloaded, or None."""
    if view is None:
        return None
    if repair.lags:  # with a failed path, the groups are again only temporary
        return None if all_paths_usable(view) else msgspec.structs.replace(repair, tried=True)
    if not all_paths_usable(view):  # a path failed during the reload, so the groups reflect that failure
        return msgspec.structs.replace(repair, left=table_of(view))
    helped = repair.regrouped or repair.left is None or table_of(view) == repair.before or table_of(view).groups != repair.left.groups
    return None if helped else msgspec.structs.replace(repair, tried=True)


def all_paths_usable(view: MapView) -> bool:
    """Return whether all paths of a map are usable."""
    return len(view.usable) == len(view.paths)


def _action_after_rebuild(repair: PendingRepair, before: MapTable, view: MapView) -> RepairAction:
    """Decide the next step for a map that was rebuilt while some of its paths were unusable."""
    table = table_of(view)
    if table.paths - before.paths:
        return RepairAction.FORGET
    if before.paths - table.paths or not all_paths_usable(view):
        return RepairAction.WAIT
    if table == before or repair.left is None or table.groups != repair.left.groups:
        return RepairAction.FORGET  # already repaired, or changed by another program since
    return RepairAction.WAIT if repair.tried or not _keeps_queueing(repair, view) else RepairAction.LOAD


def _keeps_queueing(repair: PendingRepair, view: MapView) -> bool:
    """Return whether a reload would leave the queueing unchanged. A reload restores the configured value over a manual one."""
    if view.map.queueing == "off":
        return repair.queueing in ("off", "-")
    return view.map.queues is (view.map.queueing != "-")
