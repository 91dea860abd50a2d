"""One map as this node sees it now: its paths by identity, with the classes that they are shown with."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property, partial
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from apply.health.classify import SERVING, SUSPENDED_SECONDS, USABLE, PathClass, PathMemory, path_class, settle
from apply.health.identify_paths import identities
from apply.host.path_facts import PathFacts
from apply.multipathd.topology import Map, Path, Seen, Topology
from store.codes.entry import MaybeCode
from store.codes.maps import PATH_SUSPECT
from store.document import differing

PathKey = tuple[str, str]
"""WWID and identity."""


class PathView(Struct, frozen=True):
    """One path with everything that is told of it."""

    id: str
    cls: PathClass
    reason: MaybeCode
    group: int
    path: Path


@dataclass(frozen=True)
class MapView:
    """One map and its paths in the order of their identities."""

    map: Map
    paths: tuple[PathView, ...]
    suspended: bool

    @cached_property
    def usable(self) -> frozenset[str]:
        """The identities of the paths that can serve I/O, now or after a failover."""
        return frozenset({view.id for view in self.paths if view.cls in USABLE})

    @cached_property
    def best_priority(self) -> int:
        """The highest priority of the paths that serve I/O; 0 if none has one."""
        return max([view.path.pri for view in self.paths if view.cls in SERVING], default=0)

    @property
    def marginal(self) -> frozenset[str]:
        """The identities of the paths that multipathd flags as marginal, whether or not they are usable."""
        return frozenset({view.id for view in self.paths if view.path.marginal_st == "marginal"})

    def count(self, *classes: PathClass) -> int:
        """How many paths are of one of `classes`."""
        return sum(1 for view in self.paths if view.cls in classes)


class Sources(NamedTuple):
    """All that the maps of a poll were worked out from, by WWID; `tokens` stand for what the kernel tells, by device."""

    maps: Mapping[str, Map]
    seen: Mapping[str, Seen]
    known: Mapping[str, Collection[str]]
    tokens: Mapping[str, object]


class Observed(Struct, frozen=True):
    """The maps of one poll by WWID, with the memory for the next: path classes, and since when maps are suspended.

    `steady` are the maps that time alone does not change, each with the devices whose tokens count for it. All these are in `devices`.
    """

    maps: dict[str, MapView]
    paths: dict[PathKey, PathMemory]
    suspended: Mapping[str, float]
    steady: dict[str, Collection[str]]
    sources: Sources
    devices: frozenset[str] = frozenset()

    def outdated(self, now: Sources) -> set[str]:
        """The WWIDs of which this may not hold any more."""
        old = self.sources
        moved = differing(old.tokens, now.tokens)
        touched = (wwid for wwid, devs in self.steady.items() if not moved.isdisjoint(devs)) if not moved.isdisjoint(self.devices) else ()
        restless = self.maps.keys() - self.steady.keys() if len(self.steady) < len(self.maps) else ()
        pairs = ((old.maps, now.maps), (old.seen, now.seen), (old.known, now.known))
        return {*touched, *restless}.union(*[differing(before, after) for before, after in pairs if before != after])


NOT_OBSERVED = Observed({}, {}, {}, {}, Sources({}, {}, {}, {}))


def observe_maps(
    topology: Topology,
    seen: Mapping[str, Seen],
    facts: PathFacts,
    paths: Mapping[PathKey, PathMemory],
    suspended: Mapping[str, float],
    now: float,
    known: Mapping[str, Collection[str]] | None = None,
    before: Observed = NOT_OBSERVED,
) -> Observed:
    """Name and classify every path. `paths`, `suspended` and `before` are the memory of the last poll, `now` is in monotonic seconds.

    `known` are the identities that are expected, by WWID.
    """
    sources = Sources(topology.by_wwid, dict(seen), dict(known or {}), dict(facts.tokens()))
    outdated = before.outdated(sources)
    if not outdated:
        return replace(before, sources=sources)
    maps, memory, steady = before.maps.copy(), before.paths.copy(), before.steady.copy()  # `dict` is slow after a `pop`
    for wwid in outdated & maps.keys():
        steady.pop(wwid, None)
        for path in (maps[wwid] if wwid in sources.maps else maps.pop(wwid)).paths:  # the others keep their places
            memory.pop((wwid, path.id), None)
    since: dict[str, float] = {}
    for wwid, names in _names(sorted(outdated & sources.maps.keys()), paths, sources.known).items():
        found = sources.maps[wwid]
        if found.dm_st == "suspend":
            since[wwid] = suspended.get(wwid, now)
        views, of_paths = _paths(found, list(found.paths()), facts, seen[wwid].hcil if wwid in seen else {}, names, paths, now)
        memory.update(of_paths)
        maps[wwid] = MapView(found, views, wwid in since and now - since[wwid] >= SUSPENDED_SECONDS)
        if wwid not in since and all(each.transient_since is None for each in of_paths.values()):
            steady[wwid] = _devices(found, sources.tokens)
    same = all(steady.get(wwid) == before.steady.get(wwid) for wwid in outdated)
    return Observed(maps, memory, since, steady, sources, before.devices if same else frozenset().union(*steady.values()))


def _devices(found: Map, there: Collection[str]) -> tuple[str, ...]:
    """Those of its paths; and its own if one of them is not there, for whether that is gone depends on it."""
    devs = tuple([path.dev for group in found.path_groups for path in group.paths])
    return devs if all(dev in there for dev in devs) else (*devs, found.sysfs)


def _names(wwids: Iterable[str], paths: Iterable[PathKey], expected: Mapping[str, Collection[str]]) -> dict[str, set[str]]:
    """The identities that the paths of these maps have had, or should have."""
    names = {wwid: set(expected.get(wwid, ())) for wwid in wwids}
    for wwid, name in paths:
        if wwid in names:
            names[wwid].add(name)
    return names


def _paths(
    found: Map,
    grouped: Iterable[tuple[int, Path]],
    facts: PathFacts,
    hcil: Mapping[str, str],
    known: Collection[str],
    before: Mapping[PathKey, PathMemory],
    now: float,
) -> tuple[tuple[PathView, ...], dict[PathKey, PathMemory]]:
    """The paths of one map by identity, and the memory of them."""
    groups = {id(path): group for group, path in grouped}
    gone = partial(facts.gone, sysfs=found.sysfs, wwid=found.uuid)
    views, memory = [], {}
    for name, path in identities([path for _, path in grouped], facts, hcil, gone, known):
        raw, reason = path_class(path)
        key = (found.uuid, name)
        cls, memory[key] = settle(raw, before.get(key), now)
        fault = PATH_SUSPECT if cls is PathClass.SUSPECT and not reason else reason
        views.append(PathView(name, cls, fault, groups[id(path)], path))
    return tuple(views), memory
