"""The choice between the plain and the grouped format for this node's maps."""

from collections.abc import Iterable, Sequence

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.reported_storages import CellIndex
from apply.cells.map_reports import MapWriter, placeholder
from apply.cells.namespace_pages import with_pages
from apply.cells.node_facts import NodeFacts
from gossip.engine import Engine
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, Cell
from store.replica.feature_level import GROUPED_MAPS_LEVEL, MAP_PLACEHOLDERS_LEVEL


class MapFormat:
    """The encoder of this node's reports. It groups the maps if the cluster's level allows it and no member has been downgraded.

    An older agent takes a node with grouped maps for a node without maps. It notices that only for the LUNs that the node is expected to
    have, and would show the others as healthy from its own paths alone. These LUNs therefore get a placeholder, or stay plain.
    """

    def __init__(self, engine: Engine, view: ClusterView) -> None:
        self._engine = engine
        self._view = view
        self._writer: MapWriter | None = None
        self._written_level = 0
        """The level that a node needs to read the last report."""
        self._levels = CellIndex((NODE_FACTS, "node"), lambda cell: cell.read(NodeFacts).level)
        self._older: dict[str, int] = {}
        """The levels of the nodes that cannot read every format. A node stays listed while it restarts and reports no level."""

    def is_outdated(self, changed_nodes: Iterable[str]) -> bool:
        """Return whether the last report must be replaced, because one of these nodes cannot read it."""
        return self._writer is not None and self._members_level(changed_nodes) < self._written_level

    def encode(self, cells: Sequence[Cell]) -> Sequence[Cell]:
        """Return a poll's complete set of cells in the format that all members can read."""
        cells = with_pages(cells)
        level = self._written_level = min(self._members_level(), self._engine.replica.registers.level)
        if level < GROUPED_MAPS_LEVEL:
            self._writer = None
            return cells
        writer = self._writer = self._writer or MapWriter()
        unexpected = self._unexpected_maps(cells)
        if level < MAP_PLACEHOLDERS_LEVEL:
            return [*writer.write([cell for cell in cells if unexpected.get(cell.id) is not cell]), *unexpected.values()]
        return writer.write(cells) + [placeholder(wwid) for wwid in unexpected if writer.is_grouped(wwid)]

    def _unexpected_maps(self, cells: Iterable[Cell]) -> dict[str, Cell]:
        """Return the cells of the LUNs that this node is not expected to have, by WWID."""
        expected, own_name = self._view.config.expected, self._view.own_name
        maps = (cell for cell in cells if cell.kind == MULTIPATH_MAP)
        return {cell.id: cell for cell in maps if cell.id not in expected or own_name not in expected[cell.id].nodes}

    def _members_level(self, changed_nodes: Iterable[str] | None = None) -> int:
        """Return the level of the newest format that all members can read."""
        if self._levels.update(self._engine.health.streams, changed_nodes):
            for node, level in self._levels.by_node.items():
                if level and level < MAP_PLACEHOLDERS_LEVEL:
                    self._older[node] = level
                elif level:
                    self._older.pop(node, None)
        return min((level for node, level in self._older.items() if node in self._view.config.members), default=MAP_PLACEHOLDERS_LEVEL)
