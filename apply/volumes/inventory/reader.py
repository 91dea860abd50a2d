"""The reader of a host's block devices and their users.

A device has three kinds of user:

    holders(device)              the device-mapper and md devices that are stacked on it
    uses(device)                 mounts, swap areas, loop devices, ZFS pools, external journals and exports
    processes.openers(number)    the processes that have it open

A device is unused only if all three are empty, and `unread` is empty afterwards.
"""

from collections.abc import Collection, Iterable, Sequence
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.disks import name_of, whole_disk
from apply.host.kernel.files import KernelFiles, kernel_name
from apply.host.kernel.mounts import Mount, parse_mounts, unescaped
from apply.host.kernel.nvme import NativeSubsystems
from apply.host.kernel.system import source_of
from apply.host.udev_database import record_properties
from apply.host.zfs_pools import imported_pools
from apply.volumes.inventory.claims import kernel_claims
from apply.volumes.inventory.device_cache import CachedDevices, DeviceFacts
from apply.volumes.inventory.ext4 import Ext4Mounts
from apply.volumes.inventory.loop_devices import backing_numbers
from apply.volumes.inventory.model import MAP_UUID, BlockDevice, Use, UseKind
from apply.volumes.inventory.processes import Processes

_WITHOUT_DEVICES = frozenset({"bpf", "cgroup", "fuse", "pstore", "resctrl", "selinux", "smackfs"})
"""The entries of /sys/fs that do not belong to a file system on disks."""
_ZFS_STATE = "proc/spl/kstat/zfs"


class _FileSystem(NamedTuple):
    kind: str
    members: list[str]


class Inventory:
    """One scan of the host below `root`. Facts are read on first use and then cached, so create an instance per scan. All calls block.

    A periodic scan passes the agent's `cache`, which is ignored if it belongs to another root, as on a simulated host.
    """

    def __init__(self, root: Path, cache: CachedDevices | None = None) -> None:
        self.root = root
        self._cache = cache
        self._files = KernelFiles(root)
        self._devices: dict[str, BlockDevice] = {}
        self.processes = Processes(self._files)
        self.ext4 = Ext4Mounts(self._files)
        self.subsystems = NativeSubsystems(root / "sys")

    @property
    def unread(self) -> tuple[str, ...]:
        """The sources that the calls so far needed and could not read."""
        return tuple(sorted(self._files.unread))

    # -- devices ------------------------------------------------------------------------------------------------------

    def device(self, kernel: str) -> BlockDevice:
        """Return the device with this name in /sys/block."""
        if kernel not in self._devices:
            facts = self._facts_of(kernel)
            device = self._devices[kernel] = facts.device or self._read_device(kernel, f"sys/block/{kernel}", facts.earlier)
            if device.number and self._is_complete:
                facts.device = device
        return self._devices[kernel]

    def device_or_partition(self, kernel: str) -> BlockDevice:
        """Like `device`, but also for a partition that the kernel has created."""
        partitions = self.with_partitions(whole_disk(kernel)) if whole_disk(kernel) != kernel else ()
        return next((device for device in partitions if device.kernel == kernel), None) or self.device(kernel)

    def mapper_devices(self) -> list[BlockDevice]:
        """Return all device-mapper devices."""
        return [self.device(name) for name in self._block_names if name.startswith("dm-")]

    def maps_of(self, wwid: str) -> list[BlockDevice]:
        """Return a LUN's map and its partition maps."""
        return [device for device in map(self.device, self._map_names.get(wwid, ())) if device.wwid == wwid]

    def with_partitions(self, disk: str) -> list[BlockDevice]:
        """Return a disk followed by its partitions, or nothing if the disk does not exist."""
        directory, facts = f"sys/block/{disk}", self._facts_of(disk)
        if facts.partitions is not None:
            return [self.device(disk), *facts.partitions]
        entries = self._files.names(directory)
        if not entries:
            return []
        partitions = [self._read_device(name, f"{directory}/{name}", partition=True) for name in entries if name.startswith(disk)]
        devices = [self.device(disk), *partitions]
        for device in devices:
            if not device.number and (self.root / device.directory).exists():
                self._files.unread.add(f"/{device.directory}/dev (no device number)")
        if self._is_complete:
            facts.partitions = tuple(partitions)
        return devices

    def holders(self, device: BlockDevice) -> list[BlockDevice]:
        """Return the devices that are stacked directly on a device."""
        return [self.device(name) for name in device.holders]

    def above(self, devices: Collection[BlockDevice]) -> list[BlockDevice]:
        """Return all other devices that are stacked on these, at any height."""
        seen, pending, stacked = {device.kernel for device in devices}, list(devices), []
        while pending:
            for holder in self.holders(pending.pop()):
                if holder.kernel not in seen:
                    seen.add(holder.kernel)
                    pending.append(holder)
                    stacked.append(holder)
        return stacked

    def below(self, kernel: str) -> Sequence[str]:
        """Return the kernel names of the devices on which a device is stacked directly."""
        facts = self._facts_of(kernel)
        below = self._files.names(f"sys/block/{kernel}/slaves") if facts.below is None else facts.below
        if self._is_complete:
            facts.below = below
        return below

    def below_loop(self, loop: str) -> list[str]:
        """Return the kernel name of the block device that a loop device uses, if it does not use a file."""
        return [name] if (name := kernel_name(self.loop_file(loop), self.root)) else []

    def loop_origin(self, loop: str) -> tuple[str, int] | None:
        """Return the kernel name of the device in /dev that a loop device uses, and the offset on it in bytes.

        Unlike `below_loop`, it asks the kernel, because a name in a container's /dev can mean another device here.
        """
        path = self.loop_file(loop)
        if not path.startswith("/dev/"):  # the query for a file can hang
            return None
        number = backing_numbers(self._files, {loop: path}).get(loop)
        kernel = name_of(self.root / "sys", number) if number else ""
        offset = self._files.text(f"sys/block/{loop}/loop/offset")
        return (kernel, int(offset)) if kernel and offset.isdecimal() else None

    def loop_file(self, loop: str) -> str:
        """Return the path of the file or the device that a loop device uses."""
        return self._files.text(f"sys/block/{loop}/loop/backing_file")

    def writes_and_reads(self, device: BlockDevice) -> tuple[int, int]:
        """Return the numbers of completed writes and reads (Documentation/block/stat.rst)."""
        fields = self._files.text(f"{device.directory}/stat").split()
        return (int(fields[4]), int(fields[0])) if len(fields) > 4 and (fields[0] + fields[4]).isdecimal() else (0, 0)

    def writes_and_reads_of_disk(self, kernel: str) -> tuple[int, int]:
        """Like `writes_and_reads`, but for a name in /sys/block, and without reading the device's other facts."""
        return self.writes_and_reads(BlockDevice(kernel, "", f"sys/block/{kernel}"))

    def _facts_of(self, kernel: str) -> DeviceFacts:
        """Return a device's entry in the cache. Get it before reading a fact, so that an event in between discards the fact."""
        cached = self._cached_facts
        if cached is None:
            return DeviceFacts()
        return cached.get(kernel) or cached.setdefault(kernel, DeviceFacts())

    @cached_property
    def _cached_facts(self) -> dict[str, DeviceFacts] | None:
        return self._cache.begin_scan() if self._cache is not None and self._cache.root == self.root else None

    @property
    def _is_complete(self) -> bool:
        """Whether no read has failed so far. A cached gap would look like an unused device in the next scan."""
        return not self._files.unread

    @cached_property
    def _block_names(self) -> list[str]:
        return self._files.names("sys/block")

    @cached_property
    def _map_names(self) -> dict[str, list[str]]:
        """The kernel names of each LUN's map and partition maps, by WWID."""
        names: dict[str, list[str]] = {}
        for name in self._block_names:
            if name.startswith("dm-") and (match := MAP_UUID.fullmatch(self._files.attribute(f"sys/block/{name}/dm/uuid"))):
                names.setdefault(match[1], []).append(name)
        return names

    def _read_device(self, kernel: str, directory: str, earlier: BlockDevice | None = None, *, partition: bool = False) -> BlockDevice:
        """Read a device. If it has the name of `earlier` (see `DeviceFacts`), its number and its UUID are not read again."""
        files = self._files
        is_mapper_device = kernel.startswith("dm-")
        holders = tuple(files.names(f"{directory}/holders"))
        name = files.attribute(f"{directory}/dm/name") if is_mapper_device else ""
        # A device without a UUID can still get one.
        if earlier is not None and earlier.name == name and (earlier.uuid or not is_mapper_device):
            return earlier if earlier.holders == holders else earlier._replace(holders=holders)
        number = files.attribute(f"{directory}/dev")
        if not is_mapper_device:
            return BlockDevice(kernel, number, directory, holders, partition)
        uuid = files.attribute(f"{directory}/dm/uuid")
        match = MAP_UUID.fullmatch(uuid)
        return BlockDevice(kernel, number, directory, holders, uuid.startswith("part"), name, uuid, match[1] if match else "")

    # -- uses ---------------------------------------------------------------------------------------------------------

    def uses(self, device: BlockDevice, mounted_elsewhere: Collection[str] | None = None) -> list[Use]:
        """Return the kernel's uses of a device. Each of them keeps the device open once.

        sysfs shows the common file systems of all namespaces. The others require `processes.mounted`, which is expensive. A periodic
        caller passes an earlier value of it as `mounted_elsewhere`, or nothing if it also checks the device's open count.
        """
        if mounted_elsewhere is None:
            mounted_elsewhere = self.processes.mounted
        uses = []
        if pool := self.pool(device):
            uses.append(Use(UseKind.ZFS, pool))
        if places := self._own_mount_points(device):
            uses.append(Use(UseKind.MOUNT, places[0]))
        elif device.kernel in self._file_systems or device.number in mounted_elsewhere:
            uses.append(Use(UseKind.FOREIGN_MOUNT))
        if device.kernel in self._swaps:
            uses.append(Use(UseKind.SWAP))
        return [*uses, *self._claims.get(device.number, ()), *self._claims.get(device.kernel, ())]

    def mount_points(self, device: BlockDevice) -> list[str]:
        """Return where the device's file system, or the datasets of its pool, are mounted in the agent's namespace."""
        pool = self.pool(device)
        datasets = [mount.where for mount in self._mounts if mount.kind == "zfs" and mount.source.partition("/")[0] == pool]
        return [*self._own_mount_points(device), *datasets]

    @property
    def mounts(self) -> Sequence[Mount]:
        """The mount table of the agent's namespace."""
        return self._mounts

    @cached_property
    def swap_areas(self) -> list[str]:
        """The active swap areas: the path of each file, and the kernel's own node of each device."""
        areas = [unescaped(line.split()[0]) for line in self._files.text("proc/swaps").split("\n") if line.startswith("/")]
        return [f"/dev/{kernel_name(area, self.root) or area.rpartition('/')[2]}" if area.startswith("/dev/") else area for area in areas]

    @property
    def all_mount_points(self) -> frozenset[str]:
        """The mount points of all file systems in the agent's namespace."""
        return frozenset(mount.where for mount in self._mounts)

    def mount_sources(self) -> dict[str, str]:
        """Return the kernel name of the block device that is mounted at each mount point of the agent's namespace."""
        sources = {}
        for mount in self._mounts:
            if mount.source.startswith("/dev/"):
                sources[mount.where] = source_of(self.root, mount)
        for device in self.mapper_devices() if self._pools else ():
            if self.pool(device):
                sources |= dict.fromkeys(self.mount_points(device), device.kernel)
        return sources

    def mount_instance(self, kernel: str, kind: str) -> int | None:
        """Return a number that changes when a device is mounted again: the inode of its file system's entry in sysfs, if it has one."""
        directory = self.root / "sys/fs" / ("ext4" if kind.startswith("ext") else kind)
        entry = next((link.parents[1] for link in directory.glob(f"*/devices/{kernel}")), None) if kind == "btrfs" else directory / kernel
        try:
            return entry.lstat().st_ino if entry is not None else None
        except OSError:
            return None

    @property
    def mounted(self) -> frozenset[str]:
        """The numbers of the devices that are mounted in the agent's namespace."""
        return frozenset(self._mount_types)

    def file_systems(self) -> dict[str, str]:
        """Return the driver of each file system that sysfs shows, by the kernel name of each member. They need not be in any namespace."""
        disks = set(self._block_names)
        return {kernel: file_system.kind for kernel, file_system in sorted(self._file_systems.items()) if whole_disk(kernel) in disks}

    def file_system_type(self, device: BlockDevice) -> str:
        """Return the driver of the file system that is mounted from a device in any namespace, or an empty string."""
        if device.kernel in self._file_systems:
            return self._file_systems[device.kernel].kind
        if self.pool(device):
            return "zfs"
        return self._mount_types.get(device.number) or self.processes.mount_types.get(device.number, "")

    def members(self, device: BlockDevice) -> list[str]:
        """Return the kernel names of all devices of the file system on a device. For Btrfs, mountinfo shows only one of them."""
        file_system = self._file_systems.get(device.kernel)
        return file_system.members if file_system else [device.kernel]

    def pool(self, device: BlockDevice) -> str:
        """Return the imported ZFS pool whose label the device has, or an empty string. Every path of a LUN shows the same label.

        A guest's pool can have the name of one of the host's pools. The GUID tells them apart or, before ZFS published it, that the host
        has written.
        """
        if not self._pools:
            return ""
        properties = record_properties(self._files.text(f"run/udev/data/b{device.number}"))
        pool = properties.get("ID_FS_LABEL", "")
        if properties.get("ID_FS_TYPE") != "zfs_member" or pool not in self._pools:
            return ""
        guid = self._files.text(f"{_ZFS_STATE}/{pool}/guid")
        is_imported = properties.get("ID_FS_UUID") == guid if guid else self.writes_and_reads(device)[0] > 0
        return pool if is_imported else ""

    def _own_mount_points(self, device: BlockDevice) -> list[str]:
        places: list[str] = []
        for key in (device.number, *self.members(device)):
            places += self._mount_index.get(key, ())
        return list(dict.fromkeys(places))

    @cached_property
    def _mounts(self) -> list[Mount]:
        return list(parse_mounts(self._files.text("proc/self/mountinfo", required=True)))

    @cached_property
    def _mount_types(self) -> dict[str, str]:
        return {mount.number: mount.kind for mount in self._mounts}

    @cached_property
    def _mount_index(self) -> dict[str, list[str]]:
        """The mount points by device number, and by the kernel name of their source."""
        index: dict[str, list[str]] = {}
        sources = {source: kernel_name(source, self.root) for source in {mount.source for mount in self._mounts}}
        for mount in self._mounts:
            index.setdefault(mount.number, []).append(mount.where)
            if source := sources[mount.source]:
                index.setdefault(source, []).append(mount.where)
        return index

    @cached_property
    def _file_systems(self) -> dict[str, _FileSystem]:
        """Each mounted file system that sysfs shows, by the kernel name of each member."""
        members: dict[str, _FileSystem] = {}
        for kind in set(self._files.names("sys/fs")) - _WITHOUT_DEVICES:
            for name in self._files.names(f"sys/fs/{kind}"):
                devices = self._files.names(f"sys/fs/btrfs/{name}/devices") if kind == "btrfs" else [name]
                members |= dict.fromkeys(devices, _FileSystem(kind, devices))
        return members

    @cached_property
    def _swaps(self) -> set[str]:
        return {area.removeprefix("/dev/") for area in self.swap_areas if area.startswith("/dev/")}

    @cached_property
    def _claims(self) -> dict[str, list[Use]]:
        """The loop devices, journals and exports on each block device, by its number or its kernel name."""
        claims: dict[str, list[Use]] = {}
        for device, use in kernel_claims(self._files, self._block_names, self._mounts):
            if device:
                claims.setdefault(device, []).append(use)
        return claims

    @cached_property
    def _pools(self) -> frozenset[str]:
        return imported_pools(self.root) if self._files.names(_ZFS_STATE) else frozenset()


def describe_unread(sources: Iterable[str]) -> list[str]:
    """Return a reason for each source that could not be read."""
    return [f"{source} cannot be read" for source in sources]
