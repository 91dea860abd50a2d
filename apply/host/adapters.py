"""The adapter of a device, from its position in the kernel's device tree, and the proof that a disk is attached locally.

Each function takes the mount point of sysfs as `root`.
"""

import os
import re
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel.files import read_or_empty

_PCI_FUNCTION = re.compile(r"[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]")
_FABRIC = re.compile(r"/(?:rport-|session[0-9]|vhci_hcd)")
"""Fibre Channel, iSCSI, and USB over IP."""
_LOCAL_BUS = re.compile(r"/(?:ata|usb)[0-9]")
_SCSI_ADDRESS = re.compile(r"([0-9]+):([0-9]+):[0-9]+:[0-9]+")
_VOLUME_CHANNELS = {
    "aacraid": ("0",),
    "hpsa": ("1",),
    "megaraid_sas": ("2", "3"),
    "mpi3mr": (),
    "mpt2sas": ("1",),
    "mpt3sas": ("1",),
    "scsi_debug": ("0",),
    "smartpqi": ("1",),
}
"""The drivers that use neither Fibre Channel nor a network, each with the SCSI channels of the adapter's own volumes.

The other channels pass devices through, and those may be LUNs of a SAS array. Paravirtual adapters such as virtio_scsi are not
listed, because the hypervisor may store their disks on the SAN.
"""


class LocalDisk(NamedTuple):
    """A disk that uses neither Fibre Channel nor a network. `internal` means that it cannot be a LUN of a SAS array either."""

    card: str
    internal: bool


def device_location(root: Path, device: Path) -> str:
    """Return the position of a device in the device tree, such as `/devices/pci0000:00/0000:00:17.0/ata1`."""
    return os.path.realpath(device).removeprefix(os.path.realpath(root))


def card_of(root: Path, device: Path) -> str:
    """Return the PCI address, without the function, of the card that a device belongs to, or an empty string."""
    functions = _pci_functions(root, device)
    if not functions:
        return ""
    # The virtual functions of one SR-IOV card have several device numbers.
    physical = link_name(functions[0] / "physfn") or functions[0].name
    return physical.rpartition(".")[0]


def pci_function(root: Path, device: Path) -> str:
    """Return the address of the PCI function that a device belongs to, or an empty string."""
    return next((function.name for function in _pci_functions(root, device)), "")


def sas_adapter_name(root: Path, device: Path) -> str:
    """Return the name that a device's SAS adapter has in path identities.

    multipathd names an adapter after the nearest PCIe port above it (`sysfs_get_host_bus_id` in libmultipath/discovery.c), and
    the learned paths contain that name. Without such a port multipathd has no name for the adapter, so its own address is used.
    """
    for function in _pci_functions(root, device):
        if link_name(function / "driver") == "pcieport":
            return function.name
    return pci_function(root, device)


def local_disk(root: Path, dev: str) -> LocalDisk | None:
    """Return how a block device is attached, or None unless its transport or its adapter's driver proves that it is local."""
    device = root / "block" / dev / "device"
    location, card = device_location(root, device), card_of(root, device)
    if _FABRIC.search(location):
        return None
    if _LOCAL_BUS.search(location) or read_or_empty(device / "transport") == "pcie":
        return LocalDisk(card, internal=True)
    if "/end_device-" in location:
        return LocalDisk(card, internal=False)
    address = _SCSI_ADDRESS.fullmatch(location.rpartition("/")[2])
    if address is None:
        return None
    host, channel = address.groups()
    driver = read_or_empty(root / "class" / "scsi_host" / f"host{host}" / "proc_name")
    if driver not in _VOLUME_CHANNELS:
        return None
    return LocalDisk(card, internal=channel in _VOLUME_CHANNELS[driver])


def link_name(link: Path) -> str:
    """Return the name of a symbolic link's target, or an empty string if there is no such link."""
    try:
        return link.readlink().name
    except OSError:
        return ""


def _pci_functions(root: Path, device: Path) -> list[Path]:
    """Return the directories of the PCI functions at and above a device, the nearest first."""
    location = Path(device_location(root, device).lstrip("/"))
    return [root / parent for parent in (location, *location.parents) if _PCI_FUNCTION.fullmatch(parent.name)]
