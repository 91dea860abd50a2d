"""Facts about the running kernel as a whole. `root` is the directory that contains /sys and /proc."""

import re
from pathlib import Path

from apply.host.kernel.files import kernel_name, read_bytes_or_empty, read_or_empty
from apply.host.kernel.mounts import Mount, parse_mounts

MOUNT_TABLE = "proc/self/mountinfo"
_LOADER_INFO = "sys/firmware/efi/efivars/LoaderInfo-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"


def shows_devices(root: Path) -> bool:
    """Return whether sysfs lists block devices. Some containers and simulated hosts have no such list."""
    return (root / "sys/block").is_dir()


def shows_mounts(root: Path) -> bool:
    """Return whether there is a mount table."""
    return (root / MOUNT_TABLE).exists()


def lacks_module(root: Path, name: str) -> bool:
    """Return whether sysfs lists the kernel's modules, and this one is not among them."""
    return (root / "sys/module").is_dir() and not (root / "sys/module" / name).is_dir()


def topmost_mounts(root: Path) -> dict[str, Mount]:
    """Return the visible mount at each mount point."""
    return {mount.where: mount for mount in parse_mounts(read_or_empty(root / MOUNT_TABLE))}


def source_of(root: Path, mount: Mount) -> str:
    """Return the kernel name of a mount's block device, or an empty string."""
    # The source's name is outdated after a rename, but Btrfs has no device's number.
    link = root / "sys/dev/block" / mount.number
    return link.resolve().name if link.exists() else kernel_name(mount.source, root)


def device_mounts(root: Path) -> frozenset[Mount]:
    """Return the mounts of block devices and of ZFS. Btrfs and FUSE have anonymous device numbers, but name their device."""
    mounts = parse_mounts(read_or_empty(root / MOUNT_TABLE))
    return frozenset(
        mount for mount in mounts if not mount.number.startswith("0:") or mount.source.startswith("/dev/") or mount.kind == "zfs"
    )


def ext4_lacks_journal(root: Path, dev: str) -> bool:
    """Return whether a device is mounted by the ext4 driver without a journal."""
    return read_or_empty(root / "sys/fs/ext4" / dev / "journal_task") == "<none>"


def booted_by_systemd_boot(root: Path) -> bool:
    """Return whether systemd-boot has started this kernel. It leaves its name in an EFI variable, as UTF-16."""
    return b"systemd-boot" in read_bytes_or_empty(root / _LOADER_INFO).replace(b"\0", b"")


def booted_at(root: Path) -> int:
    """Return the time of the boot in Unix seconds, or 0 if it is unknown."""
    match = re.search(r"^btime ([0-9]+)$", read_or_empty(root / "proc/stat"), re.MULTILINE)
    return int(match[1]) if match else 0


def own_program_ranges() -> list[tuple[int, int]]:
    """Return the readable mappings of the interpreter and its libraries. Files without code, such as the locales, can be very large."""
    lines = [line.split() for line in Path("/proc/self/maps").read_bytes().splitlines()]
    programs = {(device, inode) for _, mode, _, device, inode, *_ in lines if b"x" in mode and inode != b"0"}
    ranges = []
    for addresses, mode, _, device, inode, *_ in lines:
        if (device, inode) in programs and b"r" in mode:
            start, end = addresses.split(b"-")
            ranges.append((int(start, 16), int(end, 16)))
    return ranges
