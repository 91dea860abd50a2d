"""The class of a path and the state of a map, as tables.

Two failures of reading are worth more than the rest: multipathd counts standby paths as up although they serve no I/O, and a map's own
`dm_st` stays `active` with every path dead. So a map's state comes from its paths alone, and a path's from all its words together.
"""

import enum
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from msgspec import Struct

from apply.multipathd.topology import Map, Path
from store.codes.entry import Code, MaybeCode
from store.codes.maps import (
    ALL_PATHS_FAILED,
    BELOW_EXPECTED,
    BELOW_MIN_PATHS,
    FEWER_THAN_PEERS,
    LUN_UNMAPPED,
    NO_OPTIMIZED,
    NO_PATHS,
    PATH_FAILED,
    PATH_LOST,
    PATH_MARGINAL,
    PATH_PHANTOM,
    PATH_SUSPECT,
    PATHS_SETTLING,
    SINGLE_PATH,
    STANDBY_ONLY,
    SUSPENDED,
)

TRANSIENT_SECONDS = 30.0
"""How long a path whose check is under way keeps its former class. Longer than any sane checker timeout hides a dead path longer."""
SUSPENDED_SECONDS = 30.0
"""How long a map may be suspended (a table is being loaded) before that counts as a fault."""


class PathClass(enum.StrEnum):
    """What a path is worth."""

    ACTIVE = "active"  # serves I/O
    STANDBY = "standby"  # usable after a failover of the array, not optimized
    MARGINAL = "marginal"  # serves I/O, with errors
    TRANSIENT = "transient"  # being checked, nothing known of it before
    SUSPECT = "suspect"  # not usable as far as anyone knows
    FAILED = "failed"


USABLE = frozenset({PathClass.ACTIVE, PathClass.STANDBY, PathClass.MARGINAL})
SERVING = frozenset({PathClass.ACTIVE, PathClass.MARGINAL})
"""What I/O goes by now; standby paths take none until the array fails over."""


class MapState(enum.StrEnum):
    """The state of a map that is there; `PENDING` while nothing but unfinished first checks is known."""

    HEALTHY = "healthy"
    PENDING = "pending"
    DEGRADED = "degraded"
    FAILED = "failed"


class Redundancy(enum.StrEnum):
    """How much may still fail."""

    FULL = "full"
    REDUCED = "reduced"
    SINGLE = "single"
    NONE = "none"


_AT_REST = frozenset({"idle", "running"})
"""The daemon's own words for having read its files and made its maps (`show daemon`)."""
_FAILED_CHECKS = frozenset({"faulty", "i/o timeout"})
_SUSPECT_CHECKS = frozenset({"shaky", "delayed"})
_UNFINISHED_CHECKS = frozenset({"undef", "i/o pending"})


def path_class(path: Path) -> tuple[PathClass, MaybeCode]:
    """The class of one path from its words alone, and the reason code of what is wrong with it (empty if nothing is).

    Failure is judged first: a dead path is never usable because it is marginal too. A word that nobody knows makes a path suspect.
    """
    if path.dev in ("", "-") or path.dev_t == "#:#":
        return PathClass.FAILED, PATH_PHANTOM
    if path.chk_st == "disconnected":
        return PathClass.FAILED, LUN_UNMAPPED
    if path.dev_st == "offline" or path.dm_st == "failed" or path.chk_st in _FAILED_CHECKS:
        return PathClass.FAILED, PATH_FAILED
    if path.chk_st in _SUSPECT_CHECKS:
        return PathClass.SUSPECT, PATH_SUSPECT
    synced = path.dm_st == "active" and path.dev_st == "running"
    if not synced and not (path.dm_st == "undef" and path.chk_st == "ready"):
        return PathClass.SUSPECT, PATH_SUSPECT
    if path.chk_st in _UNFINISHED_CHECKS or not synced:
        return PathClass.TRANSIENT, ""
    if path.chk_st not in ("ready", "ghost"):
        return PathClass.SUSPECT, PATH_SUSPECT
    if path.marginal_st == "marginal":
        return PathClass.MARGINAL, PATH_MARGINAL
    return (PathClass.ACTIVE, "") if path.chk_st == "ready" else (PathClass.STANDBY, "")


def path_classes(found: Map) -> frozenset[PathClass]:
    """The classes that the paths of a map have."""
    return frozenset(path_class(path)[0] for _, path in found.paths())


def is_usable(found: Map) -> bool:
    """Whether any path of a map can serve I/O, now or after a failover."""
    return has_path(found, USABLE)


def has_path(found: Map, classes: frozenset[PathClass]) -> bool:
    """Whether a map has a path of one of these classes; of most maps the first one tells."""
    groups = found.path_groups
    if groups and groups[0].paths and path_class(groups[0].paths[0])[0] in classes:
        return True
    return not classes.isdisjoint(path_classes(found))


@dataclass(frozen=True)
class PathMemory:
    """What was last known of a path, and since when (monotonic seconds) only unfinished checks are seen."""

    known: PathClass | None
    transient_since: float | None = None


_SETTLED = {cls: PathMemory(cls) for cls in PathClass}


def settle(seen: PathClass, memory: PathMemory | None, now: float) -> tuple[PathClass, PathMemory]:
    """The class to show: an unfinished check keeps the former class for 30 s, then the path is suspect."""
    if seen is not PathClass.TRANSIENT:
        return seen, _SETTLED[seen]
    known = memory.known if memory else None
    since = memory.transient_since if memory and memory.transient_since is not None else now
    if now - since >= TRANSIENT_SECONDS:
        return PathClass.SUSPECT, PathMemory(known, since)
    return known or PathClass.TRANSIENT, PathMemory(known, since)


class PathExpectation(Struct, frozen=True):
    """How many paths a map should have here.

    `count` None = no expectation. `explicit`: a person named the number, so fewer than `min_paths` may be right.
    `names` are the identities behind the count, if they are known.
    """

    count: int | None
    source: str
    names: frozenset[str] = frozenset()
    explicit: bool = False
    min_paths: int = 2
    fewer_than_peers: bool = False


class Verdict(Struct, frozen=True):
    """The state of a map, why, and what is left of its redundancy."""

    state: MapState
    reasons: tuple[Code, ...]
    redundancy: Redundancy


def map_verdict(
    classes: Sequence[PathClass],
    faults: Collection[Code],
    present: Collection[str],
    expected: PathExpectation,
    *,
    suspended: bool,
    unsafe: Collection[Code] = (),
    optimized: bool = True,
) -> Verdict:
    """Judge a map by the classes of its paths. `faults` are the path reasons, `present` the identities of all paths of the map.

    `unsafe` are reasons for which it must not be used although its paths work. `optimized`: whether one of those that serve I/O leads to
    the controller that owns the LUN.
    """
    usable = sum(1 for c in classes if c in USABLE)
    reasons = [*unsafe, *dict.fromkeys(faults)]
    if expected.names - set(present):
        reasons.append(PATH_LOST)
    if SERVING.isdisjoint(classes):
        return _without_io(classes, [*reasons, *([SUSPENDED] if suspended else [])], bool(unsafe))
    if not optimized:
        reasons.append(NO_OPTIMIZED)
    if _unexplained(usable, len(classes), expected, reasons):
        reasons.append(BELOW_EXPECTED)
    reasons.extend(_below_minimum(usable, expected))
    if expected.fewer_than_peers:
        reasons.append(FEWER_THAN_PEERS)
    if suspended:
        reasons.append(SUSPENDED)
    state = MapState.FAILED if unsafe else MapState.DEGRADED if reasons else MapState.HEALTHY
    return Verdict(state, tuple(reasons), _redundancy(usable, len(classes), expected))


def _without_io(classes: Sequence[PathClass], reasons: Sequence[Code], unsafe: bool) -> Verdict:
    """A map by which no I/O goes now."""
    standby = PathClass.STANDBY in classes
    if PathClass.TRANSIENT in classes and not unsafe and (standby or set(classes) == {PathClass.TRANSIENT}):
        return Verdict(MapState.PENDING, (PATHS_SETTLING,), Redundancy.NONE)
    return Verdict(MapState.FAILED, (*reasons, STANDBY_ONLY if standby else ALL_PATHS_FAILED if classes else NO_PATHS), Redundancy.NONE)


def _unexplained(usable: int, visible: int, expected: PathExpectation, reasons: Sequence[Code]) -> bool:
    """Whether paths are missing that neither a name nor a fault accounts for."""
    if expected.count is None or usable >= expected.count or (expected.fewer_than_peers and not expected.names):
        return False
    return not reasons or (visible < expected.count and PATH_LOST not in reasons)


def _below_minimum(usable: int, expected: PathExpectation) -> tuple[Code, ...]:
    minimum = expected.min_paths
    if expected.explicit and expected.count is not None:
        minimum = min(minimum, expected.count)
    if usable >= minimum:
        return ()
    return (SINGLE_PATH,) if usable == 1 else (BELOW_MIN_PATHS,)


def _redundancy(usable: int, visible: int, expected: PathExpectation) -> Redundancy:
    wanted = expected.count if expected.count is not None else visible
    if usable == 1 and not (expected.explicit and wanted <= 1):
        return Redundancy.SINGLE
    return Redundancy.FULL if usable >= wanted else Redundancy.REDUCED


def is_at_rest(doing: str) -> bool:
    """Whether the daemon does its daily round, by its own word: else it starts, or reads its files. Who says nothing does nothing else."""
    words = doing.split()
    return not words or words[0] in _AT_REST


def queueing(found: Map) -> str:
    """What happens to I/O without paths: `on` (hangs), `retry` (hangs for a while), `off` or `none` (fails).

    Where nothing is configured multipathd leaves the map as it was: then its features tell.
    """
    if found.queueing.endswith((" chk", " sec")):
        return "retry"
    unset = "on" if found.queues else "none"
    return {"on": "on", "off": "off"}.get(found.queueing, unset)
