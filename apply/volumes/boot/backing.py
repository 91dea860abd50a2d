"""The LUNs below a block device, through partitions, LVM, LUKS and RAID, and the file systems that the host has mounted from them."""

import re
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from apply.host.kernel import disks as kernel_disks
from apply.host.kernel.disks import whole_disk
from apply.host.kernel.nvme_devices import namespace_names
from apply.multipathd.topology import namespace_wwid, sanitize
from apply.volumes.boot.entries import stable_name
from apply.volumes.direct.disks import HostDisks, IdentifyPath
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.reader import Inventory

CLUSTER_FILE_SYSTEMS = frozenset({"gfs", "gfs2", "ocfs2", "lustre"})
"""The file systems on block devices that several hosts mount at once. systemd treats them as network file systems."""
PLUGIN_MOUNT = re.compile(
    r"/(?:kubelet|kubernetes\.io|csi|docker/plugins|docker/volumes|docker-volumes|rexray|lib/nova/mnt|lib/lxc|storage-pools)/|^/(?:rhev|run)/"
)
"""The places where platforms and volume plugins mount the volumes that they attach."""


def native_wwid(inventory: Inventory, kernel: str) -> str:
    """Return the WWID of a native NVMe namespace in a fabric, given its name or that of a partition. It is empty for other devices."""
    sysfs, disk = inventory.root / "sys", whole_disk(kernel)
    return namespace_wwid(kernel_disks.wwid(sysfs, disk)) if inventory.subsystems.is_over_fabric(disk) else ""


def lasting_name(inventory: Inventory, device: BlockDevice) -> str:
    """Return a name that survives a reboot for a native namespace, its partition, or a device of the device mapper, or else ""."""
    if wwid := native_wwid(inventory, device.kernel):
        partition = device.kernel.partition("p")[2]
        return f"/dev/disk/by-id/nvme-{wwid}" + (f"-part{partition}" if partition else "")
    return stable_name(device)


class Backing(NamedTuple):
    """The LUNs below a device, and their path devices. A native NVMe namespace is a LUN, and its own only path device."""

    luns: frozenset[str] = frozenset()
    disks: frozenset[str] = frozenset()


class Backings:
    """One scan of a host. It opens no device. All calls block."""

    def __init__(self, inventory: Inventory, identify: IdentifyPath) -> None:
        self.inventory = inventory
        self._disks = HostDisks(inventory.root, identify)

    def of(self, kernel: str) -> Backing:
        """Return the backing of the device with this kernel name. It has no LUN if the device is local or does not exist."""
        luns, disks = set[str](), set[str]()
        for device in self._lowest(kernel):
            if device.is_map:
                luns.add(sanitize(device.wwid))
                disks.update(self.inventory.below(device.kernel))
                continue
            disks.add(device.kernel)
            mpath = self.map_of_path(device.kernel)
            if wwid := mpath.wwid if mpath else self._disks.fabric_wwid(device.kernel) or native_wwid(self.inventory, device.kernel):
                luns.add(sanitize(wwid))
        return Backing(frozenset(luns), frozenset(disks))

    def inodes_below(self, kernel: str) -> tuple[int, ...]:
        """Return the inodes in /sys/block of the maps and the disks that carry a device."""
        inodes = (kernel_disks.inode(self.inventory.root / "sys", device.kernel) for device in self._lowest(kernel))
        return tuple(sorted(inode for inode in inodes if inode is not None))

    def map_of_path(self, kernel: str) -> BlockDevice | None:
        """Return the map that holds a disk, given the name of the disk or of one of its partitions."""
        holders = self.inventory.holders(self.inventory.device(whole_disk(kernel)))
        return next((holder for holder in holders if holder.is_map), None)

    def visible_luns(self) -> set[str]:
        """Return the LUNs to which the host has a path, with or without a map. Raises OSError."""
        return {*(disk.wwid for disk in self._disks.possible_paths()), *self._namespaces.values()}

    def has_fabric_disk(self) -> bool:
        """Return whether the host has a disk in a fabric. Raises OSError."""
        return any(disk.in_fabric for disk in self._disks.possible_paths()) or bool(self._namespaces)

    @cached_property
    def nvme_disks(self) -> list[str]:
        """The kernel names of all NVMe namespaces, including the local ones."""
        return namespace_names(self.inventory.root / "sys")

    @cached_property
    def carriers(self) -> list[BlockDevice]:
        """The devices that a volume group or a pool on a LUN can have as members: those of the device mapper, and native namespaces."""
        of_namespaces = (device for disk in self._namespaces for device in self.inventory.with_partitions(disk))
        return [*self.inventory.mapper_devices(), *of_namespaces]

    @cached_property
    def _namespaces(self) -> dict[str, str]:
        """The WWID of each native namespace in a fabric, by its kernel name."""
        return {disk: wwid for disk in self.nvme_disks if (wwid := native_wwid(self.inventory, disk))}

    @cached_property
    def mapped_luns(self) -> frozenset[str]:
        """The LUNs that have a map."""
        return frozenset(sanitize(device.wwid) for device in self.inventory.mapper_devices() if device.is_map)

    @cached_property
    def mounts(self) -> dict[str, str]:
        """The kernel name of the device at each mount point."""
        return self.inventory.mount_sources()

    def own_mounts(self) -> dict[str, str]:
        """Return the first mount point of each device that the host has mounted for itself, and not as a volume of a plugin."""
        of_plugins = {kernel for where, kernel in self.mounts.items() if PLUGIN_MOUNT.search(where)}
        places: dict[str, str] = {}
        for where, kernel in self.mounts.items():
            if kernel and kernel not in of_plugins:
                places.setdefault(kernel, where)
        return places

    def partitions_below(self, kernel: str) -> Iterator[tuple[str, str]]:
        """Yield the kernel name of each partition at or below a device, and that of the device which has its table."""
        for name, device, below in self._stack(kernel):
            if name != device.kernel:
                yield name, device.kernel
            elif device.partition and below:
                yield name, below[0]

    def _lowest(self, kernel: str) -> Iterator[BlockDevice]:
        """Yield the maps and the disks on which a device is stacked, or the device itself."""
        yield from dict.fromkeys(device for _, device, below in self._stack(kernel) if not below)

    def _stack(self, kernel: str) -> Iterator[tuple[str, BlockDevice, Sequence[str]]]:
        """Yield each name from a device down to its maps and disks, with its device in /sys/block and the names directly below that."""
        seen, pending = set(), self.inventory.members(BlockDevice(kernel, "")).copy() if kernel else []
        while pending:
            name = pending.pop()
            if name in seen:
                continue
            seen.add(name)
            device = self.inventory.device(whole_disk(name))
            below = [] if device.is_map else self.inventory.below(device.kernel)
            pending += below
            yield name, device, below
