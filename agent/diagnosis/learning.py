"""Checks for LUNs whose baseline of expected paths is still being learned. This module does no I/O.

A node cannot notice a path that was missing from the start. Until it has learned its paths, only a comparison with the current path
counts of the other nodes can show such a zoning error.
"""

from collections.abc import Collection, Mapping

from agent.diagnosis.redundancy import path_counts
from store.codes.maps import PATHS_NOT_LEARNED
from store.health.matrix import CellState, EffectiveCell, Expectation

_WORKING = frozenset({CellState.HEALTHY, CellState.DEGRADED})


def is_learning(cell: EffectiveCell) -> bool:
    """Return whether a node reports a LUN as healthy without having learned its paths."""
    return cell.state is CellState.HEALTHY and PATHS_NOT_LEARNED in cell.reasons


def fewer_paths_than_peers(cells: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]) -> list[str]:
    """Return the nodes that are still learning and see fewer paths than most of the other nodes can use."""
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
