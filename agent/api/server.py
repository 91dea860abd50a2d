"""The local unix socket and the uvicorn server that listens on it."""

import asyncio
import contextlib
import os
import socket
import stat
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import cast

import uvicorn
from starlette.types import ASGIApp

from agent.api.timeouts import TimeoutProtocol
from agent.base.access.name_service import group_id
from agent.base.settings.schema import ApiSettings
from store.codes.node_lifecycle import SOCKET_FAILED, SOCKET_IN_USE
from store.errors import UnavailableError
from store.limits import limit


def bind_socket(settings: ApiSettings) -> socket.socket:
    """Bind the local socket, and set its mode and group before any client can connect.

    A stale socket file is replaced. Raises UnavailableError: `socket-in-use` if another agent is listening, or `socket-failed`.
    """
    path = settings.socket
    try:
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        _remove_stale_socket(path)
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        old_umask = os.umask(0o777)
        try:
            listener.bind(str(path))
        finally:
            os.umask(old_umask)
        if (gid := group_id(settings.group)) is not None:
            with contextlib.suppress(PermissionError):  # a non-root agent may not be allowed to change the group
                os.chown(path, -1, gid)
        path.chmod(settings.mode)
        listener.listen(limit("api_clients"))
    except OSError as error:
        prefix = f"{error.filename}: " if error.filename else ""
        raise UnavailableError(f"cannot create the local socket {path}: {prefix}{error.strerror}", code=SOCKET_FAILED) from None
    return listener


def _remove_stale_socket(path: Path) -> None:
    """Remove the socket file if no process is listening on it. Raises UnavailableError if it is in use or is not a socket."""
    try:
        if not stat.S_ISSOCK(path.lstat().st_mode):
            raise UnavailableError(f"{path} exists and is not a socket", code=SOCKET_FAILED)
    except FileNotFoundError:
        return
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1)
        try:
            probe.connect(str(path))
        except (ConnectionRefusedError, FileNotFoundError):
            path.unlink(missing_ok=True)
            return
        except (BlockingIOError, TimeoutError):
            pass  # a process is listening but is slow to accept
    raise UnavailableError(
        f"another agent is already listening on {path}", code=SOCKET_IN_USE, hint="Stop the other agent, or change the setting api.socket"
    )


class LocalServer(uvicorn.Server):
    """A uvicorn server for an already bound socket. It leaves signal handling to the agent."""

    def __init__(self, config: uvicorn.Config, on_finish: Callable[[], None]) -> None:
        super().__init__(config)
        self._on_finish = on_finish
        self._finished = asyncio.Event()

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield

    async def main_loop(self) -> None:
        """Wait for `finish`. uvicorn wakes ten times a second for the date header and the request limit, but neither is used."""
        await self._finished.wait()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Stop accepting connections, but let newly connected clients send one request. uvicorn would disconnect them."""
        for server in self.servers:
            server.close()
        await asyncio.sleep(0)  # a client accepted in this loop iteration only becomes a connection in the next
        connections = [connection for connection in self.server_state.connections if isinstance(connection, TimeoutProtocol)]
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit("last_request_ms") / 1000):
                await asyncio.gather(*map(self._allow_last_request, connections))
        await super().shutdown(sockets)

    @staticmethod
    async def _allow_last_request(connection: TimeoutProtocol) -> None:
        """Wait for the connection's first request, then prevent further requests."""
        while not connection.transport.is_closing():
            if cast(object, connection.cycle) is not None:
                connection.shutdown()
                return
            await asyncio.sleep(0.01)

    def finish(self) -> None:
        """Stop serving. Requests in progress get `timeout_graceful_shutdown` seconds to complete."""
        self._on_finish()
        self.should_exit = True
        self._finished.set()


def make_server(app: ASGIApp, on_finish: Callable[[], None] = lambda: None, *, protocol: type[TimeoutProtocol]) -> LocalServer:
    """Create the server without starting it. Run it with `serve(sockets=[…])` and stop it with `finish`.

    `finish` first calls `on_finish`, which must end any streaming responses. `protocol` enforces the connection limits.
    """
    return LocalServer(
        uvicorn.Config(
            app,
            http=protocol,
            ws="none",
            lifespan="off",
            log_config=None,
            access_log=False,
            server_header=False,
            date_header=False,
            proxy_headers=False,
            timeout_keep_alive=60,
            timeout_graceful_shutdown=2,
        ),
        on_finish,
    )
