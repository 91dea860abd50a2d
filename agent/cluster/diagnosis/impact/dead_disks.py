"""The codes by which a disk serves no I/O. This module does no I/O."""

from apply.cells.situations import split_cell
from store.codes.entry import Code
from store.codes.guests import GUEST_PAUSED
from store.codes.maps import RECOVERING
from store.codes.table import FORBIDS_REASSURANCE, RISKS_DATA
from store.health.cells import CellView
from store.health.matrix import CellState

TAKES_DISK = FORBIDS_REASSURANCE - RISKS_DATA - {GUEST_PAUSED}
"""The codes of a LUN that serves no I/O on a node, with or without paths."""


def codes_without_io(cell: CellView) -> tuple[Code, ...]:
    """Return the codes by which a disk serves no I/O, or served none when its node last knew its state."""
    situation = split_cell(cell).situation
    codes = {*cell.reasons, *situation.detail.flags}
    if last := situation.detail.last:
        codes.update(last.reasons, last.flags)
    if RECOVERING in codes or cell.state == CellState.PENDING:
        return ()
    return tuple(sorted(TAKES_DISK & codes))
