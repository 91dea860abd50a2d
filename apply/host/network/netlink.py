"""Queries to the kernel that have a single reply (see netlink(7))."""

import socket
import struct

_HEADER = struct.Struct("=IHHII")
"""struct nlmsghdr: length, type, flags, sequence number and port."""
_ATTRIBUTE = struct.Struct("=HH")
"""struct nlattr: length and type."""
_NLM_F_REQUEST, _NLMSG_ERROR = 1, 2
_MAX_REPLY_BYTES = 8192


def query_attributes(protocol: int, message_type: int, body: bytes, fixed_bytes: int) -> dict[int, bytes]:
    """Return the attributes that follow the first `fixed_bytes` of the reply, or none if the reply is an error. Raises OSError."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as netlink:
        netlink.send(_HEADER.pack(_HEADER.size + len(body), message_type, _NLM_F_REQUEST, 1, 0) + body)
        # The kernel queues its reply before `send` returns.
        reply = netlink.recv(_MAX_REPLY_BYTES, socket.MSG_DONTWAIT)
    if _HEADER.unpack_from(reply)[1] == _NLMSG_ERROR:
        return {}
    attributes, offset = {}, _HEADER.size + fixed_bytes
    while offset < len(reply):
        length, kind = _ATTRIBUTE.unpack_from(reply, offset)
        attributes[kind] = reply[offset + _ATTRIBUTE.size : offset + length]
        offset += _aligned(length)
    return attributes


def encode_attribute(kind: int, value: bytes) -> bytes:
    """Return one attribute of a request."""
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value.ljust(_aligned(len(value)), b"\0")


def _aligned(length: int) -> int:
    return (length + 3) & ~3
