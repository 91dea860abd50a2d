"""A non-blocking connection to multipathd's socket.

asyncio's streams and timeouts are avoided because they would cost more than the commands, and would copy each reply three times.
"""

import asyncio
import os
import socket
import struct

_CREDENTIALS = struct.Struct("iII")
"""struct ucred: pid, uid, gid (unix(7))."""
QUEUE_FULL_SECONDS = 0.05
"""The delay between connection attempts while the daemon's listen backlog is full."""


class DaemonConnection:
    """One socket connection. Methods raise TimeoutError instead of waiting past `deadline`, which is in event loop time."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK)
        self._watched = False
        self._waiter: asyncio.Future[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        """The timer is reused for later waits: deadlines only increase, and a waiter that wakes too early waits again."""

    async def connect(self, address: str, deadline: float) -> None:
        """Connect without the event loop, because uvloop rejects abstract addresses. A unix socket connects immediately or fails.

        Raises OSError unless the listener runs as root, or as this process's user (a simulated host). Any user can bind a free
        abstract name.
        """
        while True:
            try:
                self._socket.connect(address)
                break
            except BlockingIOError:
                await asyncio.sleep(min(QUEUE_FULL_SECONDS, self._remaining(deadline)))
        pid, uid, _ = _CREDENTIALS.unpack(self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
        if uid not in (0, os.geteuid()):
            raise ConnectionRefusedError(f"process {pid} of user {uid} listens in its place, and is not believed; end it first")

    def send(self, data: bytes) -> None:
        """Send a command. This never blocks, because the buffer is empty after a reply and has room for any command."""
        self._socket.sendall(data)

    async def receive(self, length: int, deadline: float, received: bytes = b"") -> bytearray:
        """Return exactly `length` bytes, starting with those already `received`. Raises ConnectionError if the stream ends early."""
        data = bytearray(length)
        data[: len(received)] = received
        rest = memoryview(data)[len(received) :]
        while rest:
            try:
                count = self._socket.recv_into(rest)
            except BlockingIOError:
                await self._wait_readable(deadline)
                self._waiter = None
                continue
            if not count:
                raise ConnectionResetError
            rest = rest[count:]
        return data

    def close(self) -> None:
        """Close the socket and remove its timer and reader from the event loop."""
        if self._timer is not None:
            self._timer.cancel()
        self._unwatch()
        self._socket.close()

    def _remaining(self, deadline: float) -> float:
        left = deadline - self._loop.time()
        if left <= 0:
            raise TimeoutError
        return left

    def _wait_readable(self, deadline: float) -> asyncio.Future[None]:
        if self._timer is None:
            self._timer = self._loop.call_later(self._remaining(deadline), self._on_timer)
        if not self._watched:
            self._loop.add_reader(self._socket.fileno(), self._wake)
            self._watched = True
        self._waiter = self._loop.create_future()
        return self._waiter

    def _on_timer(self) -> None:
        self._timer = None
        self._wake()

    def _wake(self) -> None:
        if self._waiter is None:
            self._unwatch()  # unread data would keep the event loop spinning
        elif not self._waiter.done():
            self._waiter.set_result(None)

    def _unwatch(self) -> None:
        if self._watched:
            self._loop.remove_reader(self._socket.fileno())
            self._watched = False
