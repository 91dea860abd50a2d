"""The Proxmox VE storages that nodes report: which nodes should have each storage, and which LUNs back it."""

from collections.abc import Iterable, Mapping, Sequence

from agent.view.cell_index import CellIndex
from apply.cells.storage import ProxmoxStorages
from apply.config.expected_nodes import Consumer, ProxmoxNodes, ProxmoxUsers
from store.health.cells import PROXMOX_STORAGES
from store.health.streams import HealthStream


class ReportedProxmoxStorages:
    """The latest report of each node. Unreachable nodes are included, because a node that is down still needs its storages."""

    def __init__(self) -> None:
        self._index = CellIndex((PROXMOX_STORAGES, "storages"), lambda cell: cell.read(ProxmoxStorages).storages)
        self.users: ProxmoxUsers = {}

    @property
    def storages(self) -> Mapping[str, str]:
        """The type of each storage, by its row id."""
        return {name: storage.type for storages in self._index.by_node.values() for name, storage in storages.items()}

    def nodes_of(self, name: str) -> dict[str, Sequence[str]]:
        """Return the nodes that should have a storage, each with the LUNs that back the storage there."""
        return {node: storages[name].luns for node, storages in self._index.by_node.items() if name in storages}

    def update(self, streams: Mapping[str, HealthStream], changed_nodes: Iterable[str] | None = None) -> bool:
        """Reread the reports and return whether any changed. See `CellIndex.update`."""
        if not self._index.update(streams, changed_nodes):
            return False
        users: dict[str, dict[Consumer, ProxmoxNodes]] = {}
        for node, storages in self._index.by_node.items():
            for name, storage in storages.items():
                consumer = Consumer(name, storage.type, "")
                for wwid in storage.luns:
                    consumers = users.setdefault(wwid, {})
                    consumers[consumer] = _add_reporter(consumers.get(consumer), node, storage.nodes)
        self.users = users
        return True


def _add_reporter(previous: ProxmoxNodes | None, node: str, listed_nodes: Sequence[str] | None) -> ProxmoxNodes:
    """Add a node that reports the storage. If nodes report different node lists, use their union."""
    before = previous or ProxmoxNodes(host_names=frozenset())
    merged = None if listed_nodes is None or before.host_names is None else before.host_names.union(listed_nodes)
    return ProxmoxNodes(before.reporting | {node}, merged)
