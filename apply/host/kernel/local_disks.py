"""The proof that a disk is attached locally.

A map is a local disk if every path uses SATA, USB, PCIe or SAS, or one of the drivers of local controllers that this module lists. A
virtio disk is not local, because the hypervisor may store it on the SAN.
"""

from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import pci, scsi_hosts
from apply.host.kernel.attachment import attachment_of
from apply.host.path_facts import Bus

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


def local_disk(sysfs: Path, dev: str) -> LocalDisk | None:
    """Return how a block device is attached, or None unless its bus or its adapter's driver proves that it is local."""
    attachment = attachment_of(sysfs, dev)
    is_usb_over_ip = "/vhci_hcd" in attachment.location
    if not dev.isalnum() or is_usb_over_ip or attachment.bus in (Bus.FC, Bus.ISCSI):
        return None
    card = pci.card_of(sysfs, f"block/{dev}/device")
    if attachment.bus in (Bus.LOCAL, Bus.NVME_PCIE, Bus.SAS):
        return LocalDisk(card, internal=attachment.bus is not Bus.SAS)
    if not attachment.scsi_address:
        return None
    host, channel, *_ = attachment.scsi_address.split(":")
    driver = scsi_hosts.driver_of(sysfs, f"host{host}")
    if driver not in _VOLUME_CHANNELS:
        return None
    return LocalDisk(card, internal=channel in _VOLUME_CHANNELS[driver])
