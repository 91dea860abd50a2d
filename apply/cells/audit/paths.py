"""The facts that show whether a node's paths can carry data."""

from collections.abc import Sequence

from apply.cells.audit.facts import Facts
from store.health.detail import Detail

PASSED, FAILED, STANDARD = "passed", "failed", "standard"
"""The outcomes of the MTU probe. A session with `STANDARD` segments needs no probe."""
CRC_ERRORS, CARRIER_CHANGES, RETRANSMISSIONS = "crc", "carrier", "retransmissions"
LINK_INTEGRITY, CONGESTION, DELIVERY = "fpin-li", "fpin-cn", "fpin-dn"


class ProbedLink(Detail, frozen=True, omit_defaults=True, order=True):
    """The iSCSI sessions from one address to one portal that have the same result."""

    source: str = ""
    portal: str = ""
    peer: str = ""
    """The address that is probed. It differs from the portal's after a login redirect."""
    device: str = ""
    """The interface that the sessions are bound to, if any."""
    interface: str = ""
    """The interface of the route."""
    mtu: int = 0
    packet_bytes: int = 0
    """The size of the IP packet that `outcome` refers to."""
    outcome: str = ""
    """The last conclusive outcome, if any."""
    unchecked: str = ""
    """The reason why the last attempt was not conclusive."""

    @property
    def key(self) -> str:
        """The name by which acceptances refer to the link."""
        return f"{self.source}>{self.portal}"


class CounterGrowth(Detail, frozen=True):
    """An error counter that has grown within the last hour. `place` is an interface, a connection or a Fibre Channel port."""

    kind: str = ""
    place: str = ""
    serious: bool = False
    """Whether the growth has reached the threshold for a warning."""


class PathFacts(Facts, frozen=True):
    """The results of one node's MTU probes, and its growing error counters."""

    SUBJECT = "paths"

    links: Sequence[ProbedLink] = ()
    growing: Sequence[CounterGrowth] = ()
    unchecked_counters: Sequence[str] = ()
    """The reasons why some counters could not be compared."""
    simulated: bool = False
    """Whether the host is simulated, so that its paths have no network that could be probed."""
