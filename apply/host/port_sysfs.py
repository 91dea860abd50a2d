"""Facts about this host's storage ports and the ALUA port groups of its paths, read from sysfs.

Nothing here sends a command to a device: the kernel caches all of these attributes.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from apply.host.adapters import LocalDisk, card_of, device_location, link_name, local_disk, pci_function, sas_adapter_name
from apply.host.kernel.files import read_or_empty
from apply.host.kernel.iscsi import SOFTWARE_DRIVER, session_details
from apply.host.network.arp import answering_interfaces
from apply.host.network.routes import Routes, no_routes
from apply.host.path_facts import NvmeAddress, nvme_address
from apply.host.vpd_page83 import port_group

_VPORT_PARENT = re.compile(r"/(host[0-9]+)/vport-")
_PARAVIRTUAL_FC_DRIVERS = ("ibmvfc", "storvsc_host")
_WWN = re.compile(r"0x[0-9a-f]{1,16}")
_NO_FABRIC = ("0" * 16, "f" * 16)
"""The fabric names that drivers report for a port that is not connected to a switch."""
_FC_LINK = {"Online": "up", "Linkdown": "down", "Offline": "down", "Error": "down", "Bypassed": "down"}
"""lpfc reports `Error` for a failed adapter, and `Bypassed` for a link without a completed login."""
_NETWORK_LINK = {"up": "up", "down": "down", "lowerlayerdown": "down"}
_IFF_UP = 1
MAX_INTERFACE_DEPTH = 8
"""How many layers of VLANs, bridges and bonds are followed. The kernel has the same limit."""

Addresses = Callable[[], Iterable[tuple[str, str]]]
"""A function that lists the host's IP addresses, each with its interface."""


class FcHost(NamedTuple):
    """A Fibre Channel port. `name` is its SCSI host, such as `host3`."""

    name: str
    wwpn: str
    adapter: str
    carrier: str | None
    """The WWPN of the physical port below a virtual port. Empty if the host cannot see that port, and None for a physical port."""


class SasHost(NamedTuple):
    """A SAS adapter: its name in path identities, its PCI function and its card."""

    name: str
    function: str
    adapter: str


class Interface(NamedTuple):
    """A network interface, the physical interfaces that it consists of, and their card if they share one."""

    name: str
    nics: tuple[str, ...]
    adapter: str
    carrier: str | None
    """The interface of the physical function below SR-IOV virtual functions. Empty unless exactly one is known, and None without SR-IOV."""


class PortSysfs:
    """The ports of the host whose sysfs is mounted at `root`."""

    def __init__(self, root: Path, addresses: Addresses, routes: Routes = no_routes) -> None:
        self._root = root
        self._classes = root / "class"
        self.addresses = addresses
        self.routes = routes

    def fc_hosts(self) -> list[FcHost]:
        """Return all Fibre Channel ports, with or without a link."""
        hosts = ((host, wwn_digits(read_or_empty(host / "port_name"))) for host in _entries(self._classes / "fc_host"))
        return [FcHost(host.name, wwpn, card_of(self._root, host), self._fc_carrier(host)) for host, wwpn in hosts if wwpn]

    def sas_hosts(self) -> list[SasHost]:
        """Return all SAS adapters, with or without disks."""
        root, hosts = self._root, _entries(self._classes / "sas_host")
        return [SasHost(sas_adapter_name(root, host), pci_function(root, host), card_of(root, host)) for host in hosts]

    def local_disk(self, dev: str) -> LocalDisk | None:
        """Return how a path device is attached, or None unless it is proven to be local."""
        return local_disk(self._root, dev) if dev.isalnum() else None

    def fc_link(self, host: str) -> str:
        """Return `up`, `down`, or an empty string for any other state."""
        return _FC_LINK.get(read_or_empty(self._classes / "fc_host" / host / "port_state"), "")

    def fabric_name(self, host: str) -> str:
        """Return the name of the port's fabric, or an empty string. Without a switch, old drivers report the adapter's own name."""
        name, *own = (
            wwn_digits(read_or_empty(self._classes / "fc_host" / host / file)) for file in ("fabric_name", "node_name", "port_name")
        )
        return "" if name in (*_NO_FABRIC, *own) else name

    def interface(self, name: str, routed: Iterable[str] = ()) -> Interface:
        """Return a network interface. An address label such as `eth0:1` stands for its interface.

        The result also covers the `routed` interfaces, through which the traffic of its address really passes.
        """
        name = name.partition(":")[0]
        members = [set(self._physical(interface, MAX_INTERFACE_DEPTH)) for interface in {name, *routed}]
        nics = sorted(set[str]().union(*members))
        if nics and not all(members):  # some of the hardware is hidden, for example by Open vSwitch
            return Interface(name, tuple(nics), "", "")
        cards = {card_of(self._root, self._classes / "net" / nic / "device") for nic in nics}
        carriers = {self._nic_carrier(nic) for nic in nics} or {None}
        return Interface(name, tuple(nics), cards.pop() if len(cards) == 1 else "", carriers.pop() if len(carriers) == 1 else "")

    def interface_link(self, name: str) -> str:
        """Return `up`, `down`, or an empty string for any other state."""
        return _NETWORK_LINK.get(read_or_empty(self._classes / "net" / name / "operstate"), "")

    def is_disabled(self, name: str) -> bool:
        """Return whether an interface is administratively down."""
        flags = read_or_empty(self._classes / "net" / name / "flags")
        return flags.startswith("0x") and not int(flags, 16) & _IFF_UP

    def down_uplink(self, name: str, depth: int = MAX_INTERFACE_DEPTH) -> str:
        """Return the interface that cuts `name` off from the network, or an empty string if one of its uplinks may work.

        A bridge keeps its link for as long as a guest is attached, and a bond does not show that its members are disabled.
        """
        if self.is_disabled(name):
            return name
        uplinks = [lower for lower in self._lower(name) if any(self._physical(lower, depth))]
        down = [self.down_uplink(uplink, depth - 1) for uplink in uplinks] if depth else []
        if down and all(down):
            return max(down, key=self.is_disabled)
        return name if self.interface_link(name) == "down" else ""

    def vrf_of(self, name: str) -> str:
        """Return the VRF whose routing table an interface uses, or an empty string."""
        master = self._classes / "net" / name / "master"
        return link_name(master) if "DEVTYPE=vrf" in read_or_empty(master / "uevent").split() else ""

    def iscsi_addresses(self) -> set[str]:
        """Return the local addresses of the connected iSCSI sessions."""
        return {read_or_empty(host / "ipaddress") for host in _entries(self._classes / "iscsi_host")} - {""}

    def routed_interfaces(self) -> dict[str, set[str]]:
        """Return the interfaces through which the software iSCSI sessions leave the host, by source address."""
        interfaces: dict[str, set[str]] = {}
        for session in session_details(self._root, with_disks=False):
            if session.driver != SOFTWARE_DRIVER or session.connection is None:
                continue
            if (name := self.routes(session.connection)) not in ("", "lo"):
                interfaces.setdefault(session.connection.source, set()).add(name)
        return interfaces

    def answering_interfaces(self, address: str) -> set[str]:
        """Return the further interfaces at which traffic for a local address may arrive."""
        return answering_interfaces(self._root.with_name("proc"), address)

    def nvme_sources(self) -> Iterator[tuple[NvmeAddress, str]]:
        """Yield each NVMe connection that was made without a host address, with the address that the kernel chose, if it is known."""
        for controller in _entries(self._classes / "nvme"):
            text = read_or_empty(controller / "address")
            address = nvme_address(read_or_empty(controller / "transport"), text)
            if address.transport == "tcp" and not address.host_traddr:
                yield address, text.partition("src_addr=")[2].partition(",")[0]

    def port_group(self, dev: str) -> int | None:
        """Return the ALUA target port group of a path device, or None if it reports none."""
        try:
            with open(f"{self._root}/block/{dev}/device/vpd_pg83", "rb", buffering=0) as page:  # noqa: PTH123 (once for every path)
                return port_group(page.read())
        except (OSError, ValueError):
            return None

    def _physical(self, name: str, depth: int) -> Iterator[str]:
        """Yield the interfaces with hardware at or below `name`. The interfaces of guests on a bridge have none."""
        if os.path.lexists(self._classes / "net" / name / "device"):
            yield name
        elif depth:
            for lower in self._lower(name):
                yield from self._physical(lower, depth - 1)

    def _lower(self, name: str) -> list[str]:
        """Return the interfaces directly below a VLAN, bridge or bond."""
        entries = _entries(self._classes / "net" / name)
        return [entry.name.removeprefix("lower_") for entry in entries if entry.name.startswith("lower_")]

    def _fc_carrier(self, host: Path) -> str | None:
        """Return the value of `FcHost.carrier`."""
        if parent := _VPORT_PARENT.search(device_location(self._root, host)):
            return wwn_digits(read_or_empty(host.with_name(parent[1]) / "port_name"))
        driver = read_or_empty(self._classes / "scsi_host" / host.name / "proc_name")
        is_virtual = driver in _PARAVIRTUAL_FC_DRIVERS or read_or_empty(host / "port_type") == "NPIV VPORT"
        return "" if is_virtual else None

    def _nic_carrier(self, nic: str) -> str | None:
        """Return the value of `Interface.carrier` for one interface with hardware."""
        device = self._classes / "net" / nic / "device"
        if os.path.lexists(device / "physfn"):
            interfaces = _entries(device / "physfn" / "net")
            return interfaces[0].name if len(interfaces) == 1 else ""
        # In a virtual machine, only the name of a driver such as iavf or ixgbevf reveals a virtual function.
        return "" if link_name(device / "driver").endswith("vf") else None


def remote_port_states(sysfs: Path) -> dict[tuple[str, str], str]:
    """Return the state of each remote Fibre Channel port, by SCSI host and WWPN. A port that has left the fabric keeps its entry."""
    states: dict[tuple[str, str], str] = {}
    for port in _entries(sysfs / "class" / "fc_remote_ports"):
        key = (port.name.partition(":")[0].replace("rport-", "host"), wwn_digits(read_or_empty(port / "port_name")))
        if key[1] and states.get(key) != "Online":  # a port that has returned may have a second entry
            states[key] = read_or_empty(port / "port_state")
    return states


def wwn_digits(text: str) -> str:
    """Return the 16 digits of a WWN in the kernel's notation, or an empty string for any other text."""
    return text[2:].lower().zfill(16) if _WWN.fullmatch(text.lower()) else ""


def _entries(directory: Path) -> list[Path]:
    try:
        return sorted(directory.iterdir())
    except OSError:
        return []
