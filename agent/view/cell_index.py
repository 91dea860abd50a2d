"""One cell of every node, as each told it last."""

from collections.abc import Callable, Iterable, Mapping
from typing import Generic, TypeVar

from store.health.cells import CellView
from store.health.streams import ABSENT, HealthStream, Held

Said = TypeVar("Said")


class ToldCell(Generic[Said]):
    """What the cell with this `key` says, by node. `read` is called once for each cell."""

    def __init__(self, key: tuple[str, str], read: Callable[[CellView], Said]) -> None:
        self._key = key
        self._read = read
        self._held: dict[str, Held] = {}
        self.by_node: dict[str, Said] = {}

    def look(self, streams: Mapping[str, HealthStream], moved: Iterable[str] | None = None) -> bool:
        """Take what the streams of the nodes that `moved` (None: of all) say now; whether it is something else than before."""
        other = False
        for node in [*streams, *self._held] if moved is None else moved:
            held = streams[node].entries.get(self._key) if node in streams else None
            if held is self._held.get(node):
                continue
            before = self.by_node.get(node)
            if held is None or held.cell.state == ABSENT:
                self._held.pop(node, None)
                self.by_node.pop(node, None)
            else:
                self._held[node], self.by_node[node] = held, self._read(held.cell)
            other |= self.by_node.get(node) != before
        if other:  # in one order, whichever came first
            self.by_node = dict(sorted(self.by_node.items()))
        return other
