"""The block devices that belong to one LUN, and their users. It reads only sysfs, /proc and udev's database, so it cannot hang."""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from apply.host.sysfs import read_or_empty
from apply.host.zfs_pools import imported_pools
from apply.volumes.direct.scan import imported_pool_on, is_probe
from apply.volumes.in_use import mount_source, unescaped
from apply.volumes.usage import (
    HostUsage,
    MapDevice,
    find_openers,
    program_of,
    scan_stacked_devices,
    scan_usage,
    swap_devices,
    vg_in_dm_name,
)

_UDEV_GROUP = "sys/fs/cgroup/system.slice/systemd-udevd.service"
"""The control group of udev's workers, and of the programs that its rules start."""


class Mount(NamedTuple):
    """One line of mountinfo. `source` is a kernel name if it is a device, and the dataset for ZFS."""

    number: str
    where: str
    kind: str
    source: str


@dataclass(frozen=True)
class LunStack:
    """The devices of one LUN on the host below `root`.

    `maps` has the map and its partition maps, `paths` the path devices and their partitions, and `above` all that is stacked on them.
    `mounts` has the mount points by kernel name, and `pools` the imported ZFS pools.
    """

    root: Path
    maps: tuple[MapDevice, ...]
    paths: tuple[MapDevice, ...]
    above: tuple[MapDevice, ...]
    mounts: Mapping[str, Sequence[str]]
    pools: Mapping[str, str]

    @property
    def devices(self) -> tuple[MapDevice, ...]:
        """All devices of the stack."""
        return (*self.maps, *self.paths, *self.above)

    @property
    def map(self) -> MapDevice | None:
        """The LUN's map, if the kernel has one."""
        return next((device for device in self.maps if not device.partition), None)


class StackUsers(NamedTuple):
    """The descriptions of a stack's users, and the names of the maps that are open although no user was found."""

    named: list[str]
    unexplained: frozenset[str]


def read_stack(wwid: str, disks: Collection[str], root: Path) -> LunStack:
    """Return the stack on a LUN's map and on the path devices with these names. This call blocks."""
    maps = tuple(device for device in scan_usage(root).devices if device.wwid == wwid)
    directories = {
        directory.name: directory
        for disk in (root / "sys" / "block" / name for name in sorted(disks))
        for directory in (disk, *sorted(marker.parent for marker in disk.glob("*/partition")))
    }
    paths = tuple(
        MapDevice(wwid, number, name, name, tuple(sorted(path.name for path in directory.glob("holders/*"))), name not in disks)
        for name, directory in directories.items()
        if (number := read_or_empty(directory / "dev"))
    )
    above = scan_stacked_devices(HostUsage((*maps, *paths)), root).devices
    above = tuple(sorted((device for device in above if device.number), key=lambda device: device.name))
    imported, mounts = imported_pools(root), _read_mounts(root)
    pools: dict[str, str] = {}
    mounted: dict[str, list[str]] = {}
    for device in (*maps, *paths, *above):
        directory = directories.get(device.kernel, root / "sys" / "block" / device.kernel)
        if pool := imported_pool_on(directory, device.number, imported, root) if imported else "":
            pools[device.kernel] = pool
        sources = {device.kernel, *btrfs_members(device.kernel, root)}
        mounted[device.kernel] = [
            mount.where
            for mount in mounts
            if mount.number == device.number or (mount.source.partition("/")[0] == pool if mount.kind == "zfs" else mount.source in sources)
        ]
    return LunStack(root, maps, paths, above, mounted, pools)


def find_users(stack: LunStack, open_counts: Mapping[str, int], own_pids: Collection[int] = (), *, with_probes: bool = False) -> StackUsers:
    """Return the users of a stack. `open_counts` is by device number, and `own_pids` are the agent's probes. This call blocks.

    A partition map is no user unless it is used itself. A program that only probes a device counts only `with_probes`.
    """
    root = stack.root
    numbers = [device.number for device in stack.devices]
    # The agent's own questions to a silent path keep it open.
    probing_pids = {os.getpid()} if (root / "proc" / "self").is_symlink() else set()
    if not with_probes:
        probing_pids.update(own_pids, _udev_pids(root))
    is_exempt = _is_multipathd if with_probes else is_probe
    openers, swaps, loops = find_openers(numbers, root, probing_pids), swap_devices(root), loop_devices(root)
    users: list[str] = []
    unexplained: dict[str, str] = {}
    for device in stack.devices:
        uses = [*_kernel_uses(stack, device, swaps), *(f"backs {loop}" for loop in loops.get(device.kernel, ()))]
        if programs := [_describe(program) for program in openers.get(device.number, ()) if not is_exempt(program)]:
            uses.append(f"is open by {', '.join(programs)}")
        if device in stack.above:
            uses = uses or ["is active" if device.volume else "is stacked on the LUN"]
        elif not uses and open_counts.get(device.number, 0) > len(device.holders):
            unexplained[device.number] = device.name
        users += [f"{label(device)} {use}" for use in uses]
    probed = find_openers(unexplained, root)
    return StackUsers([*users, *_file_users(stack)], frozenset(name for number, name in unexplained.items() if number not in probed))


def label(device: MapDevice) -> str:
    """Return the name by which an admin knows a device."""
    return f"logical volume {vg_in_dm_name(device.name)}/{device.volume}" if device.volume else device.name or device.kernel


def kernel_name(node: str, root: Path) -> str:
    """Return the kernel name of a device node, following symbolic links, or an empty string if it does not exist."""
    try:
        return (root / node.lstrip("/")).resolve(strict=True).name if node.startswith("/dev/") else ""
    except (OSError, RuntimeError, ValueError):
        return ""


def _kernel_uses(stack: LunStack, device: MapDevice, swaps: Collection[str]) -> Iterator[str]:
    if device.kernel in stack.pools:
        yield f"is part of ZFS pool {stack.pools[device.kernel]}"
    elif mounts := stack.mounts[device.kernel]:
        yield f"is mounted on {mounts[0]}"
    elif any(stack.root.glob(f"sys/fs/*/{device.kernel}")) or btrfs_members(device.kernel, stack.root):
        yield "is mounted in another namespace, such as a container"
    if device.kernel in swaps:
        yield "is used as swap"


def _read_mounts(root: Path) -> list[Mount]:
    mounts = []
    for fields in map(str.split, read_or_empty(root / "proc" / "self" / "mountinfo").splitlines()):
        if len(fields) > 4 and "-" in fields[:-1]:
            source = mount_source(fields)
            mounts.append(Mount(fields[2], unescaped(fields[4]), fields[fields.index("-") + 1], kernel_name(source, root) or source))
    return mounts


def btrfs_members(kernel: str, root: Path) -> list[str]:
    """Return all devices of the mounted Btrfs file system that includes this device. mountinfo shows only one of them."""
    return [member.name for entry in root.glob(f"sys/fs/btrfs/*/devices/{kernel}") for member in entry.parent.glob("*")]


def loop_devices(root: Path) -> dict[str, list[str]]:
    """Return the loop devices on each block device, by kernel name. They do not register as holders."""
    loops: dict[str, list[str]] = {}
    for backing in sorted(root.glob("sys/block/loop*/loop/backing_file")):
        loops.setdefault(kernel_name(read_or_empty(backing), root), []).append(backing.parent.parent.name)
    return loops


def _is_multipathd(program: str) -> bool:
    return program.partition(" ")[0] == "multipathd"


def _udev_pids(root: Path) -> set[int]:
    pids: set[int] = set()
    for group in (root / _UDEV_GROUP, root / _UDEV_GROUP / "udev"):
        pids.update(int(pid) for pid in read_or_empty(group / "cgroup.procs").split() if pid.isdecimal())
    return pids


def _file_users(stack: LunStack) -> list[str]:
    """Describe the programs that have files open in the stack's file systems. Only links are read, because the files may hang."""
    places = sorted({where for mounts in stack.mounts.values() for where in mounts} - {"/"}, reverse=True)
    programs: dict[str, set[str]] = {}
    for process in stack.root.glob("proc/[0-9]*") if places else ():
        for target in _open_files(process):
            if where := next((where for where in places if target.startswith(f"{where}/")), ""):
                programs.setdefault(where, set()).add(_describe(program_of(process)))
    return [f"files in {where} are open by {', '.join(sorted(names))}" for where, names in sorted(programs.items())]


def _open_files(process: Path) -> Iterator[str]:
    try:
        descriptors = list((process / "fd").iterdir())
    except OSError:
        return
    for descriptor in descriptors:
        try:
            yield str(descriptor.readlink())
        except OSError:
            continue


def _describe(program: str) -> str:
    """Return a program for display. The scope of a Proxmox VE guest is only its number."""
    name, _, scope = program.rpartition(" ")
    return f"{name} (guest {scope})" if name and scope.isdecimal() else program
