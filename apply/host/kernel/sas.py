"""The SAS adapters of this host, and the ends of a SAS path."""

from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import pci
from apply.host.kernel.files import link_name, list_names, read_attribute


class SasHost(NamedTuple):
    """A SAS adapter: its name in path identities, its PCI function and its card."""

    name: str
    function: str
    adapter: str


def hosts(sysfs: Path) -> list[SasHost]:
    """Return all SAS adapters, with or without disks."""
    devices = (f"class/sas_host/{name}" for name in list_names(f"{sysfs}/class/sas_host"))
    return [SasHost(_adapter_name(sysfs, device), pci.function_of(sysfs, device), pci.card_of(sysfs, device)) for device in devices]


def path_ends(sysfs: Path, dev: str) -> tuple[str, str] | None:
    """Return the name of a disk's adapter and the SAS address of its target, or None if the driver reports no address."""
    address = read_attribute(f"{sysfs}/block/{dev}/device/sas_address")
    return (_adapter_name(sysfs, f"block/{dev}/device"), address) if address else None


def _adapter_name(sysfs: Path, device: str) -> str:
    """Return the name that a device's SAS adapter has in path identities.

    multipathd names an adapter after the nearest PCIe port above it (`sysfs_get_host_bus_id` in libmultipath/discovery.c), and
    the learned paths contain that name. Without such a port multipathd has no name for the adapter, so its own address is used.
    """
    for function in pci.functions_above(sysfs, device):
        if link_name(function / "driver") == "pcieport":
            return function.name
    return pci.function_of(sysfs, device)
