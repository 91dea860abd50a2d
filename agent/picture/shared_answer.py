"""A large answer that many ask for at once: it is made once for them, and handed out so that other work has room."""

import asyncio
import time
from collections.abc import Awaitable, Callable

BYTES_PER_SECOND = 100e6
"""How fast those who wait behind another are served: copying that much takes about a tenth of a processor."""
SHARED_SECONDS = 0.5
"""How long one answer is handed out: the ages in it stand still."""


class SharedAnswer:
    """Nobody gets an answer that was made before they asked. Who asks alone does not wait, and nothing is kept for later."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._turn = asyncio.Lock()
        self._asking = 0
        self._body = b""
        self._number = 0
        self._made_at = 0.0

    async def get(self, make: Callable[[], Awaitable[bytes]]) -> bytes:
        """The answer. `make()` gives one as of the moment at which it returns."""
        too_old = self._number
        self._asking += 1
        try:
            async with self._turn:
                await asyncio.sleep(len(self._body) / BYTES_PER_SECOND)  # also lets in who asked in the same turn of the loop
                if self._number == too_old or self._clock() - self._made_at > SHARED_SECONDS:
                    self._body = await make()
                    self._number += 1
                    self._made_at = self._clock()
                return self._body
        finally:
            self._asking -= 1
            if not self._asking:
                self._body = b""
