"""Request coalescing (single-flight) for large responses, with pacing so that other work is not starved."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from io import BytesIO

BYTES_PER_SECOND = 100e6
"""The rate at which queued requests are served. Copying at this rate takes about a tenth of a CPU."""
SHARED_SECONDS = 0.5
"""How long one response may be reused. The ages that it contains do not advance meanwhile."""
BYTES_A_TURN = 1024 * 1024


class SharedAnswer:
    """Builder of one response for all concurrent requests.

    A request never gets a response that was started before it arrived. A lone request does not wait, and nothing is cached after
    the last request ends.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._turn = asyncio.Lock()
        self._asking = 0
        self._body = b""
        self._begun = 0
        self._number = 0
        """The sequence numbers of the last build that was started, and of the build that produced `_body`."""
        self._made_at = 0.0

    async def get(self, build: Callable[[], Awaitable[bytes]]) -> bytes:
        """Return the response. `build()` must return the state as of some moment after it was called."""
        last_stale_build = self._begun
        self._asking += 1
        try:
            async with self._turn:
                await asyncio.sleep(len(self._body) / BYTES_PER_SECOND)  # also admits requests from the same loop iteration
                if self._number <= last_stale_build or self._clock() - self._made_at > SHARED_SECONDS:
                    self._begun += 1
                    self._body = await build()
                    self._number, self._made_at = self._begun, self._clock()
                return self._body
        finally:
            self._asking -= 1
            if not self._asking:
                self._body = b""


async def joined(head: bytes, items: Iterable[bytes], tail: bytes) -> bytes:
    """Join the items of a JSON array between `head` and `tail`, yielding to the event loop after each megabyte.

    A single buffer is used. With a second large buffer, malloc returns both to the system, and faulting in new pages costs more
    than all other work.
    """
    buffer, comma = BytesIO(), b""
    written = buffer.write(head)
    for item in items:
        buffer.write(comma)
        written += buffer.write(item)
        comma = b","
        if written >= BYTES_A_TURN:
            written = 0
            await asyncio.sleep(0)
    buffer.write(tail)
    return buffer.getvalue()
