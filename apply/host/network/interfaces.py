"""The addresses and the details of network interfaces that sysfs does not show (RTM_GETADDR and RTM_GETLINK, see rtnetlink(7))."""

import socket
import struct
import sys
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface
from typing import NamedTuple

from apply.host.network.netlink import decode_attributes, dump, encode_attribute, query

_ADDRESS = struct.Struct("=BBBxI")
"""struct ifaddrmsg: the family, the prefix length, the flags and the index of the interface."""
_TIMES = struct.Struct("=8xI4x")
"""struct ifa_cacheinfo: the creation, in hundredths of a second since the boot."""
_LINK = struct.Struct("=2xH12x")
"""struct ifinfomsg: the link layer."""
_ARPHRD_ETHER = 1
_RTM_GETLINK, _RTM_GETADDR = 18, 22
_IFA_ADDRESS, _IFA_LOCAL, _IFA_CACHEINFO, _IFA_F_PERMANENT = 1, 2, 6, 0x80
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_LINKINFO, _IFLA_MAX_MTU, _IFLA_PROP_LIST, _IFLA_PERM_ADDRESS = 1, 3, 18, 51, 52, 54
_IFLA_INFO_KIND, _IFLA_INFO_DATA = 1, 2
_IFLA_VLAN_ID, _IFLA_BOND_MODE, _IFLA_BR_STP_STATE, _IFLA_BR_VLAN_FILTERING = 1, 1, 5, 7

IpInterface = IPv4Interface | IPv6Interface


class LocalAddress(NamedTuple):
    """An address of this host, with its prefix."""

    address: IpInterface
    interface: str
    is_leased: bool = False
    """Whether the address expires, as one from DHCP or from a router does."""
    created: float | None = None
    """In seconds since the boot. The kernel's counter wraps after 497 days."""


class InterfaceDetails(NamedTuple):
    """The details of an interface. `kind` is the type that `ip link add` takes, and empty for hardware."""

    kind: str = ""
    macs: tuple[str, ...] = ()
    """The current and the permanent hardware address."""
    other_names: tuple[str, ...] = ()
    is_ethernet: bool = True
    max_mtu: int = 0
    vlan_id: int = 0
    bond_mode: int = 0
    has_stp: bool = False
    filters_vlans: bool = False


def local_addresses() -> list[LocalAddress]:
    """Return all addresses of this network namespace. Raises OSError."""
    addresses = []
    for reply in dump(socket.NETLINK_ROUTE, _RTM_GETADDR, _ADDRESS.pack(socket.AF_UNSPEC, 0, 0, 0)):
        family, prefix, flags, index = _ADDRESS.unpack_from(reply)
        attributes = dict(decode_attributes(reply[_ADDRESS.size :]))
        if family not in (socket.AF_INET, socket.AF_INET6):
            continue
        try:
            interface = socket.if_indextoname(index)
        except OSError:  # a guest or a container has just stopped
            continue
        address = ip_interface(f"{ip_address(attributes.get(_IFA_LOCAL) or attributes[_IFA_ADDRESS])}/{prefix}")
        created = _TIMES.unpack(attributes[_IFA_CACHEINFO])[0] / 100 if _IFA_CACHEINFO in attributes else None
        addresses.append(LocalAddress(address, interface, not flags & _IFA_F_PERMANENT, created))
    return addresses


def interface_details(name: str) -> InterfaceDetails:
    """Return the details of an interface, which are empty if it does not exist. Raises OSError."""
    reply = query(socket.NETLINK_ROUTE, _RTM_GETLINK, _LINK.pack(0) + encode_attribute(_IFLA_IFNAME, name.encode() + b"\0"))
    if not reply:
        return InterfaceDetails()
    link = dict(decode_attributes(reply[_LINK.size :]))
    info = dict(decode_attributes(link.get(_IFLA_LINKINFO, b"")))
    kind = _text(info.get(_IFLA_INFO_KIND, b""))

    def setting(of_kind: str, attribute: int) -> int:
        return _number(dict(decode_attributes(info.get(_IFLA_INFO_DATA, b""))).get(attribute, b"")) if kind == of_kind else 0

    return InterfaceDetails(
        kind=kind,
        macs=tuple(link[attribute].hex(":") for attribute in (_IFLA_ADDRESS, _IFLA_PERM_ADDRESS) if attribute in link),
        other_names=tuple(_text(value) for _, value in decode_attributes(link.get(_IFLA_PROP_LIST, b""))),
        is_ethernet=_LINK.unpack_from(reply)[0] == _ARPHRD_ETHER,
        max_mtu=_number(link.get(_IFLA_MAX_MTU, b"")),
        vlan_id=setting("vlan", _IFLA_VLAN_ID),
        bond_mode=setting("bond", _IFLA_BOND_MODE),
        has_stp=bool(setting("bridge", _IFLA_BR_STP_STATE)),
        filters_vlans=bool(setting("bridge", _IFLA_BR_VLAN_FILTERING)),
    )


def _text(value: bytes) -> str:
    return value.rstrip(b"\0").decode(errors="replace")


def _number(value: bytes) -> int:
    return int.from_bytes(value, sys.byteorder)
