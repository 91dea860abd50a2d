"""The devices that a host boots with, and the names by which its kernel command lines ask for the root device. All calls block."""

import re
from collections.abc import Collection, Iterable
from pathlib import Path

from apply.files.host_paths import read_or_empty
from apply.host.kernel import disks, system
from apply.host.kernel.disks import whole_disk

LAST_BOOT = ("proc/cmdline",)
NEXT_BOOT = ("boot/grub/grub.cfg", "boot/grub2/grub.cfg", "boot/grub2/grubenv", "boot/loader/entries/*.conf", "etc/kernel/cmdline")
"""The patterns of the files with the kernel command lines of the next boot."""
_ROOT = re.compile(r"""\broot=/dev/mapper/([^\s"']+?)(?:-part[0-9]+)?(?=["'\s]|$)""")
_ANY_ROOT = re.compile(r"""\broot=((?:/dev/|[A-Z]+=)[^\s"']+)""")
"""GRUB's own `set root=hd0,gpt2` and `--set=root` do not match."""
_MAP_OR_PARTITION = re.compile(rf"(?:part[0-9]+-)?{disks.MAP_PREFIX}(.+)")
_BOOT_MOUNTS = frozenset({"/", "/boot", "/boot/efi", "/etc", "/usr"})
_MAX_STACK_DEPTH = 8
"""The number of layers that are searched below a mounted device, such as LVM on LUKS on a partition of a map."""


def root_names(root: Path, patterns: Iterable[str]) -> dict[str, str]:
    """Return each name in a `root=/dev/mapper/NAME` of these files, without `-partN`, with the last file that has it."""
    return {name: file for file, text in _texts(root, patterns).items() for name in _ROOT.findall(text)}


def boots_with_other_root(root: Path, device: str) -> bool:
    """Return whether the files of the next boot have a `root=` argument, and none of them has this device."""
    arguments = {argument for text in _texts(root, NEXT_BOOT).values() for argument in _ANY_ROOT.findall(text)}
    return bool(arguments) and device not in arguments


def _texts(root: Path, patterns: Iterable[str]) -> dict[str, str]:
    files = (file for pattern in patterns for file in sorted(root.glob(pattern)))
    return {f"/{file.relative_to(root)}": read_or_empty(file, "replace") for file in files}


def refers_to(name: str, maps: Iterable[str]) -> bool:
    """Return whether a name is that of one of the maps, or of a partition as RHEL names it."""
    return any(re.fullmatch(rf"{re.escape(map_name)}(p?[0-9]+)?", name) for map_name in maps)


def root_wwid(root: Path) -> str:
    """Return the WWID of the map that holds the root file system directly or in a partition, or an empty string."""
    for device in _mounted_devices(root, {"/"}):
        if match := _MAP_OR_PARTITION.fullmatch(disks.dm_uuid(root / "sys", device)):
            return match[1]
    return ""


def boots_from_map(root: Path) -> bool:
    """Return whether a file system that the host boots with lies on a multipath map."""
    return bool(maps_below(root, _BOOT_MOUNTS))


def maps_below(root: Path, mount_points: Collection[str]) -> frozenset[str]:
    """Return the WWIDs of the maps on which these file systems lie, through any layers."""
    wwids: set[str] = set()
    devices = _mounted_devices(root, mount_points)
    for _ in range(_MAX_STACK_DEPTH):
        uuids = (disks.dm_uuid(root / "sys", name) for name in devices)
        wwids.update(uuid.removeprefix(disks.MAP_PREFIX) for uuid in uuids if uuid.startswith(disks.MAP_PREFIX))
        devices = {whole_disk(below) for name in devices for below in disks.below(root / "sys", name)}
    return frozenset(wwids)


def _mounted_devices(root: Path, mount_points: Collection[str]) -> set[str]:
    """Return the kernel's names of the devices. A disk or an md array stands for its partitions."""
    sources = (system.source_of(root, mount) for where, mount in system.topmost_mounts(root).items() if where in mount_points)
    return {whole_disk(source) for source in sources if source}
