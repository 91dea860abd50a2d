"""The LUNs whose expected paths have not been learned yet, in both modes. This module does no I/O."""

from collections.abc import Collection, Iterable

from agent.cluster.diagnosis.redundancy import is_learning
from agent.cluster.diagnosis.rows.layouts import layout_of
from apply.cells.situations import split_cell
from store.health.matrix import CellState, EffectiveCell, Row


def luns_being_learned(rows: Iterable[Row], nodes: Collection[str], learning_nodes: Collection[str]) -> list[str]:
    """Return the LUNs on which one of these nodes would not notice a lost path yet. `learning_nodes` also learn unconfigured maps."""

    def is_unlearned(node: str, effective: EffectiveCell) -> bool:
        if is_learning(effective):
            return True
        if node not in learning_nodes or effective.cell is None or effective.state is not CellState.HEALTHY:
            return False
        detail = split_cell(effective.cell).situation.detail
        return not detail.allowed and detail.paths["expected"] is None

    layouts = [(row.id, layout_of(row)) for row in rows]
    unlearned = set()
    for layout in {layout for _, layout in layouts}:
        if any(is_unlearned(node, effective) for node, effective in layout.cells.items() if node in nodes):
            unlearned.add(layout)
    return [wwid for wwid, layout in layouts if layout in unlearned]
