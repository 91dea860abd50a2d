"""The choice between the plain and the grouped format for this node's maps."""

from collections.abc import Iterable, Sequence

from agent.view.cluster_view import ClusterView
from agent.view.reported_storages import CellIndex
from apply.cells.map_reports import MapWriter
from apply.cells.node_facts import NodeFacts
from gossip.engine import Engine
from store.health.cells import NODE_FACTS, Cell
from store.replica.feature_level import GROUPED_MAPS_LEVEL


class MapFormat:
    """The encoder of this node's reports. It groups the maps if the cluster's level allows it and no member has been downgraded.

    An older agent takes a node with grouped maps for a node without maps, and would show a LUN as healthy from its own paths alone.
    """

    def __init__(self, engine: Engine, view: ClusterView) -> None:
        self._engine = engine
        self._view = view
        self._writer: MapWriter | None = None
        self._levels = CellIndex((NODE_FACTS, "node"), lambda cell: cell.read(NodeFacts).level)
        self._older: set[str] = set()
        """The nodes that last reported a lower level. A node stays listed while it restarts and reports no level."""

    def is_outdated(self, changed_nodes: Iterable[str]) -> bool:
        """Return whether the last report must be replaced, because one of these nodes cannot read it."""
        return self._writer is not None and self._has_older_member(changed_nodes)

    def encode(self, cells: Sequence[Cell]) -> Sequence[Cell]:
        """Return a poll's complete set of cells in the format that all members can read."""
        if self._has_older_member() or self._engine.replica.registers.level < GROUPED_MAPS_LEVEL:
            self._writer = None
            return cells
        self._writer = self._writer or MapWriter()
        return self._writer.write(cells)

    def _has_older_member(self, changed_nodes: Iterable[str] | None = None) -> bool:
        if self._levels.update(self._engine.health.streams, changed_nodes):
            for node, level in self._levels.by_node.items():
                if level and level < GROUPED_MAPS_LEVEL:
                    self._older.add(node)
                elif level:
                    self._older.discard(node)
        return bool(self._older) and not self._older.isdisjoint(self._view.config.members)
