"""Sort keys for LUNs and cells (one LUN's health on one node) in the API's JSON, in the order of `agent.cluster.diagnosis.rank`."""

from collections.abc import Mapping
from typing import TYPE_CHECKING

from agent.cli.terminal.output import CELL_SEVERITY, LUN_SEVERITY, severity_rank
from agent.cluster.diagnosis.rank import RANK_DOWN, RANK_OK, is_last_path, paths_rank

if TYPE_CHECKING:
    from agent.cli.screens.documents import PathsCell, PathsRow


def on_last_path(cell: "PathsCell") -> bool:
    """Return whether a map has exactly one usable path, whether or not an admin has accepted that."""
    return is_last_path(*_state_and_paths(cell))


def last_path_nodes(lun: "PathsRow") -> list[str]:
    """Return the nodes on which a LUN has exactly one usable path."""
    return sorted(name for name, cell in lun["nodes"].items() if on_last_path(cell))


def cell_rank(cell: "PathsCell") -> tuple[float, int]:
    """Return a key that sorts the worst cell first."""
    state_rank = severity_rank(cell["state"], CELL_SEVERITY)
    return _sort_key(state_rank, CELL_SEVERITY.index("degraded"), paths_rank(*_state_and_paths(cell)))


def lun_rank(lun: "PathsRow") -> tuple[float, int]:
    """Return a key that sorts the worst LUN, or other matrix row, first."""
    ranks = (paths_rank(*_state_and_paths(cell)) for cell in lun["nodes"].values())
    fewest = min((rank for rank in ranks if rank != RANK_DOWN), default=RANK_OK)  # the row's state shows whether a missing map matters
    return _sort_key(severity_rank(lun["state"], LUN_SEVERITY), LUN_SEVERITY.index("degraded"), fewest)


def _sort_key(state_rank: int, degraded: int, usable: float) -> tuple[float, int]:
    return (RANK_DOWN if state_rank < degraded else usable), state_rank


def _state_and_paths(cell: "PathsCell") -> tuple[object, object]:
    paths = cell.get("paths")
    return cell["state"], paths.get("usable") if isinstance(paths, Mapping) else None
