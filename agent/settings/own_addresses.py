"""The addresses of this host at which peers might reach it, by getifaddrs(3): a bare host has no `ip`."""

import ctypes
import os
import re
import socket
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import NamedTuple

_IFF_UP = 1
_BYTES = {int(socket.AF_INET): (4, 4), int(socket.AF_INET6): (8, 16)}
"""Offset and length of the address in sockaddr_in and sockaddr_in6."""
_FOR_GUESTS = re.compile(r"(docker|podman|virbr|lxcbr|lxdbr|incusbr)\d+|br-[0-9a-f]{12}")
"""Bridges that lead to this host's own containers and machines alone."""


class Address(NamedTuple):
    """One address of an interface."""

    ip: IPv4Address | IPv6Address
    interface: str


class _Entry(ctypes.Structure):
    """The beginning of struct ifaddrs."""

    _fields_ = (("next", ctypes.c_void_p), ("name", ctypes.c_char_p), ("flags", ctypes.c_uint), ("address", ctypes.c_void_p))


def host_of(endpoint: str) -> str:
    """HOST of `tcp://HOST:PORT`."""
    return endpoint.removeprefix("tcp://").rpartition(":")[0]


def at(ip: IPv4Address | IPv6Address, endpoint: str) -> str:
    """The endpoint with this address in place of its host."""
    return f"tcp://{ip if ip.version == 4 else f'[{ip}]'}:{endpoint.rpartition(':')[2]}"


def accepts(listen: str, ip: IPv4Address | IPv6Address) -> bool:
    """Whether who listens there gets what is sent to this address of the host."""
    return host_of(listen) == "[::]" or (host_of(listen) in ("*", "0.0.0.0") and ip.version == 4) or at(ip, listen) == listen


def reachable(listen: str) -> list[Address]:
    """Where other hosts might reach who listens there, each address once."""
    outward = (each for each in present() if not (each.ip.is_loopback or each.ip.is_link_local or _FOR_GUESTS.fullmatch(each.interface)))
    return list({each.ip: each for each in outward if accepts(listen, each.ip)}.values())


def present(*, down_too: bool = False) -> Iterator[Address]:
    """All addresses of interfaces that are up, or of all; none if the kernel does not tell them."""
    libc, first = ctypes.CDLL(None), ctypes.c_void_p()
    if libc.getifaddrs(ctypes.byref(first)):
        return
    try:
        place = first.value
        while place:
            entry = _Entry.from_address(place)
            if (
                entry.address
                and (down_too or entry.flags & _IFF_UP)
                and (part := _BYTES.get(ctypes.c_ushort.from_address(entry.address).value))
            ):
                yield Address(ip_address(ctypes.string_at(entry.address + part[0], part[1])), os.fsdecode(entry.name))
            place = entry.next
    finally:
        libc.freeifaddrs(first)
