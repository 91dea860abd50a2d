"""The one order of LUNs in table, check and alert: what is down, then the fewest usable paths. Pure.

It imports nothing: a plain `pathmesh status` loads it.
"""

LAST_PATH = "one path left"
DOWN = -1.0
PLENTY = float("inf")


def paths_rank(state: object, usable: object) -> float:
    """Where a cell stands, the lowest first. Its usable paths count where they are a worry: two of two are none."""
    if state in ("failed", "missing"):
        return DOWN
    return usable if isinstance(usable, int) and (state == "degraded" or (state == "healthy" and usable == 1)) else PLENTY


def is_last_path(state: object, usable: object) -> bool:
    """Whether a map works by a single path, be that accepted or not."""
    return paths_rank(state, usable) == 1
