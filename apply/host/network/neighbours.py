"""Lookups in the kernel's neighbour table, like `ip neighbour get` (RTM_GETNEIGH, since Linux 5.0). They send no packet."""

import socket
import struct
from ipaddress import ip_address

from apply.host.network.netlink import encode_attribute, query

_NEIGHBOUR = struct.Struct("=B3xiH2x")
"""struct ndmsg: the family, the interface and the state."""
_RTM_GETNEIGH, _NDA_DST = 30, 1
_NUD_INCOMPLETE, _NUD_REACHABLE, _NUD_FAILED = 0x01, 0x02, 0x20
_ANSWERS = {_NUD_REACHABLE: True, _NUD_INCOMPLETE: False, _NUD_FAILED: False}


def neighbour_answers(address: str, interface: str) -> bool | None:
    """Return whether the address answers on an interface, or None if its entry is missing, static or not confirmed recently."""
    peer = ip_address(address)
    try:
        body = _NEIGHBOUR.pack(socket.AF_INET if peer.version == 4 else socket.AF_INET6, socket.if_nametoindex(interface), 0)
        reply = query(socket.NETLINK_ROUTE, _RTM_GETNEIGH, body + encode_attribute(_NDA_DST, peer.packed))
    except OSError:
        return None
    return _ANSWERS.get(_NEIGHBOUR.unpack_from(reply)[2]) if reply else None
