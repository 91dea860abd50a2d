"""The order of LUNs and of their nodes on every screen: what is down, then the fewest usable paths. Pure."""

from collections.abc import Mapping
from typing import Any

from agent.cli.output import CELL_SEVERITY, LUN_SEVERITY, severity

LAST_PATH = "one path left"
_PLENTY = float("inf")


def on_last_path(cell: Mapping[str, Any]) -> bool:
    """Whether a map works by a single path, be that accepted or not."""
    return _left(cell) == 1


def last_path_nodes(lun: Mapping[str, Any]) -> list[str]:
    """The nodes on which a LUN does."""
    return sorted(name for name, cell in (lun.get("nodes") or {}).items() if on_last_path(cell))


def cell_rank(cell: Mapping[str, Any]) -> tuple[float, int]:
    """The key that sorts the worst cell first."""
    gravity = severity(cell.get("state"), CELL_SEVERITY)
    return _rank(gravity, CELL_SEVERITY.index("degraded"), _left(cell))


def lun_rank(lun: Mapping[str, Any]) -> tuple[float, int]:
    """The same of LUNs, and of other rows of the matrix."""
    fewest = min(map(_left, (lun.get("nodes") or {}).values()), default=_PLENTY)
    return _rank(severity(lun.get("state"), LUN_SEVERITY), LUN_SEVERITY.index("degraded"), fewest)


def _rank(gravity: int, degraded: int, left: float) -> tuple[float, int]:
    return (-1 if gravity < degraded else left), gravity


def _left(cell: Mapping[str, Any]) -> float:
    """The usable paths of a map that works, where they are a worry: two of two are none."""
    paths, state = cell.get("paths"), cell.get("state")
    usable = paths.get("usable") if isinstance(paths, Mapping) else None
    return usable if isinstance(usable, int) and (state == "degraded" or (state == "healthy" and usable == 1)) else _PLENTY
