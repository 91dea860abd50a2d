"""The effect on a row of the problems that its own diagnosis lacks, such as a double mount. This module does no I/O."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from agent.cluster.diagnosis.outages import Rows
from apply.health.nvme.luns import disk_cells
from store.codes.entry import Code, Severity
from store.codes.finding import Finding
from store.codes.table import FORBIDS_REASSURANCE, worst_first
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM
from store.health.matrix import CellState, RollUp, Row, worst


class RowEffect(NamedTuple):
    """The codes of one row's warnings and errors, worst first, and the best state that the row can have with them."""

    codes: tuple[Code, ...] = ()
    best_state: RollUp = RollUp.UNUSED


def named_namespaces(findings: Iterable[Finding], rows: Rows) -> dict[str, set[str]]:
    """Return the namespaces that these findings are about, by the NQN of their subsystem."""
    wwids = {wwid for item in findings for wwid in item.luns}
    named = {}
    for nqn, row in rows[NVME_SUBSYSTEM].items() if wwids else ():
        cells = (effective.cell for effective in row.nodes.values() if effective.cell is not None)
        named[nqn] = wwids.intersection(wwid for cell in cells for wwid in disk_cells(cell))
    return named


def outside_problems(findings: Sequence[Finding], rows: Rows) -> Mapping[tuple[str, str], RowEffect]:
    """Return the effect of these findings by the kind and the ID of a row. A namespace belongs to the row of its subsystem."""
    namespaces = named_namespaces(findings, rows)
    by_row = defaultdict(list)
    for item in findings:
        if item.severity is Severity.INFO:
            continue
        for wwid in rows[MULTIPATH_MAP].keys() & item.luns:
            by_row[MULTIPATH_MAP, wwid].append(item)
        for nqn, wwids in namespaces.items():
            if nqn in item.luns or not wwids.isdisjoint(item.luns):
                by_row[NVME_SUBSYSTEM, nqn].append(item)
    effects = {}
    for (kind, name), items in by_row.items():
        codes = sorted({item.code for item in items}, key=worst_first)
        effects[kind, name] = RowEffect(tuple(codes), best_state_with(items, rows[kind][name]))
    return effects


def best_state_with(findings: Iterable[Finding], row: Row) -> RollUp:
    """Return the best state that a row can have with these findings. Only those that forbid reassurance affect it."""
    return worst(_best_state(item, row) for item in findings if item.code in FORBIDS_REASSURANCE)


def _best_state(item: Finding, row: Row) -> RollUp:
    is_down = any(row.nodes[node].state in (CellState.FAILED, CellState.MISSING) for node in item.nodes if node in row.nodes)
    if not is_down:
        return RollUp.DEGRADED
    works_elsewhere = any(cell.state in (CellState.HEALTHY, CellState.DEGRADED) for cell in row.nodes.values())
    return RollUp.PARTIAL if works_elsewhere else RollUp.FAILED
