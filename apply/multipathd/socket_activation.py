"""Detection of a stopped multipathd that systemd's socket activation would restart on the next connection.

If `multipathd.socket` is enabled, as on Debian 12, systemd listens while the daemon is stopped and starts it for any client. The
socket exists in both cases, so only the process list shows the difference (proc(5), systemd.socket(5)). An agent that cannot see
the host's processes, for example in a container on the host's network, cannot detect this and connects anyway.
"""

from pathlib import Path

from apply.host.daemon_process import DaemonProcess
from apply.host.kernel.files import read_or_empty

ADDRESSES = frozenset({"@/org/kernel/linux/storage/multipathd", "/run/multipathd.socket"})
"""The addresses of the real multipathd. Any other address belongs to a program that systemd does not start."""
_LISTENING_FLAGS = "00010000"
"""The flags of a unix socket that accepts connections (`__SO_ACCEPTCON`)."""


class ActivationProbe:
    """Checks which process is behind one socket address. `root` is the directory that contains `proc` and `run`."""

    def __init__(self, address: str, root: Path = Path("/"), *, must_see_daemon: bool = False) -> None:
        """Create the probe. With `must_see_daemon`, a daemon also counts as stopped if the host's processes are hidden."""
        self._must_see_daemon = must_see_daemon
        self._address = address
        self._proc = root / "proc"
        self._daemon = DaemonProcess("multipathd", root)

    def is_stopped(self) -> bool:
        """Return whether the socket is listening although the daemon is not running. Return False if that cannot be determined."""
        if self._address not in ADDRESSES or self._daemon.is_running():
            return False
        return (self._must_see_daemon or self._daemon.in_host_pid_namespace()) and self._is_listening()

    def _is_listening(self) -> bool:
        lines = (line.split() for line in read_or_empty(self._proc / "net" / "unix").splitlines())
        return any(len(fields) == 8 and fields[3] == _LISTENING_FLAGS and fields[7] == self._address for fields in lines)
