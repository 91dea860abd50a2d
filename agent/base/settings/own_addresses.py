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

from agent.base.settings.value_types import WILDCARDS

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


def ip_of(endpoint: str) -> IPv4Address | IPv6Address | None:
    """Return the endpoint's IP address without its zone, or None if it has a host name."""
    try:
        return ip_address(host_of(endpoint).strip("[]").partition("%")[0])
    except ValueError:
        return None


def is_wildcard(endpoint: str) -> bool:
    """Return whether the endpoint stands for all addresses of the host."""
    return host_of(endpoint) in WILDCARDS


def is_loopback(endpoint: str) -> bool:
    """Return whether the endpoint has a loopback address. Names are not looked up."""
    ip = ip_of(endpoint)
    return host_of(endpoint) == "localhost" if ip is None else ip.is_loopback


def is_local(endpoint: str) -> bool:
    """Return whether the endpoint has an address of this host. Names are not looked up."""
    ip = ip_of(endpoint)
    return is_loopback(endpoint) or any(own.ip == ip for own in interface_addresses())


def on_all_addresses(listen: str, *, ipv6: bool = True) -> str:
    """Return the wildcard endpoint with the port of `listen`. The IPv6 wildcard accepts IPv4 too."""
    return with_host(IPv6Address(0) if ipv6 else IPv4Address(0), listen)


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


def routed_address() -> IPv4Address | None:
    """Return the source address of the default IPv4 route, if there is one. No packet is sent."""
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect(("192.0.2.1", 9))
            ip = IPv4Address(probe.getsockname()[0])
    except OSError:
        return None
    # A route can exist before its interface has an address.
    return None if ip.is_loopback or ip.is_unspecified else ip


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
