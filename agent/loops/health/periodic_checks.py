"""What is looked at now and then on this host, beside its health: notes for people, each starting with its code.

It takes long or moves seldom, so it is no part of a poll.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence

import structlog

from agent.loops.health.clock_check import WallClock

EVERY_SECONDS = 60.0

log = structlog.get_logger("host")


class HostChecks:
    """Runs `looks`, each of which blocks and gives notes, and compares this node's wall clock with the others'.

    `skew()` gives how far the clocks of other nodes are ahead, in seconds. `compared()` gives notes from what other nodes tell. `told()` is
    called when the notes are others.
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
        """Look until cancelled."""
        while True:
            await self.look()
            await asyncio.sleep(self._every)

    async def look(self) -> None:
        """Look once. A look that fails says nothing."""
        notes: list[str] = []
        for each in self._looks:
            try:
                notes += await asyncio.to_thread(each)
            except Exception as fault:  # the host's files are not in our hands
                log.error("host not checked", why=str(fault), exc_info=True)
        notes += self._compared()
        skewed = self._clock.note(self._skew())
        found = tuple([*notes, skewed] if skewed else notes)
        moved, self.notes = found != self.notes, found
        if moved:
            self._told()
