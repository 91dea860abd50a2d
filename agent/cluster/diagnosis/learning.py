"""The LUNs whose expected paths have not been learned yet, in both modes. This module does no I/O."""

from collections.abc import Collection, Iterable
from functools import cache

from agent.cluster.diagnosis.redundancy import is_learning
from agent.cluster.diagnosis.rows.layouts import Layout, layout_of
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

    @cache
    def has_unlearned(layout: Layout) -> bool:
        return any(is_unlearned(node, effective) for node, effective in layout.cells.items() if node in nodes)

    return [row.id for row in rows if has_unlearned(layout_of(row))]
