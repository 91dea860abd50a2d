"""Helpers for background loops: waiting for an event with a timeout, and debouncing wake-ups."""

import asyncio
from collections.abc import Callable

EDIT_DEBOUNCE_SECONDS = 0.15
"""How long local work on an edit is delayed, so that replicating the edit has priority."""


async def wait_for_event(event: asyncio.Event, seconds: float) -> bool:
    """Wait up to `seconds` for the event, and return whether it was set.

    `asyncio.wait_for` is avoided. Up to Python 3.11 it swallows a cancellation that coincides with the event, so the loop would never end.
    """
    try:
        async with asyncio.timeout(seconds):
            await event.wait()
    except TimeoutError:
        return False
    return True


async def sleep_until_set(event: asyncio.Event, seconds: float) -> None:
    """Wait for the event, and set it after `seconds`. This is cheaper than `wait_for_event`.

    The caller must be the only task that waits for the event and clears it.
    """
    timer = asyncio.get_running_loop().call_later(seconds, event.set)
    try:
        await event.wait()
    finally:
        timer.cancel()


class Debouncer:
    """Timer that calls `wake` once, `seconds` after the first of any number of triggers."""

    def __init__(self, wake: Callable[[], object], seconds: float = EDIT_DEBOUNCE_SECONDS) -> None:
        self._wake = wake
        self._seconds = seconds
        self._scheduled = False

    def trigger(self) -> None:
        """Schedule the call. Further triggers do not postpone it."""
        if not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_later(self._seconds, self._fire)

    def _fire(self) -> None:
        self._scheduled = False
        self._wake()
