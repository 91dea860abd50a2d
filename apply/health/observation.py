"""One map as this node sees it now: its paths by identity, with the classes that they are shown with."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property, partial
from typing import NamedTuple

from apply.health.classify import SERVING, SUSPENDED_SECONDS, USABLE, PathClass, PathMemory, path_class, settle
from apply.health.identity import identities
from apply.host.path_facts import PathFacts
from apply.multipathd.topology import Map, Path, Seen, Topology
from store.codes.entry import MaybeCode
from store.codes.maps import PATH_SUSPECT

PathKey = tuple[str, str]
"""WWID and identity."""


@dataclass(frozen=True)
class PathView:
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
        return frozenset(view.id for view in self.paths if view.cls in USABLE)

    @cached_property
    def best_priority(self) -> int:
        """The highest priority of the paths that serve I/O; 0 if none has one."""
        return max((view.path.pri for view in self.paths if view.cls in SERVING), default=0)

    def count(self, *classes: PathClass) -> int:
        """How many paths are of one of `classes`."""
        return sum(1 for view in self.paths if view.cls in classes)


class Sighting(NamedTuple):
    """A map as it was seen at one poll, with all that it was worked out from: while that is the same, so is the map.

    `tokens` stand for what the kernel tells of its paths' `devs`, `known` are the identities that were expected.
    """

    map: Map
    hcil: Mapping[str, str]
    known: Collection[str]
    devs: Collection[str]
    tokens: Collection[object]
    view: MapView
    paths: Mapping[PathKey, PathMemory]


@dataclass(frozen=True)
class Observed:
    """The maps of one poll by WWID, with the memory for the next: path classes, since when maps are suspended, what may stay as it is."""

    maps: Mapping[str, MapView]
    paths: Mapping[PathKey, PathMemory]
    suspended: Mapping[str, float]
    sightings: Mapping[str, Sighting]


_NOWHERE: Mapping[str, str] = {}


def observe_maps(
    topology: Topology,
    seen: Mapping[str, Seen],
    facts: PathFacts,
    paths: Mapping[PathKey, PathMemory],
    suspended: Mapping[str, float],
    now: float,
    known: Mapping[str, Collection[str]] | None = None,
    before: Mapping[str, Sighting] | None = None,
) -> Observed:
    """Name and classify every path. `paths`, `suspended` and `before` are the memory of the last poll, `now` is in monotonic seconds.

    `known` are the identities that are expected, by WWID.
    """
    expected, former, devices = known or {}, before or {}, facts.tokens()
    names: dict[str, set[str]] | None = None
    maps: dict[str, MapView] = {}
    memory: dict[PathKey, PathMemory] = {}
    since: dict[str, float] = {}
    sightings: dict[str, Sighting] = {}
    for found in topology.maps:
        wwid = found.uuid
        hcil = seen[wwid].hcil if wwid in seen else _NOWHERE
        old, awaited = former.get(wwid), expected.get(wwid, ())
        devs = old.devs if old is not None and old.map is found else [path.dev for group in found.path_groups for path in group.paths]
        tokens = [*map(devices.get, devs)]
        if None in tokens:  # whether such a path is gone depends on the map's device
            tokens.append(devices.get(found.sysfs))
        if old is not None and old.map is found and old.hcil is hcil and old.known == awaited and old.tokens == tokens:
            maps[wwid], sightings[wwid] = old.view, old
            memory.update(old.paths)
            continue
        if found.dm_st == "suspend":
            since[wwid] = suspended.get(wwid, now)
        names = _names(paths, expected) if names is None else names
        stuck = wwid in since and now - since[wwid] >= SUSPENDED_SECONDS
        views, of_paths = _paths(found, list(found.paths()), facts, hcil, names.get(wwid, ()), paths, now)
        memory.update(of_paths)
        maps[wwid] = view = MapView(found, views, stuck)
        if wwid not in since and all(each.transient_since is None for each in of_paths.values()):
            sightings[wwid] = Sighting(found, hcil, awaited, devs, tokens, view, of_paths)
    return Observed(maps, memory, since, sightings)


def _names(paths: Iterable[PathKey], expected: Mapping[str, Collection[str]]) -> dict[str, set[str]]:
    """The identities that each map's paths have had, or should have."""
    names = {wwid: set(each) for wwid, each in expected.items()}
    for wwid, name in paths:
        names.setdefault(wwid, set()).add(name)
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
    for name, path in identities((path for _, path in grouped), facts, hcil, gone, known):
        raw, reason = path_class(path)
        key = (found.uuid, name)
        cls, memory[key] = settle(raw, before.get(key), now)
        fault = PATH_SUSPECT if cls is PathClass.SUSPECT and not reason else reason
        views.append(PathView(name, cls, fault, groups[id(path)], path))
    return tuple(views), memory
