"""The file systems on LUNs that only one host may mount, and that this host mounts now or at boot. All calls block."""

from collections.abc import Iterable

from apply.cells.audit.mounts import ExclusiveMount
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import BootEntry, present_device

FOR_ONE_HOST = frozenset({"btrfs", "exfat", "ext2", "ext3", "ext4", "f2fs", "jfs", "ntfs", "ntfs3", "vfat", "xfs"})
"""Any other type may be a cluster file system."""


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
    return sanitize(properties.get("ID_FS_UUID", "")) if properties.get("ID_FS_TYPE") in FOR_ONE_HOST else ""
