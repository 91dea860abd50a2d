"""Request coalescing (single-flight) for large responses, with paced JSON assembly so that other work is not starved."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from io import BytesIO

BYTES_PER_SECOND = 100e6
"""The rate at which queued requests are served. Copying at this rate takes about a tenth of a CPU."""
MAX_REUSE_SECONDS = 0.5
"""How long one response may be reused. The ages in a reused response are not updated."""
BYTES_PER_YIELD = 256 * 1024
TURNS_PER_REQUEST = 6
"""Enough turns of the event loop to read a small request, run its handler and send the response."""


class SingleFlight:
    """Builder of one response for all concurrent requests.

    A request never gets a response that was started before it arrived. A lone request does not wait, and nothing is cached after
    the last request ends.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = asyncio.Lock()
        self._waiters = 0
        self._body = b""
        self._last_started = 0
        self._last_built = 0
        """The sequence numbers of the last build that was started, and of the build that produced `_body`."""
        self._built_at = 0.0

    async def get(self, build: Callable[[], Awaitable[bytes]]) -> bytes:
        """Return the response. `build()` must return the state as of some moment after it was called."""
        last_stale_build = self._last_started
        self._waiters += 1
        try:
            async with self._lock:
                await asyncio.sleep(len(self._body) / BYTES_PER_SECOND)  # also admits requests from the same loop iteration
                if self._last_built <= last_stale_build or self._clock() - self._built_at > MAX_REUSE_SECONDS:
                    self._last_started += 1
                    self._body = await build()
                    self._last_built, self._built_at = self._last_started, self._clock()
                return self._body
        finally:
            self._waiters -= 1
            if not self._waiters:
                self._body = b""


async def let_requests_pass() -> None:
    """Yield until a waiting request has been answered. After a single turn, it would also wait for the caller's next steps."""
    for _ in range(TURNS_PER_REQUEST):
        await asyncio.sleep(0)


async def join_json_array(head: bytes, items: Iterable[bytes], tail: bytes) -> bytes:
    """Join the items of a JSON array between `head` and `tail`, yielding to the event loop after every `BYTES_PER_YIELD`.

    A single buffer is used. With a second large buffer, malloc returns both to the system, and faulting in new pages costs more
    than all other work.
    """
    buffer, comma = BytesIO(), b""
    written = buffer.write(head)
    for item in items:
        buffer.write(comma)
        written += buffer.write(item)
        comma = b","
        if written >= BYTES_PER_YIELD:
            written = 0
            await let_requests_pass()
    buffer.write(tail)
    return buffer.getvalue()
