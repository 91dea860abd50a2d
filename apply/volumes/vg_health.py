"""Health of a node's `lvm` storages, derived from its volume groups. This module does no I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import NamedTuple

from msgspec import UNSET

from apply.cells.storage import BaseVolumeGroupDetail, VolumeGroupDetail, VolumeGroupMeasures, VolumeList
from apply.cells.storage_lock import StorageLock
from apply.config.model import Model, Storage
from apply.options.option import Scope
from apply.volumes.vg_report import LvmDevice, LvmReport, VolumeGroup
from store.codes.entry import Code, MaybeCode
from store.codes.maps import IO_HANGS
from store.codes.storages import (
    COPIED_LUN,
    DUPLICATE_PV,
    DUPLICATE_VG,
    LV_ON_PATH,
    LVM_BLOCKED,
    LVM_IGNORES_MAP,
    LVM_NOT_ASKED,
    PV_MISSING,
    PV_ON_PATH,
    SHARED_AUTOACTIVATION,
    VG_ELSEWHERE,
    VG_LUN_LOST,
    VG_MISSING,
    VG_NOT_ON_BASE,
    VG_ON_TWO_LUNS,
)
from store.health.cells import STORAGE, Cell
from store.limits import limit

NO_REMOTE_LUNS: Mapping[str, Sequence[str]] = MappingProxyType({})
_Groups = dict[str, frozenset[str]]
_MAX_LISTED = 16
"""The maximum number of LUNs or nodes that a cell lists."""


class VolumeHistory(NamedTuple):
    """The past of a physical volume that is on several LUNs: the original in this node's record, and the LUNs that any node has used."""

    original: str = ""
    used: frozenset[str] = frozenset()


class Twins(NamedTuple):
    """The LUNs that share a physical volume with another LUN."""

    copies: frozenset[str]
    undecided: frozenset[str]
    """The LUNs of which any may have the current data."""
    ignored: frozenset[str]
    """The copies, and the undecided LUNs that LVM does not use."""


@dataclass(frozen=True)
class LvmState:
    """The state of a node's volume groups. `report` is None until LVM has been queried. `failure` is the last query's error code.

    `active` and `direct` are keyed by group UUID. They contain the active logical volumes, and the disks (name, WWID) that those
    use without a map. `readable` contains the LUNs whose maps were readable during the query, or is None if that is unknown.
    `at_boot` contains the UUIDs of the shared groups in which this host's boot activates a volume that it does not need, and
    `volume_list` would prevent that. `needed` and `locks` are keyed by group name,
    and `history` by the UUID of a physical volume. `hanging` has the LUNs that block the query, if the failure is `io-hangs`.
    `active_by_name` takes the place of `active` for a group that the report lacks.
    """

    report: LvmReport | None = None
    failure: MaybeCode = ""
    active: Mapping[str, Sequence[str]] = field(default_factory=dict)
    direct: Mapping[str, frozenset[tuple[str, str]]] = field(default_factory=dict)
    readable: frozenset[str] | None = None
    at_boot: frozenset[str] = frozenset()
    locks: Mapping[str, StorageLock] = field(default_factory=dict)
    history: Mapping[str, VolumeHistory] = field(default_factory=dict)
    hanging: frozenset[str] = frozenset()
    needed: Mapping[str, Sequence[str]] = field(default_factory=dict)
    volume_list: VolumeList | None = None
    active_by_name: Mapping[str, Collection[str]] = field(default_factory=dict)

    def is_blocked_by_other_than(self, luns: Iterable[str]) -> bool:
        """Return whether a hanging map blocks the query, and none of these LUNs hangs."""
        return self.failure == IO_HANGS and bool(self.hanging) and self.hanging.isdisjoint(luns)


def group_cell(
    storage: Storage, model: Model, lvm_state: LvmState, wall: float, remote_luns: Mapping[str, Sequence[str]] = NO_REMOTE_LUNS
) -> Cell:
    """Return the health cell of an `lvm` storage. `remote_luns` contains the group's LUNs on each other node that has it."""
    name = storage.options.get("vgname", "")
    # Volumes stay active when LVM hangs or loses their LUN, and no other node may activate them then.
    in_kernel = sorted(lvm_state.active_by_name.get(name, ()))[: limit("active_volumes")]
    still_active = {"names": in_kernel} if in_kernel else {}
    if lvm_state.report is None:
        unknown = BaseVolumeGroupDetail(storage.type, name).to_plain() | still_active
        if lvm_state.is_blocked_by_other_than(_expected_luns(storage, model, remote_luns)):
            unknown["flags"] = [LVM_BLOCKED]
        return Cell(STORAGE, storage.id, "unknown", (lvm_state.failure or LVM_NOT_ASKED,), unknown, {}, wall)
    groups = lvm_state.report.named(name)
    if len(groups) > 1:
        return Cell(
            STORAGE, storage.id, "failed", (DUPLICATE_VG,), BaseVolumeGroupDetail(storage.type, name).to_plain() | still_active, {}, wall
        )
    if not groups:
        reason, luns = _missing_reason(_expected_luns(storage, model, remote_luns), lvm_state, lvm_state.report, remote_luns)
        missing = BaseVolumeGroupDetail(
            storage.type, name, luns[:_MAX_LISTED], sorted(remote_luns)[:_MAX_LISTED], _aliases(model, luns[:_MAX_LISTED])
        )
        lock = {"lock": lvm_state.locks[name].to_plain()} if name in lvm_state.locks else {}
        native = {"are_namespaces": True} if model.base_namespace(storage) else {}
        return Cell(STORAGE, storage.id, "missing", (reason,), missing.to_plain() | still_active | lock | native, {}, wall)
    [group] = groups
    members = lvm_state.report.members(group)
    twins = find_twins(lvm_state, model, {device.uuid for device in members})
    copies = sorted(twins.undecided or twins.copies)
    genuine = [device for device in members if device.wwid not in twins.ignored]
    codes = [*_problem_codes(storage, model, lvm_state, group, genuine)]
    if copies:
        codes.insert(0, VG_ON_TWO_LUNS if twins.undecided else COPIED_LUN)
    reasons = [*codes, *([lvm_state.failure] if lvm_state.failure else [])]
    active = sorted(lvm_state.active.get(group.uuid, ()))
    backing = sorted({device.wwid or device.name for device in genuine})[:_MAX_LISTED]
    flags = [SHARED_AUTOACTIVATION] if group.uuid in lvm_state.at_boot else []
    if lvm_state.is_blocked_by_other_than(device.wwid for device in members if device.wwid):
        flags.append(LVM_BLOCKED)  # the reason stays `io-hangs`, as in the stored fingerprints of alerts
    has_copied_namespace = bool(copies) and any(item.kind == "namespace" and item.wwid in copies for item in lvm_state.report.devices)
    detail = VolumeGroupDetail(
        type=storage.type,
        vg=name,
        luns=copies[:_MAX_LISTED],
        aliases=_aliases(model, [*copies[:_MAX_LISTED], *backing]) if copies else {},
        size_bytes=group.size_bytes,
        free_bytes=group.free_bytes,
        active=bool(active),
        missing_pvs=group.missing,
        on=backing,
        names=active[: limit("active_volumes")],
        flags=flags,
        are_namespaces=has_copied_namespace or UNSET,
        lock=lvm_state.locks.get(name, UNSET),
        needed=lvm_state.needed.get(name, ())[:_MAX_LISTED] or UNSET,
        volume_list=lvm_state.volume_list if lvm_state.volume_list is not None and SHARED_AUTOACTIVATION in flags else UNSET,
    )
    state = "failed" if copies and not active else "degraded" if reasons else "healthy"
    return Cell(
        STORAGE, storage.id, state, tuple(reasons), detail.to_plain(), VolumeGroupMeasures(group.volumes, len(active)).to_plain(), wall
    )


def _aliases(model: Model, wwids: Iterable[str]) -> dict[str, str]:
    luns = (model.luns[wwid] for wwid in wwids if wwid in model.luns)
    return {lun.wwid: lun.alias for lun in luns if lun.alias}


def _expected_luns(storage: Storage, model: Model, remote_luns: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the LUNs on which the group is expected: the storage's base, or else the LUNs that other nodes report."""
    base = model.storages.get(storage.base[0]) if storage.base is not None else None
    if storage.base is not None and base is not None and (base.offers_maps or base.offers_namespaces):
        return [storage.base[1]]
    return sorted({wwid for luns in remote_luns.values() for wwid in luns if wwid in model.luns})


def _missing_reason(
    expected_luns: list[str], lvm_state: LvmState, report: LvmReport, remote_nodes: Collection[str]
) -> tuple[Code, list[str]]:
    """Return why LVM does not find the group, and the LUNs concerned. Only a group that exists nowhere may need to be created."""
    lost = [wwid for wwid in expected_luns if lvm_state.readable is not None and wwid not in lvm_state.readable]
    if lost:
        return VG_LUN_LOST, lost
    scanned = {device.wwid for device in report.devices if device.wwid}
    if ignored := [wwid for wwid in expected_luns if wwid not in scanned]:
        return LVM_IGNORES_MAP, ignored
    return (VG_ELSEWHERE, expected_luns) if remote_nodes else (VG_MISSING, [])


def _problem_codes(storage: Storage, model: Model, lvm_state: LvmState, group: VolumeGroup, members: Sequence[LvmDevice]) -> Iterable[Code]:
    """Yield the problem codes of a group on these devices, apart from copies."""
    if group.missing:
        yield PV_MISSING
    if any(device.duplicate for device in members) and len({device.uuid for device in members}) < len(members):
        yield DUPLICATE_PV
    if any(is_single_path(device, model) for device in members):
        yield PV_ON_PATH
    if single_paths(lvm_state.direct, group, model):
        yield LV_ON_PATH
    if not is_on_base(storage, model, members):
        yield VG_NOT_ON_BASE


def find_twins(lvm_state: LvmState, model: Model, uuids: Collection[str] | None = None) -> Twins:
    """Return the LUNs that share one of these physical volumes, or by default any.

    LVM prefers the LUN that it has found first, which says nothing about the original. A LUN is called a copy only if a storage's
    base or the node's record names another LUN, the two agree, and no node has used any other LUN.
    """
    shared = lvm_state.report.twins(uuids) if lvm_state.report is not None else {}
    if not shared:
        return Twins(frozenset(), frozenset(), frozenset())
    bases = {storage.base[1] for storage in model.storages.values() if storage.base is not None}
    copies, undecided, ignored = set[str](), set[str](), set[str]()
    for uuid, devices in shared.items():
        luns, history = {device.wwid for device in devices}, lvm_state.history.get(uuid, VolumeHistory())
        preferred = min(devices, key=lambda device: device.duplicate)
        originals = luns & {*bases, history.original}
        used = history.used | ({preferred.wwid} if lvm_state.active.get(preferred.group_uuid) else set())
        if len(originals) == 1 and used <= originals:
            copies |= luns - originals
        else:
            undecided |= luns
            ignored |= luns - {preferred.wwid}
    return Twins(frozenset(copies - undecided), frozenset(undecided), frozenset(copies | ignored))


def is_on_base(storage: Storage, model: Model, members: Iterable[LvmDevice]) -> bool:
    """Return whether these physical volumes include the storage's base LUN. Return True if it has no base LUN."""
    base = model.storages.get(storage.base[0]) if storage.base is not None else None
    if storage.base is None or base is None or not (base.offers_maps or base.offers_namespaces):
        return True
    return any(device.wwid == storage.base[1] for device in members)


def is_single_path(device: LvmDevice, model: Model) -> bool:
    """Return whether LVM uses a single path of a LUN that should be accessed through its map."""
    return device.kind == "path" and device.wwid in model.enabled_wwids


def single_paths(direct: Mapping[str, Collection[tuple[str, str]]], group: VolumeGroup, model: Model) -> list[str]:
    """Return the disks through which a group's active logical volumes bypass the map of a managed LUN.

    This happens if a volume was activated before multipathd created the map. It lasts until the volume is reactivated, even after
    LVM sees the map.
    """
    return sorted(name for name, wwid in direct.get(group.uuid, ()) if wwid in model.enabled_wwids)


def groups_by_lun(lvm_state: LvmState, model: Model) -> tuple[_Groups, _Groups, _Groups]:
    """Return three dicts by WWID: the volume groups on each original LUN's map, on each copy, and on each LUN that may be either."""
    twins, groups = find_twins(lvm_state, model), lvm_state.report.by_wwid() if lvm_state.report is not None else {}
    return (
        {wwid: names for wwid, names in groups.items() if wwid not in twins.ignored},
        {wwid: names for wwid, names in groups.items() if wwid in twins.copies},
        {wwid: names for wwid, names in groups.items() if wwid in twins.undecided},
    )


def groups_for_inference(model: Model, groups: Mapping[str, Collection[str]]) -> dict[str, list[str]]:
    """Return, for each LUN, the groups that an `lvm` storage without a base refers to. They determine which nodes need the LUN."""
    names = {s.options.get("vgname", "") for s in model.storages.values() if s.type == Scope.LVM and s.base is None and s.enabled}
    matching = {wwid: sorted(names.intersection(lun_groups)) for wwid, lun_groups in sorted(groups.items())}
    return {wwid: lun_groups for wwid, lun_groups in matching.items() if lun_groups}
