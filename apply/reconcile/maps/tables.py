"""How a `reconfigure` leaves the tables of maps, and what a single map is owed because of that. Pure.

multipathd builds a map anew from the paths of the moment. One that has failed gets a group of its own then, and stays there when it is
back; nobody notices, for all paths work. And up to 0.9.4 a map that is renamed keeps its old table. A map whose option `no_path_retry`
went goes on queueing, in all releases.
"""

import enum
from collections.abc import Collection, Mapping

import msgspec

from apply.health.classify import SERVING
from apply.health.observation import MapView
from apply.reconcile.maps.drift import left_queueing
from store.limits import limit

MAX_OWED = limit("maps_noted")
MAX_REFUSALS = 5
"""How often the daemon is asked in vain for one thing; udev may still be busy with the map."""


class Table(msgspec.Struct, frozen=True):
    """The path groups of a map by the identities of their paths, in no order of meaning, and its hardware handler."""

    groups: tuple[tuple[str, ...], ...]
    handler: str

    @property
    def paths(self) -> frozenset[str]:
        """The identities of all paths."""
        return frozenset(path for group in self.groups for path in group)


def table_of(view: MapView) -> Table:
    """The table of a map as the daemon tells it."""
    groups: dict[int, list[str]] = {}
    for path in view.paths:
        groups.setdefault(path.group, []).append(path.id)
    return Table(tuple(sorted(tuple(sorted(group)) for group in groups.values())), view.map.hwhandler)


class Owed(msgspec.Struct, frozen=True, omit_defaults=True):
    """What one map is owed.

    `before` is its table before our `reconfigure`, `left` the one that this left it with, None until it was looked at, and `queueing` the
    daemon's word for its queueing then. `regrouped`: what was loaded groups its paths otherwise by itself. `lags`: it was renamed, and its
    table is still made for the former configuration. `ends_queueing`: it queues, and nothing chooses that any more. `tried`: it was loaded
    anew already. `refused`: how often the daemon would not do what is due.
    """

    before: Table | None = None
    left: Table | None = None
    queueing: str = ""
    regrouped: bool = False
    lags: bool = False
    ends_queueing: bool = False
    tried: bool = False
    refused: int = 0

    @property
    def given_up(self) -> bool:
        """Whether nothing more is tried, though the map is not as it should be."""
        return (self.tried and not self.lags) or self.refused >= MAX_REFUSALS


class Act(enum.Enum):
    """What is to be done about a map now."""

    WAIT = enum.auto()
    FORGET = enum.auto()
    LOAD = enum.auto()
    END_QUEUEING = enum.auto()


def before_reconfigure(owed: Mapping[str, Owed], views: Mapping[str, MapView], regrouped: Collection[str]) -> dict[str, Owed]:
    """What has to be noted before the daemon is told: the tables of the maps with a path that is not usable.

    What is noted of an earlier `reconfigure` holds on, for the table is the worse one since. `regrouped` are the maps whose paths the new
    configuration groups by another rule.
    """
    noted: dict[str, Owed] = {}
    for wwid, view in views.items():
        if view.paths and not is_whole(view) and len(owed) + len(noted) < MAX_OWED:
            known = owed.get(wwid, Owed())
            same = known.before is not None and known.before.paths == table_of(view).paths and not known.tried
            noted[wwid] = Owed(known.before if same else table_of(view), regrouped=wwid in regrouped or (same and known.regrouped))
    return noted


def after_reconfigure(owed: Owed, before: MapView | None, view: MapView) -> Owed:
    """The note once the daemon is done. `before` is the map as it was: a path may have failed just after it was noted."""
    target = owed.before
    if target is None and before is not None and not is_whole(view):
        target = table_of(before)
    if target is None:
        return Owed()
    table = table_of(view)
    if target.paths != table.paths or (target == table and is_whole(view)):
        return Owed()
    return msgspec.structs.replace(owed, before=target, left=table, queueing=view.map.queueing)


def act(owed: Owed, view: MapView | None) -> Act:
    """What to do about one map; None is one that is there no more.

    Nothing is done to one that is suspended, or that has no path that serves I/O. While there are standby paths alone, I/O waits for the
    array to fail over: it would be lost if queueing ended then, as it also may when the map is loaded anew.
    """
    if view is None:
        return Act.FORGET
    if view.map.dm_st == "suspend" or not view.count(*SERVING) or owed.refused >= MAX_REFUSALS:
        return Act.WAIT
    if owed.lags:
        return Act.WAIT if owed.tried and not is_whole(view) else Act.LOAD
    if owed.ends_queueing and left_queueing(view.map):
        return Act.END_QUEUEING
    return Act.FORGET if owed.before is None else _rebuilt(owed, owed.before, view)


def after_load(owed: Owed, view: MapView | None) -> Owed | None:
    """What is still owed once the map was loaded anew; None if nothing is."""
    if view is None:
        return None
    if owed.lags:  # with a path that has failed its groups are of this moment again
        return None if is_whole(view) else msgspec.structs.replace(owed, tried=True)
    if not is_whole(view):  # a path failed at that very moment, and the groups are of it again
        return msgspec.structs.replace(owed, left=table_of(view))
    helped = owed.regrouped or owed.left is None or table_of(view) == owed.before or table_of(view).groups != owed.left.groups
    return None if helped else msgspec.structs.replace(owed, tried=True)


def is_whole(view: MapView) -> bool:
    """Whether all paths of a map are usable."""
    return len(view.usable) == len(view.paths)


def _rebuilt(owed: Owed, before: Table, view: MapView) -> Act:
    table = table_of(view)
    if table.paths - before.paths:
        return Act.FORGET
    if before.paths - table.paths or not is_whole(view):
        return Act.WAIT
    if table == before or owed.left is None or table.groups != owed.left.groups:
        return Act.FORGET  # it is mended, or somebody else changed it since
    return Act.WAIT if owed.tried or not _keeps_queueing(owed, view) else Act.LOAD


def _keeps_queueing(owed: Owed, view: MapView) -> bool:
    """Whether loading the map leaves its queueing alone: it brings back what is configured, also where somebody switched it by hand."""
    if view.map.queueing == "off":
        return owed.queueing in ("off", "-")
    return view.map.queues is (view.map.queueing != "-")
