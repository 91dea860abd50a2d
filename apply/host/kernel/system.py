"""Facts about the running kernel as a whole. `root` is the directory that contains /sys and /proc."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from socket import ntohl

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


def direct_subnets(root: Path, interface: str) -> Iterator[IPv4Network]:
    """Yield the IPv4 subnets that an interface reaches without a gateway."""
    for line in read_or_empty(root / "proc/net/route").splitlines()[1:]:
        name, destination, gateway, *_, mask, _, _, _ = line.split()
        subnet, netmask = (str(IPv4Address(ntohl(int(number, 16)))) for number in (destination, mask))
        if name == interface and not int(gateway, 16) and int(mask, 16):
            yield IPv4Network(f"{subnet}/{netmask}")
