"""Triggering of health polls by kernel uevents.

The first event triggers a poll immediately, and a burst of events is rate-limited. One more poll follows shortly after the last
event, because multipathd receives the event at the same time and needs a moment to process it. Regular polling continues as a
fallback. If the uevent monitor fails, it is reopened with exponential backoff.
"""

import asyncio
from collections.abc import Callable

import structlog

from apply.host.kernel_events import KernelMonitor, drain_events, open_monitor
from store.codes.finding import encode_note
from store.codes.host import NO_KERNEL_EVENTS
from store.errors import UnavailableError
from store.threads import run_in_thread

UEVENT_MIN_GAP_SECONDS = 0.2
"""The minimum interval between event-triggered polls."""
UEVENT_GAP_FACTOR = 4
"""Event-triggered polls are also at least this many poll durations apart."""
TRAILING_POLL_SECONDS = 0.4
"""The delay of the trailing poll after the last event."""
UEVENT_RETRY_SECONDS = 1.0
"""The initial delay before a failed monitor is reopened. It doubles with each further failure."""
UEVENT_MAX_RETRY_SECONDS = 300.0
UEVENT_BACKOFF_RESET_SECONDS = 60.0
"""A monitor that worked for this long resets the backoff."""

log = structlog.get_logger("host")


class Throttle:
    """Rate limiter that calls `action` on the first trigger, then at most once per `gap()`, and once more after the last trigger."""

    def __init__(self, action: Callable[[], None], gap: Callable[[], float], settle: float = TRAILING_POLL_SECONDS) -> None:
        self._action = action
        self._gap = gap
        self._settle = settle
        self._earliest_call = 0.0
        self._needs_trailing_call = False
        self._timer: asyncio.TimerHandle | None = None

    def trigger(self) -> None:
        """Request a call of the action."""
        self._needs_trailing_call = True
        loop = asyncio.get_running_loop()
        if loop.time() >= self._earliest_call:
            self._fire()
        else:
            self._schedule(self._earliest_call)

    def close(self) -> None:
        """Cancel the scheduled call."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _fire(self) -> None:
        self.close()
        gap, now = self._gap(), asyncio.get_running_loop().time()
        self._earliest_call = now + gap
        self._action()
        if self._needs_trailing_call:
            self._needs_trailing_call = False
            self._schedule(now + max(gap, self._settle))

    def _schedule(self, when: float) -> None:
        """Schedule the action at this loop time, unless it is already scheduled earlier."""
        if self._timer is not None and self._timer.when() <= when:
            return
        self.close()
        self._timer = asyncio.get_running_loop().call_at(when, self._fire)


class UeventWatcher:
    """Listener that calls `on_event()` for kernel uevents. `note` explains why it is not working, and is otherwise empty.

    `poll_duration()` returns the seconds that the last poll took. `retry` is the initial retry delay.
    """

    def __init__(
        self,
        on_event: Callable[[], None],
        poll_duration: Callable[[], float] = lambda: 0.0,
        *,
        monitor_factory: Callable[[], KernelMonitor] = open_monitor,
        retry: float = UEVENT_RETRY_SECONDS,
    ) -> None:
        self.note = ""
        self._throttle = Throttle(on_event, lambda: max(UEVENT_MIN_GAP_SECONDS, UEVENT_GAP_FACTOR * poll_duration()))
        self._monitor_factory = monitor_factory
        self._retry = retry

    async def run(self) -> None:
        """Listen for uevents until cancelled."""
        loop, wait = asyncio.get_running_loop(), self._retry
        try:
            while True:
                started = loop.time()
                reason = await self._listen()
                if loop.time() - started >= UEVENT_BACKOFF_RESET_SECONDS:
                    wait = self._retry
                self._set_note(encode_note(NO_KERNEL_EVENTS, f"{reason}; the steady rhythm alone finds what moved"))
                await asyncio.sleep(wait)
                wait = min(2 * wait, UEVENT_MAX_RETRY_SECONDS)
        finally:
            self._throttle.close()

    async def _listen(self) -> str:
        """Listen until the monitor fails, and return the reason."""
        try:
            monitor = await run_in_thread(self._monitor_factory)
        except UnavailableError as error:
            return error.message
        except Exception as error:  # this calls a host library, which can raise anything
            log.error("the kernel's events cannot be heard", exc_info=True)
            return f"{type(error).__name__}: {error}"
        loop, failed = asyncio.get_running_loop(), asyncio.get_running_loop().create_future()

        def readable() -> None:
            try:
                if drain_events(monitor):
                    self._throttle.trigger()
            except Exception as error:  # as above
                loop.remove_reader(fd)
                failed.set_result((isinstance(error, OSError) and error.strerror) or f"{type(error).__name__}: {error}")

        fd = monitor.fileno()
        loop.add_reader(fd, readable)
        self._set_note("")
        try:
            return f"the kernel's events cannot be heard any more: {await failed}"
        finally:
            loop.remove_reader(fd)

    def _set_note(self, note: str) -> None:
        """Set the note and trigger a poll, which publishes the note and picks up changes that were missed meanwhile."""
        if note != self.note:
            self.note = note
            log.warning(note) if note else log.info("the kernel's events are heard again")
            self._throttle.trigger()
