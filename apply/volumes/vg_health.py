"""Health of a node's `lvm` storages, derived from its volume groups. This module does no I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType

from apply.cells.storage import GroupDetail, GroupMeasures, GroupName
from apply.config.model import Model, Storage
from apply.options.option import Scope
from apply.volumes.vg_report import Device, Report, VolumeGroup
from store.codes.entry import Code, MaybeCode
from store.codes.storages import (
    COPIED_LUN,
    DUPLICATE_PV,
    DUPLICATE_VG,
    LV_ON_PATH,
    LVM_IGNORES_MAP,
    LVM_NOT_ASKED,
    PV_MISSING,
    PV_ON_PATH,
    SHARED_AUTOACTIVATION,
    VG_ELSEWHERE,
    VG_LUN_LOST,
    VG_MISSING,
    VG_NOT_ON_BASE,
)
from store.health.cells import STORAGE, Cell
from store.limits import limit

NOWHERE: Mapping[str, Sequence[str]] = MappingProxyType({})
_TOLD = 16
"""The maximum number of LUNs or nodes that a cell lists."""


@dataclass(frozen=True)
class Known:
    """The state of a node's volume groups. `report` is None until LVM has been queried. `failure` is the last query's error code.

    `active` and `direct` are keyed by group UUID. They contain the active logical volumes, and the disks (name, WWID) that those
    use without a map. `readable` contains the LUNs whose maps were readable during the query, or is None if that is unknown.
    `at_boot` contains the UUIDs of the shared groups that LVM autoactivates when this host boots.
    """

    report: Report | None = None
    failure: MaybeCode = ""
    active: Mapping[str, Sequence[str]] = field(default_factory=dict)
    direct: Mapping[str, frozenset[tuple[str, str]]] = field(default_factory=dict)
    readable: frozenset[str] | None = None
    at_boot: frozenset[str] = frozenset()


def group_cell(storage: Storage, model: Model, known: Known, wall: float, elsewhere: Mapping[str, Sequence[str]] = NOWHERE) -> Cell:
    """Return the health cell of an `lvm` storage. `remote_luns` contains the group's LUNs on each other node that has it."""
    name = storage.options.get("vgname", "")
    if known.report is None:
        return Cell(STORAGE, storage.id, "unknown", (known.failure or LVM_NOT_ASKED,), GroupName(storage.type, name).told(), {}, wall)
    groups = known.report.named(name)
    if len(groups) > 1:
        return Cell(STORAGE, storage.id, "failed", (DUPLICATE_VG,), GroupName(storage.type, name).told(), {}, wall)
    if not groups:
        reason, luns = _why_missing(_places(storage, model, elsewhere), known, known.report, elsewhere)
        missing = GroupName(storage.type, name, luns[:_TOLD], sorted(elsewhere)[:_TOLD], _aliases(model, luns[:_TOLD]))
        return Cell(STORAGE, storage.id, "missing", (reason,), missing.told(), {}, wall)
    [group] = groups
    members = known.report.members(group)
    copies = sorted(copies_of(known.report, model, members))
    genuine = [device for device in members if device.wwid not in copies]
    codes = [*_faults(storage, model, known, group, genuine)]
    reasons = [*([COPIED_LUN] if copies else []), *codes, *([known.failure] if known.failure else [])]
    active = sorted(known.active.get(group.uuid, ()))
    backing = sorted({device.wwid or device.name for device in genuine})[:_TOLD]
    detail = GroupDetail(
        type=storage.type,
        vg=name,
        luns=copies[:_TOLD],
        aliases=_aliases(model, [*copies[:_TOLD], *backing]) if copies else {},
        size_bytes=group.size_bytes,
        free_bytes=group.free_bytes,
        active=bool(active),
        missing_pvs=group.missing,
        on=backing,
        names=active[: limit("active_volumes")],
        flags=[SHARED_AUTOACTIVATION] if group.uuid in known.at_boot else [],
    )
    state = "failed" if copies and not active else "degraded" if reasons else "healthy"
    return Cell(STORAGE, storage.id, state, tuple(reasons), detail.told(), GroupMeasures(group.volumes, len(active)).told(), wall)


def _aliases(model: Model, wwids: Iterable[str]) -> dict[str, str]:
    luns = (model.luns[wwid] for wwid in wwids if wwid in model.luns)
    return {lun.wwid: lun.alias for lun in luns if lun.alias}


def _places(storage: Storage, model: Model, elsewhere: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the LUNs on which the group is expected: the storage's base, or else the LUNs that other nodes report."""
    base = model.storages.get(storage.base[0]) if storage.base is not None else None
    if storage.base is not None and base is not None and base.offers_maps:
        return [storage.base[1]]
    return sorted({wwid for luns in elsewhere.values() for wwid in luns if wwid in model.luns})


def _why_missing(expected_luns: list[str], known: Known, report: Report, elsewhere: Collection[str]) -> tuple[Code, list[str]]:
    """Return why LVM does not find the group, and the LUNs concerned. Only a group that exists nowhere may need to be created."""
    lost = [wwid for wwid in expected_luns if known.readable is not None and wwid not in known.readable]
    if lost:
        return VG_LUN_LOST, lost
    scanned = {device.wwid for device in report.devices if device.wwid}
    if ignored := [wwid for wwid in expected_luns if wwid not in scanned]:
        return LVM_IGNORES_MAP, ignored
    return (VG_ELSEWHERE, expected_luns) if elsewhere else (VG_MISSING, [])


def _faults(storage: Storage, model: Model, known: Known, group: VolumeGroup, members: Sequence[Device]) -> Iterable[Code]:
    """Yield the problem codes of a group on these devices, apart from copies."""
    if group.missing:
        yield PV_MISSING
    if any(device.duplicate for device in members) and len({device.uuid for device in members}) < len(members):
        yield DUPLICATE_PV
    if any(on_path(device, model) for device in members):
        yield PV_ON_PATH
    if single_paths(known.direct, group, model):
        yield LV_ON_PATH
    if not on_base(storage, model, members):
        yield VG_NOT_ON_BASE


def _originals(model: Model) -> frozenset[str]:
    """Return the base LUNs of all storages. If two LUNs have the same content, the base is the original."""
    return frozenset(storage.base[1] for storage in model.storages.values() if storage.base is not None)


def copies_of(report: Report, model: Model, members: Iterable[Device]) -> dict[str, str]:
    """Return the WWID of the original for each LUN among these devices that is a copy."""
    wwids = {device.wwid for device in members}
    return {copy: original for copy, original in report.copies(_originals(model)).items() if copy in wwids}


def on_base(storage: Storage, model: Model, members: Iterable[Device]) -> bool:
    """Return whether these physical volumes include the storage's base LUN. Return True if it has no base LUN."""
    base = model.storages.get(storage.base[0]) if storage.base is not None else None
    if storage.base is None or base is None or not base.offers_maps:
        return True
    return any(device.wwid == storage.base[1] for device in members)


def on_path(device: Device, model: Model) -> bool:
    """Return whether LVM uses a single path of a LUN that should be accessed through its map."""
    return device.kind == "path" and _is_managed(device.wwid, model)


def single_paths(direct: Mapping[str, Collection[tuple[str, str]]], group: VolumeGroup, model: Model) -> list[str]:
    """Return the disks through which a group's active logical volumes bypass the map of a managed LUN.

    This happens if a volume was activated before multipathd created the map. It lasts until the volume is reactivated, even after
    LVM sees the map.
    """
    return sorted(name for name, wwid in direct.get(group.uuid, ()) if _is_managed(wwid, model))


def _is_managed(wwid: str, model: Model) -> bool:
    return wwid in model.luns and model.luns[wwid].enabled


def groups_on(known: Known, model: Model) -> tuple[dict[str, frozenset[str]], dict[str, frozenset[str]]]:
    """Return two dicts by WWID: the volume groups on each original LUN's map, and those on each LUN that is a copy."""
    if known.report is None:
        return {}, {}
    copied, groups = known.report.copies(_originals(model)), known.report.by_wwid()
    return ({w: names for w, names in groups.items() if w not in copied}, {w: names for w, names in groups.items() if w in copied})


def wanted_groups(model: Model, groups: Mapping[str, Collection[str]]) -> dict[str, list[str]]:
    """Return, for each LUN, the groups that an `lvm` storage without a base refers to. They determine which nodes need the LUN."""
    names = {s.options.get("vgname", "") for s in model.storages.values() if s.type == Scope.LVM and s.base is None and s.enabled}
    matching = {wwid: sorted(names.intersection(lun_groups)) for wwid, lun_groups in sorted(groups.items())}
    return {wwid: lun_groups for wwid, lun_groups in matching.items() if lun_groups}
