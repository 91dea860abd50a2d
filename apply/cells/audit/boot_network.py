"""The facts about the interfaces of iSCSI sessions that older agents report and read. Layers have replaced them."""

from collections.abc import Sequence

from apply.cells.audit.boot import Service
from apply.cells.audit.facts import Facts
from store.health.detail import Detail


class SourceAddress(Detail, frozen=True):
    """A local address of iSCSI sessions, and the stanza of ifupdown that defines it."""

    address: str = ""
    sessions: int = 0
    interface: str = ""
    file: str = ""
    starts: bool = False
    """Whether the files bring the interface up, provided that the service of ifupdown starts."""
    unknown: str = ""


class BootNetworkFacts(Facts, frozen=True):
    """The addresses of the sessions that do not come from the firmware."""

    SUBJECT = "boot-network"

    addresses: Sequence[SourceAddress] = ()
    service: Service = Service()
    """The service of ifupdown."""
