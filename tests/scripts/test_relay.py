"""A partition depends on knowing which process has opened a connection."""

import contextlib
import os
import socket
import subprocess

from scripts.cluster.ports import free_ports
from scripts.cluster.relay import process_of_connection


def connect(source, target):
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    connection.bind(("127.0.0.1", source))
    connection.connect(("127.0.0.1", target))
    return connection


def test_connections_with_the_same_source_port_are_told_apart():
    source, own_target, child_target = free_ports(3)
    with contextlib.ExitStack() as stack:
        for port in (own_target, child_target):
            stack.enter_context(socket.create_server(("127.0.0.1", port)))
        stack.enter_context(connect(source, own_target))
        with connect(source, child_target) as handed_over:
            child = stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[handed_over.fileno()]))
        pids = [os.getpid(), child.pid]
        assert [process_of_connection(source, port, pids) for port in (own_target, child_target)] == pids
        assert process_of_connection(source, child_target, [os.getpid()]) is None
