"""Facts about the running kernel as a whole. `root` is the directory that contains /sys and /proc."""

import re
from pathlib import Path

from apply.host.kernel.files import read_or_empty


def shows_devices(root: Path) -> bool:
    """Return whether sysfs lists block devices. Some containers and simulated hosts have no such list."""
    return (root / "sys/block").is_dir()


def shows_mounts(root: Path) -> bool:
    """Return whether there is a mount table."""
    return (root / "proc/self/mountinfo").exists()


def lacks_module(root: Path, name: str) -> bool:
    """Return whether sysfs lists the kernel's modules, and this one is not among them."""
    return (root / "sys/module").is_dir() and not (root / "sys/module" / name).is_dir()


def mount_sources(root: Path) -> list[tuple[str, str]]:
    """Return the source and the mount point of each mount, with the kernel's escapes."""
    mounts = (line.split() for line in read_or_empty(root / "proc/self/mounts").splitlines())
    return [(fields[0], fields[1]) for fields in mounts if len(fields) > 1]


def mount_numbers(root: Path) -> dict[str, str]:
    """Return the device number, `major:minor`, of the topmost mount at each mount point, with the kernel's escapes."""
    mounts = (line.split() for line in read_or_empty(root / "proc/self/mountinfo").splitlines())
    return {fields[4]: fields[2] for fields in mounts if len(fields) > 4}


def booted_at(root: Path) -> int:
    """Return the time of the boot in Unix seconds, or 0 if it is unknown."""
    match = re.search(r"^btime ([0-9]+)$", read_or_empty(root / "proc/stat"), re.MULTILINE)
    return int(match[1]) if match else 0
