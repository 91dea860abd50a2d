"""The kernel's routes, neighbours and unanswered connection attempts. Reading them sends no packet."""

from functools import cached_property
from pathlib import Path
from typing import Protocol

from apply.host.kernel.files import read_attribute
from apply.host.kernel.iscsi import Connection
from apply.host.network.neighbours import neighbour_answers
from apply.host.network.routes import Route, find_route
from apply.host.network.tcp_info import connecting_sockets


class NetworkState(Protocol):
    """One reading of the network. None means that a fact is unknown."""

    def route(self, connection: Connection) -> Route | None:
        """Return the connection's route, or None if there is none. Raises OSError if that is unknown."""

    def answers(self, address: str, interface: str) -> bool | None:
        """Return whether a neighbour answers ARP or neighbour discovery."""

    def is_connecting(self, connection: Connection) -> bool | None:
        """Return whether a socket between the connection's addresses is waiting for the answer to its SYN."""


class KernelNetwork:
    """The network of this machine."""

    def route(self, connection: Connection) -> Route | None:
        return find_route(connection)

    def answers(self, address: str, interface: str) -> bool | None:
        return neighbour_answers(address, interface)

    def is_connecting(self, connection: Connection) -> bool | None:
        return None if self._connecting is None else (connection.source, connection.peer, connection.peer_port) in self._connecting

    @cached_property
    def _connecting(self) -> set[tuple[str, str, int]] | None:
        return connecting_sockets()


class SimulatedNetwork:
    """The network of a simulated host, from the files below `root` (see `apply.simulated.tree.endpoints`)."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def route(self, connection: Connection) -> Route | None:
        interface = (self._root / "routes" / connection.source / connection.peer).read_text().strip()
        return Route(interface) if interface else None

    def answers(self, address: str, interface: str) -> bool | None:
        return {"REACHABLE": True, "FAILED": False}.get(read_attribute(f"{self._root}/neighbours/{interface}/{address}"))

    def is_connecting(self, connection: Connection) -> bool | None:
        return (self._root / "syn-sent" / connection.source / connection.peer).exists()
