"""The HTTP fuzz target: the web port's protocol and its header checks, on an in-memory connection."""

import asyncio
from typing import Any

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from agent.api.server import make_server
from agent.web.connections import PageProtocol
from agent.web.headers import check_origin, cookie_of
from scripts.fuzzing.peers import MayRefuse

REQUEST_SAMPLES = (
    b"GET /v1/luns/a%20b?x=1&y=%ff HTTP/1.1\r\nHost: 127.0.0.1:7948\r\nCookie: a=b; session=c\r\nSec-Fetch-Site: none\r\n\r\n",
    b"PUT /v1/config HTTP/1.1\r\nHost: [::1]\r\nOrigin: http://[::1]\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n{}",
    b"POST / HTTP/1.1\r\nHost: localhost\r\nOrigin: http://localhost\r\nTransfer-Encoding: chunked\r\n\r\n1;a\r\nx\r\n0\r\nT: 1\r\n\r\n",
    b"HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\nGET http://localhost/ HTTP/1.0\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
)


class _Connection(asyncio.Transport):
    """An in-memory transport that records what the server writes."""

    def __init__(self) -> None:
        super().__init__()
        self.written = b""
        self.closed = False

    def write(self, data: Any) -> None:
        self.written += data

    def close(self) -> None:
        self.closed = True

    abort = close

    def is_closing(self) -> bool:
        return self.closed

    def pause_reading(self) -> None:
        """Do nothing, because data only arrives when the target feeds it."""

    resume_reading = pause_reading


def fuzz_request(data: bytes) -> bool:
    """Check that no input, whole or in pieces, raises an exception or leaves a connection behind."""
    asyncio.run(_serve([data[: len(data) // 2], data[len(data) // 2 : -1], data[-1:]]))
    return b"HTTP/1.1 204" in asyncio.run(_serve([data]))


def _check_request(incoming: Request) -> int:
    with MayRefuse():
        check_origin(incoming.method, incoming.headers)
        incoming.state.assign_session(cookie_of(incoming.headers.get("cookie", ""), "session"))
        incoming.query_params.multi_items()
        return 204
    return 403


async def _serve(pieces: list[bytes]) -> bytes:
    errors: list[Exception] = []

    async def app(scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await Response(status_code=_check_request(Request(scope)))(scope, receive, send)
        except Exception as error:  # the server would only log it
            errors.append(error)

    server, connection = make_server(app, protocol=PageProtocol), _Connection()
    protocol = PageProtocol(server.config, server.server_state, {})
    protocol.connection_made(connection)
    for piece in pieces:
        if piece and not connection.closed:
            protocol.data_received(piece)
        while server.server_state.tasks:
            await asyncio.wait(server.server_state.tasks)
    protocol.connection_lost(None)
    if errors:
        raise errors[0]
    assert not server.server_state.connections
    return connection.written
