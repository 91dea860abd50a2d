"""Timeouts and a request head size limit for HTTP connections."""

import asyncio
from typing import Any, cast

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle

from store.limits import limit

HEAD_TIMEOUT_SECONDS = limit("request_head_seconds")


class TimeoutProtocol(HttpToolsProtocol):
    """uvicorn's HTTP protocol, extended with limits for slow clients and a way for handlers to drop the connection.

    uvicorn accepts request heads of any size, and lets a client that never finishes its request occupy a connection slot
    indefinitely. This class requires the head to be complete by a deadline, however its bytes are split. The same deadline applies
    to the remaining body of a request that has already been answered. Idle connections are closed after the keep-alive timeout.

    A handler drops the connection by calling `abort` in the request state.
    """

    _deadline: asyncio.TimerHandle | None = None
    """Runs while waiting for a request head, or for the rest of a request that has already been answered."""
    _in_head = False
    _head_bytes = 0
    """The number of bytes received since the last complete request, excluding body bytes."""

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        self.app_state = {**self.app_state, "abort": transport.abort}
        self._start_deadline()

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_deadline()
        super().connection_lost(exc)

    def data_received(self, data: bytes | memoryview) -> None:
        self._head_bytes += len(data)
        super().data_received(data)
        if self._head_bytes > limit("request_head_bytes"):
            self.transport.abort()
            return
        if self._in_head:  # most heads arrive in one piece and need no timer
            self._start_deadline()
        cycle = cast(RequestResponseCycle | None, self.cycle)  # None until the first head is complete
        if cycle is None or cycle.response_complete or cycle.more_body:
            self._start_idle_timer()

    def on_message_begin(self) -> None:
        super().on_message_begin()
        self._in_head = True

    def on_headers_complete(self) -> None:
        self._in_head = False
        self._cancel_deadline()
        super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        self._head_bytes -= len(body)
        super().on_body(body)

    def on_message_complete(self) -> None:
        self._head_bytes = 0
        self._cancel_deadline()
        super().on_message_complete()

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if self.cycle.response_complete and self.cycle.more_body:
            self._start_deadline()

    def _start_deadline(self) -> None:
        if self._deadline is None:
            self._deadline = self.loop.call_later(HEAD_TIMEOUT_SECONDS, self.transport.abort)

    def _cancel_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None

    def _start_idle_timer(self) -> None:
        if self.timeout_keep_alive_task is None and not self.transport.is_closing():
            self.timeout_keep_alive_task = self.loop.call_later(self.timeout_keep_alive, self.timeout_keep_alive_handler)
