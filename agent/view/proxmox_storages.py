"""The Proxmox VE storages that nodes report: which nodes should have each storage, and which LUNs back it."""

from collections.abc import Iterable, Mapping, Sequence

from agent.view.cell_index import ToldCell
from apply.cells.storage import ProxmoxStorages
from apply.config.expected_nodes import Consumer, ProxmoxNodes, ProxmoxUsers
from store.health.cells import PROXMOX_STORAGES
from store.health.streams import HealthStream


class ProxmoxTold:
    """The latest report of each node. Unreachable nodes are included, because a node that is down still needs its storages."""

    def __init__(self) -> None:
        self._told = ToldCell((PROXMOX_STORAGES, "storages"), lambda cell: cell.read(ProxmoxStorages).storages)
        self.users: ProxmoxUsers = {}

    @property
    def storages(self) -> Mapping[str, str]:
        """The type of each storage, by its row id."""
        return {name: storage.type for storages in self._told.by_node.values() for name, storage in storages.items()}

    def nodes_of(self, name: str) -> dict[str, Sequence[str]]:
        """Return the nodes that should have a storage, each with the LUNs that back the storage there."""
        return {node: storages[name].luns for node, storages in self._told.by_node.items() if name in storages}

    def look(self, streams: Mapping[str, HealthStream], changed_nodes: Iterable[str] | None = None) -> bool:
        """Reread the reports and return whether any changed. See `CellIndex.update`."""
        if not self._told.look(streams, changed_nodes):
            return False
        users: dict[str, dict[Consumer, ProxmoxNodes]] = {}
        for node, storages in self._told.by_node.items():
            for name, storage in storages.items():
                consumer = Consumer(name, storage.type, "")
                for wwid in storage.luns:
                    consumers = users.setdefault(wwid, {})
                    consumers[consumer] = _with(consumers.get(consumer), node, storage.nodes)
        self.users = users
        return True


def _with(known: ProxmoxNodes | None, node: str, named: Sequence[str] | None) -> ProxmoxNodes:
    """Add a node that reports the storage. If nodes report different node lists, use their union."""
    before = known or ProxmoxNodes(named=frozenset())
    merged = None if named is None or before.named is None else before.named.union(named)
    return ProxmoxNodes(before.telling | {node}, merged)
