"""The host's disks as sysfs shows them, whether or not multipathd lists them: their WWIDs, transports and path identities."""

import os
import re
from collections.abc import Callable, Collection, Iterable
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple

from apply.host.adapters import sas_adapter_name
from apply.host.identity.path_identity import PathIdentity
from apply.host.kernel.files import read_or_empty
from apply.host.path_facts import PathFacts
from apply.host.sysfs import Sysfs
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import DaemonPath, sanitize

_DISK = re.compile(r"sd[a-z]+|nvme[0-9]+n[0-9]+")
_LOCAL_BUS = re.compile(r"/(?:ata|usb)[0-9]")
_PLACEHOLDER_WWID = re.compile(r"[23][0-9a-f]?(?:0+|f+)")
_PCI_ADDRESS = r"[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]"
_WWID_PREFIXES = {"naa": "3", "eui": "2"}
_VPD_HEADER_BYTES = 4
_MAX_MODEL_CHARS = 40

IdentifyPath = Callable[[DaemonPath, PathFacts], PathIdentity]
"""The function that identifies the paths of maps (`apply.health.identify_paths.identify_path`)."""


class Transport(Enum):
    """How a disk is attached. A SAS disk can be local or in an array, and `OTHER` includes RAID and virtual controllers."""

    FABRIC = auto()
    SAS = auto()
    OTHER = auto()
    UNKNOWN = auto()


class Disk(NamedTuple):
    """The facts of one path device that do not change while it exists."""

    dev: str
    wwid: str
    serial: str
    transport: Transport

    @property
    def is_identified(self) -> bool:
        """Whether the WWID and the transport are known."""
        return bool(self.wwid) and self.transport is not Transport.UNKNOWN


class HostDisks:
    """The disks of the host whose /sys and /run are below `root`. It never opens a device."""

    def __init__(self, root: Path, identify: IdentifyPath) -> None:
        self._identify = identify
        self._root = root
        self._block = root / "sys" / "block"
        self._sysfs = Sysfs(root / "sys", root / "run/udev/data")
        self._cache: dict[tuple[str, int], Disk | None] = {}
        """By name and sysfs inode, which distinguishes a device from a later one with the same name."""

    def possible_paths(self) -> list[Disk]:
        """Return the disks that can be paths of a LUN. Raises OSError if sysfs is unreadable."""
        with os.scandir(self._block) as entries:
            keys = [(entry.name, entry.inode()) for entry in entries if _DISK.fullmatch(entry.name)]
        disks = {key: self._cache[key] if key in self._cache else self._read(key[0]) for key in keys}
        self._cache = {key: disk for key, disk in disks.items() if disk is None or disk.is_identified}  # udev may need more time
        return [disk for disk in disks.values() if disk is not None]

    def fabric_wwid(self, dev: str) -> str:
        """Return the WWID of a disk in a fabric, or an empty string for any other device."""
        disk = self._read(dev) if _DISK.fullmatch(dev) else None
        return disk.wwid if disk is not None and disk.transport is Transport.FABRIC else ""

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
            if disk.transport is other.transport is Transport.FABRIC:
                count += other_size == size or other.serial == disk.serial != ""
            elif not _PLACEHOLDER_WWID.fullmatch(disk.wwid):
                count += other_size == size and other.serial == disk.serial and other.dev not in used
        return count

    def identity(self, dev: str) -> str:
        """Return the identity that this path would have in a map. The endpoints are read from where multipathd reads them."""
        location, classes = self._location(dev), self._root / "sys" / "class"
        host = _last_part(r"host[0-9]+", location)
        path = DaemonPath(dev, host_adapter=_last_part(_PCI_ADDRESS, location))
        if port := _last_part(r"rport-[0-9:-]+", location):
            host_wwpn = read_or_empty(classes / "fc_host" / host / "port_name")
            path = DaemonPath(dev, host_wwpn=host_wwpn, target_wwpn=read_or_empty(classes / "fc_remote_ports" / port / "port_name"))
        elif session := _last_part(r"session[0-9]+", location):
            address = read_or_empty(classes / "iscsi_host" / host / "ipaddress")
            path = DaemonPath(dev, host_adapter=address, target_wwnn=read_or_empty(classes / "iscsi_session" / session / "targetname"))
        elif address := read_or_empty(self._block / dev / "device" / "sas_address"):
            adapter = sas_adapter_name(self._sysfs.root, self._block / dev / "device")
            path = DaemonPath(dev, host_adapter=adapter, target_wwnn=address)
        return sanitize(self._identify(path, self._sysfs).text())

    def running_identity(self, dev: str) -> str:
        """Return the `identity` of a SCSI device, or "" if the kernel has blocked the device or set it offline."""
        return self.identity(dev) if read_or_empty(self._block / dev / "device" / "state") == "running" else ""

    def model(self, dev: str) -> tuple[str, str]:
        """Return the vendor and the product, each empty if it is unknown."""
        vendor, product = (sanitize(read_or_empty(self._block / dev / "device" / name))[:_MAX_MODEL_CHARS] for name in ("vendor", "model"))
        return vendor, product

    def _read(self, dev: str) -> Disk | None:
        """Return a device's facts, or None if it cannot be a path: a local disk, or an NVMe namespace with native multipathing."""
        directory, location = self._block / dev, self._location(dev)
        if dev.startswith("nvme"):
            over_fabric = "/nvme-fabrics/" in location or read_or_empty(directory / "device" / "transport") not in ("", "pcie")
            remote = over_fabric and not (directory / "multipath").exists()
            return Disk(dev, sanitize(read_or_empty(directory / "wwid")), "", Transport.FABRIC) if remote else None
        if _LOCAL_BUS.search(location):
            return None
        transport = _transport(location)
        kind, _, digits = read_or_empty(directory / "device" / "wwid").partition(".")
        if kind in _WWID_PREFIXES:
            wwid = _WWID_PREFIXES[kind] + digits
        elif transport is Transport.FABRIC:
            wwid = udev_properties(read_or_empty(directory / "dev"), self._root).get("ID_SERIAL", "")
        elif digits.startswith("ATA "):
            return None  # a SATA disk on a SAS adapter
        else:
            wwid = ""  # a vendor-specific identifier need not be unique
        return Disk(dev, sanitize(wwid), _serial(directory / "device" / "vpd_pg80"), transport)

    def _location(self, dev: str) -> str:
        """Return the device's position in the device tree."""
        return os.path.realpath(self._block / dev / "device").removeprefix(os.path.realpath(self._root))


def _transport(location: str) -> Transport:
    if _last_part(r"rport-[0-9:-]+|session[0-9]+", location):
        return Transport.FABRIC
    if "/end_device-" in location:
        return Transport.SAS
    return Transport.OTHER if "sys/devices/" in location else Transport.UNKNOWN


def _last_part(pattern: str, location: str) -> str:
    return next((part for part in reversed(location.split("/")) if re.fullmatch(pattern, part)), "")


def _serial(page: Path) -> str:
    try:
        return page.read_bytes()[_VPD_HEADER_BYTES:].decode("ascii", "replace").strip(" \0")
    except OSError:
        return ""
