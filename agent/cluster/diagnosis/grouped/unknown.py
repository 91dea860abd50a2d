"""The reasons for an unknown state that no other finding reports. They need no action, or not yet. This module does no I/O."""

from collections.abc import Iterator, Mapping, Sequence

from agent.cluster.diagnosis.outages import Rows
from agent.cluster.diagnosis.rows.layouts import Layout, layout_of
from store.codes.entry import Code, Severity
from store.codes.finding import Finding, Subject
from store.codes.maps import NOT_REPORTED, REPORTER_LEFT, REPORTER_SUSPECT
from store.codes.table import advice_for, lookup_condition
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import CellState, Freshness, RollUp

_SUBJECTS = {MULTIPATH_MAP: Subject.LUN, NVME_SUBSYSTEM: Subject.SUBSYSTEM, STORAGE: Subject.STORAGE}
_UNKNOWN_ROWS = (RollUp.UNKNOWN, RollUp.PENDING)
_UNKNOWN_CELLS = (CellState.UNKNOWN, CellState.PENDING)


def unknown_reasons(rows: Rows, reporters: Mapping[str, Freshness], findings: Sequence[Finding]) -> Iterator[Finding]:
    """Yield an informational finding for each node that may be offline, and for each unknown resource that `findings` do not explain."""
    for node, freshness in reporters.items():
        if freshness is Freshness.SUSPECT:
            yield _reason(REPORTER_SUSPECT, Subject.NODE, (), (node,))
    unknown = [row for kind in _SUBJECTS for row in rows[kind].values() if row.state in _UNKNOWN_ROWS]
    if not unknown:
        return
    of_hosts = {(item.code, node) for item in findings if not item.ids for node in item.nodes}
    by_layout: dict[Layout, dict[Code, list[str]]] = {}
    for row in unknown:
        layout = layout_of(row)
        if layout not in by_layout:
            by_layout[layout] = _nodes_by_reason(layout, reporters, of_hosts)
        reported = {node for item in row.findings for node in item.nodes}
        for code, nodes in by_layout[layout].items():
            if silent := tuple(node for node in nodes if node not in reported):
                yield _reason(code, _SUBJECTS[row.kind], (row.id,), silent)


def _nodes_by_reason(layout: Layout, reporters: Mapping[str, Freshness], of_hosts: set[tuple[Code, str]]) -> dict[Code, list[str]]:
    nodes: dict[Code, list[str]] = {}
    for node, cell in sorted(layout.cells.items()):
        code = next(iter(cell.reasons), NOT_REPORTED)
        is_counted = reporters.get(node) is Freshness.FRESH or code == REPORTER_LEFT
        if cell.state in _UNKNOWN_CELLS and is_counted and (code, node) not in of_hosts:
            nodes.setdefault(code, []).append(node)
    return nodes


def _reason(code: Code, about: Subject, ids: tuple[str, ...], nodes: tuple[str, ...]) -> Finding:
    entry = lookup_condition(code)
    return Finding(code, entry.description if entry else code, advice_for(code), Severity.INFO, about, ids, nodes)
