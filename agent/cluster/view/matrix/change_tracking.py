"""Change tracking for the health matrix: which rows (one per resource) must be rebuilt, and which changed since a given version.

`DirtyRows` compares the inputs to find the rows that must be rebuilt. `RowVersions` records when each row changed, so that a client
can fetch only the rows that changed since its version.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.matrix.lun_naming import DisplayNames, LunNaming
from agent.cluster.view.reported_cells import ReportedCells
from agent.cluster.view.reported_storages import ReportedProxmoxStorages
from apply.cells.apply_outcome import ApplyDetail
from apply.cells.node_maps import NO_MAPS, NodeMaps
from apply.config.expected_nodes import ExpectedNodes, storage_nodes
from apply.config.model import Lun
from apply.memo import PerKeyCache
from store.document import changed_keys
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, STORAGE
from store.health.matrix import Expectation
from store.health.streams import StoredEntry, changed_entry_keys
from store.limits import limit

RowKey = tuple[str, str]
"""Kind and id of a row."""
_APPLY = (MULTIPATH_APPLY, "config")


class DirtyRows:
    """The most recently seen cells and configuration. Each `update_…` method reads the current inputs and returns what changed."""

    def __init__(self, cells: ReportedCells, proxmox: ReportedProxmoxStorages) -> None:
        self._cells = cells
        self._proxmox = proxmox
        self._displayed_cache: PerKeyCache[Lun, tuple[str | None, bool]] = PerKeyCache(
            lambda lun: (lun.alias, lun.enabled and lun.configured)
        )
        self._entries: dict[str, Mapping[RowKey, StoredEntry]] = {}
        self._maps: dict[str, NodeMaps] = {}
        self._naming = LunNaming()
        self.lun_names = DisplayNames()
        self._applied: dict[str, str | None] = {}
        self._luns: tuple[Mapping[str, tuple[str | None, bool]], Mapping[str, ExpectedNodes]] = ({}, {})
        """All parts of the configuration that any form of a row shows."""
        self.expectations: dict[str, dict[str, Expectation]] = {MULTIPATH_MAP: {}, MULTIPATH_APPLY: {}, STORAGE: {}}
        self.unsettled: frozenset[str] = frozenset()
        """The nodes that have not applied the current configuration."""

    def update_cells(self, node: str) -> list[RowKey]:
        """Return the keys of the node's added, changed and removed cells. Entries are immutable, so identity implies equality."""
        before, now = self._entries.pop(node, {}), self._cells.entries(node)
        maps_before, maps = self._maps.pop(node, NO_MAPS), self._cells.maps(node)
        if now:
            self._entries[node], self._maps[node] = now, maps
        if before.get(_APPLY) is not now.get(_APPLY):
            self._applied.pop(node, None)
            if (cell := self._cells.cell(node, *_APPLY)) is not None:
                self._applied[node] = cell.read(ApplyDetail).applied
        wwids = maps.changed_since(maps_before)
        self._naming.update_maps(maps_before.cells, maps.cells, wwids)
        return changed_entry_keys(before, now) + [(MULTIPATH_MAP, wwid) for wwid in wwids]

    def update_luns(self, config: ConfigView) -> list[RowKey]:
        """Return the keys of the LUNs whose configuration changed."""
        expected, maps = config.expected, self.expectations[MULTIPATH_MAP]
        previous_luns, previous_expected = self._luns
        self._luns = (self._displayed_cache(config.monitored.luns), expected)
        changed = [(MULTIPATH_MAP, wwid) for wwid in changed_keys(previous_luns, self._luns[0]) | changed_keys(previous_expected, expected)]
        self._naming.update_aliases(config.monitored.luns, (wwid for _, wwid in changed))
        for _, wwid in changed:
            if (lun := config.monitored.luns.get(wwid)) is not None and lun.enabled:
                expected_nodes = expected[wwid]
                maps[wwid] = Expectation(expected_nodes.nodes, wanted=bool(expected_nodes.nodes or expected_nodes.consumers))
            else:
                maps.pop(wwid, None)
        return changed

    def update_names(self) -> list[RowKey]:
        """Return the keys of the LUNs whose name has changed. The map of another LUN can cause that."""
        before, self.lun_names = self.lun_names, self._naming.names()
        if before is self.lun_names:
            return []
        return [(MULTIPATH_MAP, wwid) for wwid in changed_keys(before.aliases, self.lun_names.aliases)]

    def update_other_kinds(self, config: ConfigView) -> list[RowKey]:
        """Return the keys of the apply and storage rows whose expected nodes changed."""
        now = {MULTIPATH_APPLY: {"config": Expectation(config.members, wanted=True)}, STORAGE: self._storage_expectations(config)}
        changed = [(kind, name) for kind, expectations in now.items() for name in changed_keys(self.expectations[kind], expectations)]
        self.expectations.update(now)
        return changed

    def update_unsettled(self, config: ConfigView, nodes: Iterable[str]) -> Collection[str]:
        """Return the nodes that became up to date with the configuration, or stopped being up to date."""
        before = self.unsettled
        self.unsettled = frozenset(node for node in nodes if self._applied.get(node) != config.for_node(node).apply_digest)
        return before ^ self.unsettled

    def keys(self) -> set[RowKey]:
        """Return the keys of all rows that have a cell or an expectation."""
        keys = {(kind, name) for kind, expectations in self.expectations.items() for name in expectations}
        wwids = set().union(*[maps.cells for maps in self._maps.values()])
        return keys.union(*self._entries.values(), [(MULTIPATH_MAP, wwid) for wwid in wwids])

    def _storage_expectations(self, config: ConfigView) -> dict[str, Expectation]:
        """Return an expectation for each reported storage, limited to the nodes that report it and should have it."""
        expectations = {}
        for name, storage in config.model.storages.items():
            if storage.enabled and (reporting := [n for n in config.members if self._cells.cell(n, STORAGE, name) is not None]):
                expectations[name] = Expectation(storage_nodes(storage, config.model, config.members).intersection(reporting), wanted=True)
        for name in self._proxmox.storages:
            expectations[name] = Expectation(config.members.intersection(self._proxmox.nodes_of(name)), wanted=True)
        return expectations


class RowChanges(NamedTuple):
    """The keys of the rows that were added or changed, and of those that were removed."""

    changed: frozenset[RowKey]
    removed: frozenset[RowKey]


class RowVersions:
    """The version at which each row last changed. Versions only increase."""

    def __init__(self) -> None:
        self._changed: dict[RowKey, int] = {}
        self._removed: dict[RowKey, int] = {}
        self._forgotten_through = 0
        """The version up to which removals have been forgotten."""

    def mark_changed(self, keys: Iterable[RowKey], version: int) -> None:
        """Record that these rows were added or changed."""
        for key in keys:
            self._removed.pop(key, None)
            self._changed[key] = version

    def mark_removed(self, key: RowKey, version: int) -> None:
        """Record that a row was removed. Above the limit, the oldest removal is forgotten."""
        self._changed.pop(key, None)
        self._removed.pop(key, None)
        self._removed[key] = version
        if len(self._removed) > limit("matrix_rows_gone"):
            oldest = next(iter(self._removed))
            self._forgotten_through = self._removed.pop(oldest)

    def since(self, version: int) -> RowChanges | None:
        """Return the changes after `version`, or None if they are unknown and the client must read the whole matrix."""
        if version < self._forgotten_through:
            return None
        changed = frozenset(key for key, at in self._changed.items() if at > version)
        return RowChanges(changed, frozenset(key for key, at in self._removed.items() if at > version))
