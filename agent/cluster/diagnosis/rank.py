"""The sort order of LUNs that tables, checks and alerts share: LUNs that are down first, then those with the fewest usable paths.

This module has no imports, because the fast path of `pathmesh status` loads it.
"""

LAST_PATH_LABEL = "one path left"
RANK_DOWN = -1.0
RANK_OK = float("inf")


def paths_rank(state: object, usable: object) -> float:
    """Return a cell's sort rank, lowest first. The path count matters only if the cell is degraded or has a single path."""
    if state in ("failed", "missing"):
        return RANK_DOWN
    return usable if isinstance(usable, int) and (state == "degraded" or (state == "healthy" and usable == 1)) else RANK_OK


def is_last_path(state: object, usable: object) -> bool:
    """Return whether a map has exactly one usable path, whether or not an admin has accepted that."""
    return paths_rank(state, usable) == 1
