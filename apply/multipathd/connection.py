"""One connection to multipathd's socket. asyncio's streams and timeouts would cost more than the questions, and copy thrice."""

import asyncio
import os
import socket
import struct

_CREDENTIALS = struct.Struct("iII")
"""struct ucred: process, user, group (unix(7))."""
QUEUE_FULL_SECONDS = 0.05
"""Before connecting is tried again while the daemon's queue of connections is full."""


class Connection:
    """Whatever would wait beyond its `deadline`, a time of the event loop, raises TimeoutError."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK)
        self._watched = False
        self._waiter: asyncio.Future[None] | None = None
        self._alarm: asyncio.TimerHandle | None = None
        """Serves later waits too: deadlines only move on, and who is woken too early waits again."""

    async def connect(self, address: str, deadline: float) -> None:
        """Not by the event loop, for uvloop takes no abstract address. A unix socket connects at once or not at all.

        Raises OSError unless root listens, or our own user as with a simulated host: anybody can take an abstract name that is free.
        """
        while True:
            try:
                self._socket.connect(address)
                break
            except BlockingIOError:
                await asyncio.sleep(min(QUEUE_FULL_SECONDS, self._left(deadline)))
        pid, uid, _ = _CREDENTIALS.unpack(self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
        if uid not in (0, os.geteuid()):
            raise ConnectionRefusedError(f"process {pid} of user {uid} listens in its place, and is not believed; end it first")

    def send(self, data: bytes) -> None:
        """Never waits: the buffer is empty after an answer, and has room for any command."""
        self._socket.sendall(data)

    async def receive(self, length: int, deadline: float, begun: bytes = b"") -> bytearray:
        """Exactly so many bytes, with those that came already. ConnectionError if it ends before."""
        data = bytearray(length)
        data[: len(begun)] = begun
        rest = memoryview(data)[len(begun) :]
        while rest:
            try:
                count = self._socket.recv_into(rest)
            except BlockingIOError:
                await self._stirred(deadline)
                self._waiter = None
                continue
            if not count:
                raise ConnectionResetError
            rest = rest[count:]
        return data

    def close(self) -> None:
        """End it, and leave nothing in the event loop."""
        if self._alarm is not None:
            self._alarm.cancel()
        self._unwatch()
        self._socket.close()

    def _left(self, deadline: float) -> float:
        left = deadline - self._loop.time()
        if left <= 0:
            raise TimeoutError
        return left

    def _stirred(self, deadline: float) -> asyncio.Future[None]:
        if self._alarm is None:
            self._alarm = self._loop.call_later(self._left(deadline), self._ring)
        if not self._watched:
            self._loop.add_reader(self._socket.fileno(), self._wake)
            self._watched = True
        self._waiter = self._loop.create_future()
        return self._waiter

    def _ring(self) -> None:
        self._alarm = None
        self._wake()

    def _wake(self) -> None:
        if self._waiter is None:
            self._unwatch()  # what nobody reads would keep the loop spinning
        elif not self._waiter.done():
            self._waiter.set_result(None)

    def _unwatch(self) -> None:
        if self._watched:
            self._loop.remove_reader(self._socket.fileno())
            self._watched = False
