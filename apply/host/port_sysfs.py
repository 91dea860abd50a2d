"""Facts about this host's storage ports and the ALUA port groups of its paths, read from sysfs.

Nothing here sends a command to a device: the kernel caches all of these attributes.
"""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from apply.host.path_facts import NvmeAddress, nvme_address
from apply.host.sysfs import read_or_empty
from apply.host.vpd_page83 import port_group

_PCI_FUNCTION = re.compile(r"([0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2})\.[0-7]")
_WWN = re.compile(r"0x[0-9a-f]{1,16}")
_NO_FABRIC = ("0" * 16, "f" * 16)
"""The fabric names that drivers report for a port that is not connected to a switch."""
_FC_LINK = {"Online": "up", "Linkdown": "down", "Offline": "down", "Error": "down", "Bypassed": "down"}
"""lpfc reports `Error` for a failed adapter, and `Bypassed` for a link without a completed login."""
_NETWORK_LINK = {"up": "up", "down": "down", "lowerlayerdown": "down"}
MAX_INTERFACE_DEPTH = 8
"""How many layers of VLANs, bridges and bonds are followed. The kernel has the same limit."""

Addresses = Callable[[], Iterable[tuple[str, str]]]
"""A function that lists the host's IP addresses, each with its interface."""


class FcHost(NamedTuple):
    """A Fibre Channel port. `name` is its SCSI host, such as `host3`."""

    name: str
    wwpn: str
    adapter: str


class Interface(NamedTuple):
    """A network interface, the physical interfaces that it consists of, and their card if they share one."""

    name: str
    nics: tuple[str, ...]
    adapter: str


class PortSysfs:
    """The ports of the host whose sysfs is mounted at `root`."""

    def __init__(self, root: Path, addresses: Addresses) -> None:
        self._root = root
        self._classes = root / "class"
        self.addresses = addresses

    def fc_hosts(self) -> list[FcHost]:
        """Return all Fibre Channel ports, with or without a link."""
        hosts = ((host, wwn_digits(read_or_empty(host / "port_name"))) for host in _entries(self._classes / "fc_host"))
        return [FcHost(host.name, wwpn, self._card(host)) for host, wwpn in hosts if wwpn]

    def fc_link(self, host: str) -> str:
        """Return `up`, `down`, or an empty string for any other state."""
        return _FC_LINK.get(read_or_empty(self._classes / "fc_host" / host / "port_state"), "")

    def fabric_name(self, host: str) -> str:
        """Return the name of the port's fabric, or an empty string. Without a switch, old drivers report the adapter's own name."""
        name, *own = (
            wwn_digits(read_or_empty(self._classes / "fc_host" / host / file)) for file in ("fabric_name", "node_name", "port_name")
        )
        return "" if name in (*_NO_FABRIC, *own) else name

    def interface(self, name: str) -> Interface:
        """Return a network interface. An address label such as `eth0:1` stands for its interface."""
        name = name.partition(":")[0]
        nics = sorted({*self._physical(name, MAX_INTERFACE_DEPTH)})
        cards = {self._card(self._classes / "net" / nic / "device") for nic in nics}
        return Interface(name, tuple(nics), cards.pop() if len(cards) == 1 else "")

    def interface_link(self, name: str) -> str:
        """Return `up`, `down`, or an empty string for any other state."""
        return _NETWORK_LINK.get(read_or_empty(self._classes / "net" / name / "operstate"), "")

    def iscsi_addresses(self) -> set[str]:
        """Return the local addresses of the connected iSCSI sessions."""
        return {read_or_empty(host / "ipaddress") for host in _entries(self._classes / "iscsi_host")} - {""}

    def nvme_sources(self) -> Iterator[tuple[NvmeAddress, str]]:
        """Yield each NVMe connection that was made without a host address, with the address that the kernel chose, if it is known."""
        for controller in _entries(self._classes / "nvme"):
            text = read_or_empty(controller / "address")
            address = nvme_address(read_or_empty(controller / "transport"), text)
            if address.transport == "tcp" and not address.host_traddr:
                yield address, text.partition("src_addr=")[2].partition(",")[0]

    def port_group(self, dev: str) -> int | None:
        """Return the ALUA target port group of a path device, or None if it reports none."""
        try:
            with open(f"{self._root}/block/{dev}/device/vpd_pg83", "rb", buffering=0) as page:  # noqa: PTH123 (once for every path)
                return port_group(page.read())
        except (OSError, ValueError):
            return None

    def _physical(self, name: str, depth: int) -> Iterator[str]:
        """Yield the interfaces with hardware at or below `name`. The interfaces of guests on a bridge have none."""
        directory = self._classes / "net" / name
        if os.path.lexists(directory / "device"):
            yield name
        elif depth:
            for entry in _entries(directory):
                if entry.name.startswith("lower_"):
                    yield from self._physical(entry.name.removeprefix("lower_"), depth - 1)

    def _card(self, device: Path) -> str:
        """Return the PCI address, without the function, of the card that a device belongs to."""
        cards = _PCI_FUNCTION.findall(os.path.realpath(device).removeprefix(os.path.realpath(self._root)))
        return cards[-1] if cards else ""


def wwn_digits(text: str) -> str:
    """Return the 16 digits of a WWN in the kernel's notation, or an empty string for any other text."""
    return text[2:].lower().zfill(16) if _WWN.fullmatch(text.lower()) else ""


def _entries(directory: Path) -> list[Path]:
    try:
        return sorted(directory.iterdir())
    except OSError:
        return []
