"""What a connection uses now: its route, its address, and the interfaces below them."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import net
from apply.host.kernel.iscsi import Connection
from apply.host.network.interfaces import InterfaceDetails, LocalAddress, interface_details, local_addresses
from apply.host.network.routes import Route, find_route
from apply.host.udev_database import UdevRecord, interface_record

HARDWARE, BOND, BRIDGE, VLAN, OPEN_VSWITCH = "hardware", "bond", "bridge", "vlan", "openvswitch"
ETHERNET_MTU = 1500
_GUEST_PORTS = frozenset({"tun", "veth"})

IpAddress = IPv4Address | IPv6Address


class Netlink(NamedTuple):
    """The questions to the kernel that sysfs cannot answer. Each raises OSError."""

    addresses: Callable[[], Iterable[LocalAddress]] = local_addresses
    details: Callable[[str], InterfaceDetails] = interface_details
    route: Callable[[Connection], Route | None] = find_route


@dataclass(frozen=True)
class Link:
    """A network interface as it runs."""

    name: str
    kind: str = HARDWARE
    mtu: int = ETHERNET_MTU
    lowers: tuple[str, ...] = ()
    """The members of a bond, the parent of a VLAN, or the uplinks of a bridge. The ports of guests are left out."""
    master: str = ""
    details: InterfaceDetails = field(default_factory=InterfaceDetails)
    driver: str = ""
    udev: UdevRecord = field(default_factory=UdevRecord)

    @property
    def initial_mtu(self) -> int:
        """The MTU that the driver gives to hardware. A hypervisor can set that of virtio, which is then also its maximum."""
        is_preset = not self.details.is_ethernet or (self.driver == "virtio_net" and self.mtu == self.details.max_mtu)
        return self.mtu if is_preset else ETHERNET_MTU


@dataclass(frozen=True)
class Flow:
    """The way of a connection's packets."""

    peer: IpAddress
    source: LocalAddress
    route: Route | None
    """None if the host has no route to the peer now."""
    is_bound: bool = False
    """Whether the socket may use only the route's interface."""

    @property
    def is_direct(self) -> bool:
        """Whether the route is the one that the kernel adds together with the address."""
        return self.route == Route(self.source.interface) and self.peer in self.source.address.network

    @property
    def interfaces(self) -> list[str]:
        """The interface that has the address, and the one that sends if it is another."""
        sending = [self.route.interface] if self.route is not None and self.route.interface != "lo" else []
        return list(dict.fromkeys([self.source.interface, *sending]))


def read_flows(connections: Iterable[Connection], netlink: Netlink) -> dict[Connection, Flow]:
    """Return the flow of each connection. One whose address no interface has, such as that of an offload adapter, is left out."""
    addresses = list(netlink.addresses())
    flows = {}
    for connection in connections:
        holders = [local for local in addresses if str(local.address.ip) == connection.source]
        if holders:
            route = netlink.route(connection)
            source = next((local for local in holders if route is not None and local.interface == route.interface), holders[0])
            flows[connection] = Flow(ip_address(connection.peer), source, route, is_bound=bool(connection.device))
    return flows


def read_links(root: Path, names: Iterable[str], netlink: Netlink) -> dict[str, Link]:
    """Return these interfaces and all below them."""
    links: dict[str, Link] = {}
    pending = list(names)
    while pending:
        name = pending.pop()
        if name not in links:
            links[name] = _read_link(root, name, netlink)
            pending += links[name].lowers
    return links


def stack_of(name: str, links: Mapping[str, Link]) -> Iterator[Link]:
    """Yield an interface, and then those below it."""
    yield links[name]
    for lower in links[name].lowers:
        yield from stack_of(lower, links)


def _read_link(root: Path, name: str, netlink: Netlink) -> Link:
    sysfs, details = root / "sys", netlink.details(name)
    is_hardware = net.has_hardware(sysfs, name) or not details.kind
    lowers = [] if is_hardware else net.lower_interfaces(sysfs, name)
    if details.kind == BRIDGE:
        lowers = [port for port in lowers if _is_uplink(sysfs, port, netlink)]
    return Link(
        name=name,
        kind=HARDWARE if is_hardware else details.kind,
        mtu=net.mtu(sysfs, name),
        lowers=tuple(lowers),
        master=net.master_of(sysfs, name),
        details=details,
        driver=net.driver_of(sysfs, name),
        udev=interface_record(net.index_of(sysfs, name), root),
    )


def _is_uplink(sysfs: Path, port: str, netlink: Netlink) -> bool:
    return net.has_hardware(sysfs, port) or netlink.details(port).kind not in _GUEST_PORTS
