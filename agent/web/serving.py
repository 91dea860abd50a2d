"""Services that bind and serve the TCP ports of the web page and the metrics, and report why a port is unavailable."""

import asyncio
import contextlib
import os
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial

import structlog
from starlette.routing import Route, Router
from starlette.types import ASGIApp

from agent.api.operations.monitoring import get_metrics
from agent.api.server import LocalServer, make_server
from agent.base.access.logins import Logins
from agent.base.access.reader_check import ReaderCheck
from agent.base.settings.schema import ApiSettings
from agent.node import Node
from agent.web.connections import PageProtocol, ProxiedPageProtocol, detach_session
from store.codes.cluster import METRICS_FAILED
from store.limits import limit

BIND_RETRY_SECONDS = 10.0
"""The time between attempts to bind a port that is in use."""

log = structlog.get_logger("web")


def bind_port(listen: str) -> socket.socket:
    """Return a non-blocking socket that listens on `HOST:PORT`. Raise `OSError` on failure."""
    host, _, port = listen.rpartition(":")
    host = host.strip("[]")
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    bound = socket.create_server((host, int(port)), family=family, backlog=limit("api_clients"))
    bound.setblocking(False)
    return bound


class PortService(ABC):
    """A server for `app` at `listen` (`HOST:PORT`).

    `port` returns the listening socket for that address. `finishing` is called at shutdown to end streaming responses.
    """

    description: str
    protocol: type[PageProtocol] = PageProtocol

    def __init__(self, listen: str, port: Callable[[str], socket.socket], app: ASGIApp, finishing: Callable[[], None]) -> None:
        self._listen, self._port = listen, port
        self._app, self._finishing = app, finishing
        self._server: LocalServer | None = None
        self._finished = asyncio.Event()
        self._failed = False

    async def run(self) -> None:
        """Serve until `finish` is called. If the port is in use, keep retrying while the rest of the agent runs."""
        while (bound := self._bind()) is None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(BIND_RETRY_SECONDS):
                    await self._finished.wait()
                return
        self._server = make_server(self._app, self._finishing, protocol=self.protocol)
        log.info("serving", address=f"http://{self._listen}/")
        await self._server.serve(sockets=[bound])

    def finish(self) -> None:
        """Stop serving."""
        self._finished.set()
        if self._server is not None:
            self._server.finish()

    def _bind(self) -> socket.socket | None:
        try:
            bound = self._port(self._listen)
        except OSError as error:
            if not self._failed:
                log.warning(f"{self.description} is not served", address=self._listen, why=os.strerror(error.errno or 0))
            self._failed = True
            self._report_bind_error(os.strerror(error.errno or 0))
            return None
        self._report_bind_error("")
        return bound

    @abstractmethod
    def _report_bind_error(self, reason: str) -> None:
        """Publish in the status why the port is unavailable. An empty reason clears the error."""


class PageService(PortService):
    """The service for the web page."""

    description = "the web page"

    def __init__(
        self,
        listen: str,
        port: Callable[[str], socket.socket],
        logins: Logins,
        app: ASGIApp,
        finishing: Callable[[], None],
        api: ApiSettings,
    ) -> None:
        super().__init__(listen, port, app, finishing)
        self._logins = logins
        self._reader_check = ReaderCheck(logins, api)
        if logins.public_url is not None:
            self.protocol = ProxiedPageProtocol
        logins.on_session_end = self._detach_session

    async def run(self) -> None:
        """Serve the page, and meanwhile end the sessions of users who lose their access."""
        async with asyncio.TaskGroup() as group:
            checking = group.create_task(self._reader_check.run())
            await super().run()
            checking.cancel()

    def _report_bind_error(self, reason: str) -> None:
        self._logins.server_error = reason and f"the web page is not served on web.listen {self._listen}: {reason}"

    def _detach_session(self, session_id: str) -> None:
        if self._server is not None:
            detach_session(self._server.server_state.connections, session_id)


class MetricsService(PortService):
    """The service that Prometheus scrapes. It requires no login, so it serves `GET /metrics` and no other part of the API."""

    description = "the metrics page"

    def __init__(self, listen: str, port: Callable[[str], socket.socket], node: Node) -> None:
        super().__init__(listen, port, Router(routes=[Route("/metrics", partial(get_metrics, node))]), lambda: None)
        self._unserved = node.port_errors

    def _report_bind_error(self, reason: str) -> None:
        if reason:
            self._unserved[METRICS_FAILED] = f"the metrics are not served on metrics.listen {self._listen}: {reason}"
        else:
            self._unserved.pop(METRICS_FAILED, None)
