"""Indexes of the volume groups and Proxmox VE storages that nodes report on each LUN. They determine which nodes need the LUN."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import islice
from typing import Generic, TypeVar

from apply.cells.storage import PROXMOX_LUNS_PER_CELL, DiscoveredVolumeGroups, ProxmoxLuns, ProxmoxStorages, RequestedLun
from apply.config.expected_nodes import Consumer, ProxmoxNodes, ProxmoxUsers
from apply.config.proxmox_luns import RequestedLuns
from apply.syntax.multipath_cfg import PROXMOX_ALIAS, PROXMOX_WWID
from store.health.cells import PROXMOX_LUNS, PROXMOX_STORAGES, STORAGE_GROUPS, CellView
from store.health.streams import ABSENT_STATE, HealthStream, StoredEntry
from store.limits import limit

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


class ReportedVolumeGroups:
    """The volume groups in all nodes' latest reports. Unreachable nodes are included, because the data on a LUN outlives them."""

    def __init__(self) -> None:
        self._index = CellIndex((STORAGE_GROUPS, "groups"), _read_groups)
        self.groups: Mapping[str, frozenset[str]] = {}
        """The names of the groups by WWID."""

    def update(self, streams: Mapping[str, HealthStream], changed_nodes: Iterable[str] | None = None) -> bool:
        """Reread the reports and return whether the groups changed. See `CellIndex.update`."""
        if not self._index.update(streams, changed_nodes):
            return False
        names_by_wwid: dict[str, set[str]] = {}
        for groups in self._index.by_node.values():
            for wwid, names in groups.items():
                names_by_wwid.setdefault(wwid, set()).update(names)
        result = {wwid: frozenset(names) for wwid, names in names_by_wwid.items()}
        changed, self.groups = result != self.groups, result
        return changed


def _read_groups(cell: CellView) -> dict[str, frozenset[str]]:
    return {wwid: frozenset(names) for wwid, names in cell.read(DiscoveredVolumeGroups).groups.items()}


class ReportedProxmoxStorages:
    """The Proxmox VE storages of each node. Unreachable nodes are included, because a node that is down still needs its storages."""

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


class ReportedProxmoxLuns:
    """The LUNs for which Proxmox VE requests a map, as each node last reported them for itself. Unreachable nodes are included."""

    def __init__(self) -> None:
        cell_count = -(-limit("luns_per_node") // PROXMOX_LUNS_PER_CELL)
        self._indexes = [CellIndex((PROXMOX_LUNS, str(number)), _read_luns) for number in range(cell_count)]
        self.by_node: RequestedLuns = {}

    def update(self, streams: Mapping[str, HealthStream], changed_nodes: Collection[str] | None = None) -> bool:
        """Reread the reports and return whether any changed. See `CellIndex.update`."""
        changed = False
        for index in self._indexes:
            changed |= index.update(streams, changed_nodes)
            if not index.by_node and not self.by_node:  # the usual cluster has no such cells, and pays for one lookup only
                break
        if changed:
            by_node: dict[str, dict[str, RequestedLun]] = {}
            for index in self._indexes:
                for node, luns in index.by_node.items():
                    by_node.setdefault(node, {}).update(luns)
            self.by_node = dict(sorted(by_node.items()))
        return changed


def _read_luns(cell: CellView) -> dict[str, RequestedLun]:
    """Return the valid entries of a cell, which may come from any peer."""
    return {
        wwid: RequestedLun(lun.alias if PROXMOX_ALIAS.fullmatch(lun.alias) else "", max(lun.paths, 0))
        for wwid, lun in islice(cell.read(ProxmoxLuns).luns.items(), PROXMOX_LUNS_PER_CELL)
        if PROXMOX_WWID.fullmatch(wwid)
    }
