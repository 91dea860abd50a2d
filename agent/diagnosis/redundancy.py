"""Counts of usable paths, and the ranking of LUNs by them. This module does no I/O."""

import msgspec

from agent.diagnosis.rank import paths_rank
from apply.cells.multipath_map import PathCounts, no_paths
from store.codes.entry import Severity
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.detail import Detail
from store.health.matrix import CellState, EffectiveCell, Row

KINDS_WITH_PATHS = (MULTIPATH_MAP, NVME_SUBSYSTEM)
"""The kinds of cell that contain path counts."""
_HAS_MAP = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED, CellState.FAILED})


class _PathsDetail(Detail, frozen=True):
    paths: PathCounts = msgspec.field(default_factory=no_paths)


def path_counts(effective: EffectiveCell) -> PathCounts:
    """Return the numbers of paths that the node last reported."""
    return effective.cell.read(_PathsDetail).paths if effective.cell is not None else no_paths()


def usable_paths(effective: EffectiveCell) -> int | None:
    """Return the node's number of usable paths, or None if it is unknown."""
    if effective.cell is not None and effective.state in _HAS_MAP:
        return path_counts(effective)["usable"]
    return 0 if effective.state is CellState.MISSING else None


def rank_affected_nodes(row: Row) -> list[tuple[float, int, str]]:
    """Return the rank, the usable paths and the name of each node that needs attention, worst first."""
    nodes = {node for finding in row.findings if finding.severity is not Severity.INFO for node in finding.nodes if node in row.nodes}
    counts = ((usable, node) for node in nodes if (usable := usable_paths(row.nodes[node])) is not None)
    return sorted((paths_rank(row.nodes[node].state, usable), usable, node) for usable, node in counts)


def with_rank(row: Row) -> Row:
    """Return the row with its rank set, if rows of its kind are ranked."""
    affected = rank_affected_nodes(row) if row.findings and row.kind in KINDS_WITH_PATHS else ()
    return msgspec.structs.replace(row, rank=affected[0][0]) if affected else row
