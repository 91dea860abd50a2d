"""The maps as this node currently sees them, with each path identified and classified, and their missing devices.

The work is incremental: a map is only observed again if its inputs have changed or if its state depends on time.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from apply.health.classify import SERVING, SUSPENDED_SECONDS, USABLE, PathClass, PathMemory, classify_path, debounce_class
from apply.health.identify_paths import identify_map_paths
from apply.host.path_facts import PathFacts
from apply.multipathd.topology import DaemonPath, LunPaths, Map, Topology
from store.codes.entry import MaybeCode
from store.codes.maps import PATH_SUSPECT
from store.document import changed_keys, keys_not_in

OUTSIDE_GRACE_SECONDS = 5.0
"""How long udev and multipathd may take to add a new device to its map."""
PathKey = tuple[str, str]
"""WWID and identity."""


class PathView(Struct, frozen=True):
    """One path with its identity, class, reason code and path group."""

    id: str
    cls: PathClass
    reason: MaybeCode
    group: int
    path: DaemonPath


class MapView(Struct, frozen=True):
    """One map and its paths in the order of their identities."""

    map: Map
    paths: tuple[PathView, ...]
    suspended: bool

    @property
    def usable(self) -> frozenset[str]:
        """The identities of the paths that can serve I/O, now or after a failover."""
        return frozenset(view.id for view in self.paths if view.cls in USABLE)

    @property
    def best_priority(self) -> int:
        """The highest priority of the paths that serve I/O; 0 if none has one."""
        return max((view.path.pri for view in self.paths if view.cls in SERVING), default=0)

    @property
    def marginal(self) -> frozenset[str]:
        """The identities of the paths that multipathd flags as marginal, whether or not they are usable."""
        return frozenset(view.id for view in self.paths if view.path.marginal_st == "marginal")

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

    `steady` has the maps that cannot change through time alone, each with the devices whose tokens it depends on.
    """

    maps: dict[str, MapView]
    paths: dict[PathKey, PathMemory]
    suspended: Mapping[str, float]
    steady: dict[str, Collection[str]]
    inputs: ObservationInputs

    def outdated(self, current: ObservationInputs) -> set[str]:
        """Return the WWIDs of the maps that must be observed again for the `current` inputs."""
        changed = {name: changed_keys(old, new) for name, old, new in zip(current._fields, self.inputs, current, strict=True)}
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
) -> MapObservations:
    """Identify and classify every path.

    `paths`, `suspended` and `before` are the state from the last poll. `now` is in monotonic seconds. `expected` has the expected
    identities by WWID.
    """
    inputs = ObservationInputs(topology.by_wwid, dict(luns), dict(expected or {}), dict(facts.cache_tokens()))
    outdated = before.outdated(inputs)
    if not outdated:
        return replace(before, inputs=inputs)
    maps, memory, steady = before.maps.copy(), before.paths.copy(), before.steady.copy()  # `dict` is slow after a `pop`
    for wwid in outdated & maps.keys():
        steady.pop(wwid, None)
        for view in (maps[wwid] if wwid in inputs.maps else maps.pop(wwid)).paths:  # remaining maps keep their order
            memory.pop((wwid, view.id), None)
    since: dict[str, float] = {}
    for wwid, names in _known_identities(sorted(outdated & inputs.maps.keys()), paths, inputs.expected).items():
        mpath = inputs.maps[wwid]
        if mpath.dm_st == "suspend":
            since[wwid] = suspended.get(wwid, now)
        views = []
        for name, group, path in _identified_paths(mpath, facts, luns[wwid].hcil if wwid in luns else {}, names):
            raw, reason = classify_path(path)
            cls, memory[wwid, name] = debounce_class(raw, paths.get((wwid, name)), now)
            views.append(PathView(name, cls, PATH_SUSPECT if cls is PathClass.SUSPECT and not reason else reason, group, path))
        maps[wwid] = MapView(mpath, tuple(views), wwid in since and now - since[wwid] >= SUSPENDED_SECONDS)
        if wwid not in since and all(memory[wwid, view.id].transient_since is None for view in views):
            steady[wwid] = _watched_devices(mpath, inputs.tokens)
    return MapObservations(maps, memory, since, steady, inputs)


def _watched_devices(mpath: Map, present: Collection[str]) -> tuple[str, ...]:
    """Return the map's path devices. If one is not `present`, add the map's own device, which decides whether that path is gone."""
    devs = tuple(path.dev for group in mpath.path_groups for path in group.paths)
    return devs if all(dev in present for dev in devs) else (*devs, mpath.sysfs)


def _known_identities(wwids: Iterable[str], paths: Iterable[PathKey], expected: Mapping[str, Collection[str]]) -> dict[str, set[str]]:
    """Return the previous and expected path identities of each of these maps."""
    names = {wwid: set(expected.get(wwid, ())) for wwid in wwids}
    for wwid, name in paths:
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


class OutsidePaths:
    """The path devices that exist on the host but are not part of their LUN's map. A path that is just being added is not reported."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, str], float] = {}

    def update(
        self, disks: Mapping[str, str], topology: Topology | None, size_of: Callable[[str], int | None], now: float
    ) -> dict[str, dict[str, int]]:
        """Return, by WWID, the sizes of the devices that have been outside their map for the grace time.

        `disks` maps the host's SCSI devices to their WWIDs, and `now` is monotonic. A device of size 0 is unmapped and is ignored.
        """
        maps = topology.by_wwid if topology is not None and disks else {}
        members = {path.dev for mpath in maps.values() for group in mpath.path_groups for path in group.paths}
        self._since = {(wwid, dev): self._since.get((wwid, dev), now) for dev, wwid in disks.items() if dev not in members and wwid in maps}
        outside: dict[str, dict[str, int]] = {}
        for (wwid, dev), since in self._since.items():
            if now - since >= OUTSIDE_GRACE_SECONDS and (size := size_of(dev)):
                outside.setdefault(wwid, {})[dev] = size
        return outside
