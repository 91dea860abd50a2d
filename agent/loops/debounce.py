"""Waiting for an event, but not for ever; and waking a loop, but not while an edit spreads."""

import asyncio
from collections.abc import Callable

QUIET_SECONDS = 0.15
"""For so long nothing is done about an edit: it is still on its way to others, and goes first."""


async def woken(event: asyncio.Event, seconds: float) -> bool:
    """Wait for the event, at most so long; whether it came.

    Not `asyncio.wait_for`: up to Python 3.11 it swallows a cancellation that arrives together with the event, and the loop would never end.
    """
    try:
        async with asyncio.timeout(seconds):
            await event.wait()
    except TimeoutError:
        return False
    return True


async def rested(event: asyncio.Event, seconds: float) -> None:
    """The same at less cost, for the only one who waits for the event and clears it: it is set when the time is over."""
    timer = asyncio.get_running_loop().call_later(seconds, event.set)
    try:
        await event.wait()
    finally:
        timer.cancel()


class AfterQuiet:
    """Calls `wake` a moment after it was asked to, once for all who asked meanwhile."""

    def __init__(self, wake: Callable[[], object], seconds: float = QUIET_SECONDS) -> None:
        self._wake = wake
        self._seconds = seconds
        self._asked = False

    def ask(self) -> None:
        """Have it called; asking again does not put that off."""
        if not self._asked:
            self._asked = True
            asyncio.get_running_loop().call_later(self._seconds, self._due)

    def _due(self) -> None:
        self._asked = False
        self._wake()
