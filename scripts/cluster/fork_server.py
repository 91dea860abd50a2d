"""A server that has imported Pathmesh, and forks a real `pathmesh` process for each request.

The imports take about two CPU seconds, which is most of an agent's start, and the tests start hundreds of agents and commands. A forked
process runs the ordinary entry point. `scripts.cluster.forked` is the client, and `scripts.cluster.fork_client` is one for shells.

A request is one packet on the standard input: JSON with `argv`, `env` and `cwd`, and four descriptors. The first three become the
standard streams of the process. The fourth is a channel on which a watcher sends the process ID, and later the exit status. If the
client closes the channel before that, the watcher kills the process.

Other processes can share the client's connection. Such a process sends its ID as `client_pid`, so that the forked process joins its
namespaces and its process group. `network` is the file of a network namespace to enter. The server ends when the connection is shut down.
"""

import atexit
import contextlib
import ctypes
import gc
import importlib
import json
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

PRELOADED = (
    "agent.base.statedir.bootstrap",
    "agent.cli.fast_status",
    "agent.cli.root",
    "agent.cli.setup.steps",
    "agent.features.alerts.loop",
    "agent.main",
    "agent.web.app",
    "alembic.command",
    "alembic.config",
    "alembic.script",
    "apply.simulated.server",
    "gossip.join.client",
)
MAX_REQUEST_BYTES = 1 << 18
_NAMESPACES = ("user", "net", "uts", "mnt")
"""The user namespace is first, because it grants the right to enter the others."""


def preload() -> None:
    """Import the agent and the modules of all commands."""
    for name in PRELOADED:
        importlib.import_module(name)
    for commands in sys.modules["agent.cli.root"].COMMAND_SECTIONS.values():
        for path in commands.values():
            importlib.import_module(path.partition(":")[0])


def serve() -> None:
    """Serve requests. Returns only in a forked process, which is then ready to run `pathmesh`."""
    requests = socket.socket(fileno=os.dup(0))
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel reaps the watchers.
    on_interrupt = signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the client, which then stops its processes.
    while True:
        packet, descriptors, _, _ = socket.recv_fds(requests, MAX_REQUEST_BYTES, 4)
        if not packet:
            os._exit(0)
        if os.fork() == 0:
            requests.close()
            _fork_and_watch(descriptors[:3], descriptors[3])
            signal.signal(signal.SIGINT, on_interrupt)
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
        os.write(channel, b"%d" % pid)
        threading.Thread(target=_report_end, args=(pid, channel)).start()
        os.read(channel, 1)  # The process ID stays reserved until the client knows that it must send no more signals.
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os._exit(0)


def _report_end(pid: int, channel: int) -> None:
    with contextlib.suppress(OSError):  # The client has ended first.
        ended = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        os.write(channel, b"%d" % (ended.si_status if ended.si_code == os.CLD_EXITED else -ended.si_status))


def _adopt(request: dict) -> None:
    """Take over the command line, the environment and the directory of the request."""
    if request.get("client_pid"):
        _join(request["client_pid"])
    if request.get("network"):
        _enter(Path(request["network"]))
    sys.argv = request["argv"]
    os.environ.clear()
    os.environ.update(request["env"])
    time.tzset()
    os.chdir(request["cwd"])
    importlib.reload(sys.modules["store.failpoints"])  # It reads the environment when it is imported.


def _join(pid: int) -> None:
    """Join the process group and the namespaces of another process, and take over its umask."""
    os.setpgid(0, os.getpgid(pid))
    os.umask(int(Path(f"/proc/{pid}/status").read_text().partition("Umask:")[2].split()[0], 8))
    for name in _NAMESPACES:
        theirs = Path(f"/proc/{pid}/ns/{name}")
        if theirs.exists() and not theirs.samefile(f"/proc/self/ns/{name}"):
            _enter(theirs)


def _enter(namespace: Path) -> None:
    with namespace.open("rb") as file:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), 0):
            raise OSError(ctypes.get_errno(), f"cannot enter {namespace}")


def _exit(status: int) -> NoReturn:
    """Exit as Python does, but free no module. That would copy all pages of the server, and cost five times as much as a command."""
    threading._shutdown()  # A thread that never ends must hang the exit here too.
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(status)


if __name__ == "__main__":
    gc.disable()
    preload()
    gc.freeze()
    serve()
    try:
        sys.modules["agent.cli"].main()
    except SystemExit as stop:
        if isinstance(stop.code, int):
            _exit(stop.code)
        raise
