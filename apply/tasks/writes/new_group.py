"""The checks before a volume group is created on a LUN's map. This module does no I/O."""

from collections.abc import Sequence

from apply.options.wwid import device_path, namespace_path
from apply.tasks.inspection.contents import PHYSICAL_VOLUME, Content
from apply.volumes.vg_report import LvmReport
from store.codes.storages import LVM_IGNORES_MAP
from store.codes.table import hint_for
from store.errors import UsageError


def check_new_group(report: LvmReport, wwid: str, name: str, contents: Sequence[Content], *, is_namespace: bool = False) -> None:
    """Raise UsageError unless LVM would create the volume group `name` on the LUN's map, and finds no group there."""
    lun_devices = [device for device in report.devices if device.wwid == wwid]
    paths = [device.name for device in lun_devices if device.kind == "path"]
    if paths:
        hint = "Set multipath_component_detection = 1 in lvm.conf, or exclude the paths with LVM's filter or devices file"
        raise UsageError(f"LVM would use single paths of LUN {wwid}: {', '.join(paths[:4])}", code="lvm-sees-paths", hint=hint)
    map_device = next((device for device in lun_devices if device.kind == "map"), None)
    if map_device is None and any(content.signature.type == PHYSICAL_VOLUME for content in contents):
        message = f"LUN {wwid} contains a physical volume that LVM does not list on this node"
        hint = "Choose another LUN. This one may belong to a guest, or to a volume group with another host's system ID or with lvmlockd"
        raise UsageError(message, code=LVM_IGNORES_MAP, hint=hint)
    if map_device is None:
        path = namespace_path(wwid) if is_namespace else device_path(wwid)
        hint = (
            f"{hint_for(LVM_IGNORES_MAP, DEVICE=path)}. Run that command on each other node of the storage that uses a "
            "devices file too, or LVM will not find the new volume group there"
        )
        subject = "namespace" if is_namespace else "the map of LUN"
        raise UsageError(f"LVM ignores {subject} {wwid}", code=LVM_IGNORES_MAP, hint=hint)
    if map_device.group == name:
        raise UsageError(f"volume group {name} already exists on LUN {wwid}", code="exists", hint="No action is needed")
    if map_device.group:
        raise UsageError(f"LUN {wwid} belongs to volume group {map_device.group}", code="in-use", hint="Choose another LUN")
    if report.named(name):
        hint = "Choose another `vgname`, or set `base` to the LUN that contains the existing volume group"
        raise UsageError(f"volume group {name} already exists on another device", code="vg-exists", hint=hint)


def check_blank(report: LvmReport, wwid: str, contents: Sequence[Content], *, overwrite_unknown_data: bool) -> None:
    """Raise UsageError unless the LUN is blank or an unused physical volume. `contents` are those of its map.

    Pathmesh never removes a signature. An admin must do that with the tools that created it.
    """
    lun_devices = [device for device in report.devices if device.wwid == wwid]
    if any(device.used for device in lun_devices if device.kind == "map"):
        message = f"LUN {wwid} belongs to a volume group whose metadata is on missing devices"
        raise UsageError(message, code="in-use", hint="Restore the group's other devices, or clear the LUN with `pvremove`")
    is_physical_volume = any(device.is_pv for device in lun_devices if device.kind == "map")
    permitted = {"", PHYSICAL_VOLUME} if is_physical_volume else {""}
    foreign = sorted({content.signature.type for content in contents} - permitted)
    if foreign or any(device.kind == "partition" for device in lun_devices):
        message = f"LUN {wwid} is not empty: it contains {', '.join(foreign[:4]) or 'partitions'}"
        hint = "If the data is no longer needed, erase it with `wipefs` on one node, and then add --overwrite-unknown-data"
        raise UsageError(message, code="foreign-signature", hint=hint)
    has_unknown_data = any(not content.signature.type for content in contents)
    if has_unknown_data and not overwrite_unknown_data:
        message = f"LUN {wwid} is not blank: it contains data without a known signature, such as a disk image or a raw database"
        hint = "Find out who wrote the data. If it is no longer needed, for example after `wipefs`, add --overwrite-unknown-data"
        raise UsageError(message, code="unknown-data", hint=hint)
