"""How a block device is attached, from its position in the kernel's device tree."""

import os
import re
from pathlib import Path

from apply.host.kernel import nvme
from apply.host.kernel.files import device_location, list_names
from apply.host.path_facts import Attachment, Bus

_SCSI_HOST = re.compile(r"host[0-9]+")
_FABRICS = {Bus.FC: re.compile(r"rport-[0-9:-]+"), Bus.ISCSI: re.compile(r"session[0-9]+")}
"""The names of the endpoints. They take precedence over a local bus, because a network card can be a USB device."""
_LOCAL_BUS = re.compile(r"/(?:ata|usb)[0-9]")
_SCSI_DISK_LINK = re.compile(r"\.\.(/devices/.+/[0-9]+:[0-9]+:[0-9]+:[0-9]+)/block/[^/]+")


def attachment_of(sysfs: Path, dev: str) -> Attachment:
    """Return how a block device is attached. Its bus is `UNKNOWN` if the device does not exist."""
    location = _location(sysfs, dev)
    transport = nvme.namespace_transport(sysfs, dev) if dev.startswith("nvme") else ""
    if transport or "/nvme-fabrics/" in location:
        bus = Bus.NVME_PCIE if transport == nvme.PCIE else Bus.NVME_FABRIC
        return Attachment(bus, "", _last_part(nvme.CONTROLLER_NAME, location), location)
    return _attachment_at(location)


def _location(sysfs: Path, dev: str) -> str:
    """Return the place of a block device's `device`. The link of a SCSI disk contains it, which saves resolving two links."""
    try:
        match = _SCSI_DISK_LINK.fullmatch(os.readlink(f"{sysfs}/block/{dev}"))  # noqa: PTH115
    except (OSError, ValueError):
        match = None
    return match[1] if match else device_location(sysfs, f"{sysfs}/block/{dev}/device")


def controllers_of_namespace(subsystems: nvme.NativeSubsystems, dev: str) -> set[str]:
    """Return the NVMe controllers below a device: its own, or with native multipath those of its subsystem."""
    if not dev.startswith("nvme"):
        return set()
    return {attachment_of(subsystems.sysfs, dev).endpoint, *subsystems.controllers(dev)} - {""}


def attachment_of_host(sysfs: Path, scsi_host: str) -> Attachment:
    """Return how a SCSI host is attached. The endpoints of a fabric are below their host, so its bus is never `FC` or `ISCSI`."""
    return _attachment_at(device_location(sysfs, f"{sysfs}/class/scsi_host/{scsi_host}"))


def _attachment_at(location: str) -> Attachment:
    host = _last_part(_SCSI_HOST, location)
    for bus, pattern in _FABRICS.items():
        if endpoint := _last_part(pattern, location):
            return Attachment(bus, host, endpoint, location)
    if _LOCAL_BUS.search(location):
        return Attachment(Bus.LOCAL, host, "", location)
    if "/end_device-" in location:
        return Attachment(Bus.SAS, host, "", location)
    return Attachment(Bus.OTHER if location.startswith("/devices/") else Bus.UNKNOWN, host, "", location)


def is_on_only_scsi_host(sysfs: Path, dev: str) -> bool:
    """Return whether the kernel shows that the adapter of a block device has no other SCSI host."""
    attachment = attachment_of(sysfs, dev)
    if not attachment.scsi_host:
        return False
    adapter = attachment.location.rpartition(f"/{attachment.scsi_host}/")[0]
    return [name for name in list_names(f"{sysfs}{adapter}") if _SCSI_HOST.fullmatch(name)] == [attachment.scsi_host]


def _last_part(pattern: re.Pattern[str], location: str) -> str:
    return next(filter(pattern.fullmatch, reversed(location.split("/"))), "")
