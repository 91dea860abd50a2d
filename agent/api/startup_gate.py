"""A short delay for API requests after startup, while the node fetches the edits that it missed and polls its host.

A write made without those edits would conflict with them. Reads wait too, because a write is based on the digest of an earlier read.
"""

import asyncio
import time
from collections.abc import Callable

from gossip.engine import Engine
from store.limits import limit

MAX_CATCH_UP_SECONDS = limit("catch_up_ms") / 1000
CATCH_UP_POLL_SECONDS = 0.01


def is_caught_up(engine: Engine) -> bool:
    """Return whether this node is a member and has every edit that its peers report. A sole member is always caught up."""
    me = engine.member
    return me is not None and (engine.caught_up or all(member.name == me.name for member in engine.replica.registry.active))


class StartupGate:
    """A gate that opens permanently once `caught_up()` is true, or after `MAX_CATCH_UP_SECONDS`. `clock` returns seconds."""

    def __init__(self, caught_up: Callable[[], bool], clock: Callable[[], float] = time.monotonic) -> None:
        self._caught_up = caught_up
        self._clock = clock
        self._started_at = clock()
        self._is_open = False

    async def wait(self) -> None:
        """Wait until the gate is open."""
        while not self._is_open:
            self._is_open = self._caught_up() or self._clock() >= self._started_at + MAX_CATCH_UP_SECONDS
            if not self._is_open:
                await asyncio.sleep(CATCH_UP_POLL_SECONDS)
