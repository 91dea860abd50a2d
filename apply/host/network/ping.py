"""Unfragmented pings to the peer of an iSCSI session. This is the only use of CAP_NET_RAW."""

import asyncio
import contextlib
import os
import socket
import struct
from collections.abc import AsyncGenerator
from ipaddress import ip_address
from typing import NamedTuple

from apply.host.network.tcp_info import IP_HEADER_BYTES

ROUND_SECONDS = 0.7
"""How long a round waits for its replies. A later reply to the large ping still counts in the next round."""
_ECHO = struct.Struct("!BxH2sH")
"""The header of an echo message: type, checksum, identifier and sequence number."""
_TOKEN_BYTES = 16
_MAX_PACKET_BYTES = 65535
_PMTUDISC_DO = 2


class _Protocol(NamedTuple):
    family: int
    icmp: int
    mtu_discover: tuple[int, int]
    """The level and the number of the socket option IP_MTU_DISCOVER or IPV6_MTU_DISCOVER."""
    request: int
    reply: int


_PROTOCOLS = {
    4: _Protocol(socket.AF_INET, socket.IPPROTO_ICMP, (socket.IPPROTO_IP, 10), request=8, reply=0),
    6: _Protocol(socket.AF_INET6, socket.IPPROTO_ICMPV6, (socket.IPPROTO_IPV6, 23), request=128, reply=129),
}


class PingTarget(NamedTuple):
    """The addresses of a session, the device that it is bound to, if any, and the size of its largest IP packets."""

    source: str
    peer: str
    device: str
    packet_bytes: int


class Round(NamedTuple):
    """Which pings of one round were answered."""

    small: bool = False
    large: bool = False


async def ping_rounds(target: PingTarget, rounds: int) -> AsyncGenerator[Round, None]:
    """Send one full-size and one small ping for each round that the caller takes. Raises OSError."""
    version = ip_address(target.peer).version
    protocol = _PROTOCOLS[version]
    # A raw socket also receives the replies to other pings, so the payloads are random.
    large = os.urandom(target.packet_bytes - IP_HEADER_BYTES[version] - _ECHO.size)
    with socket.socket(protocol.family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol.icmp) as icmp:
        icmp.setsockopt(*protocol.mtu_discover, _PMTUDISC_DO)
        if target.device:
            icmp.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, os.fsencode(target.device))
        icmp.bind((target.source, 0))
        icmp.connect((target.peer, 0))
        for number in range(rounds):
            small = os.urandom(_TOKEN_BYTES)
            # The large ping goes first. Otherwise a peer that limits its rate of replies would seem to lose large packets.
            icmp.send(_echo_request(protocol, 2 * number, large))
            icmp.send(_echo_request(protocol, 2 * number + 1, small))
            yield await _await_replies(icmp, protocol, small, large)


async def _await_replies(icmp: socket.socket, protocol: _Protocol, small: bytes, large: bytes) -> Round:
    answered = Round()
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(ROUND_SECONDS):
            while not answered.large:
                message = await asyncio.get_running_loop().sock_recv(icmp, _MAX_PACKET_BYTES)
                if protocol.family == socket.AF_INET:
                    message = message[4 * (message[0] & 0x0F) :]  # only IPv4 delivers its header
                if message.startswith(bytes([protocol.reply])):
                    payload = message[_ECHO.size :]
                    answered = Round(answered.small or payload == small, payload == large)
                await asyncio.sleep(0)  # `sock_recv` does not yield while packets keep arriving
    return answered


def _echo_request(protocol: _Protocol, sequence: int, payload: bytes) -> bytes:
    """Return the message with the checksum of RFC 1071. For IPv6, the kernel replaces the checksum."""
    identifier = payload[:2]
    words = _ECHO.pack(protocol.request, 0, identifier, sequence) + payload + bytes(len(payload) % 2)
    # The one's complement sum of 16-bit words equals the whole number modulo 0xFFFF.
    checksum = -int.from_bytes(words, "big") % 0xFFFF
    return _ECHO.pack(protocol.request, checksum, identifier, sequence) + payload
