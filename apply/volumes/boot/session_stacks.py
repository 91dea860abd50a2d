"""The devices, volume groups and ZFS pools that lie on the disks of an iSCSI session or an NVMe controller. All calls block."""

from collections.abc import Iterable, Sequence

from apply.host.kernel.files import KernelFiles, kernel_name
from apply.volumes.boot.backing import PLUGIN_MOUNT
from apply.volumes.inventory.model import BlockDevice, vg_in_dm_name
from apply.volumes.inventory.reader import Inventory

_ONLINE_VOLUMES = "run/lvm/pvs_online"
"""LVM's note of each physical volume's device number and group. It also shows the groups without an active volume."""


def devices_on(inventory: Inventory, disks: Iterable[str]) -> list[BlockDevice]:
    """Return these disks, their partitions, and everything that is stacked on them."""
    devices = [device for disk in disks for device in inventory.with_partitions(disk)]
    return [*devices, *inventory.above(devices)]


class NamedDevices:
    """Paths in /dev that something on the host needs. Those of logical volumes and ZFS volumes need not exist."""

    def __init__(self, inventory: Inventory, paths: Iterable[str]) -> None:
        self._inventory = inventory
        self._kernel_names = {path: kernel_name(path, inventory.root) for path in paths}
        self._groups_by_number = online_groups(KernelFiles(inventory.root)) if self._kernel_names else {}

    def on(self, disks: Iterable[str]) -> set[str]:
        """Return the paths whose devices lie on these disks."""
        if not self._kernel_names:
            return set()
        names, directories = set[str](), set[str]()
        for device in devices_on(self._inventory, disks):
            names.update(self._inventory.members(device))
            if group := vg_in_dm_name(device.name) if device.volume else self._groups_by_number.get(device.number):
                directories.add(f"/dev/{group}/")
            if pool := self._inventory.pool(device):
                directories.add(f"/dev/zvol/{pool}/")
        return {path for path, kernel in self._kernel_names.items() if kernel in names or path.startswith(tuple(directories))}


def is_mounted_by_host(inventory: Inventory, disks: Sequence[str], at_boot: NamedDevices) -> bool:
    """Return whether these disks carry one of the boot's mounts, or a mounted file system that is not a volume of a platform."""
    if at_boot.on(disks):
        return True
    for device in devices_on(inventory, disks):
        places = inventory.mount_points(device)
        if places and not any(map(PLUGIN_MOUNT.search, places)):
            return True
    return False


def online_groups(files: KernelFiles) -> dict[str, str]:
    """Return the group of each physical volume that LVM has seen in this boot, by device number."""
    groups = {}
    for name in files.names(_ONLINE_VOLUMES):
        number, *lines = files.text(f"{_ONLINE_VOLUMES}/{name}").split("\n")
        groups[number] = next((line.removeprefix("vg:") for line in lines if line.startswith("vg:")), "")
    return groups
