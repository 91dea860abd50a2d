"""A server that has imported the agent, and forks a real `pathmesh` process for each request.

The imports take about two CPU seconds, which is most of an agent's start, and the tests start hundreds of agents. A forked process
runs the ordinary entry point and exits in the ordinary way. `scripts.cluster.forked` is the client.

A request is one packet on the standard input: JSON with `argv`, `env` and `cwd`, and four descriptors. The first three become the
standard streams of the process. The fourth is a channel on which a watcher sends the process ID, and later the exit status.
The server ends when its client closes the connection.
"""

import gc
import importlib
import json
import os
import signal
import socket
import sys
from collections.abc import Sequence

PRELOADED = (
    "agent.cli.root",
    "agent.cli.commands.node_setup",
    "agent.cli.commands.simulate",
    "agent.main",
    "alembic.command",
    "alembic.script",
    "apply.simulated.server",
)
MAX_REQUEST_BYTES = 1 << 18


def serve() -> None:
    """Serve requests. Returns only in a forked process, which is then ready to run `pathmesh`."""
    requests = socket.socket(fileno=os.dup(0))
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel reaps the watchers.
    while True:
        packet, descriptors, _, _ = socket.recv_fds(requests, MAX_REQUEST_BYTES, 4)
        if not packet:
            os._exit(0)
        if os.fork() == 0:
            requests.close()
            _fork_and_watch(descriptors[:3], descriptors[3])
            _adopt(json.loads(packet))
            return
        for descriptor in descriptors:
            os.close(descriptor)


def _fork_and_watch(streams: Sequence[int], channel: int) -> None:
    """Return in a new process that has these standard streams. This process reports on the new one, and then exits."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    pid = os.fork()
    if pid == 0:
        os.close(channel)
        return
    try:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        os.write(channel, b"%d" % pid)
        ended = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        os.write(channel, b"%d" % (ended.si_status if ended.si_code == os.CLD_EXITED else -ended.si_status))
        os.read(channel, 1)  # The process ID stays reserved until the client knows that it must send no more signals.
        os.waitpid(pid, 0)
    finally:
        os._exit(0)


def _adopt(request: dict) -> None:
    """Take over the command line, the environment and the directory of the request."""
    sys.argv = request["argv"]
    os.environ.clear()
    os.environ.update(request["env"])
    os.chdir(request["cwd"])
    importlib.reload(sys.modules["store.failpoints"])  # It reads the environment when it is imported.


if __name__ == "__main__":
    gc.disable()
    for name in PRELOADED:
        importlib.import_module(name)
    serve()
    sys.modules["agent.cli"].main()
