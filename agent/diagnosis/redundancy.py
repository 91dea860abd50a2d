"""How many usable paths are left, by which LUNs are ranked. Pure."""

import msgspec

from agent.diagnosis.rank import paths_rank
from apply.cells.multipath_map import PathCounts, no_paths
from store.codes.entry import Severity
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.detail import Detail
from store.health.matrix import CellState, Row, ShownCell

WITH_PATHS = (MULTIPATH_MAP, NVME_SUBSYSTEM)
"""The kinds whose cells count paths."""
_HAS_MAP = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED, CellState.FAILED})


class _Counted(Detail, frozen=True):
    paths: PathCounts = msgspec.field(default_factory=no_paths)


def path_counts(shown: ShownCell) -> PathCounts:
    """Return the numbers of paths that the node last reported."""
    return shown.cell.read(_Counted).paths if shown.cell is not None else no_paths()


def usable_paths(shown: ShownCell) -> int | None:
    """How many the node has; None where nobody knows."""
    if shown.cell is not None and shown.state in _HAS_MAP:
        return path_counts(shown)["usable"]
    return 0 if shown.state is CellState.MISSING else None


def ailing_nodes(row: Row) -> list[tuple[float, int, str]]:
    """The rank, the usable paths and the name of each node on which somebody should act, worst first."""
    nodes = {node for each in row.findings if each.severity is not Severity.INFO for node in each.nodes if node in row.nodes}
    known = ((usable, node) for node in nodes if (usable := usable_paths(row.nodes[node])) is not None)
    return sorted((paths_rank(row.nodes[node].state, usable), usable, node) for usable, node in known)


def ranked(row: Row) -> Row:
    """The row with its rank, if its kind has one."""
    ailing = ailing_nodes(row) if row.findings and row.kind in WITH_PATHS else ()
    return msgspec.structs.replace(row, rank=ailing[0][0]) if ailing else row
