"""Facts about the running kernel as a whole. `root` is the directory that contains /sys and /proc."""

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
