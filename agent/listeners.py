"""The sockets on which clients are waited for. They outlast a start with new keys: who connects meanwhile waits in their backlog."""

import contextlib
import socket

from agent.api.server import bind_socket
from agent.settings.file import ApiSettings
from agent.web.serving import bind_port


class Listeners:
    """Binds each socket when it is first asked for, and gives out duplicates: a server closes what it was given."""

    def __init__(self, settings: ApiSettings) -> None:
        self._settings = settings
        self._local: socket.socket | None = None
        self._ports: dict[str, socket.socket] = {}

    def local(self) -> socket.socket:
        """The local socket. Raises what `bind_socket` does."""
        if self._local is None:
            self._local = bind_socket(self._settings)
        return self._local.dup()

    def page(self, listen: str) -> socket.socket:
        """The page's port; `listen` is the same each time. Raises what `bind_port` does."""
        return self._port("page", listen)

    def metrics(self, listen: str) -> socket.socket:
        """The same of the metrics' port."""
        return self._port("metrics", listen)

    def _port(self, use: str, listen: str) -> socket.socket:
        if use not in self._ports:
            self._ports[use] = bind_port(listen)
        return self._ports[use].dup()

    def close(self) -> None:
        """Wait for nobody any more. The socket's file is removed if it was made here, and only once: later it may be another agent's."""
        while self._ports:
            self._ports.popitem()[1].close()
        if self._local is not None:
            with contextlib.suppress(OSError):
                self._settings.socket.unlink()
            self._local.close()
        self._local = None
