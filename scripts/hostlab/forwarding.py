"""A unix socket on this machine that leads to a unix socket or a loopback port in a guest."""

import contextlib
import select
import socket
import socketserver
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from scripts.hostlab.machine import Guest


@contextlib.contextmanager
def forwarded(guest: Guest, path: str | int) -> Iterator[Path]:
    """Yield the path of a private socket whose connections are forwarded to `path` in the guest. A number is a TCP port."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), guest.pipe(path) as inner:  # The client sees a closed connection, and reports it.
                _relay(self.request, inner)

    with tempfile.TemporaryDirectory(prefix="pathmesh-lab-") as directory:
        address = Path(directory) / "socket"
        with socketserver.ThreadingUnixStreamServer(str(address), Handler) as server:
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
            try:
                yield address
            finally:
                server.shutdown()


def _relay(one: socket.socket, other: socket.socket) -> None:
    """Copy data in both directions until one side closes its connection."""
    while True:
        for source in select.select([one, other], [], [])[0]:
            data = source.recv(65536)
            if not data:
                return
            (other if source is one else one).sendall(data)
