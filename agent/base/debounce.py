"""Helpers for background loops: waiting for an event with a timeout, and debouncing wake-ups.

An edit wakes the host's loops only after `EDIT_DEBOUNCE_SECONDS`. `ApplyLoop` has its own delay, because it reports `pending` partway
through the wait, and `pathmesh apply --now` skips the wait.
"""

import asyncio
from collections.abc import Callable

EDIT_DEBOUNCE_SECONDS = 0.15
"""How long local work on an edit is delayed, so that replicating the edit has priority."""


async def wait_for_event(event: asyncio.Event, seconds: float | None) -> bool:
    """Wait up to `seconds` (None: without limit) for the event, and return whether it was set.

    `asyncio.wait_for` is avoided. Up to Python 3.11 it swallows a cancellation that coincides with the event, so the loop would never end.
    """
    try:
        async with asyncio.timeout(seconds):
            await event.wait()
    except TimeoutError:
        return False
    return True


class Debouncer:
    """Merges any number of triggers into one run of some work.

    The work starts `delay` seconds after the first trigger. If the debouncer is paused, the delay begins when the pause ends.
    Further triggers never postpone the work.

    Synchronous work is passed as `action`, and a timer calls it. A coroutine passes no action, and awaits `wait` before each run.
    """

    def __init__(self, delay: float, action: Callable[[], object] | None = None) -> None:
        self._delay = delay
        self._action = action
        self._triggered = asyncio.Event()
        self._paused_until = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self._due = 0.0
        """The loop time at which the timer fires."""

    @property
    def pending(self) -> bool:
        """Whether there was a trigger since the work last started."""
        return self._triggered.is_set()

    @property
    def pause_left(self) -> float:
        """The seconds until the pause ends, or 0."""
        return max(0.0, self._paused_until - asyncio.get_running_loop().time())

    def pause(self, seconds: float) -> None:
        """Hold back the next run for this long. The work calls this to limit its own rate."""
        self._paused_until = asyncio.get_running_loop().time() + seconds

    def trigger(self, delay: float | None = None) -> None:
        """Request a run. `delay` replaces the usual delay of an action, and may bring a pending call forward."""
        if self._action is not None:
            loop = asyncio.get_running_loop()
            due = max(loop.time(), self._paused_until) + (self._delay if delay is None else delay)
            if not self.pending or due < self._due:
                self.cancel()
                self._due, self._timer = due, loop.call_at(due, self.flush)
        self._triggered.set()

    def flush(self) -> None:
        """Call the action now if it is pending, even during a pause."""
        if self.pending and self._action is not None:
            self.cancel()
            self._action()

    def cancel(self) -> None:
        """Forget all triggers so far."""
        self._triggered.clear()
        if self._timer is not None:
            self._timer.cancel()

    async def wait(self, idle_seconds: float | None = None) -> bool:
        """Return True when the work is due, or False if there was no trigger until `idle_seconds` after the pause."""
        await asyncio.sleep(self.pause_left)
        if not await wait_for_event(self._triggered, idle_seconds):
            return False
        await asyncio.sleep(self._delay)
        self.cancel()
        return True
