"""The block devices in /sys/block, by name (Documentation/ABI/stable/sysfs-block). No function sends a command to a device.

An attribute that cannot be read yields an empty value or None.
"""

import os
import re
from pathlib import Path
from typing import NamedTuple

from apply.host import vpd_page83
from apply.host.kernel import pci
from apply.host.kernel.files import list_names, read_attribute, read_bytes_or_empty, read_number

_PARTITION_NAME = re.compile(r"(sd[a-z]+)[0-9]+|((?:md[0-9]+|nvme[0-9]+n[0-9]+))p[0-9]+")
SECTOR_BYTES = 512
MAP_PREFIX = "mpath-"
"""With a WWID, the device-mapper UUID of a multipath map."""
_VPD_HEADER_BYTES = 4
_TPGS_BYTE, _TPGS_MASK = 5, 0x30
"""The field of the standard INQUIRY data that is zero without ALUA (SPC-4, section 6.6.2)."""


class NumberedDevice(NamedTuple):
    """The device that has a number. For a partition of a disk, `name` and `wwid` are those of the disk."""

    name: str
    wwid: str
    dm_uuid: str | None
    """None unless it is a device-mapper device."""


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
    """Return the device number, `major:minor`, of a disk or a partition."""
    return read_attribute(f"{sysfs}/block/{dev}/dev") or read_attribute(f"{sysfs}/class/block/{dev}/dev")


def numbers(sysfs: Path) -> dict[str, str]:
    """Return the number of each device by name, sorted, with each disk before its partitions."""
    partitions = (marker.parent for marker in sysfs.glob("block/*/*/partition"))
    return {directory.name: read_attribute(directory / "dev") for directory in sorted((*sysfs.glob("block/*"), *partitions))}


def names(sysfs: Path) -> list[str]:
    """Return the sorted names of all block devices, without partitions."""
    return list_names(f"{sysfs}/block")


def numbers_on(sysfs: Path, dev: str) -> dict[str, str]:
    """Return the numbers of one disk and of its partitions, by name."""
    disk = sysfs / "block" / dev
    directories = [disk, *(disk / name for name in list_names(disk, dev))]
    return {directory.name: read_attribute(directory / "dev") for directory in directories}


def name_of(sysfs: Path, number: str) -> str:
    """Return the name of the disk or partition that has the number `major:minor`."""
    link = sysfs / "dev/block" / number
    return link.resolve().name if link.exists() else ""


def with_number(sysfs: Path, number: str) -> NumberedDevice | None:
    """Return the device that has the number `major:minor`, or None."""
    link = sysfs / "dev/block" / number
    if not re.fullmatch(r"[0-9]+:[0-9]+", number) or not link.exists():
        return None
    device = link.resolve()
    name = device.parent.name if (device / "partition").exists() else device.name
    return NumberedDevice(name, wwid(sysfs, name), read_attribute(device / "dm/uuid") if (device / "dm").exists() else None)


def below(sysfs: Path, dev: str) -> list[str]:
    """Return the names of the devices on which a device is stacked directly."""
    return list_names(f"{sysfs}/block/{dev}/slaves")


def number_below(sysfs: Path, dev: str, lower: str) -> str:
    """Return the number of one of the devices `below` a device."""
    return read_attribute(f"{sysfs}/block/{dev}/slaves/{lower}/dev")


def size_bytes(sysfs: Path, dev: str) -> int | None:
    """Return the size that the kernel has cached."""
    sectors = read_attribute(f"{sysfs}/block/{dev}/size")
    return int(sectors) * SECTOR_BYTES if sectors.isdecimal() else None


def designator(sysfs: Path, dev: str) -> str:
    """Return the kernel's name of the disk behind a SCSI device, such as `naa.6…` or `t10.ATA …`."""
    return read_attribute(f"{sysfs}/block/{dev}/device/wwid")


def to_wwid(designator: str) -> str:
    """Convert an NAA or EUI-64 designator to udev's ID_SERIAL, which multipathd uses as the WWID. Any other one yields ""."""
    kind, digits = designator[:4], designator[4:]
    return vpd_page83.NAME_PREFIXES[kind] + digits if digits and kind in ("naa.", "eui.") else ""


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


def port_group(sysfs: Path, dev: str) -> int | None:
    """Return the ALUA target port group of a SCSI device, or None if it reports none."""
    return vpd_page83.port_group(identification_page(sysfs, dev))


def supports_alua(sysfs: Path, dev: str) -> bool | None:
    """Return whether the INQUIRY data of a SCSI device state that it supports ALUA, or None without such data."""
    inquiry = read_bytes_or_empty(f"{sysfs}/block/{dev}/device/inquiry")
    return bool(inquiry[_TPGS_BYTE] & _TPGS_MASK) if len(inquiry) > _TPGS_BYTE else None


def serial(sysfs: Path, dev: str) -> str:
    """Return the serial number in the kernel's copy of VPD page 0x80."""
    return read_bytes_or_empty(f"{sysfs}/block/{dev}/device/vpd_pg80")[_VPD_HEADER_BYTES:].decode("ascii", "replace").strip(" \0")


def command_timeout(sysfs: Path, dev: str) -> int | None:
    """Return the seconds that a SCSI device waits for a command."""
    return read_number(f"{sysfs}/block/{dev}/device/timeout")


def failed_commands(sysfs: Path, dev: str) -> tuple[int | None, int]:
    """Return the numbers of a SCSI device's commands that ended with an error, and that timed out. Old kernels lack the second."""
    device = f"{sysfs}/block/{dev}/device"
    return read_number(f"{device}/ioerr_cnt"), read_number(f"{device}/iotmo_cnt") or 0


def request_kb(sysfs: Path, dev: str) -> int:
    """Return the size of the largest request that a device accepts, or 0. This takes the lock of its queue."""
    return read_number(f"{sysfs}/block/{dev}/queue/max_sectors_kb") or 0


def hardware_request_kb(sysfs: Path, dev: str) -> int:
    """Return the highest value that `request_kb` can be set to, or 0."""
    return read_number(f"{sysfs}/block/{dev}/queue/max_hw_sectors_kb") or 0


def holders(sysfs: Path, dev: str) -> tuple[str, ...]:
    """Return the device-mapper UUIDs or else the names of the devices on a disk and its partitions. Raises OSError."""
    disk = f"{sysfs}/block/{dev}"
    kernel_names = set(os.listdir(f"{disk}/holders"))  # noqa: PTH208 (a `Path` costs more than the listing)
    for partition in list_names(disk, dev):
        kernel_names.update(list_names(f"{disk}/{partition}/holders"))
    return tuple(sorted(dm_uuid(sysfs, name) or name for name in kernel_names))


def is_path_of_map(sysfs: Path, dev: str) -> bool:
    """Return whether a multipath map holds a device."""
    directory = f"{sysfs}/block/{dev}/holders"
    return any(read_attribute(f"{directory}/{name}/dm/uuid").startswith(MAP_PREFIX) for name in list_names(directory))


def pci_function(sysfs: Path, dev: str) -> str:
    """Return the address of the PCI function through which a disk is attached."""
    return pci.function_of(sysfs, f"block/{dev}/device")


def dm_uuid(sysfs: Path, dev: str) -> str:
    """Return the UUID of a device-mapper device."""
    return read_attribute(f"{sysfs}/block/{dev}/dm/uuid")


def dm_name(sysfs: Path, dev: str) -> str:
    """Return the name of a device-mapper device."""
    return read_attribute(f"{sysfs}/block/{dev}/dm/name")


def whole_disk(kernel: str) -> str:
    """Return the name of the disk that has a partition, or else the given name."""
    match = _PARTITION_NAME.fullmatch(kernel)
    return match[1] or match[2] if match else kernel
