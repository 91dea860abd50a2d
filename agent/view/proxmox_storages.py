"""Proxmox VE's storages as nodes tell of them: who should have each, and the LUNs under it."""

from collections.abc import Iterable, Mapping, Sequence

from agent.view.cell_index import ToldCell
from apply.cells.storage import ProxmoxStorages
from apply.config.expected_nodes import Consumer, ProxmoxNodes, ProxmoxUsers
from store.health.cells import PROXMOX_STORAGES
from store.health.streams import HealthStream


class ProxmoxTold:
    """What each node told last, also one that is not heard any more: a node that is down should have its storages all the same."""

    def __init__(self) -> None:
        self._told = ToldCell((PROXMOX_STORAGES, "storages"), lambda cell: cell.read(ProxmoxStorages).storages)
        self.users: ProxmoxUsers = {}

    @property
    def storages(self) -> Mapping[str, str]:
        """The type of each storage, by its row id."""
        return {name: found.type for told in self._told.by_node.values() for name, found in told.items()}

    def nodes_of(self, name: str) -> dict[str, Sequence[str]]:
        """The nodes that should have a storage, each with the LUNs on which it has it."""
        return {node: told[name].luns for node, told in self._told.by_node.items() if name in told}

    def look(self, streams: Mapping[str, HealthStream], moved: Iterable[str] | None = None) -> bool:
        """As `ToldCell.look`."""
        if not self._told.look(streams, moved):
            return False
        users: dict[str, dict[Consumer, ProxmoxNodes]] = {}
        for node, found in self._told.by_node.items():
            for name, storage in found.items():
                consumer = Consumer(name, storage.type, "")
                for wwid in storage.luns:
                    on = users.setdefault(wwid, {})
                    on[consumer] = _with(on.get(consumer), node, storage.nodes)
        self.users = users
        return True


def _with(known: ProxmoxNodes | None, node: str, named: Sequence[str] | None) -> ProxmoxNodes:
    """With one more node that tells of the storage. Where nodes tell different names, all count."""
    before = known or ProxmoxNodes(named=frozenset())
    both = None if named is None or before.named is None else before.named.union(named)
    return ProxmoxNodes(before.telling | {node}, both)
