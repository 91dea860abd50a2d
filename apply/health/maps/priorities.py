"""Whether a map still has a path to the controller that owns the LUN, by the priorities that multipathd gives its paths. Pure.

With ALUA the priority names the state of the path (libmultipath/prioritizers/alua.c). Other prioritizers have scales of their own, so there
only a fall tells: below half of what this LUN has had here, or has on other nodes.
"""

from collections.abc import Iterable

from apply.health.classify import SERVING, PathClass
from apply.health.observation import MapView, PathView

_PREFERRED = 80
"""Added for the port group that the array prefers."""
_OPTIMIZED = frozenset({50, 50 + _PREFERRED})
_OTHERS = frozenset({10, 5, 10 + _PREFERRED, 5 + _PREFERRED})
"""A path that is checked as ready is not standby (1): who has such a priority there got it from another prioritizer."""


def is_optimized(found: MapView, known: int, *, accepted: bool = False) -> bool:
    """Whether I/O goes by the best paths that the LUN has. `known` is the highest priority known of it, 0 if none is.

    If an admin has `accepted` non-optimized paths, only a drop in priority since then counts.
    """
    priorities = _priorities(found.paths)
    return not priorities or _has_optimized(found, priorities, known) or (accepted and 2 * max(priorities) > known)


def better_group(found: MapView) -> int | None:
    """Return the number of a working optimized path group, if I/O is using a non-optimized group and no failback is pending.

    multipathd shows a deferred failback as a countdown such as `XX........ 2/10`. Marginal paths are avoided on purpose.
    """
    groups = found.map.path_groups
    active = next((group.group or number for number, group in enumerate(groups, 1) if group.dm_st == "active"), None)
    if len(groups) < 2 or active is None or "/" in found.map.failback:
        return None
    in_use = _priorities(path for path in found.paths if path.group == active)
    if not in_use:
        return None
    idle = [path for path in found.paths if path.group != active and path.cls is PathClass.ACTIVE and path.path.pri >= 0]
    best = max(in_use | _priorities(idle))
    if _has_optimized(found, in_use, best):
        return None
    better = [path for path in idle if _has_optimized(found, {path.path.pri}, best)]
    return max(better, key=lambda path: (path.path.pri, -path.group)).group if better else None


def _priorities(paths: Iterable[PathView]) -> set[int]:
    """Return the known priorities of the paths that can serve I/O now."""
    return {path.path.pri for path in paths if path.cls in SERVING and path.path.pri >= 0}


def _has_optimized(found: MapView, priorities: set[int], known: int) -> bool:
    if "alua" in found.map.hwhandler.split() and priorities <= _OPTIMIZED | _OTHERS:
        return not priorities.isdisjoint(_OPTIMIZED)
    return not known or 2 * max(priorities) > known
