"""Layouts, which let a reader of many rows visit the cells of only a few. This module does no I/O.

Rows with the same *layout* have the same nodes, and on each node the same state, reasons and situation. They differ in their
inventories, devices and times. Layouts are compared by identity, so rows that were built separately never share one.

To visit many rows, group them by `layout_of(row)`, and read the cells of one row in each group.
"""

from collections.abc import Mapping
from functools import cached_property

from apply.cells.situations import Inventory, split_cell
from store.health.matrix import EffectiveCell, Row


class Layout:
    """The `cells` of one row, which stand for those of all rows with this layout."""

    def __init__(self, cells: Mapping[str, EffectiveCell]) -> None:
        self.cells = cells

    @cached_property
    def reporting_nodes(self) -> list[str]:
        """The nodes that report the resource, in the order of `inventories_of`."""
        return [node for node, effective in self.cells.items() if effective.cell is not None]

    @cached_property
    def nodes_without_cell(self) -> list[str]:
        """The nodes that are in the row although they do not report the resource."""
        return [node for node, effective in self.cells.items() if effective.cell is None]


class LaidOutCells(dict[str, EffectiveCell]):
    """The cells of a row that shares its layout. They equal a plain dict of the same cells. Never modify them."""

    __slots__ = ("inventories", "layout")
    layout: Layout
    inventories: tuple[Inventory, ...]


def layout_of(row: Row) -> Layout:
    """Return the row's shared layout, or a new one if it has none."""
    return row.nodes.layout if isinstance(row.nodes, LaidOutCells) else Layout(row.nodes)


def inventories_of(row: Row) -> tuple[Inventory, ...]:
    """Return the inventory of each node that reports a LUN, in the order of the nodes."""
    if isinstance(row.nodes, LaidOutCells):
        return row.nodes.inventories
    return tuple(split_cell(effective.cell).inventory for effective in row.nodes.values() if effective.cell is not None)
