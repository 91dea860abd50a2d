"""The volumes that are still in use although the kernel has removed a disk below them, so that their I/O fails."""

from apply.volumes.inventory.reader import Inventory


def volumes_on_removed_disks(inventory: Inventory) -> list[str]:
    """Return the names of these device-mapper devices. Maps are left out, because they outlast their paths. This call blocks."""
    names = []
    for device in inventory.mapper_devices():
        # sysfs keeps the link to a removed disk until the device above it is removed or reloaded.
        if device.is_map or all(inventory.device_or_partition(name).number for name in inventory.below(device.kernel)):
            continue
        is_used = device.holders or inventory.uses(device) or inventory.processes.openers(device.number)
        if is_used or inventory.unread:  # an unread source may hide a user
            names.append(device.name)
    return sorted(names)
