"""The maps as this node currently sees them, with each path identified and classified.

The work is incremental: a map is only observed again if its inputs have changed or if its state depends on time.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from apply.health.classify import (
    BLOCKED_SECONDS,
    SUSPENDED_SECONDS,
    USABLE,
    PathClass,
    PathMemory,
    classify_path,
    debounce_block,
    debounce_class,
)
from apply.health.identify_paths import identify_map_paths, identifying_fields
from apply.host.path_facts import PathFacts
from apply.multipathd.topology import DaemonPath, LunPaths, Map, Topology
from store.codes.entry import MaybeCode
from store.codes.maps import PATH_FAILED, PATH_SUSPECT
from store.document import changed_keys, keys_not_in

PathKey = tuple[str, str]
"""WWID and identity."""
_NONE_INTERRUPTED: Mapping[str, bool] = {}


class PathView(Struct, frozen=True, gc=False):
    """One path with its identity, class, reason code and path group. `blocked` is defined in `apply.health.classify`."""

    id: str
    cls: PathClass
    reason: MaybeCode
    group: int
    path: DaemonPath
    blocked: bool = False

    @property
    def has_failed(self) -> bool:
        """Whether the path has failed, is suspect, or is blocked. With a short `dev_loss_tmo`, a poll may see nothing but the block."""
        # An NVMe path is also blocked during an orderly disconnect.
        return self.cls in (PathClass.FAILED, PathClass.SUSPECT) or (self.blocked and not self.path.dev.startswith("nvme"))


class MapView(Struct, frozen=True, gc=False):
    """One map and its paths in the order of their identities."""

    map: Map
    paths: tuple[PathView, ...]
    suspended: bool

    @property
    def usable(self) -> frozenset[str]:
        """The identities of the paths that can serve I/O, now or after a failover."""
        return frozenset(view.id for view in self.paths if view.cls in USABLE)

    @property
    def name(self) -> str:
        """The map's name."""
        return self.map.name

    @property
    def path_ids(self) -> frozenset[str]:
        """The identities of all paths."""
        return frozenset(view.id for view in self.paths)

    @property
    def has_failed_path(self) -> bool:
        """Whether any path has failed."""
        return any(view.has_failed for view in self.paths)

    @property
    def working_ids(self) -> frozenset[str]:
        """The identities of the paths that have not failed."""
        return frozenset(view.id for view in self.paths if not view.has_failed)

    def count(self, *classes: PathClass) -> int:
        """Return the number of paths in any of `classes`."""
        return sum(1 for view in self.paths if view.cls in classes)


class ObservationInputs(NamedTuple):
    """The inputs of one observation, by WWID. `tokens` is keyed by device and changes whenever the kernel's data changes."""

    maps: Mapping[str, Map]
    lun_paths: Mapping[str, LunPaths]
    expected: Mapping[str, Collection[str]]
    tokens: Mapping[str, object]


class MapObservations(Struct, frozen=True):
    """The maps of one poll by WWID, and the state for the next poll: the path classes, and since when maps are suspended.

    `steady` has the maps whose identities cannot change through time alone, each with the devices whose tokens it depends on.
    `with_blocked_paths` are classified again in the next poll.
    """

    maps: dict[str, MapView]
    paths: dict[PathKey, PathMemory]
    suspended: Mapping[str, float]
    steady: dict[str, Collection[str]]
    inputs: ObservationInputs
    with_blocked_paths: frozenset[str] = frozenset()

    def block_deadlines(self) -> Iterator[float]:
        """Yield the times at which the blocked paths that still count as usable become a problem."""
        for wwid in self.with_blocked_paths.intersection(self.maps):
            for view in self.maps[wwid].paths:
                if view.blocked and view.cls in USABLE and (since := self.paths[wwid, view.id].transient_since) is not None:
                    yield since + BLOCKED_SECONDS

    def to_identify(self, current: ObservationInputs) -> set[str]:
        """Return the WWIDs of the maps whose paths must be identified again, even if multipathd lists them as before."""
        changed = {name: changed_keys(getattr(self.inputs, name), getattr(current, name)) for name in current._fields if name != "maps"}
        devices = changed.pop("tokens")  # all other inputs are keyed by WWID
        outdated = keys_not_in(self.maps, self.steady).union(*changed.values())
        if devices:
            outdated.update(wwid for wwid, watched in self.steady.items() if not devices.isdisjoint(watched))
        return outdated


NOT_OBSERVED = MapObservations({}, {}, {}, {}, ObservationInputs({}, {}, {}, {}))


def observe_maps(
    topology: Topology,
    luns: Mapping[str, LunPaths],
    facts: PathFacts,
    paths: Mapping[PathKey, PathMemory],
    suspended: Mapping[str, float],
    now: float,
    expected: Mapping[str, Collection[str]] | None = None,
    before: MapObservations = NOT_OBSERVED,
    interrupted: Mapping[str, bool] = _NONE_INTERRUPTED,
) -> MapObservations:
    """Identify and classify every path.

    `paths`, `suspended` and `before` are the state from the last poll. `now` is in monotonic seconds. `expected` has the expected
    identities by WWID. `interrupted` is as in `PollInputs`.
    """
    inputs = ObservationInputs(topology.by_wwid, dict(luns), dict(expected or {}), dict(facts.cache_tokens()))
    to_identify = before.to_identify(inputs)
    with_blocked_paths = _with_blocked_paths(topology, interrupted)
    outdated = to_identify | changed_keys(before.inputs.maps, inputs.maps) | with_blocked_paths | before.with_blocked_paths
    if not outdated:
        return replace(before, inputs=inputs)
    identified = {}
    for wwid in (outdated - to_identify).intersection(inputs.maps, before.maps):
        if (same := _with_same_identities(before.maps[wwid], inputs.maps[wwid])) is not None:
            identified[wwid] = same
    maps, memory, steady = before.maps.copy(), before.paths.copy(), before.steady.copy()  # `dict` is slow after a `pop`
    for wwid in outdated.difference(identified).intersection(maps):
        steady.pop(wwid, None)
        for view in (maps[wwid] if wwid in inputs.maps else maps.pop(wwid)).paths:  # remaining maps keep their order
            memory.pop((wwid, view.id), None)
    for wwid, names in _known_identities(sorted(outdated.difference(identified).intersection(inputs.maps)), paths, inputs.expected).items():
        identified[wwid] = _identified_paths(inputs.maps[wwid], facts, luns[wwid].hcil if wwid in luns else {}, names)
        steady[wwid] = _watched_devices(inputs.maps[wwid], inputs.tokens)
    since: dict[str, float] = {}
    for wwid, named_paths in identified.items():
        mpath = inputs.maps[wwid]
        if mpath.dm_st == "suspend":
            since[wwid] = suspended.get(wwid, now)
            del steady[wwid]
        views = []
        for name, group, path in named_paths:
            view, memory[wwid, name] = _observe_path(name, group, path, paths.get((wwid, name)), interrupted, now)
            if memory[wwid, name].transient_since is not None and not view.blocked:
                steady.pop(wwid, None)
            views.append(view)
        maps[wwid] = MapView(mpath, tuple(views), wwid in since and now - since[wwid] >= SUSPENDED_SECONDS)
    return MapObservations(maps, memory, since, steady, inputs, with_blocked_paths)


def _observe_path(
    name: str, group: int, path: DaemonPath, memory: PathMemory | None, interrupted: Mapping[str, bool], now: float
) -> tuple[PathView, PathMemory]:
    """Return a path with its class, and its memory for the next poll."""
    raw, reason = classify_path(path)
    if interrupted.get(path.dev) and raw is not PathClass.FAILED:  # multipathd notices that only at its next check
        raw, reason = PathClass.FAILED, PATH_FAILED
    elif _is_blocked(path, interrupted):
        cls, memory = debounce_block(memory, now)
        # The code is that of the failure that follows, so that both have one ID and one alert.
        return PathView(name, cls, reason if cls in USABLE else PATH_FAILED, group, path, blocked=True), memory
    cls, memory = debounce_class(raw, memory, now)
    if raw is PathClass.TRANSIENT and cls is PathClass.SUSPECT:
        reason = PATH_SUSPECT
    return PathView(name, cls, reason, group, path), memory


def _is_blocked(path: DaemonPath, interrupted: Collection[str]) -> bool:
    """Return whether a path cannot carry I/O, and multipathd has not noticed yet."""
    return path.dev in interrupted and classify_path(path)[0] not in (PathClass.FAILED, PathClass.SUSPECT)


def _with_blocked_paths(topology: Topology, interrupted: Collection[str]) -> frozenset[str]:
    """Return the WWIDs of the maps that have a blocked path."""
    if not interrupted:
        return frozenset()
    return frozenset(mpath.uuid for mpath in topology.maps if any(_is_blocked(path, interrupted) for _, path in mpath.paths()))


def _with_same_identities(before: MapView, mpath: Map) -> list[tuple[str, int, DaemonPath]] | None:
    """Return the result of `_identified_paths` if the map has the same devices and endpoints as `before`, or else None.

    When only the states of paths change, this saves building each identity and asking the kernel about each device.
    """
    listed = list(mpath.paths())
    by_device = {path.dev: (group, path) for group, path in listed}
    if mpath.sysfs != before.map.sysfs or len(listed) != len(before.paths):
        return None
    identified = []
    for view in before.paths:
        entry = by_device.pop(view.path.dev, None)
        if entry is None or identifying_fields(entry[1]) != identifying_fields(view.path):
            return None
        identified.append((view.id, *entry))
    return identified


def _watched_devices(mpath: Map, present: Collection[str]) -> tuple[str, ...]:
    """Return the map's path devices. If one is not `present`, add the map's own device, which decides whether that path is gone."""
    devs = tuple(path.dev for group in mpath.path_groups for path in group.paths)
    return devs if all(dev in present for dev in devs) else (*devs, mpath.sysfs)


def _known_identities(wwids: Iterable[str], paths: Iterable[PathKey], expected: Mapping[str, Collection[str]]) -> dict[str, set[str]]:
    """Return the previous and expected path identities of each of these maps."""
    names = {wwid: set(expected.get(wwid, ())) for wwid in wwids}
    for wwid, name in paths if names else ():
        if wwid in names:
            names[wwid].add(name)
    return names


def _identified_paths(mpath: Map, facts: PathFacts, hcil: Mapping[str, str], previous: Iterable[str]) -> list[tuple[str, int, DaemonPath]]:
    """Return the identity, the group number and the data of each path of a map, sorted by identity."""
    grouped = list(mpath.paths())
    groups = {id(path): group for group, path in grouped}
    gone = partial(facts.is_removed, sysfs=mpath.sysfs, wwid=mpath.uuid)
    identified = identify_map_paths((path for _, path in grouped), facts, hcil, gone, previous)
    return [(name, groups[id(path)], path) for name, path in identified]
