"""The rules that classify a path and derive the state of a map from its paths.

Two of multipathd's values are misleading. It counts standby paths as up although they serve no I/O, and a map's `dm_st` stays
`active` when every path is dead. A map's state is therefore derived from its paths alone, and a path's class from all of its state
fields together.

multipathd also keeps listing a path as ready while the kernel holds its I/O, because its remote port, session or controller is gone.
Such a path is *blocked*. It may return within seconds, as after a LIP, and the kernel usually fails it after 5 to 15 s.

    path                              event                                  class
    usable                            it is blocked                          unchanged, but marked as blocked
    blocked                           `BLOCKED_SECONDS` pass                 suspect, with the problem of a failed path
    not usable, or not seen before    multipathd lists it as ready, blocked  the same
    blocked                           the kernel or multipathd fails it      failed
    blocked                           its endpoint returns                   as multipathd reports it
"""

import enum
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from msgspec import Struct

from apply.cells.multipath_map import PathCounts
from apply.multipathd.topology import DaemonPath, Map
from store.codes.entry import Code, MaybeCode
from store.codes.maps import (
    ALL_PATHS_FAILED,
    BELOW_EXPECTED,
    BELOW_MIN_PATHS,
    FEWER_THAN_PEERS,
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
"""How long a path keeps its previous class while it is being checked. Exceeding a sane checker timeout would only hide dead paths."""
BLOCKED_SECONDS = 20.0
"""How long a blocked path keeps its previous class. It exceeds the built-in `fast_io_fail_tmo` of every array."""
SUSPENDED_SECONDS = 30.0
"""How long a map may be suspended for a table load before that counts as a problem."""


class PathClass(enum.StrEnum):
    """The usability of a path."""

    ACTIVE = "active"  # serves I/O
    STANDBY = "standby"  # usable after a failover of the array, not optimized
    MARGINAL = "marginal"  # serves I/O, with errors
    TRANSIENT = "transient"  # being checked, with no previous class
    SUSPECT = "suspect"  # not known to be usable
    FAILED = "failed"


USABLE = frozenset({PathClass.ACTIVE, PathClass.STANDBY, PathClass.MARGINAL})
SERVING = frozenset({PathClass.ACTIVE, PathClass.MARGINAL})
"""The classes of paths that carry I/O now. Standby paths carry none until the array fails over."""


class MapHealth(enum.StrEnum):
    """The state of an existing map. It is `PENDING` while the first path checks are still running."""

    HEALTHY = "healthy"
    PENDING = "pending"
    DEGRADED = "degraded"
    FAILED = "failed"


class Redundancy(enum.StrEnum):
    """The remaining path redundancy of a map."""

    FULL = "full"
    REDUCED = "reduced"
    SINGLE = "single"
    NONE = "none"


_IDLE_STATUSES = frozenset({"idle", "running"})
"""The statuses in `show daemon` that mean that multipathd has read its configuration and created its maps."""
_FAILED_CHECKS = frozenset({"faulty", "i/o timeout"})
"""The path of an unmapped LUN is `faulty` too. The checker of 0.14 returns `disconnected` for it, but multipathd never stores that."""
_SUSPECT_CHECKS = frozenset({"shaky", "delayed"})
_UNFINISHED_CHECKS = frozenset({"undef", "i/o pending"})


def classify_path(path: DaemonPath) -> tuple[PathClass, MaybeCode]:
    """Classify a path by its state fields alone. Return its class and the reason code of its problem, which may be empty.

    Failure is checked first, so a dead path that is also marginal never counts as usable. An unknown state makes a path suspect.
    """
    if path.dev in ("", "-") or path.dev_t == "#:#":
        return PathClass.FAILED, PATH_PHANTOM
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


def path_classes(mpath: Map) -> frozenset[PathClass]:
    """Return the classes of a map's paths."""
    return frozenset(classify_path(path)[0] for _, path in mpath.paths())


def is_usable(mpath: Map) -> bool:
    """Return whether any path of a map can serve I/O, now or after a failover."""
    return has_path(mpath, USABLE)


def has_path(mpath: Map, classes: frozenset[PathClass]) -> bool:
    """Return whether a map has a path in one of `classes`."""
    return any(classify_path(path)[0] in classes for _, path in mpath.paths())


@dataclass(frozen=True)
class PathMemory:
    """The last definite class of a path, and since when (monotonic seconds) its checks have been unfinished."""

    last_class: PathClass | None
    transient_since: float | None = None


_SETTLED = {cls: PathMemory(cls) for cls in PathClass}
"""Shared by the thousands of paths whose checks are finished."""


def debounce_class(
    observed: PathClass, memory: PathMemory | None, now: float, seconds: float = TRANSIENT_SECONDS
) -> tuple[PathClass, PathMemory]:
    """Return the class to report and the updated memory.

    During an unfinished check, a path keeps its previous class for this many `seconds` and then becomes suspect.
    """
    if observed is not PathClass.TRANSIENT:
        return observed, _SETTLED[observed]
    previous = memory.last_class if memory else None
    since = memory.transient_since if memory and memory.transient_since is not None else now
    if now - since >= seconds:
        return PathClass.SUSPECT, PathMemory(previous, since)
    return previous or PathClass.TRANSIENT, PathMemory(previous, since)


def debounce_block(memory: PathMemory | None, now: float) -> tuple[PathClass, PathMemory]:
    """Return the class of a blocked path and its updated memory.

    A path that was not seen working gets no time, because the block may be old. A restart of the agent therefore hides no problem.
    """
    was_usable = memory is not None and memory.last_class in USABLE
    return debounce_class(PathClass.TRANSIENT, memory, now, BLOCKED_SECONDS if was_usable else 0.0)


class PathExpectation(Struct, frozen=True):
    """The number of paths that a map should have on this node.

    `count` is None if there is no expectation. `explicit` means that an admin set the count, so fewer than `min_paths` may be
    correct. `names` are the identities of the expected paths, if known.
    """

    count: int | None
    source: str
    names: frozenset[str] = frozenset()
    explicit: bool = False
    min_paths: int = 2
    fewer_than_peers: bool = False


def count_paths(classes: Sequence[PathClass], expected: PathExpectation) -> PathCounts:
    """Return the path counts that a cell reports for paths of these classes."""
    return PathCounts(
        usable=sum(map(classes.count, USABLE)),
        active=classes.count(PathClass.ACTIVE),
        standby=classes.count(PathClass.STANDBY),
        marginal=classes.count(PathClass.MARGINAL),
        failed=classes.count(PathClass.FAILED),
        visible=len(classes),
        expected=expected.count,
        expected_source=expected.source,
    )


class MapDiagnosis(Struct, frozen=True):
    """The state of a map, the reasons for it, and the remaining redundancy."""

    state: MapHealth
    reasons: tuple[Code, ...]
    redundancy: Redundancy


def diagnose_map_paths(
    classes: Sequence[PathClass],
    faults: Collection[Code],
    present: Collection[str],
    expected: PathExpectation,
    *,
    suspended: bool,
    unsafe: Collection[Code] = (),
    optimized: bool = True,
) -> MapDiagnosis:
    """Diagnose a map from the classes of its paths.

    `faults` are the reason codes of the paths, and `present` the identities of all paths in the map. `unsafe` are reasons why the
    map must not be used although its paths work. `optimized` is True if a path that serves I/O leads to the controller that owns
    the LUN.
    """
    usable = sum(1 for c in classes if c in USABLE)
    reasons = [*unsafe, *dict.fromkeys(faults)]
    if expected.names - set(present):
        reasons.append(PATH_LOST)
    if SERVING.isdisjoint(classes):
        return _diagnose_without_io(classes, [*reasons, *([SUSPENDED] if suspended else [])], bool(unsafe))
    if not optimized:
        reasons.append(NO_OPTIMIZED)
    if _has_unexplained_loss(usable, len(classes), expected, reasons):
        reasons.append(BELOW_EXPECTED)
    reasons.extend(_below_minimum(usable, expected))
    if expected.fewer_than_peers:
        reasons.append(FEWER_THAN_PEERS)
    if suspended:
        reasons.append(SUSPENDED)
    state = MapHealth.FAILED if unsafe else MapHealth.DEGRADED if reasons else MapHealth.HEALTHY
    return MapDiagnosis(state, tuple(reasons), redundancy_of(usable, len(classes), expected))


def _diagnose_without_io(classes: Sequence[PathClass], reasons: Sequence[Code], unsafe: bool) -> MapDiagnosis:
    """Diagnose a map that has no path that serves I/O."""
    standby = PathClass.STANDBY in classes
    if PathClass.TRANSIENT in classes and not unsafe and (standby or set(classes) == {PathClass.TRANSIENT}):
        return MapDiagnosis(MapHealth.PENDING, (PATHS_SETTLING,), Redundancy.NONE)
    cause = STANDBY_ONLY if standby else ALL_PATHS_FAILED if classes else NO_PATHS
    return MapDiagnosis(MapHealth.FAILED, (*reasons, cause), Redundancy.NONE)


def _has_unexplained_loss(usable: int, visible: int, expected: PathExpectation, reasons: Sequence[Code]) -> bool:
    """Return whether paths are missing that neither a lost identity nor another reason accounts for."""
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


def redundancy_of(usable: int, visible: int, expected: PathExpectation) -> Redundancy:
    """Return the redundancy of a map with these numbers of paths."""
    if not usable:
        return Redundancy.NONE
    wanted = expected.count if expected.count is not None else visible
    if usable == 1 and not (expected.explicit and wanted <= 1):
        return Redundancy.SINGLE
    return Redundancy.FULL if usable >= wanted else Redundancy.REDUCED


def is_daemon_idle(status: str) -> bool:
    """Return whether the daemon's status means normal operation rather than startup or a reconfigure. An empty status does."""
    words = status.split()
    return not words or words[0] in _IDLE_STATUSES


def queueing_mode(mpath: Map) -> str:
    """Return how the map treats I/O without paths: `on` (queues), `retry` (queues for a while), `off` or `none` (fails).

    If queueing is not configured, multipathd leaves the map unchanged, so the map's features decide.
    """
    if mpath.queueing.endswith((" chk", " sec")):
        return "retry"
    unset = "on" if mpath.queues else "none"
    return {"on": "on", "off": "off"}.get(mpath.queueing, unset)
