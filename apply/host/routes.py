"""Route lookups in the kernel, like `ip route get` (RTM_GETROUTE, see rtnetlink(7)). They need no privilege and send no packet."""

import socket
import struct
from collections.abc import Callable
from ipaddress import ip_address

from apply.host.iscsi_sessions import Connection

_HEADER = struct.Struct("=IHHII")
"""struct nlmsghdr: length, type, flags, sequence number and port."""
_ROUTE = struct.Struct("=BBB9x")
"""struct rtmsg: the family, and the prefix lengths of the destination and the source."""
_ATTRIBUTE = struct.Struct("=HH")
"""struct rtattr: length and type."""
_INDEX = struct.Struct("=I")
_RTM_NEWROUTE, _RTM_GETROUTE = 24, 26
_NLM_F_REQUEST = 1
_RTA_DST, _RTA_SRC, _RTA_OIF, _RTA_IP_PROTO, _RTA_SPORT, _RTA_DPORT = 1, 2, 4, 27, 28, 29
_MAX_REPLY_BYTES = 8192

Routes = Callable[[Connection], str]
"""A function like `outgoing_interface`."""


def outgoing_interface(connection: Connection) -> str:
    """Return the network interface through which this machine sends the connection's packets, or "" if that is unknown."""
    try:
        request = _request(connection)
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as netlink:
            netlink.send(request)
            # The kernel queues its reply before `send` returns.
            return _interface(netlink.recv(_MAX_REPLY_BYTES, socket.MSG_DONTWAIT))
    except (OSError, ValueError):
        return ""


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
    body = _ROUTE.pack(socket.AF_INET if peer.version == 4 else socket.AF_INET6, peer.max_prefixlen, source.max_prefixlen)
    for kind, value in attributes.items():
        body += _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value.ljust(_aligned(len(value)), b"\0")
    return _HEADER.pack(_HEADER.size + len(body), _RTM_GETROUTE, _NLM_F_REQUEST, 1, 0) + body


def _interface(reply: bytes) -> str:
    if _HEADER.unpack_from(reply)[1] != _RTM_NEWROUTE:
        return ""
    offset = _HEADER.size + _ROUTE.size
    while offset < len(reply):
        length, kind = _ATTRIBUTE.unpack_from(reply, offset)
        if kind == _RTA_OIF:
            return socket.if_indextoname(_INDEX.unpack_from(reply, offset + _ATTRIBUTE.size)[0])
        offset += _aligned(length)
    return ""


def _aligned(length: int) -> int:
    return (length + 3) & ~3
