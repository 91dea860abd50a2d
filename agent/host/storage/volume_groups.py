"""The part of a storage poll that compares this host's volume groups with the configuration and with the other nodes."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.remote_usage import remote_volume_groups
from agent.cluster.view.reported_cells import ReportedCells
from agent.host.storage.lvm_cache import LvmCache, MapSummary
from apply.cells.audit.facts import read_facts
from apply.cells.audit.mounts import NeededLunFacts
from apply.config.expected_nodes import storage_nodes
from apply.config.model import Model, Storage
from apply.options.option import Scope
from apply.volumes.boot.origins import PHYSICAL_VOLUME
from apply.volumes.usage import HostUsage
from apply.volumes.vg_health import LvmState, VolumeHistory, group_cell
from store.health.cells import AUDIT_FACTS, STORAGE, Cell


class VolumeGroups:
    """The volume groups of the node `name`. A poll calls `refresh`, then `update_history`, and then reads the state and the cells."""

    def __init__(self, name: str, view: ClusterView, lvm_cache: LvmCache) -> None:
        self._name = name
        self._view = view
        self._lvm_cache = lvm_cache
        self._history: Mapping[str, VolumeHistory] = {}

    @property
    def state(self) -> LvmState:
        """The latest LVM state."""
        return replace(self._lvm_cache.state, history=self._history)

    def invalidate(self) -> None:
        """Make the next refresh query LVM, regardless of recent results."""
        self._lvm_cache.invalidate()

    async def refresh(self, model: Model, storages: Sequence[Storage], usage: HostUsage, maps: MapSummary, missing: frozenset[str]) -> None:
        """Query LVM if that is due. `missing` has the storages of Proxmox VE whose group LVM's last report lacks."""
        lvm_storages = [storage for storage in storages if storage.type == Scope.LVM]
        elsewhere = (storage.id for storage in lvm_storages if self._remote_luns(storage, self._lvm_cache.state))
        self._lvm_cache.note_found_elsewhere(missing.union(elsewhere))
        await self._lvm_cache.refresh(usage, maps, lvm_storages, self._shared_groups(model, lvm_storages))

    def update_history(self) -> None:
        """Read the history of the volumes from the cluster's view. It is needed only if LVM reports twins."""
        report = self._lvm_cache.state.report
        has_twins = report is not None and bool(report.twins())
        self._history = volume_history(self._view, self._name) if has_twins else {}

    def cell(self, storage: Storage, model: Model, lvm_state: LvmState, wall: float) -> Cell:
        """Return the cell of an LVM storage."""
        return group_cell(storage, model, lvm_state, wall, self._remote_luns(storage, lvm_state))

    def with_usage(self, cells: Sequence[Cell], model: Model, usage: HostUsage, wall: float) -> list[Cell]:
        """Return the cells of the last poll with the active volumes of a newer scan. LVM is not queried."""
        self._lvm_cache.note_usage(usage)
        self.update_history()  # a poll in progress may have a newer report
        lvm_state = self.state
        updated = []
        for cell in cells:
            storage = model.storages.get(cell.id) if cell.kind == STORAGE else None
            if storage is not None and storage.type == Scope.LVM:
                updated.append(self.cell(storage, model, lvm_state, wall))
            else:
                updated.append(cell)
        return updated

    def _shared_groups(self, model: Model, storages: Sequence[Storage]) -> frozenset[str]:
        """Return the volume groups of these storages that other nodes use too."""
        others = self._view.config.members - {self._name}
        return frozenset(storage.options.get("vgname", "") for storage in storages if storage_nodes(storage, model, others))

    def _remote_luns(self, storage: Storage, lvm_state: LvmState) -> dict[str, Sequence[str]]:
        """Return the other nodes that have a locally missing volume group, with its LUNs there. Empty unless the group is missing."""
        if lvm_state.report is None or lvm_state.report.named(storage.options.get("vgname", "")):
            return {}
        return {node: group.on for node, group in remote_volume_groups(self._view, self._name, storage.id).items()}


def volume_history(cells: ReportedCells, own_name: str) -> dict[str, VolumeHistory]:
    """Return the history of each physical volume that is on several LUNs, by its UUID without dashes.

    The last report of an unreachable node counts too.
    """
    histories: dict[str, VolumeHistory] = {}
    for node in cells.node_names():
        facts = read_facts(cells.cell(node, AUDIT_FACTS, NeededLunFacts.SUBJECT), NeededLunFacts).facts
        for content in facts.returned.copies if facts is not None and facts.returned is not None else ():
            kind, _, uuid = content.content.replace("-", "").partition(" ")
            if kind == PHYSICAL_VOLUME:
                known = histories.get(uuid, VolumeHistory())
                original = content.original if node == own_name else known.original
                histories[uuid] = VolumeHistory(original, known.used.union(content.used, content.strayed))
    return histories
