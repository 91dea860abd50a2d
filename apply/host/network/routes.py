"""Route lookups in the kernel, like `ip route get` (RTM_GETROUTE, see rtnetlink(7)). They need no privilege and send no packet."""

import socket
import struct
from collections.abc import Callable
from ipaddress import ip_address
from typing import NamedTuple

from apply.host.kernel.iscsi import Connection
from apply.host.network.netlink import encode_attribute, query_attributes

_ROUTE = struct.Struct("=BBB5xI")
"""struct rtmsg: the family, the prefix lengths of the destination and the source, and the flags."""
_INDEX = struct.Struct("=I")
_RTM_GETROUTE = 26
_RTA_DST, _RTA_SRC, _RTA_OIF, _RTA_IP_PROTO, _RTA_SPORT, _RTA_DPORT = 1, 2, 4, 27, 28, 29
_RTA_GATEWAY, _RTA_TABLE, _RTA_VIA = 5, 15, 18
_RTM_F_LOOKUP_TABLE = 0x1000
MAIN_TABLE = "254"
_LOCAL_TABLE = "255"

Routes = Callable[[Connection], str]
"""A function like `outgoing_interface`."""


class Route(NamedTuple):
    """The interface of a route, its router unless the destination is a neighbour, and its table."""

    interface: str
    gateway: str = ""
    table: str = MAIN_TABLE


def find_route(connection: Connection) -> Route | None:
    """Return the route of the connection's packets, or None if there is none. Raises OSError or ValueError if that is unknown."""
    attributes = query_attributes(socket.NETLINK_ROUTE, _RTM_GETROUTE, _request(connection), _ROUTE.size)
    if _RTA_OIF not in attributes:
        return None
    gateway = attributes.get(_RTA_GATEWAY) or attributes.get(_RTA_VIA, b"")[2:]  # the latter begins with its address family
    interface = socket.if_indextoname(_INDEX.unpack(attributes[_RTA_OIF])[0])
    table = str(_INDEX.unpack(attributes[_RTA_TABLE])[0])
    # Until a routing rule is added, the kernel keeps the local and the main table as one.
    return Route(interface, str(ip_address(gateway)) if gateway else "", MAIN_TABLE if table in (_LOCAL_TABLE, "0") else table)


def outgoing_interface(connection: Connection) -> str:
    """Return the network interface through which this machine sends the connection's packets, or "" if that is unknown."""
    try:
        route = find_route(connection)
    except (OSError, ValueError):
        return ""
    return route.interface if route is not None else ""


def no_routes(_connection: Connection) -> str:
    """Return no interface. A simulated host uses this, because the routes of the real machine say nothing about it."""
    return ""


def _request(connection: Connection) -> bytes:
    peer, source = ip_address(connection.peer), ip_address(connection.source)
    attributes = {
        _RTA_DST: peer.packed,
        _RTA_SRC: source.packed,
        # Routing rules and multipath routes can depend on the ports.
        _RTA_IP_PROTO: bytes([socket.IPPROTO_TCP]),
        _RTA_SPORT: connection.local_port.to_bytes(2, "big"),
        _RTA_DPORT: connection.peer_port.to_bytes(2, "big"),
    }
    if connection.device:
        attributes[_RTA_OIF] = _INDEX.pack(socket.if_nametoindex(connection.device))
    family, flags = (socket.AF_INET, _RTM_F_LOOKUP_TABLE) if peer.version == 4 else (socket.AF_INET6, 0)
    body = _ROUTE.pack(family, peer.max_prefixlen, source.max_prefixlen, flags)
    return body + b"".join(encode_attribute(kind, value) for kind, value in attributes.items())
