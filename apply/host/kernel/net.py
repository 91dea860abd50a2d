"""The network interfaces of this host, and the hardware below VLANs, bridges and bonds."""

import os
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import pci
from apply.host.kernel.files import link_name, list_names, read_attribute, read_number

_HAS_LINK = {"up": True, "down": False, "lowerlayerdown": False}
_IFF_UP = 1
MAX_INTERFACE_DEPTH = 8
"""How many layers of VLANs, bridges and bonds are followed. The kernel has the same limit."""


class Interface(NamedTuple):
    """A network interface, the physical interfaces that it consists of, and their card if they share one."""

    name: str
    nics: tuple[str, ...]
    adapter: str
    carrier: str | None
    """The interface of the physical function below SR-IOV virtual functions. Empty unless exactly one is known, and None without SR-IOV."""


def read_interface(sysfs: Path, name: str, routed: Iterable[str] = ()) -> Interface:
    """Return a network interface. An address label such as `eth0:1` stands for its interface.

    The result also covers the `routed` interfaces, through which the traffic of its address really passes.
    """
    name = name.partition(":")[0]
    members = [set(_physical(sysfs, interface, MAX_INTERFACE_DEPTH)) for interface in {name, *routed}]
    nics = sorted(set[str]().union(*members))
    if nics and not all(members):  # some of the hardware is hidden, for example by Open vSwitch
        return Interface(name, tuple(nics), "", "")
    cards = {pci.card_of(sysfs, f"class/net/{nic}/device") for nic in nics}
    carriers = {_nic_carrier(sysfs, nic) for nic in nics} or {None}
    return Interface(name, tuple(nics), cards.pop() if len(cards) == 1 else "", carriers.pop() if len(carriers) == 1 else "")


def physical_links(sysfs: Path, name: str) -> tuple[set[str], set[str]]:
    """Return the physical interfaces below an interface that can carry its traffic, and those that have no link.

    A virtual function counts as its physical function. If none has a link, all count as working, because the paths then show the fault.
    """
    nics = set(_physical(sysfs, name.partition(":")[0], MAX_INTERFACE_DEPTH))
    working = {nic for nic in nics if has_link(sysfs, nic) is not False} or nics
    return {_nic_carrier(sysfs, nic) or nic for nic in working}, nics - working


def has_link(sysfs: Path, name: str) -> bool | None:
    """Return whether an interface has a link, or None if its state does not show that."""
    return _HAS_LINK.get(read_attribute(f"{sysfs}/class/net/{name}/operstate"))


def exists(sysfs: Path, name: str) -> bool:
    """Return whether there is an interface with this name."""
    return os.path.lexists(sysfs / "class/net" / name)


def has_hardware(sysfs: Path, name: str) -> bool:
    """Return whether an interface belongs to a device, unlike a VLAN, a bridge or a bond."""
    return os.path.lexists(sysfs / "class/net" / name / "device")


def mtu(sysfs: Path, name: str) -> int:
    """Return the MTU of an interface, or 0."""
    return read_number(f"{sysfs}/class/net/{name}/mtu") or 0


def index_of(sysfs: Path, name: str) -> int:
    """Return the index of an interface, or 0."""
    return read_number(f"{sysfs}/class/net/{name}/ifindex") or 0


def master_of(sysfs: Path, name: str) -> str:
    """Return the bond, bridge or VRF to which an interface belongs, or an empty string."""
    return link_name(sysfs / "class/net" / name / "master")


def driver_of(sysfs: Path, name: str) -> str:
    """Return the driver of an interface's hardware, or an empty string."""
    return link_name(sysfs / "class/net" / name / "device/driver")


def link_errors(sysfs: Path, name: str) -> tuple[int | None, int | None]:
    """Return the numbers of an interface's CRC errors and of its changes of carrier."""
    return read_number(f"{sysfs}/class/net/{name}/statistics/rx_crc_errors"), read_number(f"{sysfs}/class/net/{name}/carrier_changes")


def is_disabled(sysfs: Path, name: str) -> bool:
    """Return whether an interface is administratively down."""
    flags = read_attribute(sysfs / "class/net" / name / "flags")
    return flags.startswith("0x") and not int(flags, 16) & _IFF_UP


def down_uplink(sysfs: Path, name: str, depth: int = MAX_INTERFACE_DEPTH) -> str:
    """Return the interface that cuts `name` off from the network, or an empty string if one of its uplinks may work.

    A bridge keeps its link for as long as a guest is attached, and a bond does not show that its members are disabled.
    """
    if is_disabled(sysfs, name):
        return name
    uplinks = [lower for lower in lower_interfaces(sysfs, name) if any(_physical(sysfs, lower, depth))]
    down = [down_uplink(sysfs, uplink, depth - 1) for uplink in uplinks] if depth else []
    if down and all(down):
        return max(down, key=partial(is_disabled, sysfs))
    return name if has_link(sysfs, name) is False else ""


def with_address(sysfs: Path, mac: str) -> str:
    """Return the first interface that has this MAC address, or an empty string."""
    directory = f"{sysfs}/class/net"
    matches = [name for name in list_names(directory) if read_attribute(f"{directory}/{name}/address") == mac]
    return min(matches, key=partial(index_of, sysfs), default="")


def vrf_of(sysfs: Path, name: str) -> str:
    """Return the VRF whose routing table an interface uses, or an empty string."""
    master = sysfs / "class/net" / name / "master"
    return link_name(master) if "DEVTYPE=vrf" in read_attribute(master / "uevent").split() else ""


def _physical(sysfs: Path, name: str, depth: int) -> Iterator[str]:
    """Yield the interfaces with hardware at or below `name`. The interfaces of guests on a bridge have none."""
    if has_hardware(sysfs, name):
        yield name
    elif depth:
        for lower in lower_interfaces(sysfs, name):
            yield from _physical(sysfs, lower, depth - 1)


def lower_interfaces(sysfs: Path, name: str) -> list[str]:
    """Return the interfaces directly below a VLAN, bridge or bond."""
    return [entry.removeprefix("lower_") for entry in list_names(sysfs / "class/net" / name, "lower_")]


def _nic_carrier(sysfs: Path, nic: str) -> str | None:
    """Return the value of `Interface.carrier` for one interface with hardware."""
    device = sysfs / "class/net" / nic / "device"
    if os.path.lexists(device / "physfn"):
        interfaces = list_names(device / "physfn" / "net")
        return interfaces[0] if len(interfaces) == 1 else ""
    # In a virtual machine, only the name of a driver such as iavf or ixgbevf reveals a virtual function.
    return "" if driver_of(sysfs, nic).endswith("vf") else None
