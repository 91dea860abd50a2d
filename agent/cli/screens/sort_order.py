"""LUNs and cells, as the API tells them, in the order of `agent.diagnosis.rank`. Pure."""

from collections.abc import Mapping
from typing import Any

from agent.cli.output import CELL_SEVERITY, LUN_SEVERITY, severity
from agent.diagnosis.rank import DOWN, PLENTY, is_last_path, paths_rank


def on_last_path(cell: Mapping[str, Any]) -> bool:
    """Whether a map works by a single path, be that accepted or not."""
    return is_last_path(*_read(cell))


def last_path_nodes(lun: Mapping[str, Any]) -> list[str]:
    """The nodes on which a LUN does."""
    return sorted(name for name, cell in (lun.get("nodes") or {}).items() if on_last_path(cell))


def cell_rank(cell: Mapping[str, Any]) -> tuple[float, int]:
    """The key that sorts the worst cell first."""
    gravity = severity(cell.get("state"), CELL_SEVERITY)
    return _rank(gravity, CELL_SEVERITY.index("degraded"), paths_rank(*_read(cell)))


def lun_rank(lun: Mapping[str, Any]) -> tuple[float, int]:
    """The same of LUNs, and of other rows of the matrix."""
    ranks = (paths_rank(*_read(cell)) for cell in (lun.get("nodes") or {}).values())
    fewest = min((rank for rank in ranks if rank != DOWN), default=PLENTY)  # whether a missing map matters, the row's state says
    return _rank(severity(lun.get("state"), LUN_SEVERITY), LUN_SEVERITY.index("degraded"), fewest)


def _rank(gravity: int, degraded: int, left: float) -> tuple[float, int]:
    return (DOWN if gravity < degraded else left), gravity


def _read(cell: Mapping[str, Any]) -> tuple[object, object]:
    paths = cell.get("paths")
    return cell.get("state"), paths.get("usable") if isinstance(paths, Mapping) else None
