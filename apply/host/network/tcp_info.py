"""The kernel's figures for TCP connections, like `ss -ti` (see sock_diag(7)). The queries need no privilege and send no packet."""

import socket
import struct
from ipaddress import ip_address
from typing import NamedTuple

from apply.host.kernel.iscsi import Connection
from apply.host.network.netlink import dump, query_attributes

IP_HEADER_BYTES = {4: 20, 6: 40}
_TCP_HEADER_BYTES, _TIMESTAMP_BYTES = 20, 12
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _INET_DIAG_INFO = 4, 20, 2
_ESTABLISHED, _SYN_SENT, _OPTION_TIMESTAMPS, _NO_COOKIE = 1, 2, 1, -1
_REQUEST = struct.Struct("=BBBxIHH16s16sIq")
"""struct inet_diag_req_v2: family, protocol, extensions, states, both ports, both addresses, interface and cookie."""
_REPLY_BYTES = 72
"""The size of struct inet_diag_msg."""
_ENDS = struct.Struct("!6xH16s16s")
"""The start of struct inet_diag_msg: the port of the peer, and both addresses."""
_INFO = struct.Struct("=B4xB10xI80xI32xI")
"""The start of struct tcp_info: state, options, snd_mss, total_retrans and segs_out."""


class TcpInfo(NamedTuple):
    """The size of the IP packet that carries a full segment, and the segments since the connection was established."""

    packet_bytes: int
    retransmitted: int
    sent: int


def tcp_info(connection: Connection) -> TcpInfo | None:
    """Return the figures of an established connection of this machine, or None if the kernel does not report them."""
    source, peer = ip_address(connection.source), ip_address(connection.peer)
    family = socket.AF_INET if peer.version == 4 else socket.AF_INET6
    ends = (socket.htons(connection.local_port), socket.htons(connection.peer_port), source.packed, peer.packed)
    try:
        device = socket.if_nametoindex(connection.device) if connection.device else 0
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << (_INET_DIAG_INFO - 1), 1 << _ESTABLISHED, *ends, device, _NO_COOKIE)
        info = query_attributes(_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, request, _REPLY_BYTES).get(_INET_DIAG_INFO, b"")
    except OSError:
        return None
    if len(info) < _INFO.size:
        return None
    state, options, segment_bytes, retransmitted, sent = _INFO.unpack_from(info)
    if state != _ESTABLISHED:
        return None
    headers = IP_HEADER_BYTES[peer.version] + _TCP_HEADER_BYTES + (_TIMESTAMP_BYTES if options & _OPTION_TIMESTAMPS else 0)
    return TcpInfo(segment_bytes + headers, retransmitted, sent)


def connecting_sockets() -> set[tuple[str, str, int]] | None:
    """Return the source, the peer and the peer's port of each socket in the state SYN_SENT, or None if the kernel does not list them."""
    sockets = set()
    try:
        for family, size in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
            request = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, 1 << _SYN_SENT, 0, 0, b"", b"", 0, _NO_COOKIE)
            for port, source, peer in map(_ENDS.unpack_from, dump(_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, request)):
                sockets.add((str(ip_address(source[:size])), str(ip_address(peer[:size])), port))
    except OSError:
        return None
    return sockets
