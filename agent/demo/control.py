"""The socket through which other commands ask a running demo to stop and start its agents.

Only the demo's main process signals and starts agents. They are its children, so it never uses a stale process ID, and it ends a
restarted agent like any other. A connection has one request, `ACTION NODE…`, and one reply, which is a `Reply` in JSON.
"""

import json
import os
import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from subprocess import TimeoutExpired
from typing import Literal, NamedTuple

from agent.cli.errors import AgentUnreachable
from agent.cli.running_demo import MARKER
from agent.demo.nodes import START_SECONDS, Cluster
from agent.demo.stop_signals import is_stop_requested

Action = Literal["stop", "start", "list"]

_SIGNAL_CHECK_SECONDS = 0.2
_REQUEST_SECONDS = 5.0
"""How long the demo waits for the request of a client that has connected."""
_MAX_MESSAGE_BYTES = 65_536
_CREDENTIALS = struct.Struct("iII")
"""The process, user and group IDs of SO_PEERCRED."""


class Reply(NamedTuple):
    """The nodes that a request has stopped or started, and all nodes whose agents run afterwards."""

    changed: list[str]
    running: list[str]


def send_request(directory: Path, action: Action, names: Sequence[str] = ()) -> Reply:
    """Send a request to the demo in a directory. Raises `AgentUnreachable` if the demo does not reply."""
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as connection:
            connection.settimeout(START_SECONDS)
            connection.connect(str(directory / MARKER))
            connection.send(" ".join([action, *names]).encode())
            return Reply(*json.loads(connection.recv(_MAX_MESSAGE_BYTES)))
    except (OSError, ValueError):
        raise AgentUnreachable(f"the demo in {directory} does not reply", hint="Check the terminal in which you started it") from None


@contextmanager
def listening(directory: Path) -> Iterator[socket.socket]:
    """Yield the demo's socket. From now on, other commands find the demo."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(str(directory / MARKER))
        listener.listen()
        listener.settimeout(_SIGNAL_CHECK_SECONDS)
        yield listener


def serve_until_stopped(listener: socket.socket, cluster: Cluster) -> None:
    """Answer requests until a stop signal arrives. Call it in the main thread, because an agent dies with the thread that started it."""
    while not is_stop_requested():
        # Neither a timeout nor a client that has gone must end the demo.
        with suppress(OSError):
            answer_request(listener, cluster)
        with suppress(OSError):  # A log may have been removed.
            cluster.report_exits()


def answer_request(listener: socket.socket, cluster: Cluster) -> None:
    """Accept one connection, and perform its request if it comes from the demo's own user. Raises OSError."""
    connection, _ = listener.accept()
    with connection:
        _, user, _ = _CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
        if user != os.geteuid():
            return
        connection.settimeout(_REQUEST_SECONDS)
        words = connection.recv(_MAX_MESSAGE_BYTES).decode(errors="replace").split()
        if words:  # `find_demo` only connects
            connection.send(json.dumps(_perform(cluster, words[0], words[1:])).encode())


def _perform(cluster: Cluster, action: str, names: Sequence[str]) -> Reply:
    changed = []
    for node in cluster.nodes:
        if node.name not in names:
            continue
        if action == "stop" and node.is_running:
            with suppress(TimeoutExpired):  # the agent has then been killed
                node.stop()
            changed.append(node.name)
        elif action == "start" and not node.is_running:
            node.start_agent(wait=False)
            changed.append(node.name)
    return Reply(changed, [node.name for node in cluster.nodes if node.is_running])
