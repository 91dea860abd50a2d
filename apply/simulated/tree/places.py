"""The positions of the simulated host's adapters, remote ports, sessions and disks in its device tree."""

from collections.abc import Callable, Mapping, Sequence

from apply.simulated.attachment import PCI_ADDRESS, Bus, bus_of
from apply.simulated.lun_file import HostPortSpec, PathSpec

HostPlaces = Mapping[str, str]
"""The directory of the SCSI host of each Fibre Channel `[[host_port]]`, by WWPN."""


def host_port_places(ports: Sequence[HostPortSpec], host_of: Callable[[str], int]) -> HostPlaces:
    """Return the places of these ports. `host_of` returns the number of the SCSI host with a WWPN."""
    by_wwpn = {port.wwpn: port for port in ports if port.wwpn}
    places = {}
    for wwpn, port in by_wwpn.items():
        parent = port.pci or "platform"
        if physical := by_wwpn.get(port.physical):
            number = host_of(physical.wwpn)
            parent = f"{physical.pci or 'platform'}/host{number}/vport-{number}:0-{host_of(wwpn)}"
        places[wwpn] = f"sys/devices/{parent}/host{host_of(wwpn)}"
    return places


def host_place(path: PathSpec, ports: HostPlaces) -> str:
    """Return the directory of a path's SCSI host."""
    if path.host_wwpn in ports:
        return ports[path.host_wwpn]
    parent = path.host_adapter if PCI_ADDRESS.fullmatch(path.host_adapter) else "platform"
    if bus_of(path) is Bus.SATA:
        parent += "/ata1"
    return f"sys/devices/{parent}/host{path.hcil[0]}"


def endpoint_place(path: PathSpec, ports: HostPlaces) -> str:
    """Return the directory of a path's remote port, session or SAS end device, or else that of its SCSI host."""
    bus, (host, channel, target, _) = bus_of(path), path.hcil
    if bus is Bus.UNKNOWN:
        # A position in sysfs would become the path's identity, which would then change when the host begins to show its disks.
        return f"unattached/{path.dev}"
    parent = host_place(path, ports)
    if bus is Bus.FC:
        return f"{parent}/rport-{host}:{channel}-{target}"
    if bus is Bus.ISCSI:
        return f"{parent}/session{host + 1}"
    return f"{parent}/port-{host}:{target}/end_device-{host}:{target}" if bus is Bus.SAS else parent


def device_place(path: PathSpec, ports: HostPlaces) -> str:
    """Return the directory of a path's SCSI device."""
    host, channel, target, lun = path.hcil
    return f"{endpoint_place(path, ports)}/target{host}:{channel}:{target}/{host}:{channel}:{target}:{lun}"
