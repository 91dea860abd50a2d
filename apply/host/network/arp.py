"""The interfaces that answer ARP requests for an address.

By default, Linux answers for every local address on every interface. With two interfaces in one subnet, an array may therefore send the
traffic of both addresses to one of them.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path

from apply.host.kernel.files import read_or_empty

_OWN_ADDRESSES_ONLY = ("1", "2", "8")
"""The values of `arp_ignore` with which an interface does not answer for another interface's address."""

Sysctls = Callable[[str, str], str]
"""A function that returns an IPv4 setting, given the name of an interface or `all`, and that of the setting."""


def answering_interfaces(proc: Path, address: str) -> set[str]:
    """Return the interfaces in the subnet of a local IPv4 address that answer for it, even if it is not their own."""
    in_subnet = set()
    for line in read_or_empty(proc / "net/route").splitlines():
        with suppress(ValueError):  # the header, or an IPv6 address, for which only its own interface answers
            name, network, gateway, _flags, _references, _uses, _metric, mask, *_ = line.split()
            number = int.from_bytes(IPv4Address(address).packed, sys.byteorder)
            if int(mask, 16) and not int(gateway, 16) and number & int(mask, 16) == int(network, 16):
                in_subnet.add(name)
    return {name for name in in_subnet if answers_for_others(name, running_sysctls(proc))}


def running_sysctls(proc: Path) -> Sysctls:
    """Return the settings that the kernel has now."""
    return lambda scope, setting: read_or_empty(proc / "sys/net/ipv4/conf" / scope / setting)


def answers_for_others(name: str, sysctls: Sysctls) -> bool:
    """Return whether an interface with these settings answers for the addresses of other interfaces."""

    def effective(setting: str) -> str:
        return max(sysctls(scope, setting) for scope in ("all", name))

    # With `arp_filter`, only the interface of the route answers, and the caller knows that one.
    return effective("arp_ignore") not in _OWN_ADDRESSES_ONLY and effective("arp_filter") != "1"
