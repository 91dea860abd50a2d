"""Whether a map still has a path to the controller that owns the LUN, by the priorities that multipathd gives its paths. Pure.

With ALUA the priority names the state of the path (libmultipath/prioritizers/alua.c). Other prioritizers have scales of their own, so there
only a fall tells: below half of what this LUN has had here, or has on other nodes.
"""

from apply.health.classify import SERVING
from apply.health.observation import MapView

_PREFERRED = 80
"""Added for the port group that the array prefers."""
_OPTIMIZED = frozenset({50, 50 + _PREFERRED})
_OTHERS = frozenset({10, 5, 10 + _PREFERRED, 5 + _PREFERRED})
"""A path that is checked as ready is not standby (1): who has such a priority there got it from another prioritizer."""


def is_optimized(found: MapView, known: int) -> bool:
    """Whether I/O goes by the best paths that the LUN has. `known` is the highest priority known of it, 0 if none is."""
    priorities = {path.path.pri for path in found.paths if path.cls in SERVING and path.path.pri >= 0}
    if not priorities:
        return True
    if "alua" in found.map.hwhandler.split() and priorities <= _OPTIMIZED | _OTHERS:
        return not priorities.isdisjoint(_OPTIMIZED)
    return not known or 2 * max(priorities) > known
