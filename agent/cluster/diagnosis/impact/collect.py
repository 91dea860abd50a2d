"""The storages and running guests on affected LUNs, per node, in their JSON form. This module does no I/O."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain, groupby

from agent.cluster.diagnosis.impact.dead_disks import codes_without_io
from agent.cluster.diagnosis.rows.layouts import Layout, layout_of
from agent.responses.cells import GuestsJson, ImpactJson
from apply.cells.direct_disks import DirectDisk
from apply.cells.guests import Guests, bounded_guests
from apply.cells.situations import split_cell
from store.codes.entry import Severity
from store.health.cells import MULTIPATH_MAP, CellView
from store.health.matrix import CellState, EffectiveCell, RollUp, Row
from store.limits import limit

_UNKNOWN_STATES = frozenset({CellState.UNKNOWN, CellState.PENDING})


class StoragesOn:
    """A lookup of the storages that use a LUN on a node.

    An outage concerns the same LUNs on many nodes, so `find(wwid, node)` is called for only one of the LUNs with equal `users_of(wwid)`.
    """

    def __init__(self, find: Callable[[str, str], Sequence[str]], users_of: Callable[[str], Hashable] = str) -> None:
        self._find = find
        self._samples = lru_cache(maxsize=4)(lambda wwids: {users_of(wwid): wwid for wwid in wwids}.values())

    def __call__(self, wwid: str, node: str) -> Sequence[str]:
        """Return the storages that use one LUN."""
        return self._find(wwid, node)

    def of_luns(self, wwids: Iterable[str], node: str) -> list[str]:
        """Return the storages that use these LUNs, each once and in the order of the LUNs."""
        return list(dict.fromkeys(storage for wwid in self._samples(tuple(wwids)) for storage in self._find(wwid, node)))


no_storages = StoragesOn(lambda _wwid, _node: (), lambda _wwid: None)
"""The lookup for an empty configuration."""


def guests_json(cells: Iterable[EffectiveCell], disks: Iterable[DirectDisk] = ()) -> GuestsJson | None:
    """Return the guests on these disks and in these cells of one node, each once and in that order. Return None if all are unknown.

    The guests that different cells omit may be the same. `omitted` is then a lower bound, and the result is not `complete`.
    """
    return _merged_json([*(bounded_guests(disk.guests or None) for disk in disks), *_current_guests(cells)])


def cell_guests_json(cell: CellView | None, disks: Sequence[DirectDisk] = ()) -> GuestsJson | None:
    """Return the guests on these disks and in one current cell, like `guests_json`."""
    reports = [bounded_guests(disk.guests or None) for disk in disks]
    if cell is not None:
        reports.append(split_cell(cell).inventory.bounded_guests)
    return _merged_json(reports)


def has_guests(report: GuestsJson | None) -> bool:
    """Return whether a guest is known to be running."""
    return report is not None and bool(report["running"] or report["omitted"])


def _merged_json(reports: Sequence[Guests | None]) -> GuestsJson | None:
    known = [report for report in reports if report is not None]
    if not known:
        return None
    unique = list(dict.fromkeys(guest for report in known for guest in report.running or ()))
    total = max(len(unique), *(len(report.running or ()) + report.omitted for report in known))
    exact = len(set(known)) == 1 or not any(report.omitted for report in known)
    listed = unique[: limit("map_guests")]
    return {
        "running": [{"type": guest.type, "id": guest.id, "name": guest.name} for guest in listed],
        "omitted": total - len(listed),
        "complete": exact and len(known) == len(reports) and all(report.complete for report in known),
    }


def impact_on_node(node: str, rows: Sequence[Row], storages_on: StoragesOn, disks: Iterable[DirectDisk] = ()) -> ImpactJson:
    """Return the storages and guests that use these LUNs on one node, whatever the state of the LUNs."""
    return {
        "node": node,
        "storages": storages_on.of_luns([row.id for row in rows], node),
        "guests": guests_json([row.nodes[node] for row in rows if node in row.nodes], disks),
    }


def impact_json(rows: Iterable[Row], storages_on: StoragesOn) -> list[ImpactJson]:
    """Return the impact on each node where one of these LUNs has a warning or an error. Those of the worst LUN come first.

    The nodes whose last report had guests on a dead LUN come last.
    """
    rows = list(rows)
    rows_by_node: dict[str, list[Row]] = {}
    ranked = sorted((row for row in rows if row.findings and row.kind == MULTIPATH_MAP), key=lambda row: (row.rank, row.id))
    # In an outage, long runs of rows have the same layout, and problems on the same nodes.
    for (layout, node_lists), group in groupby(ranked, lambda row: (layout_of(row), _troubled_nodes(row))):
        run, cells = list(group), layout.cells
        known = [node for node in set(chain(*node_lists)) if node in cells and cells[node].state not in _UNKNOWN_STATES]
        for node in sorted(known, key=lambda node: (cells[node].state is not CellState.FAILED, node)):
            rows_by_node.setdefault(node, []).extend(run)
    current = [impact_on_node(node, affected, storages_on) for node, affected in rows_by_node.items()]
    return [*current, *(impact for impact in _last_impact(rows, storages_on) if impact["node"] not in rows_by_node)]


def _last_impact(rows: Iterable[Row], storages_on: StoragesOn) -> Iterator[ImpactJson]:
    nodes_of: dict[Layout, list[str]] = {}
    rows_by_node: dict[str, list[Row]] = {}
    for row in rows:
        if row.kind != MULTIPATH_MAP or row.state in (RollUp.HEALTHY, RollUp.UNUSED):
            continue
        layout = layout_of(row)
        if layout not in nodes_of:
            nodes_of[layout] = [node for node, effective in layout.cells.items() if _was_dead(effective)]
        for node in nodes_of[layout]:
            rows_by_node.setdefault(node, []).append(row)
    for node, dead in sorted(rows_by_node.items()):
        reports = dict.fromkeys(split_cell(cell).inventory.bounded_guests for row in dead if (cell := row.nodes[node].cell) is not None)
        guests = _merged_json(list(reports))
        if has_guests(guests):
            yield {"node": node, "storages": storages_on.of_luns([row.id for row in dead], node), "guests": guests, "last_reported": True}


def _was_dead(effective: EffectiveCell) -> bool:
    return effective.state is CellState.UNKNOWN and effective.cell is not None and bool(codes_without_io(effective.cell))


def _troubled_nodes(row: Row) -> list[tuple[str, ...]]:
    return [item.nodes for item in row.findings if item.severity is not Severity.INFO]


def _current_guests(cells: Iterable[EffectiveCell]) -> Iterable[Guests | None]:
    """Return the distinct lists of guests, with None for unknown ones. The guests in an old report may have stopped or moved since."""
    reports: dict[Guests | None, None] = {}
    for effective in cells:
        cell = effective.cell
        if cell is None or effective.state in _UNKNOWN_STATES:
            reports[None] = None
        else:
            reports[split_cell(cell).inventory.bounded_guests] = None
    return reports
