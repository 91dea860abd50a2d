"""The JSON of the cells of many LUNs. Each distinct cell is encoded once, and the pieces are joined."""

from collections.abc import Hashable, Mapping
from typing import Any

import msgspec

from agent.cluster.diagnosis.rows.layouts import Layout, inventories_of, layout_of
from agent.cluster.view.matrix.cell_json import cell_json
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.situations import MapCell, fill_target, shared_inventory
from store.health.matrix import EffectiveCell, Row


class CellEncoder:
    """The encoder for one response. `node_fields` are added to every cell of a node."""

    def __init__(self, cells: ReportedCells, node_fields: Mapping[str, Mapping[str, Any]]) -> None:
        self._entries = {node: cells.entries(node) for node in cells.node_names()}
        self._node_fields = node_fields
        self._members: dict[Hashable, bytes] = {}

    def nodes(self, row: Row) -> msgspec.Raw:
        """Return the object with the `cell_json` of each node in the row of a LUN."""
        members = []
        for node, effective in row.nodes.items():
            cell = effective.cell
            key: Hashable
            if isinstance(cell, MapCell):
                seq, target = cell.seq, cell.inventory.target
                key = (node, effective.state, effective.reasons, cell.situation, cell.inventory.guests, seq, cell.observed_at)
            else:
                tombstone = self._entries.get(node, {}).get((row.kind, row.id))
                seq, target = tombstone.seq if tombstone else 0, ""
                key = (node, effective, seq)
            if (member := self._members.get(key)) is None:
                document = {**cell_json(without_target(effective), seq), **self._node_fields.get(node, {})}
                member = self._members[key] = msgspec.json.encode({node: document})[1:-1]
            members.append(fill_target(member, target) if target else member)
        return msgspec.Raw(b"{%b}" % b",".join(members))


def without_target(effective: EffectiveCell) -> EffectiveCell:
    """Return a LUN's cell with `ANY_TARGET` in its paths, so that LUNs with different iSCSI targets can share its JSON."""
    cell = effective.cell
    if not isinstance(cell, MapCell) or not cell.inventory.target:
        return effective
    inventory = shared_inventory(cell.inventory.fields(), "")
    return EffectiveCell(effective.state, effective.reasons, msgspec.structs.replace(cell, inventory=inventory))


class CellGroups:
    """The distinct cells of some LUNs without their times and guests, and the distinct ways in which the nodes have these cells."""

    def __init__(self) -> None:
        self.cells: list[dict[str, Any]] = []
        self.groups: list[dict[str, int]] = []
        """For each group, the position in `cells` of each node's cell."""
        self._cell_numbers: dict[Hashable, int] = {}
        self._group_numbers: dict[Hashable, int] = {}
        self._by_layout: dict[Layout, int] = {}

    def add(self, row: Row) -> tuple[int, str]:
        """Return the position of a LUN's group, and the iSCSI target that `ANY_TARGET` stands for in its cells."""
        layout, targets = layout_of(row), {inventory.target for inventory in inventories_of(row)}
        if len(targets) != 1:
            return self._add_cells(row)
        if layout not in self._by_layout:
            self._by_layout[layout], _ = self._add_cells(row)
        return self._by_layout[layout], targets.pop()

    def _add_cells(self, row: Row) -> tuple[int, str]:
        target, numbers = "", {}
        for node, effective in row.nodes.items():
            cell = effective.cell
            situation, own_target = (cell.situation, cell.inventory.target) if isinstance(cell, MapCell) else (None, "")
            target = target or own_target
            other_target = "" if own_target == target else own_target
            key = (effective.state, effective.reasons, situation, other_target)
            if (number := self._cell_numbers.get(key)) is None:
                number = self._cell_numbers[key] = len(self.cells)
                document = cell_json(effective if other_target else without_target(effective), 0)
                self.cells.append({name: value for name, value in document.items() if name not in ("seq", "observed_at", "guests")})
            numbers[node] = number
        group = self._group_numbers.setdefault(tuple(numbers.items()), len(self.groups))
        if group == len(self.groups):
            self.groups.append(numbers)
        return group, target
