"""What the volume groups of a node mean for its `lvm` storages: pure."""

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
"""LUNs and nodes that a cell names."""


@dataclass(frozen=True)
class Known:
    """What a node knows of its volume groups. `report` is None until LVM was asked; `failure` is the code of the last question's failure.

    By group uuid: `active` names active logical volumes, `direct` are the disks (name, WWID) that these use without a map. `readable` are
    the LUNs whose maps could be read when LVM was asked, None if that is not known. `at_boot` are the groups (uuids) that other nodes
    have too, and of which LVM activates volumes when this host boots.
    """

    report: Report | None = None
    failure: MaybeCode = ""
    active: Mapping[str, Sequence[str]] = field(default_factory=dict)
    direct: Mapping[str, frozenset[tuple[str, str]]] = field(default_factory=dict)
    readable: frozenset[str] | None = None
    at_boot: frozenset[str] = frozenset()


def group_cell(storage: Storage, model: Model, known: Known, wall: float, elsewhere: Mapping[str, Sequence[str]] = NOWHERE) -> Cell:
    """How an `lvm` storage fares on this node. `elsewhere`: the other nodes that have the group, with the LUNs on which it is there."""
    name = storage.options.get("vgname", "")
    if known.report is None:
        return Cell(STORAGE, storage.id, "unknown", (known.failure or LVM_NOT_ASKED,), GroupName(storage.type, name).told(), {}, wall)
    found = known.report.named(name)
    if len(found) > 1:
        return Cell(STORAGE, storage.id, "failed", (DUPLICATE_VG,), GroupName(storage.type, name).told(), {}, wall)
    if not found:
        reason, luns = _why_missing(_places(storage, model, elsewhere), known, known.report, elsewhere)
        missing = GroupName(storage.type, name, luns[:_TOLD], sorted(elsewhere)[:_TOLD], _aliases(model, luns[:_TOLD]))
        return Cell(STORAGE, storage.id, "missing", (reason,), missing.told(), {}, wall)
    [group] = found
    members = known.report.members(group)
    copies = sorted(copies_of(known.report, model, members))
    genuine = [device for device in members if device.wwid not in copies]
    faults = [*_faults(storage, model, known, group, genuine)]
    reasons = [*([COPIED_LUN] if copies else []), *faults, *([known.failure] if known.failure else [])]
    active = sorted(known.active.get(group.uuid, ()))
    on = sorted({device.wwid or device.name for device in genuine})[:_TOLD]
    detail = GroupDetail(
        type=storage.type,
        vg=name,
        luns=copies[:_TOLD],
        aliases=_aliases(model, [*copies[:_TOLD], *on]) if copies else {},
        size_bytes=group.size_bytes,
        free_bytes=group.free_bytes,
        active=bool(active),
        missing_pvs=group.missing,
        on=on,
        names=active[: limit("active_volumes")],
        flags=[SHARED_AUTOACTIVATION] if group.uuid in known.at_boot else [],
    )
    state = "failed" if copies and not active else "degraded" if reasons else "healthy"
    return Cell(STORAGE, storage.id, state, tuple(reasons), detail.told(), GroupMeasures(group.volumes, len(active)).told(), wall)


def _aliases(model: Model, wwids: Iterable[str]) -> dict[str, str]:
    luns = (model.luns[wwid] for wwid in wwids if wwid in model.luns)
    return {lun.wwid: lun.alias for lun in luns if lun.alias}


def _places(storage: Storage, model: Model, elsewhere: Mapping[str, Sequence[str]]) -> list[str]:
    """The LUNs on which the group should be found: the storage's base, or those on which other nodes have it."""
    base = model.storages.get(storage.base[0]) if storage.base is not None else None
    if storage.base is not None and base is not None and base.offers_maps:
        return [storage.base[1]]
    return sorted({wwid for on in elsewhere.values() for wwid in on if wwid in model.luns})


def _why_missing(places: list[str], known: Known, report: Report, elsewhere: Collection[str]) -> tuple[Code, list[str]]:
    """Why LVM finds no such group, with the LUNs that this is about. Only what is nowhere may have to be made."""
    lost = [wwid for wwid in places if known.readable is not None and wwid not in known.readable]
    if lost:
        return VG_LUN_LOST, lost
    looked_at = {device.wwid for device in report.devices if device.wwid}
    if ignored := [wwid for wwid in places if wwid not in looked_at]:
        return LVM_IGNORES_MAP, ignored
    return (VG_ELSEWHERE, places) if elsewhere else (VG_MISSING, [])


def _faults(storage: Storage, model: Model, known: Known, group: VolumeGroup, members: Sequence[Device]) -> Iterable[Code]:
    """What is wrong with a group that is there on these devices, copies aside; codes."""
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
    """The LUNs that storages name as what they stand on: of two that carry the same the other one is the copy."""
    return frozenset(storage.base[1] for storage in model.storages.values() if storage.base is not None)


def copies_of(report: Report, model: Model, members: Iterable[Device]) -> dict[str, str]:
    """The LUNs among these devices that carry a copy of what another one carries, with that one, by WWID."""
    there = {device.wwid for device in members}
    return {copy: of for copy, of in report.copies(_originals(model)).items() if copy in there}


def on_base(storage: Storage, model: Model, members: Iterable[Device]) -> bool:
    """Whether a group with these physical volumes is on the LUN that the storage names, if it names one."""
    base = model.storages.get(storage.base[0]) if storage.base is not None else None
    if storage.base is None or base is None or not base.offers_maps:
        return True
    return any(device.wwid == storage.base[1] for device in members)


def on_path(device: Device, model: Model) -> bool:
    """Whether LVM uses a single path of a LUN that should be used through its map."""
    return device.kind == "path" and _is_managed(device.wwid, model)


def single_paths(direct: Mapping[str, Collection[tuple[str, str]]], group: VolumeGroup, model: Model) -> list[str]:
    """The disks by which active logical volumes of a group use a LUN that should be used through its map.

    They do so until they are activated anew, also once LVM sees the map: the volume was active before multipathd had made it.
    """
    return sorted(name for name, wwid in direct.get(group.uuid, ()) if _is_managed(wwid, model))


def _is_managed(wwid: str, model: Model) -> bool:
    return wwid in model.luns and model.luns[wwid].enabled


def groups_on(known: Known, model: Model) -> tuple[dict[str, frozenset[str]], dict[str, frozenset[str]]]:
    """The names of the volume groups on each LUN's map, and of those of which it only carries a copy, by WWID."""
    if known.report is None:
        return {}, {}
    copied, found = known.report.copies(_originals(model)), known.report.by_wwid()
    return ({w: names for w, names in found.items() if w not in copied}, {w: names for w, names in found.items() if w in copied})


def wanted_groups(model: Model, groups: Mapping[str, Collection[str]]) -> dict[str, list[str]]:
    """Of the groups on each LUN those that an `lvm` storage without a base names: from them the nodes are inferred that need the LUN."""
    names = {s.options.get("vgname", "") for s in model.storages.values() if s.type == Scope.LVM and s.base is None and s.enabled}
    found = {wwid: sorted(names.intersection(there)) for wwid, there in sorted(groups.items())}
    return {wwid: there for wwid, there in found.items() if there}
