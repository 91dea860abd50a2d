"""The listening sockets of the API, the web page and the metrics endpoint.

They stay open while the agent restarts with new keys, so that clients wait in the backlog instead of being refused.
"""

import contextlib
import socket

from agent.api.server import bind_socket
from agent.base.settings.schema import ApiSettings
from agent.web.serving import bind_port


class Listeners:
    """Listening sockets that are bound on first use. Callers get duplicates, because a server closes the socket it is given."""

    def __init__(self, settings: ApiSettings) -> None:
        self._settings = settings
        self._local: socket.socket | None = None
        self._ports: dict[str, socket.socket] = {}

    def local(self) -> socket.socket:
        """Return the API's Unix socket. Raises the same errors as `bind_socket`."""
        if self._local is None:
            self._local = bind_socket(self._settings)
        return self._local.dup()

    def page(self, listen: str) -> socket.socket:
        """Return the web page's socket. `listen` must be the same on every call. Raises the same errors as `bind_port`."""
        return self._port("page", listen)

    def metrics(self, listen: str) -> socket.socket:
        """Return the metrics socket, under the same contract as `page`."""
        return self._port("metrics", listen)

    def _port(self, purpose: str, listen: str) -> socket.socket:
        if purpose not in self._ports:
            self._ports[purpose] = bind_port(listen)
        return self._ports[purpose].dup()

    def close(self) -> None:
        """Close all sockets.

        The socket file is removed only if it was created here, and only once. Later it may belong to another agent.
        """
        while self._ports:
            self._ports.popitem()[1].close()
        if self._local is not None:
            with contextlib.suppress(OSError):
                self._settings.socket.unlink()
            self._local.close()
        self._local = None
