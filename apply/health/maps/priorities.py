"""The check whether a map has a path to the controller that owns the LUN, based on multipathd's path priorities.

With ALUA, the priority encodes the state of the path (libmultipath/prioritizers/alua.c). Other prioritizers have their own scales,
so only a drop is significant: to half or less of the priority that the LUN has had here or has on other nodes. What a LUN has had
is forgotten when its prioritizer changes.
"""

from collections.abc import Iterable

from apply.health.classify import SERVING, PathClass
from apply.health.maps.path_inputs import MapStatus, PathStatus
from apply.health.maps.prioritizers import may_be_alua, ranks_controllers

_PREFERRED = 80
"""The bonus for the port group that the array prefers."""
OPTIMIZED = frozenset({50, 50 + _PREFERRED})
NON_OPTIMIZED = frozenset({10, 5, 10 + _PREFERRED, 5 + _PREFERRED})
"""The other ALUA priorities. Standby (1) is excluded: a ready path with that priority got it from another prioritizer."""


def is_optimized(mpath: MapStatus, highest: int, *, accepted: bool = False) -> bool:
    """Return whether I/O uses the LUN's best paths. `highest` is the LUN's highest known priority, or 0.

    If an admin has `accepted` non-optimized paths, only a drop in priority since then counts.
    """
    priorities = _priorities(mpath.paths)
    return not priorities or _has_optimized(mpath, priorities, highest) or (accepted and 2 * max(priorities) > highest)


def better_group(mpath: MapStatus) -> int | None:
    """Return the number of a working optimized path group, if I/O is using a non-optimized group and no failback is pending.

    Marginal paths are avoided on purpose.
    """
    groups = mpath.groups
    active = next((number or position for position, (number, state) in enumerate(groups, 1) if state == "active"), None)
    if len(groups) < 2 or active is None or mpath.awaits_failback:
        return None
    in_use = _priorities(path for path in mpath.paths if path.group == active)
    if not in_use:
        return None
    idle = [path for path in mpath.paths if path.group != active and path.cls is PathClass.ACTIVE and path.pri >= 0]
    best = max(in_use | _priorities(idle))
    if _has_optimized(mpath, in_use, best):
        return None
    better = [path for path in idle if _has_optimized(mpath, {path.pri}, best)]
    return max(better, key=lambda path: (path.pri, -path.group)).group if better else None


def _priorities(paths: Iterable[PathStatus]) -> set[int]:
    """Return the known priorities of the paths that can serve I/O now."""
    return {path.pri for path in paths if path.cls in SERVING and path.pri >= 0}


def _has_optimized(mpath: MapStatus, priorities: set[int], highest: int) -> bool:
    has_alua = "alua" in mpath.hwhandler.split() and may_be_alua(mpath.prioritizer)
    if has_alua and priorities <= OPTIMIZED | NON_OPTIMIZED:
        return not priorities.isdisjoint(OPTIMIZED)
    return not highest or not ranks_controllers(mpath.prioritizer) or 2 * max(priorities) > highest
