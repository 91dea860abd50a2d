"""The host's disks as sysfs shows them, whether or not multipathd lists them: their WWIDs, transports and path identities."""

import re
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import NamedTuple

from apply.host.identity.path_identity import PathIdentity
from apply.host.kernel import disks, fc, iscsi, nvme, sas
from apply.host.kernel.attachment import attachment_of
from apply.host.path_facts import Bus, PathFacts
from apply.host.sysfs import Sysfs
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import DaemonPath, sanitize

_DISK = re.compile(r"sd[a-z]+|nvme[0-9]+n[0-9]+")
_PLACEHOLDER_WWID = re.compile(r"[23][0-9a-f]?(?:0+|f+)")
_FABRICS = frozenset({Bus.FC, Bus.ISCSI, Bus.NVME_FABRIC})
_MAX_MODEL_CHARS = 40

IdentifyPath = Callable[[DaemonPath, PathFacts], PathIdentity]
"""The function that identifies the paths of maps (`apply.health.identify_paths.identify_path`)."""


class Disk(NamedTuple):
    """The facts of one path device that do not change while it exists."""

    dev: str
    wwid: str
    serial: str
    bus: Bus

    @property
    def in_fabric(self) -> bool:
        """Whether the disk is reached through Fibre Channel or a network."""
        return self.bus in _FABRICS

    @property
    def is_identified(self) -> bool:
        """Whether the WWID and the bus are known."""
        return bool(self.wwid) and self.bus is not Bus.UNKNOWN


class HostDisks:
    """The disks of the host whose /sys and /run are below `root`. It never opens a device."""

    def __init__(self, root: Path, identify: IdentifyPath) -> None:
        self._identify = identify
        self._root = root
        self._sysfs = Sysfs(root / "sys", root / "run/udev/data")
        self._cache: dict[tuple[str, int], Disk | None] = {}
        """By name and sysfs inode, which distinguishes a device from a later one with the same name."""

    def possible_paths(self) -> list[Disk]:
        """Return the disks that can be paths of a LUN. Raises OSError if sysfs is unreadable."""
        keys = [(dev, inode) for dev, inode in disks.inodes(self._sysfs.root).items() if _DISK.fullmatch(dev)]
        cached = self._cache  # a reader in another thread may replace it
        read = {key: cached[key] if key in cached else self._read_disk(key[0]) for key in keys}
        self._cache = {key: disk for key, disk in read.items() if disk is None or disk.is_identified}  # udev may need more time
        return [disk for disk in read.values() if disk is not None]

    def fabric_wwid(self, dev: str) -> str:
        """Return the WWID of a disk in a fabric, or an empty string for any other device."""
        disk = self._read_disk(dev) if _DISK.fullmatch(dev) else None
        return disk.wwid if disk is not None and disk.in_fabric else ""

    def path_count(self, disk: Disk, same_wwid: Iterable[Disk], used: Collection[str]) -> int:
        """Return the number of paths to a disk, given the devices with its WWID and the names of the devices in use.

        Cheap controllers and enclosures give several disks one WWID. Outside a fabric, a device therefore counts only if it has the
        same size and serial number, and is not in use itself. In a fabric one of the two may differ, because a path may not have
        been rescanned after a resize, and some arrays report a serial number per controller.
        """
        size, count = self._sysfs.path_size(disk.dev), 1
        for other in same_wwid:
            if other.dev == disk.dev or not (other_size := self._sysfs.path_size(other.dev)):
                continue
            if disk.in_fabric and other.in_fabric:
                count += other_size == size or other.serial == disk.serial != ""
            elif not _PLACEHOLDER_WWID.fullmatch(disk.wwid):
                count += other_size == size and other.serial == disk.serial and other.dev not in used
        return count

    def identity(self, dev: str) -> str:
        """Return the identity that this path would have in a map. The endpoints are read from where multipathd reads them."""
        sysfs = self._sysfs.root
        bus, host, endpoint, _ = attachment_of(sysfs, dev)
        if bus is Bus.FC:
            path = DaemonPath(dev, host_wwpn=fc.port_name(sysfs, host), target_wwpn=fc.port_name(sysfs, endpoint))
        elif bus is Bus.ISCSI:
            path = DaemonPath(dev, host_adapter=iscsi.host_address(sysfs, host), target_wwnn=iscsi.target_name(sysfs, endpoint))
        elif ends := sas.path_ends(sysfs, dev):
            path = DaemonPath(dev, host_adapter=ends[0], target_wwnn=ends[1])
        else:
            path = DaemonPath(dev, host_adapter=disks.pci_function(sysfs, dev))
        return sanitize(self._identify(path, self._sysfs).text())

    def running_identity(self, dev: str) -> str:
        """Return the `identity` of a SCSI device, or "" if the kernel has blocked the device or set it offline."""
        return self.identity(dev) if disks.state(self._sysfs.root, dev) == "running" else ""

    def model(self, dev: str) -> tuple[str, str]:
        """Return the vendor and the product, each empty if it is unknown."""
        vendor, product = (sanitize(text)[:_MAX_MODEL_CHARS] for text in disks.model(self._sysfs.root, dev))
        return vendor, product

    def _read_disk(self, dev: str) -> Disk | None:
        """Return a device's facts, or None if it cannot be a path: a local disk, or an NVMe namespace with native multipathing."""
        sysfs = self._sysfs.root
        bus = attachment_of(sysfs, dev).bus
        if dev.startswith("nvme"):
            is_path = bus is Bus.NVME_FABRIC and not nvme.is_native(sysfs, dev)
            return Disk(dev, sanitize(disks.wwid(sysfs, dev)), "", bus) if is_path else None
        if bus is Bus.LOCAL:
            return None
        designator = disks.designator(sysfs, dev)
        wwid = disks.to_wwid(designator)  # outside a fabric, a vendor-specific identifier need not be unique
        if not wwid and bus in _FABRICS:
            wwid = udev_properties(disks.number(sysfs, dev), self._root).get("ID_SERIAL", "")
        elif designator.partition(".")[2].startswith("ATA "):
            return None  # a SATA disk on a SAS adapter
        return Disk(dev, sanitize(wwid), disks.serial(sysfs, dev), bus)
