"""The errors and guests in the last report of a node that no longer reports. This module does no I/O.

They are not findings, because it is unknown whether they still apply. They change no ID. For the severity of the silence, see
`agent.cluster.diagnosis.last_outage`.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from agent.cluster.diagnosis.impact.collect import guests_json
from agent.cluster.diagnosis.impact.dead_disks import TAKES_DISK
from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.last_outage import as_last_seen, is_used_without_path
from agent.cluster.diagnosis.outages import Rows
from agent.cluster.diagnosis.rows.layouts import Layout, layout_of
from agent.responses.cells import GuestsJson
from apply.cells.situations import Situation, split_cell
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.maps import RECOVERING, REPORTER_OFFLINE, REPORTER_STALE, REPORTER_SUSPECT, REPORTER_UNHEARD
from store.codes.table import FOLLOWS_LUN, STOPS_IO, lookup_condition, worst_first
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE, CellView
from store.health.matrix import CellState, EffectiveCell, read_state

NOT_REPORTING = frozenset({REPORTER_OFFLINE, REPORTER_STALE, REPORTER_SUSPECT, REPORTER_UNHEARD})
_SUBJECTS = {MULTIPATH_MAP: Subject.LUN, NVME_SUBSYSTEM: Subject.SUBSYSTEM, STORAGE: Subject.STORAGE}


def last_errors(rows: Rows, node: str, of_features: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the errors in the node's last report: those of its cells, and those that features have found on the LUNs of these rows."""
    yield from _errors_of_cells(rows, node)
    for item in of_features:
        is_selected = item.wwid in rows[MULTIPATH_MAP] if item.ids else True
        if item.severity is Severity.ERROR and node in item.nodes and is_selected:
            yield item._replace(nodes=(node,))


def _errors_of_cells(rows: Rows, node: str) -> Iterator[Finding]:
    """Yield one finding for each error, with all resources that had it as their worst."""
    for kind, about in _SUBJECTS.items():
        code_of: dict[Layout, Code | None] = {}
        ids: dict[Code, list[str]] = defaultdict(list)
        for row in rows[kind].values():
            cell = row.nodes[node].cell if node in row.nodes else None
            if cell is None:
                continue
            layout = layout_of(row)
            if layout not in code_of:
                code_of[layout] = _worst_error(kind, as_last_seen(cell))
            if code := code_of[layout]:
                ids[code].append(row.id)
        yield from (finding(code, about=about, ids=sorted(ids[code]), nodes=[node]) for code in sorted(ids, key=worst_first))


def unchecked_luns(groups: Mapping[Situation, Iterable[str]]) -> Iterator[str]:
    """Yield those of a node's LUNs that an error, such as a stopped multipathd, has kept it from checking."""
    for situation, wwids in groups.items():
        if situation.fields.state == CellState.UNKNOWN and any(map(_is_error, situation.fields.reasons)):
            yield from wwids


def last_guests(luns: LunRows, selected: Rows, node: str, errors: Iterable[Finding]) -> GuestsJson | None:
    """Return the guests that the node last reported on the LUNs of its errors, and then those on its other LUNs among these rows."""
    own = [item for item in errors if item.about in (Subject.LUN, Subject.SUBSYSTEM) and node in item.nodes]
    ids = [name for item in own for name in item.ids]
    rows = luns.on_node(node, ids, lambda codes: not TAKES_DISK.isdisjoint(codes))
    rows += luns.on_node(node, [*selected[MULTIPATH_MAP], *selected[NVME_SUBSYSTEM]])
    cells = [row.nodes[node].cell for row in rows if node in row.nodes]
    return guests_json(EffectiveCell(read_state(cell.state), cell.reasons, cell) for cell in cells if cell is not None)


def _worst_error(kind: str, cell: CellView) -> Code | None:
    if cell.state == CellState.UNEXPECTED:
        is_impaired = kind == MULTIPATH_MAP and is_used_without_path(cell)
    else:
        is_impaired = cell.state in (CellState.FAILED, CellState.DEGRADED, CellState.MISSING)
    if not is_impaired or RECOVERING in cell.reasons:
        return None
    codes = set(cell.reasons)
    if kind == STORAGE:
        codes -= FOLLOWS_LUN
    elif cell.state == CellState.MISSING:
        codes &= STOPS_IO  # the node may not need a LUN that it never had
    else:
        codes.update(split_cell(cell).situation.detail.flags)
    return min(filter(_is_error, codes), key=worst_first, default=None)


def _is_error(code: Code) -> bool:
    entry = lookup_condition(code)
    return entry is not None and entry.severity is Severity.ERROR
