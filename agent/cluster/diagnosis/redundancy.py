"""Counts of usable paths: ranking LUNs by them, comparing them between nodes, and whether a node is still learning its paths.

This module does no I/O.
"""

from collections.abc import Collection, Mapping

import msgspec

from agent.cluster.diagnosis.rank import paths_rank
from apply.cells.multipath_map import MapDetail, PathCounts, no_paths
from apply.cells.situations import split_cell
from store.codes.entry import Severity
from store.codes.maps import PATHS_NOT_LEARNED, PATHS_SETTLING, RECOVERING, REPORTER_OFFLINE, REPORTER_STALE, REPORTER_SUSPECT
from store.codes.table import HANGS_IO, STOPS_IO
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import CellState, EffectiveCell, Expectation, Row, read_state

KINDS_WITH_PATHS = (MULTIPATH_MAP, NVME_SUBSYSTEM)
"""The kinds of cell that contain path counts."""
_HAS_MAP = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED, CellState.FAILED})
_WORKING = frozenset({CellState.HEALTHY, CellState.DEGRADED})
_SILENT = frozenset({REPORTER_STALE, REPORTER_SUSPECT, REPORTER_OFFLINE})


def path_counts(effective: EffectiveCell) -> PathCounts:
    """Return the numbers of paths that the node last reported."""
    return split_cell(effective.cell).situation.detail.paths if effective.cell is not None else no_paths()


def usable_paths(effective: EffectiveCell) -> int | None:
    """Return the node's number of usable paths, or None if it is unknown."""
    if effective.cell is not None and (effective.state in _HAS_MAP or PATHS_SETTLING in effective.reasons):
        return path_counts(effective)["usable"]
    return 0 if effective.state is CellState.MISSING else None


def io_fails(effective: EffectiveCell) -> bool:
    """Return whether no path serves I/O, and I/O is not queued either."""
    reasons = effective.reasons
    if effective.cell is None or STOPS_IO.isdisjoint(reasons):
        return False
    if RECOVERING in reasons:  # the cell has its former reasons, but current flags
        return False
    return HANGS_IO.isdisjoint(split_cell(effective.cell).situation.detail.flags) and HANGS_IO.isdisjoint(reasons)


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


def learned_paths(detail: MapDetail) -> int | None:
    """Return the number of paths of a configured LUN, if the node has learned them and no admin has accepted or specified them."""
    if not detail.allowed or detail.paths["expected_source"] != "learned":
        return None
    return max(detail.paths["expected"] or 0, detail.paths["visible"])


def established_paths(counts: PathCounts) -> int:
    """Return the number of paths against which other nodes are measured. It excludes lost paths, such as those of a replaced adapter."""
    if counts["expected_source"] in ("learned", "accepted"):
        return min(counts["expected"] or 0, counts["visible"])
    return counts["usable"]


def fewer_paths_than_peers(cells: Mapping[str, EffectiveCell], expectation: Expectation, excluded: Collection[str]) -> list[str]:
    """Return the nodes that have fewer paths than most of the other nodes, and cannot notice that themselves.

    Only a comparison shows a path that was missing from the start. A node makes that comparison once it has learned its paths, but
    only with the nodes on which the LUN is expected. This function covers the learning period, and LUNs without expected nodes.
    A silent node is never named, but its last report counts, so that its silence does not shift the majority.
    """
    details = {}
    for node, cell in cells.items():
        is_relevant = node not in excluded and (node in expectation.nodes or not expectation.nodes)
        if is_relevant and cell.cell is not None and _last_state(cell) in _WORKING:
            details[node] = split_cell(cell.cell).situation.detail
    established = [established_paths(detail.paths) for detail in details.values()]
    fewer = []
    for node, detail in details.items():
        if cells[node].state not in _WORKING:
            continue
        if is_learning(cells[node]):
            better = sum(peer.paths["usable"] > detail.paths["visible"] for peer in details.values())
        elif not expectation.nodes and (learned := learned_paths(detail)) is not None:
            better = sum(count > learned for count in established)
        else:
            continue
        if 2 * better > len(details) - 1:
            fewer.append(node)
    return fewer


def _last_state(effective: EffectiveCell) -> CellState:
    """Return the state, or the last reported one if the node is silent."""
    if effective.cell is not None and not _SILENT.isdisjoint(effective.reasons):
        return read_state(effective.cell.state)
    return effective.state
