"""One scan of the users that would notice the rename of a map: those that systemd would stop, and the files that contain the name."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path

from apply.host.kernel.files import KernelFiles
from apply.host.udev_database import record_links, record_properties
from apply.volumes.boot.entries import device_path, present_device, read_entries
from apply.volumes.boot.systemd_syntax import logical_lines
from apply.volumes.boot.units import path_of
from apply.volumes.in_use import refers_to_name
from apply.volumes.inventory.device_cache import CachedDevices
from apply.volumes.inventory.model import BlockDevice, Process, UseKind
from apply.volumes.inventory.processes import Processes
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.names.mdadm_conf import ConfLine, read_mdadm_conf
from apply.volumes.names.model import Rename
from apply.volumes.names.program_files import NAMED_DEVICE, WrittenName, written_names
from apply.volumes.names.systemd import SystemdState

_UNIT_DIRECTORY = "etc/systemd/system"
_UNIT_SUFFIXES = (".mount", ".automount", ".swap", ".service", ".socket", ".target", ".path")
_DEVICE_UNIT = re.compile(r"\bdev-\S+\.device\b")
STABLE_LINK = re.compile(r"/dev/dm-[0-9]+$|/dev/disk/by-(?:(?:part)?(?:uuid|label)/|diskseq/|id/(?:dm-uuid|scsi|wwn|nvme|lvm-pv-uuid)-)")
_PARTITION = re.compile(r"part([0-9]{1,9})-")
_FILE_SYSTEM_CHECK = re.compile("fsck|xfs_repair")
_DESCRIPTION = re.compile(r"Description\s*=")


class NameUsers:
    """The users on the host below `root`. Facts are read on first use, so create an instance for each check. All calls block."""

    def __init__(self, root: Path, systemd: SystemdState, cache: CachedDevices | None = None) -> None:
        self._root = root
        self._systemd = systemd
        self._inventory = Inventory(root, cache)
        self._files = KernelFiles(root)
        # A failure to read these two must not count as a running user, which would prevent a rollback.
        self._program_files = KernelFiles(root)
        self._process_files = KernelFiles(root)
        self._processes = Processes(self._process_files)
        self._entries, self._unread_entries = read_entries(root)

    @property
    def unread(self) -> list[str]:
        """The sources that the calls so far needed and could not read."""
        return [*self._inventory.unread, *self._unread_entries, *sorted(self._files.unread)]

    def map_names(self) -> dict[str, str]:
        """Return the kernel's name of each map, by WWID."""
        return {device.wwid: device.name for devices in self._devices.values() for device in devices if device.is_map}

    def devices_of(self, wwid: str) -> Sequence[BlockDevice]:
        """Return a LUN's map and partitions."""
        return self._devices.get(wwid, ())

    def partition_number(self, device: BlockDevice) -> int:
        """Return the number of a map's partition, or 0 for the map."""
        match = _PARTITION.match(device.uuid)
        return int(match[1]) if match else 0

    def links(self, device: BlockDevice) -> list[str]:
        """Return a device's node and the links that udev has created for it."""
        return [f"/dev/{device.kernel}", *record_links(self._udev_record(device))]

    def udev_properties(self, device: BlockDevice) -> dict[str, str]:
        """Return the properties that udev has recorded for a device."""
        return record_properties(self._udev_record(device))

    def has_logical_volume(self, device: BlockDevice) -> bool:
        """Return whether an active logical volume is stacked directly on a device."""
        return any(holder.uuid.startswith("LVM-") for holder in self._inventory.holders(device))

    def endangered_paths(self, rename: Rename) -> list[str]:
        """Return the paths in /dev that the map and its partitions may lose. An admin's udev rule can derive a link from the name."""
        paths = set()
        for device in self._devices.get(rename.wwid, ()):
            paths |= {f"/dev/mapper/{device.name}", f"/dev/disk/by-id/dm-name-{device.name}"}
            paths |= {link for link in self.links(device) if not (rename.new and STABLE_LINK.match(link))}
        return sorted(paths)

    def links_of_disks(self, disks: Iterable[str]) -> set[str]:
        """Return all paths in /dev of these disks and their partitions."""
        return {link for disk in disks for device in self._inventory.with_partitions(disk) for link in self.links(device)}

    def bound_unit(self, rename: Rename) -> str:
        """Describe a unit that would stop with one of the `endangered_paths`, or return an empty string."""
        for path in self.endangered_paths(rename):
            if unit := self._systemd.bindings.get(path):
                return f"the unit {unit} is bound to {path}"
        return ""

    def automount_points(self) -> list[str]:
        """Return the mount points of the armed automounts."""
        return [mount.where for mount in self._inventory.mounts if mount.kind == "autofs"]

    def running_user(self, wwid: str) -> str:
        """Describe a user of the map or of its partitions that a rename may stop, or return an empty string."""
        for device in self._devices.get(wwid, ()):
            if use := self._use_of(device):
                return f"its partition {device.name} is {use}" if device.partition else f"it is {use}"
        return ""

    def opener(self, wwid: str) -> str:
        """Describe a process that has the map or a partition open, or return an empty string. The first call scans all processes."""
        if opener := self._opened_by(wwid, lambda process: not process.is_probe):
            return opener
        if self._process_files.unread:
            return f"a process may have it open ({describe_unread(sorted(self._process_files.unread))[0]})"
        return ""

    def is_being_checked(self, wwid: str) -> bool:
        """Return whether a file system check has the map or a partition open. e2fsck fails if the name of its device disappears."""
        return bool(self._opened_by(wwid, lambda process: _FILE_SYSTEM_CHECK.search(process.program)))

    def _opened_by(self, wwid: str, counts: Callable[[Process], object]) -> str:
        for device in self.devices_of(wwid):
            for process in filter(counts, self._processes.openers(device.number)):
                return f"{process.program} has {device.name} open"
        return ""

    def file_with(self, name: str, other_map: str = "") -> str:
        """Describe a file that has the name of a map or of one of its partitions, or return an empty string.

        `other_map` is a name that is known to mean no partition, although no map may have it.
        """
        of_programs = [(path, file) for path, file, _ in self._program_names]
        for path, file in (*of_programs, *self._written_names):
            if self.has_name(path, name, other_map):
                return f"{file} uses {path}"
        return ""

    def cluster_tools_with(self, name: str, other_map: str = "") -> list[str]:
        """Return the values of `ClusterTool` whose settings have the name. See `file_with`."""
        return sorted({tool.value for path, _, tool in self._program_names if tool and self.has_name(path, name, other_map)})

    @cached_property
    def mdadm_conf(self) -> list[ConfLine]:
        """The lines of mdadm's files."""
        return read_mdadm_conf(self._program_files)

    def unread_program_file(self) -> str:
        """Describe a file of another program that the calls so far could not read, or return an empty string."""
        return min(describe_unread(self._program_files.unread), default="")

    def has_mount_entry(self, wwid: str) -> bool:
        """Return whether an entry other than swap may lead to the map or to one of its partitions, by any name."""
        if "" in self._automounts:  # systemd arms an automount long before udev has created the link to its device
            return True
        return any(device.kernel in self._entry_devices for device in self._devices.get(wwid, ()))

    def _udev_record(self, device: BlockDevice) -> str:
        return self._files.text(f"run/udev/data/b{device.number}")

    def _use_of(self, device: BlockDevice) -> str:
        for use in self._inventory.uses(device, ()):
            if use.kind in (UseKind.MOUNT, UseKind.FOREIGN_MOUNT):
                return use.description
        for holder in self._inventory.holders(device):
            # The unit of a volume outlasts its line in crypttab, so every encrypted volume counts.
            if holder.uuid.startswith("CRYPT-"):
                return f"below the encrypted volume {holder.name}"
        if where := self._automounts.get(device.kernel):
            return f"mounted on demand on {where}"
        return ""

    def has_name(self, path: str, name: str, other_map: str) -> bool:
        """Return whether a path has the name of a map or of one of its partitions. See `file_with`."""
        if not refers_to_name(path, {name}):
            return False
        # `data2` can be a partition of `data`, unless it is a map itself.
        written = path.rpartition("/")[2].removeprefix("dm-name-")
        return written == name or written not in (other_map, *self.map_names().values())

    @cached_property
    def _devices(self) -> Mapping[str, list[BlockDevice]]:
        """Each LUN's map and partitions, by WWID."""
        devices: dict[str, list[BlockDevice]] = {}
        for device in self._inventory.mapper_devices():
            if device.wwid:
                devices.setdefault(device.wwid, []).append(device)
        return devices

    @cached_property
    def _entry_devices(self) -> set[str]:
        return {present_device(entry.device, self._root) for entry in self._entries if entry.kind != "swap"}

    @cached_property
    def _automounts(self) -> dict[str, str]:
        """The mount point of each armed automount, by the kernel name of its device, which is empty if that is absent."""
        armed = self.automount_points()
        sources = [*((entry.target, entry.source) for entry in self._entries), *self._systemd.mount_sources.items()]
        paths = [(where, device_path(source)) for where, source in sources if where in armed]
        return {present_device(path, self._root): where for where, path in paths if path.startswith("/dev/")}

    @cached_property
    def _written_names(self) -> list[tuple[str, str]]:
        """Each path of a device that a file contains, with that file."""
        written = [(path, entry.file) for entry in self._entries for path in (entry.device, *entry.other_devices)]
        for entry in self._entries:  # such as `x-systemd.requires=` and `header=`
            written += [(path, entry.file) for path in _devices_in(" ".join(sorted(entry.options)))]
        for file in self._unit_files():
            lines = [line for line in logical_lines(self._files.text(file)) if not _DESCRIPTION.match(line)]
            written += [(path, f"/{file}") for path in _devices_in("\n".join(lines))]
        return written

    @cached_property
    def _program_names(self) -> list[WrittenName]:
        return written_names(self._program_files)

    def _unit_files(self) -> Iterator[str]:
        """Yield the admin's units and drop-ins, whether or not they are enabled."""
        for name in self._files.names(_UNIT_DIRECTORY):
            path = f"{_UNIT_DIRECTORY}/{name}"
            if name.endswith(_UNIT_SUFFIXES):
                yield path
            elif name.endswith(".d"):
                yield from (f"{path}/{drop_in}" for drop_in in self._files.names(path) if drop_in.endswith(".conf"))


def _devices_in(text: str) -> list[str]:
    return [*NAMED_DEVICE.findall(text), *map(path_of, _DEVICE_UNIT.findall(text))]
