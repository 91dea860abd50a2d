"""The contents of the cell (health report) that describes the ports at the two ends of a node's paths, once for each port.

An empty value means that the node does not know the fact. The cell also covers the ports of paths that are expected but lost.
"""

from collections.abc import Sequence
from typing import Annotated

from msgspec import UNSET, UnsetType

from store.health.detail import ALL_OR_NOTHING, Detail
from store.limits import limit

MAX_HOST_PORTS = limit("host_ports")
MAX_ARRAY_PORTS = limit("array_ports")
MAX_LOCAL_LUNS = limit("local_luns")
AMBIGUOUS = "*"
"""The value of a fact on which the LUNs of a port disagree. For example, some arrays have one iSCSI target name for each LUN."""


class HostPort(Detail, frozen=True, omit_defaults=True):
    """A port of the node."""

    id: str = ""
    adapter: str = ""
    """The card: its PCI address without the function. Empty for a port that spans several cards."""
    link: str = ""
    """`up` or `down`, as the port itself reports."""
    fabric_name: str = ""
    """The name of the Fibre Channel fabric. Equal names prove one fabric, but different names prove nothing."""
    interface: str = ""
    """The network interface that has the port's IP address."""
    nics: Sequence[str] = ()
    """The physical network interfaces that `interface` consists of, and those that routes or ARP may send the port's traffic through."""
    physical: str = ""
    """For a virtual port (NPIV, SR-IOV), the ID or name of the physical port that carries it, or `AMBIGUOUS` if the host cannot see it."""
    former_ids: Sequence[str] = ()
    """The IDs that older versions give this SAS port in the paths of disks without a map. Stored labels and part IDs may use them."""


class ArrayPort(Detail, frozen=True, omit_defaults=True):
    """A port of an array, as one node sees it."""

    id: str = ""
    vendor: str = ""
    product: str = ""
    node_name: str = ""
    """The Fibre Channel node name (16 hexadecimal digits), the iSCSI target name, or the NQN of a native NVMe subsystem."""
    port_groups: Sequence[int] = ()
    """The ALUA target port groups that the port's LUNs report. More than one means that the number differs by LUN."""
    via: str = ""
    """The host port of the NVMe/TCP connections to this port whose path identities have no host address, or `AMBIGUOUS`."""


class LocalLun(Detail, frozen=True, omit_defaults=True):
    """A LUN without known host ports, whose transport or adapter proves that its paths use neither Fibre Channel nor a network."""

    wwid: str = ""
    adapter: str = ""
    """The card, in the form of `HostPort.adapter`. Empty if it is unknown, or if the paths use several cards."""
    internal: bool = False
    """Whether the disk cannot belong to a SAS array either, such as a SATA disk or a volume of a RAID adapter."""


class Cabling(Detail, frozen=True, omit_defaults=True):
    """The physical interfaces that an IP host port depends on now. A virtual function counts as its physical function."""

    port: str = ""
    sole: Annotated[Sequence[str], ALL_OR_NOTHING] | None = None
    """The interfaces each of which may be the only way for the port's traffic. A bond with two working links has none."""
    outgoing: str = ""
    """The one of these through which all of the port's sessions leave, if there is one."""
    down: Sequence[str] = ()
    """The members of the port's bonds that have no link."""


class PortFacts(Detail, frozen=True):
    """The ports of one node, sorted by ID."""

    host_ports: Sequence[HostPort] = ()
    array_ports: Sequence[ArrayPort] = ()
    local_luns: Sequence[LocalLun] | UnsetType = UNSET
    cabling: Sequence[Cabling] | UnsetType = UNSET
    """An entry for each IP host port whose hardware the kernel shows."""

    def bounded(self) -> "PortFacts":
        """Return these facts without the ports that exceed the limits."""
        local_luns = self.local_luns[:MAX_LOCAL_LUNS] if self.local_luns else UNSET
        cabling = self.cabling[:MAX_HOST_PORTS] if self.cabling else UNSET
        return PortFacts(self.host_ports[:MAX_HOST_PORTS], self.array_ports[:MAX_ARRAY_PORTS], local_luns, cabling)
