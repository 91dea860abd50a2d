"""Triggering of health polls by kernel uevents.

The first event triggers a poll immediately, and a burst of events is rate-limited. One more poll follows shortly after the last
event, because multipathd receives the event at the same time and needs a moment to process it. Regular polling continues as a
fallback. If the uevent monitor fails, it is reopened with exponential backoff.
"""

import asyncio
from collections.abc import Callable

import structlog

from agent.base.debounce import Debouncer
from apply.host.kernel_events import KernelMonitor, drain_events, open_monitor
from store.codes.finding import encode_note
from store.codes.host import NO_KERNEL_EVENTS
from store.errors import UnavailableError
from store.threads import run_in_own_thread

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


class UeventWatcher:
    """Listener that calls `on_event()` for kernel uevents. `note` explains why it is not working, and is otherwise empty.

    `poll_duration()` returns the seconds that the last poll took. `retry` is the initial retry delay. `on_device` is passed
    to `drain_events`. `on_listening` is called when events begin and cease to arrive.
    """

    def __init__(
        self,
        on_event: Callable[[], None],
        poll_duration: Callable[[], float] = lambda: 0.0,
        *,
        on_device: Callable[[str | None], None] = lambda _name: None,
        on_listening: Callable[[bool], None] = lambda _is_listening: None,
        monitor_factory: Callable[[], KernelMonitor] = open_monitor,
        retry: float = UEVENT_RETRY_SECONDS,
    ) -> None:
        self.note = ""
        self._on_event = on_event
        self._on_device = on_device
        self._on_listening = on_listening
        self._poll_duration = poll_duration
        self._debouncer = Debouncer(0.0, self._poll)
        self._needs_trailing_poll = False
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
                self._set_note(encode_note(NO_KERNEL_EVENTS, f"{reason}, so path changes are detected only by periodic polling"))
                await asyncio.sleep(wait)
                wait = min(2 * wait, UEVENT_MAX_RETRY_SECONDS)
        finally:
            self._debouncer.cancel()

    def _trigger(self) -> None:
        """Request a poll: immediately, or when the gap after the previous one has passed."""
        self._needs_trailing_poll = True
        self._debouncer.trigger()
        if not self._debouncer.pause_left:
            self._debouncer.flush()

    def _poll(self) -> None:
        gap = max(UEVENT_MIN_GAP_SECONDS, UEVENT_GAP_FACTOR * self._poll_duration())
        self._debouncer.pause(gap)
        self._on_event()
        if self._needs_trailing_poll:
            self._needs_trailing_poll = False
            self._debouncer.trigger(max(0.0, TRAILING_POLL_SECONDS - gap))

    async def _listen(self) -> str:
        """Listen until the monitor fails, and return the reason."""
        try:
            monitor = await run_in_own_thread(self._monitor_factory)
        except UnavailableError as error:
            return error.message
        except Exception as error:  # this calls a host library, which can raise anything
            log.error("failed to listen for kernel events", exc_info=True)
            return f"{type(error).__name__}: {error}"
        loop, failed = asyncio.get_running_loop(), asyncio.get_running_loop().create_future()

        def readable() -> None:
            try:
                if drain_events(monitor, self._on_device):
                    self._trigger()
            except Exception as error:  # as above
                loop.remove_reader(fd)
                failed.set_result((isinstance(error, OSError) and error.strerror) or f"{type(error).__name__}: {error}")

        fd = monitor.fileno()
        loop.add_reader(fd, readable)
        self._on_listening(True)
        self._set_note("")
        try:
            return f"kernel events can no longer be received: {await failed}"
        finally:
            self._on_listening(False)
            loop.remove_reader(fd)

    def _set_note(self, note: str) -> None:
        """Set the note and trigger a poll, which publishes the note and picks up any missed changes."""
        if note != self.note:
            self.note = note
            log.warning(note) if note else log.info("receiving kernel events again")
            self._trigger()
