"""Host checks that are too slow, or change too rarely, to be part of each health poll.

Each check produces notes for admins. A note starts with its code.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence

import structlog

from agent.loops.health.clock_check import WallClock

EVERY_SECONDS = 60.0

log = structlog.get_logger("host")


class HostChecks:
    """Runner for the blocking `checks`, which return notes, and for the wall clock check.

    `clock_offsets()` returns the peers' clock offsets in seconds. `peer_notes()` returns notes that are derived from the peers' reports.
    `on_notes_changed()` is called when the notes change.
    """

    def __init__(
        self,
        looks: Sequence[Callable[[], Sequence[str]]],
        skew: Callable[[], Mapping[str, float]],
        told: Callable[[], None],
        *,
        compared: Callable[[], Sequence[str]] = tuple,
        every: float = EVERY_SECONDS,
        clock: WallClock | None = None,
    ) -> None:
        self.notes: tuple[str, ...] = ()
        self._looks = looks
        self._skew = skew
        self._told = told
        self._compared = compared
        self._every = every
        self._clock = clock or WallClock()

    async def run(self) -> None:
        """Run the checks periodically until cancelled."""
        while True:
            await self.look()
            await asyncio.sleep(self._every)

    async def look(self) -> None:
        """Run all checks once. A check that fails produces no notes."""
        notes: list[str] = []
        for check in self._looks:
            try:
                notes += await asyncio.to_thread(check)
            except Exception as error:  # the host's files can contain anything
                log.error("host not checked", why=str(error), exc_info=True)
        notes += self._compared()
        clock_note = self._clock.note(self._skew())
        all_notes = tuple([*notes, clock_note] if clock_note else notes)
        changed, self.notes = all_notes != self.notes, all_notes
        if changed:
            self._told()
