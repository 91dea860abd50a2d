"""What nodes told last, cell by cell: as it is now, or as it was at one moment for who reads it beside the event loop."""

from collections.abc import Iterator, Mapping
from typing import Protocol

from apply.cells.node_facts import MoreLuns, NodeFacts, VisibleLun
from apply.multipathd.topology import Live
from store.health.cells import NODE_FACTS, VISIBLE_LUNS, CellView
from store.health.streams import Held


class Told(Protocol):
    """The cells of all nodes."""

    multipathd: Live | None
    """What this node's own daemon said when apply asked it last."""

    def node_names(self) -> list[str]:
        """The members that are shown, by name."""

    def entries(self, node: str) -> Mapping[tuple[str, str], Held]:
        """The node's cells as they came, those that are gone too."""

    def cell(self, node: str, kind: str, name: str) -> CellView | None:
        """What the node itself said last of one resource."""
        entry = self.entries(node).get((kind, name))
        return entry.cell if entry is not None and entry.cell.state != "absent" else None

    def cells_of(self, node: str, kind: str) -> dict[str, CellView]:
        """All that the node said last of one kind, by id."""
        cells = (entry.cell for entry in self.entries(node).values())
        return {cell.id: cell for cell in cells if cell.kind == kind and cell.state != "absent"}

    def node_facts(self, node: str) -> NodeFacts:
        """What the node tells of itself."""
        cell = self.cell(node, NODE_FACTS, "node")
        return cell.read(NodeFacts) if cell is not None else NodeFacts()

    def visible_luns(self, node: str) -> Iterator[VisibleLun]:
        """The LUNs that the node sees and that nobody configured."""
        yield from self.node_facts(node).visible
        number = 1
        while (cell := self.cell(node, VISIBLE_LUNS, str(number))) is not None:
            yield from cell.read(MoreLuns).visible
            number += 1


class Moment(Told):
    """What they had told at one moment. Neither cells nor a node's whole map are ever changed, so they need not be copied."""

    def __init__(self, now: Told) -> None:
        self.multipathd = now.multipathd
        self._entries = {name: now.entries(name) for name in now.node_names()}

    def node_names(self) -> list[str]:
        return list(self._entries)

    def entries(self, node: str) -> Mapping[tuple[str, str], Held]:
        return self._entries.get(node, {})
