"""Discovery of the local IP addresses at which peers might reach this host.

This module calls getifaddrs(3) because a minimal host has no `ip` command.
"""

import ctypes
import os
import re
import socket
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import NamedTuple

_IFF_UP = 1
_ADDRESS_SPANS = {int(socket.AF_INET): (4, 4), int(socket.AF_INET6): (8, 16)}
"""Offset and length of the address in sockaddr_in and sockaddr_in6."""
_GUEST_BRIDGES = re.compile(r"(docker|podman|virbr|lxcbr|lxdbr|incusbr)\d+|br-[0-9a-f]{12}")
"""Names of bridges that only connect this host's own containers and virtual machines."""


class InterfaceAddress(NamedTuple):
    """One address of an interface."""

    ip: IPv4Address | IPv6Address
    interface: str


class _Ifaddrs(ctypes.Structure):
    """The leading fields of struct ifaddrs."""

    _fields_ = (("next", ctypes.c_void_p), ("name", ctypes.c_char_p), ("flags", ctypes.c_uint), ("address", ctypes.c_void_p))


def host_of(endpoint: str) -> str:
    """Return the HOST part of `tcp://HOST:PORT`."""
    return endpoint.removeprefix("tcp://").rpartition(":")[0]


def with_host(ip: IPv4Address | IPv6Address, endpoint: str) -> str:
    """Return `endpoint` with its host replaced by `ip`."""
    return f"tcp://{ip if ip.version == 4 else f'[{ip}]'}:{endpoint.rpartition(':')[2]}"


def listens_on(listen: str, ip: IPv4Address | IPv6Address) -> bool:
    """Return whether a socket bound to `listen` receives connections to the local address `ip`."""
    return host_of(listen) == "[::]" or (host_of(listen) in ("*", "0.0.0.0") and ip.version == 4) or with_host(ip, listen) == listen


def external_addresses(listen: str) -> list[InterfaceAddress]:
    """Return the distinct addresses at which other hosts might reach a socket bound to `listen`."""
    outward = (
        own for own in interface_addresses() if not (own.ip.is_loopback or own.ip.is_link_local or _GUEST_BRIDGES.fullmatch(own.interface))
    )
    return list({own.ip: own for own in outward if listens_on(listen, own.ip)}.values())


def interface_addresses(*, include_down: bool = False) -> Iterator[InterfaceAddress]:
    """Yield the addresses of the interfaces that are up, or of all interfaces with `include_down`. Yield nothing if getifaddrs fails."""
    libc, first = ctypes.CDLL(None), ctypes.c_void_p()
    if libc.getifaddrs(ctypes.byref(first)):
        return
    try:
        pointer = first.value
        while pointer:
            entry = _Ifaddrs.from_address(pointer)
            if (
                entry.address
                and (include_down or entry.flags & _IFF_UP)
                and (span := _ADDRESS_SPANS.get(ctypes.c_ushort.from_address(entry.address).value))
            ):
                yield InterfaceAddress(ip_address(ctypes.string_at(entry.address + span[0], span[1])), os.fsdecode(entry.name))
            pointer = entry.next
    finally:
        libc.freeifaddrs(first)
