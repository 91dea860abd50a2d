"""A launcher that starts agents and commands from the fork server, and the handle of such a process. See `scripts.cluster.fork_server`."""

import contextlib
import json
import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO, Any

from agent.demo.nodes import Launcher
from scripts.cluster.fork_client import CONNECTION_VARIABLE

_READ_AT_THE_START = ("PYTHON", "LD_", "LANG", "LC_")
"""The prefixes of the environment variables that take effect only in a new interpreter."""
_ROOT = Path(__file__).parents[2]


class ForkedProcess:
    """A process of the fork server, with the part of the interface of `subprocess.Popen` that nodes use."""

    def __init__(self, args: Sequence[str], channel: socket.socket) -> None:
        self.args = args
        self.returncode: int | None = None
        self._channel = channel
        self.pid = self._receive()

    def poll(self) -> int | None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        if self.returncode is None:
            waiting = select.poll()
            waiting.register(self._channel, select.POLLIN)
            if not waiting.poll(None if timeout is None else 1000 * timeout):
                raise subprocess.TimeoutExpired(self.args, timeout or 0)
            self.returncode = self._receive()
            self._channel.close()
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    def _receive(self) -> int:
        packet = self._channel.recv(32)
        if not packet:
            self._channel.close()
            raise ChildProcessError(f"the fork server has lost {' '.join(self.args)}")
        return int(packet)


class ForkServer:
    """The client of one fork server, which it starts on first use, unless this process has inherited a connection to one."""

    def __init__(self, environment: Mapping[str, str] = os.environ) -> None:
        self._environment = dict(environment)
        self._inherited: socket.socket | None = None
        self._lock = threading.Lock()
        self._running: tuple[subprocess.Popen[bytes], socket.socket] | None = None

    def share(self) -> tuple[dict[str, str], int]:
        """Return the environment variables and the descriptor that a child process needs for `inherit`."""
        with self._lock:
            descriptor = self._connection().fileno()
        return {CONNECTION_VARIABLE: str(descriptor)}, descriptor

    def inherit(self) -> bool:
        """Use the server that the parent process has shared, and return whether there is one."""
        if descriptor := os.environ.pop(CONNECTION_VARIABLE, ""):
            self._inherited = socket.socket(fileno=int(descriptor))
        return self._inherited is not None

    def can_start(self, env: Mapping[str, str]) -> bool:
        """Return whether a new interpreter would be like the server's. With `PYTHONPATH`, for example, tests run an earlier release."""
        names = {name for name in (*env, *self._environment) if name.startswith(_READ_AT_THE_START)}
        return all(env.get(name) == self._environment.get(name) for name in names)

    def start(self, command: Sequence[str], env: Mapping[str, str], streams: Sequence[IO[bytes]], network: str = "") -> ForkedProcess:
        """Start `pathmesh` with this standard input, output and error. `network` is the file of a network namespace."""
        client_pid = None if self._inherited is None else os.getpid()
        request = json.dumps(
            {"argv": command, "env": dict(env), "cwd": str(Path.cwd()), "client_pid": client_pid, "network": network}
        ).encode()
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs, self._lock:
            socket.send_fds(self._connection(), [request], [stream.fileno() for stream in (*streams, theirs)])
        return ForkedProcess(command, ours)

    def close(self) -> None:
        """End the server. The processes that it has started continue."""
        if self._running is not None:
            server, connection = self._running
            connection.shutdown(socket.SHUT_RDWR)  # Child processes may still have copies of the descriptor.
            connection.close()
            server.wait()
        self._running = None

    def _connection(self) -> socket.socket:
        if self._inherited is not None:
            return self._inherited
        if self._running is None:
            ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
            # Python chooses the buffering of its streams when it starts, so they must be files already, as those of the requests are.
            with theirs, tempfile.TemporaryFile() as output:
                command = [sys.executable, "-m", "scripts.cluster.fork_server"]
                self._running = subprocess.Popen(command, stdin=theirs, stdout=output, cwd=_ROOT, env=self._environment), ours
        return self._running[1]


class ForkingLauncher(Launcher):
    """A launcher that forks all commands, unless they have another wrapper than `ip netns exec`.

    A forked process skips `before_exec`, and is killed when this process ends.
    """

    server = ForkServer()

    def run(self, arguments: Sequence[str], stdin: str | None, seconds: float) -> "subprocess.CompletedProcess[str]":
        if not self.server.can_start(self.environment):
            return super().run(arguments, stdin, seconds)
        with tempfile.TemporaryFile() as source, tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            source.write((stdin or "").encode())
            source.seek(0)
            process = self.server.start([*self.program, *map(os.fspath, arguments)], self.environment, (source, out, err))
            try:
                status = process.wait(seconds)
            finally:
                process.kill()
                process.wait()
            out.seek(0)
            err.seek(0)
            return subprocess.CompletedProcess(process.args, status, out.read().decode(), err.read().decode())

    def start(self, arguments: Sequence[str], log: IO[bytes], env: Mapping[str, str], prefix: Sequence[str]) -> Any:
        environment = {**self.environment, **env}
        network = f"/run/netns/{prefix[-1]}" if tuple(prefix[:-1]) == ("ip", "netns", "exec") else ""
        if (prefix and not network) or not self.server.can_start(environment):
            return super().start(arguments, log, env, prefix)
        with Path(os.devnull).open("rb") as nothing:
            return self.server.start([*self.program, *arguments], environment, (nothing, log, log), network)
