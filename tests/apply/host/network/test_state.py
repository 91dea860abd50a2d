"""Routes, neighbours and connection attempts in the running kernel, on loopback."""

import socket

from apply.host.kernel.iscsi import Connection
from apply.host.network.routes import Route
from apply.host.network.state import KernelNetwork


def test_only_an_unanswered_connection_counts_as_connecting() -> None:
    with socket.create_server(("127.0.0.1", 0), backlog=0) as server, socket.socket() as waiting:
        address = server.getsockname()
        connection = Connection(*address, "127.0.0.1", 0, "")
        with socket.create_connection(address):
            assert KernelNetwork().is_connecting(connection) is False
            waiting.setblocking(False)
            waiting.connect_ex(address)  # the server's queue is full, so it drops the SYN
            assert KernelNetwork().is_connecting(connection) is True


def test_a_route_without_a_neighbour_entry() -> None:
    network = KernelNetwork()
    assert network.route(Connection("127.0.0.2", 3260, "127.0.0.1", 0, "")) == Route("lo")
    assert network.answers("127.0.0.2", "lo") is None and network.answers("127.0.0.2", "missing0") is None
