"""The file systems on LUNs that only one host may mount, and that this host mounts now or at boot. All calls block."""

import hashlib
import re
from collections.abc import Iterable
from pathlib import Path

from apply.cells.audit.current_mounts import CurrentMount
from apply.cells.audit.mounts import ExclusiveMount
from apply.health.identify_paths import identify_path
from apply.health.unconfigured_luns import is_local
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.disks import whole_disk
from apply.host.kernel.mounts import Mount
from apply.host.kernel.system import source_of
from apply.host.path_facts import Bus
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings, native_wwid
from apply.volumes.boot.entries import BootEntry, present_device
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.errors import UsageError

_FOR_ONE_HOST = frozenset({"btrfs", "exfat", "ext2", "ext3", "ext4", "f2fs", "jfs", "ntfs", "ntfs3", "vfat", "xfs"})
"""Any other type may be a cluster file system."""
_FABRICS = frozenset({Bus.FC, Bus.ISCSI, Bus.NVME_FABRIC})
_MAPPED_PARTITION = re.compile(r"part([0-9]+)-")


def exclusive_mounts(backings: Backings, entries: Iterable[BootEntry]) -> list[ExclusiveMount]:
    """Return one item for each entry that starts at boot, and for each of the host's own mounts that no such entry stands for."""
    inventory, uses = backings.inventory, []
    for entry in entries:
        if entry.starts_at_boot and entry.target.startswith("/") and entry.device.startswith("/dev/"):
            use = ExclusiveMount(target=sanitize(entry.target), at_boot=True, read_only="ro" in entry.options)
            uses.append((present_device(entry.device, inventory.root), use))
    read_only = {mount.where for mount in inventory.mounts if "ro" in mount.options.split(",")}
    for kernel, where in backings.own_mounts().items():
        uses.append((kernel, ExclusiveMount(target=sanitize(where), read_only=where in read_only)))
    mounts = []
    of_entries = set()
    for kernel, use in uses:
        uuid, luns = file_system_uuid(backings, kernel), backings.of(kernel).luns
        if not uuid or not luns:
            continue
        if use.at_boot:
            of_entries.add((kernel, use.read_only))
        if use.at_boot or (kernel, use.read_only) not in of_entries:
            mounts.append(ExclusiveMount(uuid, sorted(luns), use.target, use.at_boot, use.read_only))
    return mounts


def file_system_uuid(backings: Backings, kernel: str) -> str:
    """Return the UUID of the file system on a device, or an empty string unless that is known to be one for a single host."""
    inventory = backings.inventory
    properties = udev_properties(inventory.device_or_partition(kernel).number, inventory.root) if kernel else {}
    return sanitize(properties.get("ID_FS_UUID", "")) if properties.get("ID_FS_TYPE") in _FOR_ONE_HOST else ""


def current_mounts(root: Path, boot_id: str) -> list[CurrentMount]:
    """Return what is mounted now, also by plugins, without tokens. Raises UsageError, because a gap would look like an unmount.

    The type is that of the mount, and the UUID is not compared. udev does not notice when another node formats a LUN.
    """
    inventory = Inventory(root)
    backings = Backings(inventory, identify_path)
    by_device: dict[str, Mount] = {}
    for mount in sorted(inventory.mounts, key=lambda mount: mount.inside != "/"):  # a bind mount of a part does not name it well
        if mount.kind in _FOR_ONE_HOST and (kernel := source_of(inventory.root, mount)):
            by_device.setdefault(kernel, mount)
    mounts = []
    for kernel, mount in by_device.items():
        members = inventory.members(inventory.device_or_partition(kernel))
        uuid = file_system_uuid(backings, kernel)
        if volumes := sorted({volume for member in members for volume in _volumes(backings, member, uuid)}):
            read_only = "ro" in mount.options.split(",")
            instance = inventory.mount_instance(kernel, mount.kind) or mount.where
            identity = hashlib.sha256(repr((boot_id, mount.number, instance, read_only)).encode()).hexdigest()[:12]
            mounts.append(CurrentMount(volumes, sanitize(mount.where), read_only, identity))
    if inventory.unread:
        raise UsageError(describe_unread(inventory.unread)[0])
    return mounts


def _volumes(backings: Backings, kernel: str, uuid: str) -> set[tuple[str, str]]:
    """Return the shared LUNs below a device, each with the device's place on it. `uuid` is that of the file system."""
    inventory = backings.inventory
    if (disk := whole_disk(kernel)) != kernel:
        return {(lun, f"{place}/part{kernel.removeprefix(disk).lstrip('p')}") for lun, place in _volumes(backings, disk, uuid)}
    device, below = inventory.device(kernel), inventory.below(kernel)
    if device.is_map or not below:
        return _whole_lun(backings, kernel, uuid)
    lower = {volume for name in below for volume in _volumes(backings, name, uuid)}
    if device.uuid.startswith("LVM-"):  # its UUID is enough, and the devices below it change with a snapshot or a move
        return {(lun, sanitize(device.uuid)) for lun, _ in lower}
    if partition := _MAPPED_PARTITION.match(device.uuid):
        return {(lun, f"{place}/part{partition[1]}") for lun, place in lower}
    if device.uuid.startswith("CRYPT-") or not kernel.startswith("dm-"):  # LUKS and RAID cover their members, under any name
        return lower
    return {(lun, f"{place}/{sanitize(device.uuid or device.name)}") for lun, place in lower}


def _whole_lun(backings: Backings, kernel: str, uuid: str) -> set[tuple[str, str]]:
    """Return the LUN of a map or a disk, unless it is local. Outside a fabric, different disks can have one WWID, so the UUID counts."""
    luns, disks = backings.of(kernel)
    buses = {attachment_of(backings.inventory.root / "sys", disk).bus for disk in disks}
    if not disks or not buses.isdisjoint(_FABRICS) or native_wwid(backings.inventory, kernel):
        return {(lun, "") for lun in luns if disks or not is_local(lun, 0)}
    may_be_shared = len(disks) > 1 or not buses <= {Bus.OTHER, Bus.NVME_PCIE}
    return {(lun, uuid) for lun in luns if uuid and may_be_shared and not is_local(lun, len(disks), buses)}
