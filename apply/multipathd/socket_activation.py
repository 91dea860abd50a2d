"""Detection of a stopped multipathd that systemd's socket activation would restart on the next connection.

If `multipathd.socket` is enabled, as on Debian 12, systemd listens while the daemon is stopped and starts it for any client. The
socket exists in both cases, so only the process list shows the difference (proc(5), systemd.socket(5)). An agent that cannot see
the host's processes, for example in a container on the host's network, cannot detect this and connects anyway.
"""

from collections.abc import Iterator
from pathlib import Path

from apply.host.sysfs import read_or_empty

ADDRESSES = frozenset({"@/org/kernel/linux/storage/multipathd", "/run/multipathd.socket"})
"""The addresses of the real multipathd. Any other address belongs to a program that systemd does not start."""
_NAME = "multipathd"
_LISTENING_FLAGS = "00010000"
"""The flags of a unix socket that accepts connections (`__SO_ACCEPTCON`)."""
_HOST_PID_NAMESPACE = "pid:[4026531836]"
"""The initial PID namespace, which has a fixed inode number (`PROC_PID_INIT_INO`)."""


class ActivationProbe:
    """Checks which process is behind one socket address. `root` is the directory that contains `proc` and `run`."""

    def __init__(self, address: str, root: Path = Path("/"), *, must_see_daemon: bool = False) -> None:
        """Create the probe. With `must_see_daemon`, a daemon also counts as stopped if the host's processes are hidden."""
        self._must_see_daemon = must_see_daemon
        self._address = address
        self._proc = root / "proc"
        self._pid_file = root / "run" / "multipathd.pid"
        self._cached_process: tuple[str, str] | None = None
        """The pid and start time of the daemon, once it has been found."""

    def is_stopped(self) -> bool:
        """Return whether the socket is listening although the daemon is not running. Return False if that cannot be determined."""
        cached = self._cached_process
        if self._address not in ADDRESSES or (cached is not None and self._daemon_process(cached[0]) == cached):
            return False
        self._cached_process = next((process for pid in self._candidates() if (process := self._daemon_process(pid)) is not None), None)
        return self._cached_process is None and (self._must_see_daemon or self._in_host_pid_namespace()) and self._is_listening()

    def _candidates(self) -> Iterator[str]:
        """Yield the pids that may belong to the daemon, starting with the one in its pid file."""
        yield read_or_empty(self._pid_file)
        try:
            yield from (path.name for path in self._proc.iterdir() if path.name.isdecimal())
        except OSError:
            return

    def _daemon_process(self, pid: str) -> tuple[str, str] | None:
        """Return (pid, start time) if the process is a live multipathd, or else None."""
        if not pid.isdecimal():
            return None
        before, _, after = read_or_empty(self._proc / pid / "stat").rpartition(")")
        fields = after.split()
        if before.partition("(")[2] != _NAME or len(fields) < 20 or fields[0] in ("Z", "X"):
            return None
        return pid, fields[19]

    def _in_host_pid_namespace(self) -> bool:
        """Return whether `proc` shows all of the host's processes. From another PID namespace the daemon would appear stopped."""
        try:
            return str((self._proc / "self" / "ns" / "pid").readlink()) == _HOST_PID_NAMESPACE
        except OSError:
            return False

    def _is_listening(self) -> bool:
        lines = (line.split() for line in read_or_empty(self._proc / "net" / "unix").splitlines())
        return any(len(fields) == 8 and fields[3] == _LISTENING_FLAGS and fields[7] == self._address for fields in lines)
