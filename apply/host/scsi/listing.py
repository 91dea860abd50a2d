"""The SCSI disks as sysfs lists them. These functions block, but send no command to a device."""

import re
from pathlib import Path

from apply.host.kernel import disks, fc, iscsi
from apply.host.kernel.attachment import attachment_of
from apply.host.path_facts import Attachment, Bus
from apply.host.scsi.devices import ScsiDevice
from apply.host.udev_database import udev_properties
from apply.host.vpd_page83 import disk_wwids, target_port

_DISK = re.compile(r"sd[a-z]+")
_NUMERIC_WWID = re.compile(r"[23][0-9a-f]{16,}")


def list_disks(root: Path) -> list[ScsiDevice]:
    """Return the SCSI disks, apart from those that disappear meanwhile. Raises OSError."""
    sysfs = root / "sys"
    names = sorted(filter(_DISK.fullmatch, disks.inodes(sysfs)), key=lambda name: (len(name), name))
    return [disk for name in names if (disk := _read_disk(root, sysfs, name)) is not None]


def is_same_device(root: Path, device: ScsiDevice) -> bool:
    """Return whether the device's name still belongs to the device that was listed."""
    return disks.inode(root / "sys", device.name) == device.instance


def map_size(root: Path, wwid: str) -> int | None:
    """Return the size of a LUN's map in bytes, or None if there is no such map. Raises OSError."""
    for name in disks.inodes(root / "sys"):
        if name.startswith("dm-") and disks.dm_uuid(root / "sys", name) == disks.MAP_PREFIX + wwid:
            if (size := disks.size_bytes(root / "sys", name)) is None:
                raise OSError(f"the size of {name} is unreadable")
            return size
    return None


def _read_disk(root: Path, sysfs: Path, name: str) -> ScsiDevice | None:
    """Return a disk's facts, or None if it was removed. Raises OSError if it exists but its holders are unknown."""
    instance, attachment = disks.inode(sysfs, name), attachment_of(sysfs, name)
    if instance is None or not attachment.scsi_address:
        return None
    (vendor, product), page = disks.model(sysfs, name), disks.identification_page(sysfs, name)
    from_udev = udev_properties(disks.number(sysfs, name), root).get("ID_SERIAL", "")
    wwids = _with_udev_wwid(disk_wwids(page, vendor, product), from_udev)
    try:
        holders = disks.holders(sysfs, name)
    except FileNotFoundError:
        return None
    disk = ScsiDevice(
        name=name,
        address=attachment.scsi_address,
        target_port=_transport_port(sysfs, attachment) or target_port(page),
        wwids=frozenset(wwids),
        size_bytes=disks.size_bytes(sysfs, name) or 0,
        state=disks.state(sysfs, name),
        holders=holders,
        vendor=vendor,
        product=product,
        wwid=wwids[0] if wwids else "",
        instance=instance,
    )
    return disk if disks.inode(sysfs, name) == instance else None


def _with_udev_wwid(from_page: tuple[str, ...], from_udev: str) -> tuple[str, ...]:
    """Put udev's WWID first, unless it is out of date: a rescan renews the page, but udev may still have the previous disk's WWID."""
    outdated = from_page and _NUMERIC_WWID.fullmatch(from_udev) and from_udev not in from_page
    return (from_udev, *from_page) if from_udev and not outdated else from_page


def _transport_port(sysfs: Path, attachment: Attachment) -> str:
    """Return the array port as the transport names it, which is also known while the path is down."""
    if attachment.bus is Bus.FC:
        return fc.port_name(sysfs, attachment.endpoint)
    if attachment.bus is Bus.ISCSI:
        target, group = iscsi.target_name(sysfs, attachment.endpoint), iscsi.portal_group(sysfs, attachment.endpoint)
        return f"{target},{group}" if target and group else ""
    return ""
