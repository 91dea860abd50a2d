"""Triggering of health polls by kernel uevents.

The first event triggers a poll immediately, and a burst of events is rate-limited. One more poll follows shortly after the last
event, because multipathd receives the event at the same time and needs a moment to process it. Regular polling continues as a
fallback. If the uevent monitor fails, it is reopened with exponential backoff.
"""

import asyncio
from collections.abc import Callable

import structlog

from apply.host.kernel_events import KernelMonitor, heard, open_monitor
from store.codes.host import NO_KERNEL_EVENTS
from store.errors import UnavailableError

GAP_SECONDS = 0.2
"""The minimum interval between event-triggered polls."""
WORK_SHARE = 4
"""Event-triggered polls are also at least this many poll durations apart."""
SETTLE_SECONDS = 0.4
"""The delay of the trailing poll after the last event."""
RETRY_SECONDS = 1.0
"""The initial delay before a failed monitor is reopened. It doubles with each further failure."""
LONGEST_RETRY_SECONDS = 300.0
LASTING_SECONDS = 60.0
"""A monitor that worked for this long resets the backoff."""

log = structlog.get_logger("host")


class Coalesced:
    """Rate limiter that calls `action` on the first trigger, then at most once per `gap()`, and once more after the last trigger."""

    def __init__(self, action: Callable[[], None], gap: Callable[[], float], settle: float = SETTLE_SECONDS) -> None:
        self._act = action
        self._gap = gap
        self._settle = settle
        self._next = 0.0
        self._again = False
        self._timer: asyncio.TimerHandle | None = None

    def news(self) -> None:
        """Request a call of the action."""
        self._again = True
        loop = asyncio.get_running_loop()
        if loop.time() >= self._next:
            self._fire()
        else:
            self._at(self._next)

    def close(self) -> None:
        """Cancel the scheduled call."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _fire(self) -> None:
        self.close()
        gap, now = self._gap(), asyncio.get_running_loop().time()
        self._next = now + gap
        self._act()
        if self._again:
            self._again = False
            self._at(now + max(gap, self._settle))

    def _at(self, when: float) -> None:
        """Schedule the action at this loop time, unless it is already scheduled earlier."""
        if self._timer is not None and self._timer.when() <= when:
            return
        self.close()
        self._timer = asyncio.get_running_loop().call_at(when, self._fire)


class KernelWatch:
    """Listener that calls `on_event()` for kernel uevents. `note` explains why it is not working, and is otherwise empty.

    `poll_duration()` returns the seconds that the last poll took. `retry` is the initial retry delay.
    """

    def __init__(
        self,
        on_event: Callable[[], None],
        poll_duration: Callable[[], float] = lambda: 0.0,
        *,
        opening: Callable[[], KernelMonitor] = open_monitor,
        retry: float = RETRY_SECONDS,
    ) -> None:
        self.note = ""
        self._coalesced = Coalesced(on_event, lambda: max(GAP_SECONDS, WORK_SHARE * poll_duration()))
        self._opening = opening
        self._retry = retry

    async def run(self) -> None:
        """Listen for uevents until cancelled."""
        loop, wait = asyncio.get_running_loop(), self._retry
        try:
            while True:
                started = loop.time()
                reason = await self._hear()
                if loop.time() - started >= LASTING_SECONDS:
                    wait = self._retry
                self._say(f"{NO_KERNEL_EVENTS}: {reason}; the steady rhythm alone finds what moved")
                await asyncio.sleep(wait)
                wait = min(2 * wait, LONGEST_RETRY_SECONDS)
        finally:
            self._coalesced.close()

    async def _hear(self) -> str:
        """Listen until the monitor fails, and return the reason."""
        try:
            monitor = await asyncio.to_thread(self._opening)
        except UnavailableError as error:
            return error.message
        except Exception as error:  # this calls a host library, which can raise anything
            log.error("the kernel's events cannot be heard", exc_info=True)
            return f"{type(error).__name__}: {error}"
        loop, failed = asyncio.get_running_loop(), asyncio.get_running_loop().create_future()

        def readable() -> None:
            try:
                if heard(monitor):
                    self._coalesced.news()
            except Exception as error:  # as above
                loop.remove_reader(fd)
                failed.set_result((isinstance(error, OSError) and error.strerror) or f"{type(error).__name__}: {error}")

        fd = monitor.fileno()
        loop.add_reader(fd, readable)
        self._say("")
        try:
            return f"the kernel's events cannot be heard any more: {await failed}"
        finally:
            loop.remove_reader(fd)

    def _say(self, note: str) -> None:
        """Set the note and trigger a poll, which publishes the note and picks up changes that were missed meanwhile."""
        if note != self.note:
            self.note = note
            log.warning(note) if note else log.info("the kernel's events are heard again")
            self._coalesced.news()
