"""Right after a start, requests wait a moment for the edits that this node missed.

A write that is made without them conflicts with them. Reads wait too: a write names the digest that was read before it.
"""

import asyncio
import time
from collections.abc import Callable

from gossip.engine import Engine
from store.limits import limit

WAIT_SECONDS = limit("catch_up_ms") / 1000
LOOK_SECONDS = 0.01


def is_caught_up(engine: Engine) -> bool:
    """Whether this node is a member and lacks no edit for all that its peers say; the only member of a cluster lacks none."""
    me = engine.member
    return me is not None and (engine.caught_up or all(each.name == me.name for each in engine.replica.registry.active))


class CatchingUp:
    """The time from now until the node is first `caught_up()`, `WAIT_SECONDS` at most. `clock` gives seconds."""

    def __init__(self, caught_up: Callable[[], bool], clock: Callable[[], float] = time.monotonic) -> None:
        self._caught_up = caught_up
        self._clock = clock
        self._began = clock()
        self._over = False

    async def wait(self) -> None:
        """Return once that time is over."""
        while not self._over:
            self._over = self._caught_up() or self._clock() >= self._began + WAIT_SECONDS
            if not self._over:
                await asyncio.sleep(LOOK_SECONDS)
