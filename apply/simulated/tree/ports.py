"""The entries of the simulated host's own ports and adapters. The file `run/addresses` stands in for getifaddrs(3)."""

from collections.abc import Iterable, Sequence
from pathlib import Path

from apply.simulated.attachment import Bus, bus_of
from apply.simulated.lun_file import HostPortSpec, PathSpec, if_defined
from apply.simulated.tree.places import HostPlaces, host_place
from apply.simulated.tree.writer import Entries, class_device

_DRIVERS = {Bus.SATA: "ahci", Bus.RAID: "megaraid_sas"}


def port_entries(ports: Sequence[HostPortSpec], paths: Iterable[PathSpec], places: HostPlaces) -> Entries:
    """Return the entries of these ports, and of the Fibre Channel ports and local adapters that only the paths name."""
    entries: Entries = {}
    for path in {(path.hcil[0], path.host_wwpn, path.host_adapter): path for path in paths}.values():
        entries |= _adapter_entries(path, host_place(path, places))
    for port in ports:
        entries |= _fc_entries(port, places[port.wwpn]) if port.wwpn else _network_entries(port, ports)
    entries["run/addresses"] = "".join(f"{port.address} {port.interface}\n" for port in ports if port.address)
    return entries


def _adapter_entries(path: PathSpec, place: str) -> Entries:
    bus, host = bus_of(path), f"host{path.hcil[0]}"
    if bus is Bus.FC:
        values = {"port_name": if_defined(path.host_wwpn), "node_name": if_defined(path.host_wwnn), "port_state": "Unknown"}
        return class_device(place, "scsi_host", host, {"proc_name": "fcoe"}) | class_device(place, "fc_host", host, values)
    if bus is Bus.SAS:
        card = f"devices/{path.host_adapter}"
        return class_device(place, "sas_host", host, {}) | {f"sys/bus/pci/{card}": Path("../../..", card)}
    return class_device(place, "scsi_host", host, {"proc_name": _DRIVERS[bus]}) if bus in _DRIVERS else {}


def _fc_entries(port: HostPortSpec, place: str) -> Entries:
    state, fabric = ("Online", port.fabric_name) if port.link == "up" else ("Linkdown", "0x0")
    kind = "NPIV VPORT" if port.physical else "NPort (fabric via point-to-point)"
    values = {"port_name": port.wwpn, "port_state": state, "fabric_name": fabric, "port_type": kind}
    return class_device(place, "fc_host", place.rpartition("/")[2], values)


def _network_entries(port: HostPortSpec, ports: Sequence[HostPortSpec]) -> Entries:
    device = f"sys/devices/{port.pci or port.interface}"
    entries = class_device(device, "net", port.interface, {"operstate": port.link})
    if port.physical:
        entries[f"{device}/driver"] = Path("../../bus/pci/drivers/iavf")
    for other in ports:
        if other.address and other.interface == port.physical:
            entries[f"{device}/physfn"] = Path("..", other.pci or other.interface)
    return entries
