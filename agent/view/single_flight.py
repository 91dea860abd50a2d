"""A large answer that many ask for at once: it is made once for them, and handed out so that other work has room."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from io import BytesIO

BYTES_PER_SECOND = 100e6
"""How fast those who wait behind another are served: copying that much takes about a tenth of a processor."""
SHARED_SECONDS = 0.5
"""How long one answer is handed out: the ages in it stand still."""
BYTES_A_TURN = 1024 * 1024


class SharedAnswer:
    """Nobody gets an answer that was made before they asked. Who asks alone does not wait, and nothing is kept for later."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._turn = asyncio.Lock()
        self._asking = 0
        self._body = b""
        self._begun = 0
        self._number = 0
        """How many answers were begun, and which of them is held."""
        self._made_at = 0.0

    async def get(self, make: Callable[[], Awaitable[bytes]]) -> bytes:
        """The answer. `make()` gives one as of some moment after it was called."""
        too_old = self._begun
        self._asking += 1
        try:
            async with self._turn:
                await asyncio.sleep(len(self._body) / BYTES_PER_SECOND)  # also lets in who asked in the same turn of the loop
                if self._number <= too_old or self._clock() - self._made_at > SHARED_SECONDS:
                    self._begun += 1
                    self._body = await make()
                    self._number, self._made_at = self._begun, self._clock()
                return self._body
        finally:
            self._asking -= 1
            if not self._asking:
                self._body = b""


async def joined(head: bytes, items: Iterable[bytes], tail: bytes) -> bytes:
    """The items of a JSON array between what stands before and behind them; the event loop has a turn after each megabyte.

    They are gathered in one buffer: with a second one of megabytes malloc gives both back to the system, and new pages cost more than all.
    """
    buffer, comma = BytesIO(), b""
    turn = buffer.write(head)
    for item in items:
        buffer.write(comma)
        turn += buffer.write(item)
        comma = b","
        if turn >= BYTES_A_TURN:
            turn = 0
            await asyncio.sleep(0)
    buffer.write(tail)
    return buffer.getvalue()
