"""A program that runs `pathmesh` from an inherited fork server: `python -IS fork_client.py PROGRAM ARGUMENT...`.

It stands in for the forked process: it passes signals on, and ends with the same status. It imports little, so that it starts quickly.
"""

import json
import os
import signal
import socket
import sys

CONNECTION_VARIABLE = "PATHMESH_TEST_FORK_SERVER"
"""The environment variable with the descriptor of an inherited connection to the fork server."""


def main(command: list[str]) -> int:
    """Run the command, and return its exit status as a shell reports it."""
    environment = dict(os.environ)
    server = socket.socket(fileno=int(environment.pop(CONNECTION_VARIABLE)))
    request = json.dumps({"argv": command, "env": environment, "cwd": os.path.realpath("."), "client_pid": os.getpid()})
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with server, theirs:
        socket.send_fds(server, [request.encode()], [0, 1, 2, theirs.fileno()])
    with ours:
        pid = int(ours.recv(32))
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda received, _: os.kill(pid, received))
        status = int(ours.recv(32))
    return status if status >= 0 else 128 - status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
