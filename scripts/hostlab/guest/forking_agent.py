"""A server that loads the agent's code once, and forks a new agent for each connection to its socket.

Loading the code takes most of an agent's start in a guest. The server answers with the agent's PID. These agents wait only SECONDS for
multipathd's maps to become right. Usage: forking_agent.py SOCKET SECONDS
"""

import gc
import importlib
import os
import signal
import socket
import sys
from functools import partial

TIMES = (
    ("apply.cells.apply_outcome", "MAP_GRACE_SECONDS", 0.0),
    ("agent.host.health.grace_periods", "BOOT_GRACE_SECONDS", 0.0),  # No result may depend on the guest's uptime.
    ("apply.reconcile.backoff", "INITIAL_BACKOFF_SECONDS", 300.0),  # A retry would change the maps while a test reads them.
)


def serve(path: str) -> None:
    """Return only in a new child process."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
        server.listen()
        while True:
            with server.accept()[0] as connection:
                if os.fork() == 0:
                    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                    os.setsid()
                    connection.sendall(str(os.getpid()).encode())
                    return


if __name__ == "__main__":
    sys.path[:1] = ["/lab/code", "/opt/pathmesh"]
    cli = importlib.import_module("agent.cli")
    for module in ("agent.main", "agent.web.app", "alembic.command"):
        importlib.import_module(module)
    access = vars(importlib.import_module("agent.host.access"))
    access["DaemonTiming"] = partial(access["DaemonTiming"], settle=float(sys.argv[2]))
    for module, name, seconds in TIMES:
        setattr(importlib.import_module(module), name, seconds)
    gc.freeze()  # A collection in the child would copy every page.
    serve(sys.argv[1])
    sys.argv[1:] = ["agent"]
    sys.exit(cli.main())
