"""The rule for a node that falls silent while a used LUN has no path. This module does no I/O.

A host that has lost its own disk looks like this, so the silence must not turn the error into a warning.
"""

from collections.abc import Collection

from agent.cluster.diagnosis.impact.namespaces import LunRows
from agent.cluster.diagnosis.rows.layouts import layout_of
from apply.cells.situations import split_cell
from store.codes.advice import Advice, Role, Step
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.codes.maps import IO_HANGS, RECOVERING
from store.codes.table import STOPS_IO
from store.health.cells import Cell, CellView, last_known
from store.health.matrix import CellState
from store.wording import without_full_stop

_RESTORE_PATHS = "Restore the paths that the node last reported as down, because its host may be waiting for them"


def nodes_with_outage(luns: LunRows, nodes: Collection[str]) -> set[str]:
    """Return those of the nodes whose last report has a used LUN or namespace without a path."""
    affected = set()
    for layout in {layout_of(row) for row in luns.by_wwid.values()}:
        for node in layout.cells.keys() & nodes:
            cell = layout.cells[node].cell
            if cell is not None and is_used_without_path(as_last_seen(cell)):
                affected.add(node)
    return affected


def as_last_seen(cell: CellView) -> CellView:
    """Return a cell in the state that its node last knew, for example before multipathd stopped. Its users stay those of the report."""
    last = last_known(cell) if cell.state == CellState.UNKNOWN else None
    if last is None or not last.state:
        return cell
    detail = cell.detail
    return Cell(cell.kind, cell.id, last.state, tuple(last.reasons), detail | detail["last"], {}, cell.observed_at)


def is_used_without_path(cell: CellView) -> bool:
    """Return whether a LUN has no usable path, and is not known to be unused."""
    if STOPS_IO.isdisjoint(cell.reasons) or RECOVERING in cell.reasons or cell.state in (CellState.PENDING, CellState.UNKNOWN):
        return False
    situation = split_cell(cell).situation
    return situation.fields.in_use is not False or IO_HANGS in situation.detail.flags


def as_last_known(item: Finding) -> Finding:
    """Return a finding that no current report confirms or ends."""
    return item._replace(message=without_full_stop(item.message)).reworded("{message} (last reported)")


def as_error(silence: Finding) -> Finding:
    """Return the finding about the silence of a node that had an outage."""
    advice = Step(silence.hint, Role.GUESS) if silence.has_general_advice else silence.advice
    return silence._replace(severity=Severity.ERROR, advice=Advice.of(_RESTORE_PATHS, advice))
