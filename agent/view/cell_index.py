"""An index of one particular health cell across all nodes."""

from collections.abc import Callable, Iterable, Mapping
from typing import Generic, TypeVar

from store.health.cells import CellView
from store.health.streams import ABSENT_STATE, HealthStream, StoredEntry

CellValue = TypeVar("CellValue")


class CellIndex(Generic[CellValue]):
    """The latest decoded value of the cell `key`, by node. `read` is called once per version of a cell."""

    def __init__(self, key: tuple[str, str], read: Callable[[CellView], CellValue]) -> None:
        self._key = key
        self._read = read
        self._entries: dict[str, StoredEntry] = {}
        self.by_node: dict[str, CellValue] = {}

    def update(self, streams: Mapping[str, HealthStream], changed_nodes: Iterable[str] | None = None) -> bool:
        """Reread the cell of `changed_nodes` (all nodes if None), and return whether any value changed."""
        changed = False
        for node in [*streams, *self._entries] if changed_nodes is None else changed_nodes:
            entry = streams[node].entries.get(self._key) if node in streams else None
            if entry is self._entries.get(node):
                continue
            before = self.by_node.get(node)
            if entry is None or entry.cell.state == ABSENT_STATE:
                self._entries.pop(node, None)
                self.by_node.pop(node, None)
            else:
                self._entries[node], self.by_node[node] = entry, self._read(entry.cell)
            changed |= self.by_node.get(node) != before
        if changed:  # sort, so that the order does not depend on arrival
            self.by_node = dict(sorted(self.by_node.items()))
        return changed
