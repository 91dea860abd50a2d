"""Health of the Proxmox VE storages that are backed by LUNs, on one node. This module does no I/O.

Proxmox VE activates volume groups, imports pools and logs in on demand, so none of that is required here. A storage is healthy if a
node that should have it can see it through healthy LUNs.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

import msgspec

from apply.cells.storage import PROXMOX_PREFIX, VolumeGroupDetail
from apply.config.model import Model, Storage
from apply.host.identity.path_identity import parse_path_identity
from apply.host.identity.transports import is_in_session
from apply.syntax.storage_cfg import NVMEOF, ProxmoxStorage, lun_link, namespace_in_base, wwid_in_base
from apply.volumes.vg_health import LvmState, group_cell
from store.codes.entry import Code
from store.codes.maps import NOT_REPORTED
from store.codes.storages import LVM_IGNORES_MAP, PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST, PROXMOX_MISSING, PROXMOX_NO_SESSION
from store.health.cells import STORAGE, Cell
from store.health.matrix import SEVERITY, CellState, read_state

_LVM_TYPES = frozenset({"lvm", "lvmthin"})
_NEVER_SHARED = frozenset({"lvmthin", "zfspool"})
"""Proxmox VE has no `shared` option for these types."""
_MAX_LISTED = 16
"""The maximum number of LUNs that a cell lists."""


@dataclass(frozen=True)
class LocalStorageView:
    """The storage resources that a node currently sees.

    `maps` contains the cells of its maps and NVMe namespaces by WWID. The next three fields are None if the host is not polled.
    `groups` is the LVM state, `sessions` contains the lower-case names of the logged-in iSCSI targets, and `pools` contains the LUNs of
    each ZFS pool. `imported` contains the pools in use.
    """

    maps: Mapping[str, Cell]
    groups: LvmState | None = None
    sessions: Collection[str] | None = None
    pools: Mapping[str, Collection[str]] | None = None
    imported: Collection[str] = frozenset()
    subsystems: Mapping[str, str] = field(default_factory=dict)
    """The NQN of each namespace in `maps`."""
    omits_namespaces: bool = False

    def namespaces_of(self, nqn: str) -> set[str]:
        """Return the present and the lost namespaces of a subsystem."""
        return {wwid for wwid, own in self.subsystems.items() if own == nqn}

    @cached_property
    def luns_by_target(self) -> Mapping[str, set[str]]:
        """The LUNs that have a current or baseline path to each iSCSI target, by its lower-case name."""
        by_path: dict[str, set[str]] = {}
        for wwid, cell in self.maps.items():
            paths = (path.get("id", "") for path in cell.detail.get("path_list", ()))
            for identity in (*paths, *cell.detail.get("baseline", ())):
                by_path.setdefault(identity, set()).add(wwid)
        by_target: dict[str, set[str]] = {}
        for identity, luns in by_path.items():
            if is_in_session(identity):
                by_target.setdefault(parse_path_identity(identity).target.lower(), set()).update(luns)
        return by_target


@dataclass(frozen=True)
class ProxmoxHealth:
    """The health cell of a storage, and the LUNs that back it."""

    cell: Cell
    luns: frozenset[str] = field(default_factory=frozenset)


def is_monitored(storage: ProxmoxStorage, model: Model, names: Collection[str]) -> bool:
    """Return whether a storage is monitored on the host with these names.

    A storage is skipped if it is for other nodes, disabled, or already covered by a Pathmesh storage. `iscsidirect` is skipped
    because the guest's process connects to the target, so the host has no device.
    """
    if not storage.is_enabled_on(names) or storage.type == "iscsidirect":
        return False
    managed = [configured.options for configured in model.storages.values() if configured.enabled]
    if storage.type in _LVM_TYPES:
        return bool(storage.vgname) and all(options.get("vgname") != storage.vgname for options in managed)
    if storage.type == "iscsi":
        return bool(storage.target) and all(options.get("target", "").lower() != storage.target.lower() for options in managed)
    return bool(storage.subsysnqn if storage.type == NVMEOF else storage.pool)


def is_shared_storage(storage: ProxmoxStorage) -> bool:
    """Return whether its nodes have the same storage. Otherwise each node has its own storage of that name, as with `local-lvm`.

    Only `shared` determines this. `nodes` only lists where the storage exists.
    """
    return storage.shared and storage.type not in _NEVER_SHARED


def nodes_needing_luns(storage: ProxmoxStorage, names: Collection[str]) -> list[str] | None:
    """Return the lower-case host names that need the LUNs which the host of these `names` found under a storage.

    None means all nodes. The host that found the LUNs always needs them, whether it is listed or not.
    """
    if storage.nodes is None:
        return None if is_shared_storage(storage) else []
    nodes = {node.lower() for node in storage.nodes}
    return sorted(nodes if is_shared_storage(storage) else nodes.intersection(name.lower() for name in names))


def luns_of_shared_storage(storage: ProxmoxStorage, local: LocalStorageView, previous_luns: Collection[str]) -> set[str] | None:
    """Return this node's LUNs, configured or not, that a shared storage is on. Return None if LVM could not be asked."""
    if storage.type == NVMEOF:
        return local.namespaces_of(storage.subsysnqn)
    if storage.type == "iscsi":
        return local.luns_by_target.get(storage.target.lower(), set())
    report = local.groups.report if local.groups is not None else None
    groups = report.named(storage.vgname) if report is not None else ()
    luns = {wwid_in_base(storage.base) or namespace_in_base(storage.base)}
    if report is not None:
        luns.update(device.wwid for group in groups for device in report.members(group))
    if not groups or any(group.missing for group in groups):  # LVM cannot read a LUN without paths
        luns.update(previous_luns)
    luns.intersection_update(local.maps)
    return None if report is None and not luns else luns


def never_seen(wwid: str, local: LocalStorageView) -> bool:
    """Return whether a LUN is absent on this node and has no learned paths here."""
    cell = local.maps.get(wwid)
    return _lun_state(cell) is CellState.MISSING and not (cell is not None and cell.detail.get("baseline"))


def base_lun(storage: ProxmoxStorage, model: Model) -> str:
    """Return the configured LUN that the storage's `base` refers to, such as `san:0.0.1.dm-uuid-mpath-3600…`, or an empty string."""
    name = lun_link(storage.base)
    for prefix in ("dm-uuid-mpath-", "scsi-", "nvme-"):
        if name.startswith(prefix) and name.removeprefix(prefix) in model.enabled_wwids:
            return name.removeprefix(prefix)
    return ""


def diagnose_proxmox_storage(
    storage: ProxmoxStorage, model: Model, local: LocalStorageView, known_luns: Iterable[str], remote_nodes: Sequence[str], wall: float
) -> ProxmoxHealth | None:
    """Return the health of a storage, or None if no LUN backs it. `known_luns` backed it before, here or on `remote_nodes`."""
    previous_luns = frozenset(wwid for wwid in known_luns if wwid in model.enabled_wwids)
    detail = VolumeGroupDetail(
        type=storage.type, vg=storage.vgname if storage.type in _LVM_TYPES else "", elsewhere=list(remote_nodes[:_MAX_LISTED])
    )
    match storage.type:
        case "lvm" | "lvmthin":
            return _diagnose_group(storage, model, local, previous_luns, detail, wall)
        case "iscsi":
            offered = local.luns_by_target.get(storage.target.lower(), ())
            luns = frozenset(wwid for wwid in offered if wwid in model.enabled_wwids) | _unobservable(previous_luns, local)
            if not luns:
                return None
            if local.sessions is not None and storage.target.lower() not in local.sessions:
                return ProxmoxHealth(_cell(storage, "missing", [PROXMOX_NO_SESSION], detail, wall), luns)
            return _with_lun_health(_cell(storage, "healthy", [], detail, wall), luns, model, local)
        case "nvmeof":
            # A host may be given only some of a subsystem's namespaces, so those of other nodes count only if it has none.
            luns = frozenset(local.namespaces_of(storage.subsysnqn)) or previous_luns
            return _with_lun_health(_cell(storage, "healthy", [], detail, wall), luns, model, local) if luns else None
        case _:
            pool = storage.pool.partition("/")[0]
            pool_luns = frozenset(wwid for wwid in (local.pools or {}).get(pool, ()) if wwid in model.enabled_wwids)
            if not pool_luns and (pool in local.imported or not previous_luns):
                return None
            is_missing = local.pools is not None and not pool_luns
            luns = pool_luns | _unobservable(previous_luns, local) if pool_luns else previous_luns
            return _with_lun_health(_cell(storage, *_state_and_reasons(is_missing), detail, wall), luns, model, local)


def _diagnose_group(
    storage: ProxmoxStorage, model: Model, local: LocalStorageView, previous_luns: frozenset[str], detail: VolumeGroupDetail, wall: float
) -> ProxmoxHealth | None:
    """Return the health of a volume group, diagnosed like a Pathmesh `lvm` storage and combined with the health of its LUNs."""
    report = local.groups.report if local.groups is not None else None
    groups = report.named(storage.vgname) if report is not None else ()
    if report is not None and groups:
        luns = frozenset(device.wwid for group in groups for device in report.members(group) if device.wwid in model.enabled_wwids)
        if not luns:
            return None
        luns |= previous_luns if any(group.missing for group in groups) else frozenset()
    elif previous_luns:
        luns = previous_luns
    else:
        return None
    if local.groups is None:  # without LVM, only the LUNs can be diagnosed
        return _with_lun_health(_cell(storage, "healthy", [], detail, wall), luns, model, local)
    if report is None or groups:
        as_managed = Storage(PROXMOX_PREFIX + storage.id, storage.type, options={"vgname": storage.vgname})
        return _with_lun_health(group_cell(as_managed, model, local.groups, wall), luns, model, local)
    ignored = luns.isdisjoint(device.wwid for device in report.devices) and luns.isdisjoint(local.subsystems)  # its hint is for a map
    return _with_lun_health(_cell(storage, "missing", [LVM_IGNORES_MAP if ignored else PROXMOX_MISSING], detail, wall), luns, model, local)


def _unobservable(luns: frozenset[str], local: LocalStorageView) -> frozenset[str]:
    """Return the LUNs that cannot be inspected on this node. A storage that was on them is assumed to still be there."""
    return frozenset(wwid for wwid in luns if _lun_state(local.maps.get(wwid)) in (CellState.MISSING, CellState.UNKNOWN))


def _state_and_reasons(is_missing: bool) -> tuple[str, list[Code]]:
    return ("missing", [PROXMOX_MISSING]) if is_missing else ("healthy", [])


def _cell(storage: ProxmoxStorage, state: str, reasons: Sequence[Code], detail: VolumeGroupDetail, wall: float) -> Cell:
    return Cell(STORAGE, PROXMOX_PREFIX + storage.id, state, tuple(reasons), detail.to_plain(), {}, wall)


def _with_lun_health(cell: Cell, luns: frozenset[str], model: Model, local: LocalStorageView) -> ProxmoxHealth:
    """Lower a storage's health to that of its worst LUN on this node. A lost LUN replaces the reasons that it explains."""
    states = {wwid: _lun_state(local.maps.get(wwid)) for wwid in sorted(luns)}
    worst = max(states.values(), key=lambda state: SEVERITY[state], default=CellState.HEALTHY)
    affected = [wwid for wwid, state in states.items() if state is worst]
    reasons: tuple[Code, ...] = cell.reasons
    match worst:
        case CellState.MISSING | CellState.FAILED:
            reasons = (PROXMOX_LUN_LOST, *(code for code in reasons if code not in (PROXMOX_MISSING, LVM_IGNORES_MAP)))
        case CellState.DEGRADED:
            reasons = (PROXMOX_LUN_DEGRADED, *reasons)
            # The subsystem has the findings that explain this one.
            affected = list(dict.fromkeys(local.subsystems.get(wwid, wwid) for wwid in affected))
        case CellState.UNKNOWN | CellState.PENDING:
            lun_cell = local.maps.get(affected[0])
            reasons = tuple(dict.fromkeys((*(lun_cell.reasons if lun_cell is not None else (NOT_REPORTED,)), *reasons)))
        case _:
            affected = sorted(luns) if reasons else []
    state = max(worst, read_state(cell.state), key=lambda state: SEVERITY[state])
    detail = cell.read(VolumeGroupDetail)
    named = [*detail.luns, *affected][:_MAX_LISTED] if worst is CellState.HEALTHY else affected[:_MAX_LISTED]
    aliases = {wwid: lun.alias for wwid in (*named, *detail.on) if (lun := model.luns.get(wwid)) is not None and lun.alias}
    new_detail = msgspec.structs.replace(detail, luns=named, aliases=aliases, on=detail.on or sorted(luns)[:_MAX_LISTED])
    return ProxmoxHealth(msgspec.structs.replace(cell, state=state.value, reasons=reasons, detail=new_detail.to_plain()), luns)


def _lun_state(cell: Cell | None) -> CellState:
    """Return the state of a LUN on this node, even if it is not expected here. An absent LUN counts as missing."""
    if cell is None:
        return CellState.MISSING
    state = read_state(cell.state)
    if state is CellState.UNEXPECTED:
        health = cell.detail.get("health")
        state = read_state(health) if isinstance(health, str) else CellState.HEALTHY
    return CellState.MISSING if state is CellState.ABSENT else state
