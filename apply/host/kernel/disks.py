"""The block devices in /sys/block, by name (Documentation/ABI/stable/sysfs-block). No function sends a command to a device.

An attribute that cannot be read yields an empty value or None.
"""

import os
from pathlib import Path

from apply.host.kernel.files import read_attribute, read_bytes_or_empty

SECTOR_BYTES = 512
MAP_PREFIX = "mpath-"
"""With a WWID, the device-mapper UUID of a multipath map."""
_WWID_PREFIXES = {"naa": "3", "eui": "2"}


def inodes(sysfs: Path) -> dict[str, int]:
    """Return the inode of each block device's entry, by name. The kernel does not reuse one until it reboots. Raises OSError."""
    with os.scandir(f"{sysfs}/block") as entries:
        return {entry.name: entry.inode() for entry in entries}


def inode(sysfs: Path, dev: str) -> int | None:
    """Return the inode of one device's entry, or None if it does not exist."""
    try:
        return os.lstat(f"{sysfs}/block/{dev}").st_ino
    except (OSError, ValueError):
        return None


def number(sysfs: Path, dev: str) -> str:
    """Return the device number, `major:minor`."""
    return read_attribute(f"{sysfs}/block/{dev}/dev")


def size_bytes(sysfs: Path, dev: str) -> int | None:
    """Return the size that the kernel has cached."""
    sectors = read_attribute(f"{sysfs}/block/{dev}/size")
    return int(sectors) * SECTOR_BYTES if sectors.isdecimal() else None


def designator(sysfs: Path, dev: str) -> str:
    """Return the kernel's name of the disk behind a SCSI device, such as `naa.6…` or `t10.ATA …`."""
    return read_attribute(f"{sysfs}/block/{dev}/device/wwid")


def to_wwid(designator: str) -> str:
    """Convert an NAA or EUI-64 designator to udev's ID_SERIAL, which multipathd uses as the WWID. Any other one yields ""."""
    kind, _, digits = designator.partition(".")
    return _WWID_PREFIXES[kind] + digits if digits and kind in _WWID_PREFIXES else ""


def wwid(sysfs: Path, dev: str) -> str:
    """Return the WWID of a SCSI disk (see `to_wwid`) or of an NVMe namespace, in multipathd's notation."""
    return read_attribute(f"{sysfs}/block/{dev}/wwid") if dev.startswith("nvme") else to_wwid(designator(sysfs, dev))


def state(sysfs: Path, dev: str) -> str:
    """Return the state of a SCSI device, such as `running`, `blocked` or `transport-offline`, or that of a namespace's controller."""
    return read_attribute(f"{sysfs}/block/{dev}/device/state")


def access_state(sysfs: Path, dev: str) -> str:
    """Return the ALUA state of a SCSI device. It is empty unless the kernel's ALUA handler is attached."""
    return read_attribute(f"{sysfs}/block/{dev}/device/access_state")


def model(sysfs: Path, dev: str) -> tuple[str, str]:
    """Return the vendor and the product of a SCSI device."""
    return read_attribute(f"{sysfs}/block/{dev}/device/vendor"), read_attribute(f"{sysfs}/block/{dev}/device/model")


def identification_page(sysfs: Path, dev: str) -> bytes:
    """Return the kernel's copy of VPD page 0x83."""
    return read_bytes_or_empty(f"{sysfs}/block/{dev}/device/vpd_pg83")


def dm_uuid(sysfs: Path, dev: str) -> str:
    """Return the UUID of a device-mapper device."""
    return read_attribute(f"{sysfs}/block/{dev}/dm/uuid")


def host_driver(sysfs: Path, scsi_host: str) -> str:
    """Return the name of a SCSI host's driver."""
    driver = read_attribute(f"{sysfs}/class/scsi_host/{scsi_host}/proc_name")
    return "" if driver == "(null)" else driver
