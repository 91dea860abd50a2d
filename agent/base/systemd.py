"""Integration with systemd: readiness notification and suppression of core dumps."""

import os
import resource
import socket
from contextlib import suppress
from pathlib import Path


def forbid_core_dumps() -> None:
    """Keep the memory of this process and its children out of core dumps (core(5)), because it contains keys and credentials.

    The kernel ignores RLIMIT_CORE if dumps are piped to a program. The empty coredump filter ensures that such a program gets none
    of the process's data. PR_SET_DUMPABLE is not used, because it would hide /proc/PID from the agent's own user and from tools
    such as `ss -p`.
    """
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(OSError):  # the file does not exist on kernels without core dump support
        Path("/proc/self/coredump_filter").write_bytes(b"0")


def notify(state: str) -> None:
    """Send `state` (for example `READY=1`, see sd_notify(3)) if the process was started by systemd with Type=notify; otherwise do
    nothing."""
    address = os.environ.get("NOTIFY_SOCKET")
    if not address:
        return
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sender:
        try:
            sender.connect("\0" + address[1:] if address.startswith("@") else address)
            sender.sendall(state.encode())
        except OSError:
            pass  # a notification that cannot be sent must not stop the service
