"""The checks before the logical volumes of a group are activated on this node. This module does no I/O."""

from collections.abc import Mapping, Sequence

from apply.cells.storage import VolumeGroupDetail
from apply.config.model import Model, Storage
from apply.volumes.vg_health import LvmState, group_cell, is_on_base, is_single_path
from apply.volumes.vg_messages import describe_vg_problem
from apply.volumes.vg_report import LvmDevice, LvmReport, VolumeGroup
from store.codes.advice import text_of
from store.codes.storages import COPIED_LUN, DUPLICATE_PV, DUPLICATE_VG, PV_MISSING, PV_ON_PATH, VG_MISSING, VG_NOT_ON_BASE
from store.errors import UnavailableError, abbreviate_list
from store.shell import shell_command

_MAX_LISTED = 4


def check_activation(
    storage: Storage, model: Model, report: LvmReport, readable: frozenset[str], remote_luns: Mapping[str, Sequence[str]]
) -> tuple[VolumeGroup, tuple[LvmDevice, ...]]:
    """Return the volume group of an `lvm` storage and its devices. Raises UnavailableError unless it is unique, complete and on maps.

    `readable` and `remote_luns` explain why a group is missing. See `LvmState` and `group_cell`.
    """
    name = storage.options["vgname"]
    groups = report.named(name)
    if not groups:
        cell = group_cell(storage, model, LvmState(report, readable=readable), 0.0, remote_luns)
        description, hint = describe_vg_problem(cell.reasons[0], storage.id, cell.read(VolumeGroupDetail))
        raise UnavailableError(f"LVM cannot find volume group {name} on this node: {description}", code=VG_MISSING, hint=text_of(hint))
    if len(groups) > 1:
        raise UnavailableError(f"LVM found {len(groups)} volume groups named {name}", code=DUPLICATE_VG)
    if groups[0].missing:
        message = f"volume group {name} is missing {groups[0].missing} of its devices on this node"
        command = shell_command("pathmesh", "storage", "status", storage.id)
        raise UnavailableError(message, code=PV_MISSING, hint=f"Run `{command}` for details")
    members = report.members(groups[0])
    path_devices = [device.name for device in members if is_single_path(device, model)]
    if path_devices:
        message = f"LVM would use volume group {name} through a single path: {', '.join(path_devices[:_MAX_LISTED])}"
        hint = "Make sure that multipathd has created the map and that LVM scans only maps (multipath_component_detection in lvm.conf). "
        command = shell_command("pathmesh", "storage", "deactivate", storage.id)
        hint += f"Active volumes keep using the single path until you run `{command}`"
        raise UnavailableError(message, code=PV_ON_PATH, hint=hint)
    twins = report.twins()
    if luns := {model.name_of(twin.wwid) for device in members for twin in twins.get(device.uuid, ())}:
        message = f"volume group {name} exists on several LUNs: {abbreviate_list(sorted(luns), _MAX_LISTED)}"
        raise UnavailableError(message, code=COPIED_LUN, hint="Run `pathmesh status` to see whether the original is known, and what to do")
    if duplicates := [device.name for device in members if device.duplicate]:
        message = f"LVM sees devices of volume group {name} more than once: {abbreviate_list(duplicates, _MAX_LISTED)}"
        raise UnavailableError(message, code=DUPLICATE_PV)
    if storage.base is not None and not is_on_base(storage, model, members):
        message = f"volume group {name} is not on LUN {storage.base[1]}, so LVM may have found a copy"
        command = shell_command("pathmesh", "storage", "set", storage.id, "base=STORAGE:WWID")
        hint = f"Correct the base with `{command}`, or make the correct LUN visible to this node"
        raise UnavailableError(message, code=VG_NOT_ON_BASE, hint=hint)
    return groups[0], members
