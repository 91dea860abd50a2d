"""Read-only monitoring of the Proxmox VE storages that are backed by LUNs on this node.

The LUNs of a shared volume group are found in the storage's `base` and in the other nodes' reports. A new storage is `pending` for up to
a minute, and an iSCSI storage for up to 15 seconds while its first login runs (`agent.host.storage.logins`).
"""

import time
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path

import msgspec
import structlog

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.expiry.timers import boot_id
from agent.host.readers.runner import Job
from agent.host.storage.poll import StorageLoop
from agent.host.storage.proxmox_absent import LoginGrace, absent_luns
from agent.host.storage.proxmox_luns import RequestedOnHost
from agent.host.storage.proxmox_members import members_cell, shared_storages
from agent.host.storage.proxmox_polling import PROXMOX_POLL_SECONDS, PROXMOX_RECORD_KIND, StorageCfgWatcher
from agent.host.storage.proxmox_targets import KnownTargets
from agent.host.storage.saved_value import SavedValue
from apply.cells.direct_disks import PathlessStorage
from apply.cells.node_facts import NodeFacts
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.storage import PROXMOX_PREFIX, DiscoveredProxmoxStorage, ProxmoxStorages
from apply.config.model import Lun, Model
from apply.files.other_managers import proxmox_manager_notes
from apply.health.nvme.luns import lists_all, namespace_cells, supersedes
from apply.host.names import host_names
from apply.host.zfs_pools import imported_pools, pools_on
from apply.syntax.storage_cfg import NVMEOF, ProxmoxStorage
from apply.volumes.proxmox import (
    LocalStorageView,
    ProxmoxHealth,
    base_lun,
    diagnose_proxmox_storage,
    is_monitored,
    is_shared_storage,
    never_seen,
    nodes_needing_luns,
)
from store.codes.host import STORAGE_CFG_OLD
from store.codes.storages import LVM_IGNORES_MAP, PROXMOX_LUN_AWAITED, PROXMOX_MISSING, STORAGES_NOT_LOOKED_AT
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, PROXMOX_STORAGES, STORAGE, Cell, mark_unknown
from store.kv import Records
from store.limits import limit
from store.threads import run_in_own_thread

_LUNS = "luns"
_RESERVED_BYTES = 4096
"""The bytes reserved in a cell for everything except its list of storages."""

log = structlog.get_logger("host")


class ProxmoxMonitor:
    """The health of Proxmox VE's storages, which is added to the cells of a poll. Call `load` before the `jobs` run."""

    def __init__(
        self,
        name: str,
        cfg: StorageCfgWatcher,
        storages: StorageLoop,
        view: ClusterView,
        records: Records,
        *,
        root: Path = Path("/"),
        monitor_only: bool = False,
    ) -> None:
        """Create the monitor. `name` is the node's Pathmesh name."""
        self._names = host_names(name)
        self._name = name
        self.requested = RequestedOnHost(name, self._names, cfg, view)
        """The LUNs whose maps Proxmox VE manages on this host."""
        self._cfg = cfg
        self._storages = storages
        self._view = view
        self._record = SavedValue[dict[str, tuple[str, ...]]](records, PROXMOX_RECORD_KIND, _LUNS, {})
        self._root = root
        self._monitor_only = monitor_only
        self._pools: Mapping[str, Collection[str]] | None = None
        self._imported: frozenset[str] = frozenset()
        self._luns: dict[str, tuple[str, ...]] = {}
        """The LUNs that last backed each storage, by row id. They are remembered because a lost LUN cannot be inspected."""
        self._shared_luns: dict[str, Collection[str]] = {}
        """The same for the shared storages that `members_cell` reports, by storage ID."""
        self._omitted = 0
        self._grace = LoginGrace()
        self._targets = KnownTargets(records, boot_id())
        self.jobs = [
            Job("storage-cfg", lambda _: cfg.poll(), PROXMOX_POLL_SECONDS, on_request=True),
            Job("proxmox-storages", lambda _: self.poll(), PROXMOX_POLL_SECONDS),
        ]

    async def load(self) -> None:
        """Load what an earlier run of the agent saved. The first health poll needs it to notice a LUN that was lost meanwhile."""
        await self._cfg.load()
        await self._targets.load()
        self._luns = {**await self._record.load(dict[str, tuple[str, ...]]), **self._luns}
        self._shared_luns = {name.removeprefix(PROXMOX_PREFIX): luns for name, luns in self._luns.items()}

    async def poll(self) -> None:
        """Scan for ZFS pools if Proxmox VE has any, and save the storages' LUNs and targets if they changed."""
        if self._storages.lvm_state is not None and any(storage.type == "zfspool" for storage in self._cfg.storages):
            self._pools = await run_in_own_thread(pools_on, self._storages.usage.wwids_by_device_number(), self._root)
            self._imported = await run_in_own_thread(imported_pools, self._root)
        await self._record.save(dict(self._luns))
        await self._targets.save()

    def pathless(self) -> tuple[list[PathlessStorage], tuple[str, ...]]:
        """Return this node's storages without host paths, and the sources that could not be read."""
        enabled = [storage for storage in self._cfg.pathless if storage.is_enabled_on(self._names)]
        return [PathlessStorage(storage.id, storage.portal) for storage in enabled], self._cfg.unread

    def members_cell(self, cells: list[Cell]) -> Cell:
        """Return the cell with the nodes of Proxmox VE and their shared storages, given the cells of a poll."""
        members, storages = self._cfg.members, []
        if members is not None and members.nodes:
            storages = shared_storages(self._cfg.storages, self._local_view(cells), self._shared_luns)
            self._shared_luns = {storage.id: storage.luns or () for storage in storages}
        return members_cell(members, storages, self._cfg.members_error)

    def cells(self, cells: list[Cell]) -> list[Cell]:
        """Return the cells of a poll, followed by the cells of Proxmox VE's storages."""
        if not self._cfg.storages and not self._cfg.luns:
            self._targets.update((), LocalStorageView({}))
            self._storages.look_for_groups(frozenset())
            return cells
        cells = [*cells, *self.requested.cells()]
        if notes := self._notes():
            cells = [_with_notes(cell, notes) if cell.kind == NODE_FACTS else cell for cell in cells]
        listed = self.requested.monitored().model
        local = self._local_view(cells)
        with_maps = _with_unconfigured_luns(listed, local.maps)
        of_targets = [storage for storage in self._cfg.storages if storage.type == "iscsi" and is_monitored(storage, listed, self._names)]
        self._targets.update(of_targets, local)
        storage_cells, reported = [], {}
        for storage in self._cfg.storages:
            model = listed if storage.type == "iscsi" else with_maps  # the unconfigured LUNs of a target may come and go
            if not is_monitored(storage, model, self._names):
                continue
            name = PROXMOX_PREFIX + storage.id
            if health := self._diagnose(storage, model, local) or self._diagnose_target(storage, local):
                storage_cells.append(mark_unknown(health.cell, STORAGES_NOT_LOOKED_AT) if self._storages.is_stale else health.cell)
                reported[name] = DiscoveredProxmoxStorage(storage.type, sorted(health.luns), nodes_needing_luns(storage, self._names))
        self._luns = {name: tuple(entry.luns) for name, entry in reported.items()}
        self._grace.retain(reported)
        self._storages.look_for_groups(frozenset(cell.id for cell in storage_cells if _lacks_group(cell)))
        if reported:
            detail = ProxmoxStorages(self._fit_in_cell(reported)).to_plain()
            storage_cells.append(Cell(PROXMOX_STORAGES, "storages", "healthy", (), detail, {}, time.time()))
        return [*cells, *storage_cells]

    def _local_view(self, cells: list[Cell]) -> LocalStorageView:
        maps = {cell.id: cell for cell in cells if cell.kind == MULTIPATH_MAP}
        subsystems, omits = {}, False
        for cell in (cell for cell in cells if cell.kind == NVME_SUBSYSTEM):
            omits |= not lists_all(cell.read(SubsystemDetail))
            for wwid, namespace in namespace_cells(cell).items():
                if supersedes(namespace, maps.get(wwid)):
                    maps[wwid], subsystems[wwid] = namespace, cell.id
        return LocalStorageView(maps, self._storages.lvm_state, self._storages.targets, self._pools, self._imported, subsystems, omits)

    def _notes(self) -> list[str]:
        notes: list[str] = [STORAGE_CFG_OLD] if self._cfg.is_stale else []
        if not self._monitor_only:
            notes += proxmox_manager_notes(self._cfg.storages, self._names)
        return notes

    def _diagnose(self, storage: ProxmoxStorage, model: Model, local: LocalStorageView) -> ProxmoxHealth | None:
        name, is_shared = PROXMOX_PREFIX + storage.id, is_shared_storage(storage)
        elsewhere = self._remote_luns(name) if is_shared else {}
        previous = self._previous_luns(storage, local)
        absent: set[str] = set()
        if is_shared and storage.type in ("lvm", NVMEOF):
            absent = absent_luns(storage, self._name, local, elsewhere, self._view).difference(model.luns)
            model = _with_unconfigured_luns(model, absent)
        known_luns = {base_lun(storage, model), *previous}.union(*elsewhere.values())
        known_luns = {wwid for wwid in known_luns if wwid in model.luns and self._may_have(model.luns[wwid])}
        health = diagnose_proxmox_storage(storage, model, local, known_luns, sorted(elsewhere), time.time())
        is_waiting = self._grace.is_waiting(name, absent, previous, time.monotonic())
        if is_waiting and health is not None and health.luns <= absent:
            return replace(health, cell=msgspec.structs.replace(health.cell, state="pending", reasons=(PROXMOX_LUN_AWAITED,)))
        return health

    def _diagnose_target(self, storage: ProxmoxStorage, local: LocalStorageView) -> ProxmoxHealth | None:
        name = PROXMOX_PREFIX + storage.id
        of_peers = (self._view.cell(node, STORAGE, name) for node in self._view.proxmox.nodes_of(name) if node != self._name)
        is_missed = any(cell is not None and cell.state in ("missing", "pending") for cell in of_peers)
        return self._targets.diagnose(storage, local, is_missed_elsewhere=is_missed)

    def _previous_luns(self, storage: ProxmoxStorage, local: LocalStorageView) -> Collection[str]:
        """Return the LUNs that a storage was on at the last poll.

        A storage that is not shared drops the LUNs of other nodes. It has them from a time when it was shared, or from an older version
        that treated `nodes` like `shared`.
        """
        name = PROXMOX_PREFIX + storage.id
        luns = self._luns.get(name, ())
        if is_shared_storage(storage):
            return luns
        remote_luns = set[str]().union(*self._remote_luns(name).values())
        return [wwid for wwid in luns if not (wwid in remote_luns and never_seen(wwid, local))]

    def _may_have(self, lun: Lun) -> bool:
        """Return whether the LUN is not restricted to other nodes. One target may present a different LUN to each node."""
        return lun.nodes is None or self._name in lun.nodes

    def _remote_luns(self, name: str) -> dict[str, Collection[str]]:
        """Return the LUNs that back the storage on each other node, according to its last report."""
        return {node: luns for node, luns in self._view.proxmox.nodes_of(name).items() if node != self._name and luns}

    def _fit_in_cell(self, reported: Mapping[str, DiscoveredProxmoxStorage]) -> dict[str, DiscoveredProxmoxStorage]:
        """Return as many of the storages as fit into one cell."""
        bytes_left = limit("cell_bytes") - _RESERVED_BYTES
        result: dict[str, DiscoveredProxmoxStorage] = {}
        for name, entry in sorted(reported.items()):
            bytes_left -= len(name) + len(msgspec.json.encode(entry))
            if bytes_left < 0:
                break
            result[name] = entry
        before, self._omitted = self._omitted, len(reported) - len(result)
        if self._omitted > before:
            log.warning("too many Proxmox VE storages for one report", left_out=self._omitted)
        return result


def _lacks_group(storage: Cell) -> bool:
    return bool(storage.detail.get("vg")) and (PROXMOX_MISSING in storage.reasons or LVM_IGNORES_MAP in storage.reasons)


def _with_unconfigured_luns(model: Model, wwids: Collection[str]) -> Model:
    """Return the model with those of the LUNs added that it lacks."""
    added = {wwid: Lun(wwid, None, configured=False) for wwid in wwids if wwid not in model.luns}
    return replace(model, luns={**model.luns, **added}) if added else model


def _with_notes(facts: Cell, notes: Collection[str]) -> Cell:
    node_facts = facts.read(NodeFacts)
    return msgspec.structs.replace(facts, detail=msgspec.structs.replace(node_facts, notes=[*node_facts.notes, *notes]).to_plain())
