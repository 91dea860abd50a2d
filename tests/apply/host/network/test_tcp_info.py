"""TCP figures from the running kernel."""

import socket

from apply.host.kernel.iscsi import Connection
from apply.host.network.tcp_info import tcp_info


def test_the_packet_size_follows_the_segment_size_that_the_peer_offers():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 8960)
        with socket.create_connection(server.getsockname()) as client:
            connection = Connection(*client.getpeername(), *client.getsockname(), "")
            assert tcp_info(connection) == (9000, 0, 2)
            assert tcp_info(connection._replace(peer_port=1)) is None
            assert tcp_info(Connection("127.0.0.1", 1, *server.getsockname(), "")) is None
