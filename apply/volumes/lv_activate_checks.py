"""What stands against activating the logical volumes of a group on this node: pure."""

from collections.abc import Mapping, Sequence

from apply.cells.storage import GroupDetail
from apply.config.model import Model, Storage
from apply.options.wwid import device_path
from apply.volumes.vg_health import Known, copies_of, group_cell, on_base, on_path
from apply.volumes.vg_messages import in_words
from apply.volumes.vg_report import Device, Report, VolumeGroup
from store.codes.storages import COPIED_LUN, DUPLICATE_PV, DUPLICATE_VG, PV_MISSING, PV_ON_PATH, VG_MISSING, VG_NOT_ON_BASE
from store.codes.table import advice
from store.errors import UnavailableError, listed

_NAMED = 4


def activatable(
    storage: Storage, model: Model, report: Report, readable: frozenset[str], elsewhere: Mapping[str, Sequence[str]]
) -> tuple[VolumeGroup, tuple[Device, ...]]:
    """The volume group of an `lvm` storage with the devices that it is on, if it is there once, whole, and on maps; else UnavailableError.

    `readable` and `elsewhere` as in `group_health`: they tell why a group is missing.
    """
    name = storage.options["vgname"]
    found = report.named(name)
    if not found:
        cell = group_cell(storage, model, Known(report, readable=readable), 0.0, elsewhere)
        words, hint = in_words(cell.reasons[0], storage.id, cell.read(GroupDetail))
        raise UnavailableError(f"LVM finds no volume group {name} on this node: {words}", code=VG_MISSING, hint=hint)
    if len(found) > 1:
        raise UnavailableError(f"LVM finds {len(found)} volume groups {name}", code=DUPLICATE_VG)
    if found[0].missing:
        message = f"the volume group {name} lacks {found[0].missing} of its devices on this node"
        raise UnavailableError(message, code=PV_MISSING, hint="pathmesh storage status " + storage.id)
    members = report.members(found[0])
    single = [device.name for device in members if on_path(device, model)]
    if single:
        message = f"LVM would use the volume group {name} by a single path: {', '.join(single[:_NAMED])}"
        hint = "let multipathd make the map first, and LVM look at maps only (multipath_component_detection in lvm.conf); "
        hint += f"volumes that are active by the path keep it: pathmesh storage deactivate {storage.id}"
        raise UnavailableError(message, code=PV_ON_PATH, hint=hint)
    if copies := copies_of(report, model, members):
        _refuse_copies(name, copies, model)
    if twice := [device.name for device in members if device.duplicate]:
        message = f"LVM sees devices of the volume group {name} more than once: {listed(twice, _NAMED)}"
        raise UnavailableError(message, code=DUPLICATE_PV)
    if storage.base is not None and not on_base(storage, model, members):
        message = f"the volume group {name} that LVM finds is not on the LUN {storage.base[1]}: it may be a copy"
        hint = f"correct the base (pathmesh storage set {storage.id} base=…), or let this node see the right LUN"
        raise UnavailableError(message, code=VG_NOT_ON_BASE, hint=hint)
    return found[0], members


def _refuse_copies(name: str, copies: Mapping[str, str], model: Model) -> None:
    told = [f"{model.name_of(copy)} carries a copy of what is on {model.name_of(of)}" for copy, of in sorted(copies.items())]
    message = f"the volume group {name} is there twice: {listed(told, _NAMED)}"
    raise UnavailableError(message, code=COPIED_LUN, hint=advice(COPIED_LUN, DEVICE=device_path(min(copies))))
