"""Counts of usable paths: ranking LUNs by them, comparing them between nodes, and whether a node is still learning its paths.

This module does no I/O.
"""

from collections.abc import Collection, Mapping

import msgspec

from agent.diagnosis.rank import paths_rank
from apply.cells.multipath_map import PathCounts, no_paths
from apply.cells.situations import split_cell
from store.codes.entry import Severity
from store.codes.maps import PATHS_NOT_LEARNED
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import CellState, EffectiveCell, Expectation, Row

KINDS_WITH_PATHS = (MULTIPATH_MAP, NVME_SUBSYSTEM)
"""The kinds of cell that contain path counts."""
_HAS_MAP = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED, CellState.FAILED})
_WORKING = frozenset({CellState.HEALTHY, CellState.DEGRADED})


def path_counts(effective: EffectiveCell) -> PathCounts:
    """Return the numbers of paths that the node last reported."""
    return split_cell(effective.cell).situation.detail.paths if effective.cell is not None else no_paths()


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


def is_learning(cell: EffectiveCell) -> bool:
    """Return whether a node reports a LUN as healthy without having learned its paths."""
    return cell.state is CellState.HEALTHY and PATHS_NOT_LEARNED in cell.reasons


def fewer_paths_than_peers(cells: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]) -> list[str]:
    """Return the nodes that are still learning and see fewer paths than most of the other nodes can use.

    A node cannot notice a path that was missing from the start. Until it has learned its paths, only a comparison with the current
    path counts of the other nodes can show such a zoning error.
    """
    counts = {
        node: path_counts(cell)
        for node, cell in cells.items()
        if cell.state in _WORKING and node not in excluded and (node in expectation.nodes or not expectation.nodes)
    }
    return [
        node
        for node, own in counts.items()
        if is_learning(cells[node]) and 2 * sum(peer["usable"] > own["visible"] for peer in counts.values()) > len(counts) - 1
    ]
