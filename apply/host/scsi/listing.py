"""The SCSI disks as sysfs lists them. These functions block, but send no command to a device."""

import os
import re
from pathlib import Path

from apply.host.kernel.files import read_attribute, read_bytes_or_empty
from apply.host.scsi.devices import ScsiDevice
from apply.host.udev_database import udev_properties
from apply.host.vpd_page83 import disk_wwids, target_port

SECTOR_BYTES = 512
_DISK = re.compile(r"sd[a-z]+")
_ADDRESS = re.compile(r"[0-9]+:[0-9]+:[0-9]+:[0-9]+")
_NUMERIC_WWID = re.compile(r"[23][0-9a-f]{16,}")


def list_disks(root: Path) -> list[ScsiDevice]:
    """Return the SCSI disks, apart from those that disappear meanwhile. Raises OSError."""
    names = sorted(filter(_DISK.fullmatch, _names(root / "sys/block")), key=lambda name: (len(name), name))
    return [disk for name in names if (disk := _read_disk(root, name)) is not None]


def is_same_device(root: Path, device: ScsiDevice) -> bool:
    """Return whether the device's name still belongs to the device that was listed."""
    return _instance(root, device.name) == device.instance


def map_size(root: Path, wwid: str) -> int | None:
    """Return the size of a LUN's map in bytes, or None if there is no such map. Raises OSError."""
    for name in _names(root / "sys/block"):
        directory = f"{root}/sys/block/{name}"
        if name.startswith("dm-") and read_attribute(f"{directory}/dm/uuid") == f"mpath-{wwid}":
            return int(Path(directory, "size").read_text("ascii")) * SECTOR_BYTES
    return None


def _read_disk(root: Path, name: str) -> ScsiDevice | None:
    """Return a disk's facts, or None if it was removed. Raises OSError if it exists but its holders are unknown."""
    directory, instance = root / "sys/block" / name, _instance(root, name)
    location = sysfs_location(root, directory / "device")
    address = location.rpartition("/")[2]
    if instance is None or not _ADDRESS.fullmatch(address):
        return None
    vendor, product, state = (read_attribute(f"{directory}/device/{attribute}") for attribute in ("vendor", "model", "state"))
    page, sectors = read_bytes_or_empty(directory / "device/vpd_pg83"), read_attribute(f"{directory}/size")
    wwids = _with_udev_wwid(
        disk_wwids(page, vendor, product), udev_properties(read_attribute(f"{directory}/dev"), root).get("ID_SERIAL", "")
    )
    try:
        holders = holders_of(root, directory)
    except FileNotFoundError:
        return None
    disk = ScsiDevice(
        name=name,
        address=address,
        target_port=_transport_port(root, location) or target_port(page),
        wwids=frozenset(wwids),
        size_bytes=int(sectors) * SECTOR_BYTES if sectors.isdecimal() else 0,
        state=state,
        holders=holders,
        vendor=vendor,
        product=product,
        wwid=wwids[0] if wwids else "",
        instance=instance,
    )
    return disk if is_same_device(root, disk) else None


def _with_udev_wwid(from_page: tuple[str, ...], from_udev: str) -> tuple[str, ...]:
    """Put udev's WWID first, unless it is out of date: a rescan renews the page, but udev may still have the previous disk's WWID."""
    outdated = from_page and _NUMERIC_WWID.fullmatch(from_udev) and from_udev not in from_page
    return (from_udev, *from_page) if from_udev and not outdated else from_page


def holders_of(root: Path, disk: Path) -> tuple[str, ...]:
    """Return the device-mapper UUIDs or else the names of the devices on a disk and its partitions. Raises OSError."""
    names = {*_names(disk / "holders"), *(holder.name for holder in disk.glob(f"{disk.name}*/holders/*"))}
    return tuple(sorted(read_attribute(f"{root}/sys/block/{name}/dm/uuid") or name for name in names))


def _transport_port(root: Path, location: str) -> str:
    """Return the array port as the transport names it, which is also known while the path is down."""
    if port := re.search(r"/(rport-[0-9:-]+)/", location):
        return read_attribute(f"{root}/sys/class/fc_remote_ports/{port[1]}/port_name")
    if session := re.search(r"/(session[0-9]+)/", location):
        target, group = (read_attribute(f"{root}/sys/class/iscsi_session/{session[1]}/{name}") for name in ("targetname", "tpgt"))
        return f"{target},{group}" if target and group else ""
    return ""


def _names(directory: Path) -> list[str]:
    return [entry.name for entry in directory.iterdir()]


def sysfs_location(root: Path, link: Path) -> str:
    """Return the place below /sys to which a link leads."""
    return os.path.realpath(link).removeprefix(os.path.realpath(root / "sys"))


def _instance(root: Path, name: str) -> int | None:
    """Return the inode of a device's entry in sysfs, which the kernel does not reuse until it reboots."""
    try:
        return os.lstat(f"{root}/sys/block/{name}").st_ino
    except OSError:
        return None
