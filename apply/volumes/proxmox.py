"""How Proxmox VE's own storages fare on a node, of those that are on LUNs: pure.

Proxmox VE activates a volume group, imports a pool and logs in when it needs to, so nothing of that is a fault here. What counts is that a
node that should have a storage sees it, by LUNs that are whole.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

import msgspec

from apply.cells.storage import PROXMOX_PREFIX, GroupDetail
from apply.config.model import Model, Storage
from apply.host.path_identity import PathKind, parse
from apply.syntax.storage_cfg import ProxmoxStorage, lun_link
from apply.volumes.vg_health import Known, group_cell
from store.codes.entry import Code
from store.codes.maps import NOT_REPORTED
from store.codes.storages import LVM_IGNORES_MAP, PROXMOX_LUN_DEGRADED, PROXMOX_LUN_LOST, PROXMOX_MISSING, PROXMOX_NO_SESSION
from store.health.cells import STORAGE, Cell
from store.health.matrix import SEVERITY, CellState, read_state

_GROUPS = frozenset({"lvm", "lvmthin"})
_NEVER_SHARED = frozenset({"lvmthin", "zfspool"})
"""Proxmox VE has no `shared` option for these types."""
_TOLD = 16
"""LUNs that a cell names."""


@dataclass(frozen=True)
class Sight:
    """What a node sees of its storage now.

    `maps` are the cells of its maps by WWID. The others are None where the host is not looked at: `groups` what LVM said, `sessions` the
    iSCSI targets (names in lower case) that it is logged in to, `pools` the LUNs that carry each ZFS pool. `imported` are the pools in use.
    """

    maps: Mapping[str, Cell]
    groups: Known | None = None
    sessions: Collection[str] | None = None
    pools: Mapping[str, Collection[str]] | None = None
    imported: Collection[str] = frozenset()


@dataclass(frozen=True)
class Fares:
    """A storage that is on LUNs: its cell, and these LUNs."""

    cell: Cell
    luns: frozenset[str] = field(default_factory=frozenset)


def is_wanted(storage: ProxmoxStorage, model: Model, names: Collection[str]) -> bool:
    """Whether a storage is to be judged on the host of these names.

    Not if it is for other nodes, disabled, or what a storage of the configuration is about already. An `iscsidirect` has nothing on the
    host: the guest's own process talks with the target.
    """
    if storage.disable or storage.type == "iscsidirect":
        return False
    if storage.nodes is not None and {name.lower() for name in names}.isdisjoint(node.lower() for node in storage.nodes):
        return False
    ours = [each.options for each in model.storages.values() if each.enabled]
    if storage.type in _GROUPS:
        return bool(storage.vgname) and all(options.get("vgname") != storage.vgname for options in ours)
    if storage.type == "iscsi":
        return bool(storage.target) and all(options.get("target", "").lower() != storage.target.lower() for options in ours)
    return bool(storage.pool)


def is_one(storage: ProxmoxStorage) -> bool:
    """Return whether its nodes have the same storage. Otherwise each node has its own storage of that name, as with `local-lvm`.

    Only `shared` says so. `nodes` says where the storage exists.
    """
    return storage.shared and storage.type not in _NEVER_SHARED


def nodes_needing_luns(storage: ProxmoxStorage, names: Collection[str]) -> list[str] | None:
    """Return the lower-case host names that need the LUNs which the host of these `names` found under a storage.

    None means all nodes. The host that found the LUNs always needs them, whether it is listed or not.
    """
    if storage.nodes is None:
        return None if is_one(storage) else []
    nodes = {node.lower() for node in storage.nodes}
    return sorted(nodes if is_one(storage) else nodes.intersection(name.lower() for name in names))


def never_seen(wwid: str, sight: Sight) -> bool:
    """Return whether a LUN is absent on this node and has no learned paths here."""
    cell = sight.maps.get(wwid)
    return _state(cell) is CellState.MISSING and not (cell is not None and cell.detail.get("baseline"))


def named_lun(storage: ProxmoxStorage, model: Model) -> str:
    """The LUN that its `base` names, such as `san:0.0.1.dm-uuid-mpath-3600…`; "" if that is none, or not configured."""
    name = lun_link(storage.base)
    for prefix in ("dm-uuid-mpath-", "scsi-"):
        if name.startswith(prefix) and _is_lun(name.removeprefix(prefix), model):
            return name.removeprefix(prefix)
    return ""


def fares(storage: ProxmoxStorage, model: Model, sight: Sight, known: Iterable[str], elsewhere: Sequence[str], wall: float) -> Fares | None:
    """How it fares; None if it is on no LUN. `known` are the LUNs that it was on, here or on the nodes `elsewhere`."""
    places = frozenset(wwid for wwid in known if _is_lun(wwid, model))
    detail = GroupDetail(type=storage.type, vg=storage.vgname if storage.type in _GROUPS else "", elsewhere=list(elsewhere[:_TOLD]))
    match storage.type:
        case "lvm" | "lvmthin":
            return _group(storage, model, sight, places, detail, wall)
        case "iscsi":
            luns = _behind(storage.target, sight.maps, model) | _out_of_sight(places, sight)
            if not luns:
                return None
            if sight.sessions is not None and storage.target.lower() not in sight.sessions:
                return Fares(_cell(storage, "missing", [PROXMOX_NO_SESSION], detail, wall), luns)
            return _on_luns(_cell(storage, "healthy", [], detail, wall), luns, model, sight)
        case _:
            pool = storage.pool.partition("/")[0]
            found = frozenset(wwid for wwid in (sight.pools or {}).get(pool, ()) if _is_lun(wwid, model))
            if not found and (pool in sight.imported or not places):
                return None
            gone = sight.pools is not None and not found
            luns = found | _out_of_sight(places, sight) if found else places
            return _on_luns(_cell(storage, *_missing(gone), detail, wall), luns, model, sight)


def _group(storage: ProxmoxStorage, model: Model, sight: Sight, places: frozenset[str], detail: GroupDetail, wall: float) -> Fares | None:
    """A volume group: as one of the configuration is, and on LUNs."""
    report = sight.groups.report if sight.groups is not None else None
    found = report.named(storage.vgname) if report is not None else ()
    if report is not None and found:
        luns = frozenset(device.wwid for group in found for device in report.members(group) if _is_lun(device.wwid, model))
        if not luns:
            return None
        luns |= places if any(group.missing for group in found) else frozenset()
    elif places:
        luns = places
    else:
        return None
    if sight.groups is None:  # then what is known comes from the LUNs alone
        return _on_luns(_cell(storage, "healthy", [], detail, wall), luns, model, sight)
    if report is None or found:
        as_ours = Storage(PROXMOX_PREFIX + storage.id, storage.type, options={"vgname": storage.vgname})
        return _on_luns(group_cell(as_ours, model, sight.groups, wall), luns, model, sight)
    ignored = luns.isdisjoint(device.wwid for device in report.devices)
    return _on_luns(_cell(storage, "missing", [LVM_IGNORES_MAP if ignored else PROXMOX_MISSING], detail, wall), luns, model, sight)


def _out_of_sight(places: frozenset[str], sight: Sight) -> frozenset[str]:
    """The LUNs that cannot be looked at here: a storage that was on them is on them still, as far as anybody knows."""
    return frozenset(wwid for wwid in places if _state(sight.maps.get(wwid)) in (CellState.MISSING, CellState.UNKNOWN))


def _missing(gone: bool) -> tuple[str, list[Code]]:
    return ("missing", [PROXMOX_MISSING]) if gone else ("healthy", [])


def _cell(storage: ProxmoxStorage, state: str, reasons: Sequence[Code], detail: GroupDetail, wall: float) -> Cell:
    return Cell(STORAGE, PROXMOX_PREFIX + storage.id, state, tuple(reasons), detail.told(), {}, wall)


def _on_luns(cell: Cell, luns: frozenset[str], model: Model, sight: Sight) -> Fares:
    """The storage no better than its LUNs are on this node; a LUN that is lost explains whatever else is missing."""
    states = {wwid: _state(sight.maps.get(wwid)) for wwid in sorted(luns)}
    worst = max(states.values(), key=lambda state: SEVERITY[state], default=CellState.HEALTHY)
    about = [wwid for wwid, state in states.items() if state is worst]
    reasons: tuple[Code, ...] = cell.reasons
    match worst:
        case CellState.MISSING | CellState.FAILED:
            reasons = (PROXMOX_LUN_LOST, *(code for code in reasons if code not in (PROXMOX_MISSING, LVM_IGNORES_MAP)))
        case CellState.DEGRADED:
            reasons = (PROXMOX_LUN_DEGRADED, *reasons)
        case CellState.UNKNOWN | CellState.PENDING:
            told = sight.maps.get(about[0])
            reasons = tuple(dict.fromkeys((*(told.reasons if told is not None else (NOT_REPORTED,)), *reasons)))
        case _:
            about = sorted(luns) if reasons else []
    state = max(worst, read_state(cell.state), key=lambda state: SEVERITY[state])
    detail = cell.read(GroupDetail)
    named = [*detail.luns, *about][:_TOLD] if worst is CellState.HEALTHY else about[:_TOLD]
    aliases = {wwid: lun.alias for wwid in (*named, *detail.on) if (lun := model.luns.get(wwid)) is not None and lun.alias}
    told_now = msgspec.structs.replace(detail, luns=named, aliases=aliases, on=detail.on or sorted(luns)[:_TOLD])
    return Fares(msgspec.structs.replace(cell, state=state.value, reasons=reasons, detail=told_now.told()), luns)


def _state(cell: Cell | None) -> CellState:
    """How a LUN is on this node, also if the configuration does not expect it here; what is not there is missing."""
    if cell is None:
        return CellState.MISSING
    state = read_state(cell.state)
    if state is CellState.UNEXPECTED:
        health = cell.detail.get("health")
        state = read_state(health) if isinstance(health, str) else CellState.HEALTHY
    return CellState.MISSING if state is CellState.ABSENT else state


def _behind(target: str, maps: Mapping[str, Cell], model: Model) -> frozenset[str]:
    """The LUNs of which a path, there or learned, leads to an iSCSI target."""
    found = set()
    for wwid, cell in maps.items():
        if _is_lun(wwid, model):
            paths = (path.get("id", "") for path in cell.detail.get("path_list", ()))
            if any(_leads_to(identity, target) for identity in (*paths, *cell.detail.get("baseline", ()))):
                found.add(wwid)
    return frozenset(found)


def _leads_to(identity: str, target: str) -> bool:
    if not identity.startswith("iscsi:"):  # most are not, and there may be many
        return False
    path = parse(identity)
    return path.kind is PathKind.ISCSI and path.target.lower() == target.lower()


def _is_lun(wwid: str, model: Model) -> bool:
    return wwid in model.luns and model.luns[wwid].enabled
