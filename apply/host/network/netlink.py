"""Queries to the kernel (see netlink(7))."""

import socket
import struct
from collections.abc import Iterator

_HEADER = struct.Struct("=IHHII")
"""struct nlmsghdr: length, type, flags, sequence number and port."""
_ATTRIBUTE = struct.Struct("=HH")
"""struct nlattr: length and type."""
_NLM_F_REQUEST, _NLM_F_DUMP, _NLMSG_ERROR, _NLMSG_DONE = 1, 0x300, 2, 3
_NLA_TYPE_MASK = 0x3FFF
_MAX_REPLY_BYTES = 8192
_MAX_DUMP_PARTS = 64


def query(protocol: int, message_type: int, body: bytes) -> bytes:
    """Return the body of the only reply, which is empty if the reply is an error. Raises OSError."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as netlink:
        netlink.send(_HEADER.pack(_HEADER.size + len(body), message_type, _NLM_F_REQUEST, 1, 0) + body)
        # The kernel queues its reply before `send` returns.
        reply = netlink.recv(_MAX_REPLY_BYTES, socket.MSG_DONTWAIT)
    return b"" if _HEADER.unpack_from(reply)[1] == _NLMSG_ERROR else reply[_HEADER.size :]


def dump(protocol: int, message_type: int, body: bytes) -> Iterator[bytes]:
    """Yield the body of each reply to a request for a list. Raises OSError, also if the list is too long."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as netlink:
        netlink.send(_HEADER.pack(_HEADER.size + len(body), message_type, _NLM_F_REQUEST | _NLM_F_DUMP, 1, 0) + body)
        for _ in range(_MAX_DUMP_PARTS):
            part, offset = netlink.recv(_MAX_REPLY_BYTES, socket.MSG_DONTWAIT), 0  # each `recv` queues the next part
            while offset < len(part):
                length, kind, *_ = _HEADER.unpack_from(part, offset)
                reply = part[offset + _HEADER.size : offset + length]
                if kind == _NLMSG_ERROR or (kind == _NLMSG_DONE and any(reply[:4])):  # the end has an error number too
                    raise OSError("the kernel has rejected the request")
                if kind == _NLMSG_DONE:
                    return
                yield reply
                offset += _aligned(length)
    raise OSError("the kernel's list is too long")


def query_attributes(protocol: int, message_type: int, body: bytes, fixed_bytes: int) -> dict[int, bytes]:
    """Return the attributes that follow the first `fixed_bytes` of the reply, or none if the reply is an error. Raises OSError."""
    return dict(decode_attributes(query(protocol, message_type, body)[fixed_bytes:]))


def decode_attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the type and the value of each attribute."""
    offset = 0
    while offset < len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, offset)
        yield kind & _NLA_TYPE_MASK, data[offset + _ATTRIBUTE.size : offset + length]
        offset += _aligned(length)


def encode_attribute(kind: int, value: bytes) -> bytes:
    """Return one attribute of a request."""
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), kind) + value.ljust(_aligned(len(value)), b"\0")


def _aligned(length: int) -> int:
    return (length + 3) & ~3
