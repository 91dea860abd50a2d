"""Whether connecting to multipathd's socket would start a daemon that somebody stopped.

Where `multipathd.socket` is enabled, as Debian 12 has it, systemd listens while the daemon does not run, and starts it for whoever
connects. Both look alike from outside: the socket is there. The difference is the process (proc(5), systemd.socket(5)). An agent that
does not see the host's processes, as in a container with the host's network, cannot tell, and asks.
"""

from collections.abc import Iterator
from pathlib import Path

ADDRESSES = frozenset({"@/org/kernel/linux/storage/multipathd", "/run/multipathd.socket"})
"""Where the daemon of multipath-tools listens; on any other address somebody else does, whom systemd does not start."""
_NAME = "multipathd"
_LISTENS = "00010000"
"""The flags of a unix socket that accepts connections (`__SO_ACCEPTCON`)."""
_ALL_PROCESSES = "pid:[4026531836]"
"""The host's own process namespace has a fixed number (`PROC_PID_INIT_INO`)."""


class Listener:
    """The process behind one address. `root` is where `proc` and `run` are."""

    def __init__(self, address: str, root: Path = Path("/")) -> None:
        self._address = address
        self._proc = root / "proc"
        self._pid_file = root / "run" / "multipathd.pid"
        self._known: tuple[str, str] | None = None
        """The daemon's pid and the time of its start, once it was found."""

    def stopped(self) -> bool:
        """Whether somebody listens on behalf of a daemon that does not run. False if that cannot be found out."""
        if self._address not in ADDRESSES or (self._known is not None and self._daemon(self._known[0]) == self._known):
            return False
        self._known = next((found for pid in self._candidates() if (found := self._daemon(pid)) is not None), None)
        return self._known is None and self._sees_all() and self._is_open()

    def _candidates(self) -> Iterator[str]:
        """Pids that may be the daemon's: first what its pid file says."""
        yield _text(self._pid_file).strip()
        try:
            yield from (path.name for path in self._proc.iterdir() if path.name.isdecimal())
        except OSError:
            return

    def _daemon(self, pid: str) -> tuple[str, str] | None:
        """The process as (pid, start time), if it is one of the daemon's program and alive."""
        if not pid.isdecimal():
            return None
        before, _, after = _text(self._proc / pid / "stat").rpartition(")")
        fields = after.split()
        if before.partition("(")[2] != _NAME or len(fields) < 20 or fields[0] in ("Z", "X"):
            return None
        return pid, fields[19]

    def _sees_all(self) -> bool:
        """Whether the host's processes are all in `proc`: in a namespace of its own the daemon would look as if it were stopped."""
        try:
            return str((self._proc / "self" / "ns" / "pid").readlink()) == _ALL_PROCESSES
        except OSError:
            return False

    def _is_open(self) -> bool:
        lines = (line.split() for line in _text(self._proc / "net" / "unix").splitlines())
        return any(len(words) == 8 and words[3] == _LISTENS and words[7] == self._address for words in lines)


def _text(path: Path) -> str:
    try:
        return path.read_text("utf-8", "replace")
    except OSError:
        return ""
