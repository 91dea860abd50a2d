"""The sources of the facts about this host's storage ports: sysfs, and the addresses and routes, which sysfs does not have."""

from collections.abc import Callable, Iterable
from pathlib import Path

from apply.host.kernel.iscsi import SOFTWARE_DRIVER, session_details
from apply.host.network.arp import answering_interfaces
from apply.host.network.routes import Routes, no_routes

Addresses = Callable[[], Iterable[tuple[str, str]]]
"""A function that lists the host's IP addresses, each with its interface."""


class PortSysfs:
    """The ports of the host whose sysfs is mounted at `root`."""

    def __init__(self, root: Path, addresses: Addresses, routes: Routes = no_routes) -> None:
        self.root = root
        self.addresses = addresses
        self.routes = routes

    def routed_interfaces(self) -> dict[str, set[str]]:
        """Return the interfaces through which the software iSCSI sessions leave the host, by source address."""
        interfaces: dict[str, set[str]] = {}
        for session in session_details(self.root, with_disks=False):
            if session.driver != SOFTWARE_DRIVER or session.connection is None:
                continue
            if (name := self.routes(session.connection)) not in ("", "lo"):
                interfaces.setdefault(session.connection.source, set()).add(name)
        return interfaces

    def answering_interfaces(self, address: str) -> set[str]:
        """Return the further interfaces at which traffic for a local address may arrive."""
        return answering_interfaces(self.root.with_name("proc"), address)
