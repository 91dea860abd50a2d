"""The search for a daemon in the process list (proc(5)). Unlike a connection to its socket, that cannot start the daemon."""

import os
from collections.abc import Iterator
from pathlib import Path

from apply.host.kernel.files import read_or_empty

_HOST_PID_NAMESPACE = "pid:[4026531836]"
"""The initial PID namespace, which has a fixed inode number (`PROC_PID_INIT_INO`)."""


class DaemonProcess:
    """The process with this `name`. `root` is the directory that contains `proc` and `run`."""

    def __init__(self, name: str, root: Path = Path("/")) -> None:
        self._name = name
        self._proc = root / "proc"
        self._pid_file = root / "run" / f"{name}.pid"
        self._cached_process: tuple[str, str] | None = None
        """The pid and start time of the daemon, once it has been found."""

    def is_running(self) -> bool:
        """Return whether a live process of the daemon is visible."""
        cached = self._cached_process
        if cached is None or self._daemon_process(cached[0]) != cached:
            self._cached_process = next(filter(None, map(self._daemon_process, self._candidates())), None)
        return self._cached_process is not None

    def started_at(self) -> float | None:
        """Return the uptime at which the daemon started, or None if no live process is visible."""
        process = self._cached_process if self.is_running() else None
        return None if process is None else int(process[1]) / os.sysconf("SC_CLK_TCK")

    def in_host_pid_namespace(self) -> bool:
        """Return whether `proc` is the host's. From another PID namespace the daemon would appear stopped."""
        try:
            return str((self._proc / "self" / "ns" / "pid").readlink()) == _HOST_PID_NAMESPACE
        except OSError:
            return False

    def sees_all_processes(self) -> bool:
        """Return whether a running daemon would be visible. The mount option `hidepid` hides the processes of other users."""
        return self.in_host_pid_namespace() and bool(read_or_empty(self._proc / "1" / "stat"))

    def _candidates(self) -> Iterator[str]:
        """Yield the pids that may belong to the daemon, starting with the one in its pid file."""
        yield read_or_empty(self._pid_file)
        try:
            yield from (path.name for path in self._proc.iterdir() if path.name.isdecimal())
        except OSError:
            return

    def _daemon_process(self, pid: str) -> tuple[str, str] | None:
        """Return (pid, start time) if the process is the live daemon, or else None."""
        if not pid.isdecimal():
            return None
        before, _, after = read_or_empty(self._proc / pid / "stat").rpartition(")")
        fields = after.split()
        if before.partition("(")[2] != self._name or len(fields) < 20 or fields[0] in ("Z", "X"):
            return None
        return pid, fields[19]
