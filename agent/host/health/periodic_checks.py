"""Host checks that are too slow, or change too rarely, to be part of each health poll.

Each check produces notes for admins. A note starts with its code.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence

import structlog

from agent.host.health.clock_check import ClockCheck
from store.threads import run_in_thread

HOST_CHECK_SECONDS = 60.0

log = structlog.get_logger("host")


class PeriodicChecks:
    """Runner for the blocking `checks`, which return notes, and for the wall clock check.

    `clock_offsets()` returns the peers' clock offsets in seconds. `peer_notes()` returns notes that are derived from the peers' reports.
    `on_notes_changed()` is called when the notes change.
    """

    def __init__(
        self,
        checks: Sequence[Callable[[], Sequence[str]]],
        clock_offsets: Callable[[], Mapping[str, float]],
        on_notes_changed: Callable[[], None],
        *,
        peer_notes: Callable[[], Sequence[str]] = tuple,
        interval: float = HOST_CHECK_SECONDS,
        clock: ClockCheck | None = None,
    ) -> None:
        self.notes: tuple[str, ...] = ()
        self._checks = checks
        self._clock_offsets = clock_offsets
        self._on_notes_changed = on_notes_changed
        self._peer_notes = peer_notes
        self._interval = interval
        self._clock = clock or ClockCheck()

    async def run(self) -> None:
        """Run the checks periodically until cancelled."""
        while True:
            await self.run_once()
            await asyncio.sleep(self._interval)

    async def run_once(self) -> None:
        """Run all checks once. A check that fails produces no notes."""
        notes: list[str] = []
        for check in self._checks:
            try:
                notes += await run_in_thread(check)
            except Exception as error:  # the host's files can contain anything
                log.error("failed to check the host", why=str(error), exc_info=True)
        notes += self._peer_notes()
        clock_note = self._clock.note(self._clock_offsets())
        all_notes = tuple([*notes, clock_note] if clock_note else notes)
        changed, self.notes = all_notes != self.notes, all_notes
        if changed:
            self._on_notes_changed()
