"""Whether this node's wall clock is the one that is off, as far as that can be told from the others'."""

import time
from collections.abc import Callable, Mapping

from gossip.runner import boottime_ms
from store.codes.host import CLOCK_SKEW

SKEW_SECONDS = 30.0
"""So far apart wall clocks are worth a note."""
SKEW_AGAIN_SECONDS = 25.0
"""Below this the note goes."""
_BOUND = f"more than {SKEW_AGAIN_SECONDS:g} s"
SETTLED_SECONDS = 1800.0
"""So long after it was set, a clock with which the others agree is right: what is known of theirs is from after that."""


class WallClock:
    """Compares this node's clock with the others', and remembers whether it was set.

    `wall` gives unix seconds, `steady` the seconds of a clock that nobody sets and that runs on during suspend.
    """

    def __init__(self, wall: Callable[[], float] = time.time, steady: Callable[[], float] = lambda: boottime_ms() / 1000) -> None:
        self._wall = wall
        self._steady = steady
        self._offset = wall() - steady()
        """How far the wall clock was before the steady one when it was right for all that is known."""
        self._set_at: float | None = None
        self._agreed = False
        """Whether it was once as the others' since the agent's start."""
        self._noted = False

    def note(self, ahead: Mapping[str, float]) -> str:
        """What to say of it; `ahead` is how far each other clock is before it, in seconds.

        Who is apart from most nodes is wrong. Where there is no majority, as of two nodes, it is the one that was set since they agreed.
        """
        now = self._steady()
        offset = self._wall() - now
        moved = abs(offset - self._offset) > SKEW_AGAIN_SECONDS
        self._set_at = (now if self._set_at is None else self._set_at) if moved else None
        bound = SKEW_AGAIN_SECONDS if self._noted else SKEW_SECONDS
        behind, before = (sum(sign * each > bound for each in ahead.values()) for sign in (1, -1))
        apart, half = max(behind, before), (1 + len(ahead)) / 2
        was_noted, self._noted = self._noted, apart >= half
        if not self._noted:
            self._agreed |= bool(ahead)
            if was_noted or (self._set_at is not None and now - self._set_at > SETTLED_SECONDS):
                self._offset, self._set_at = offset, None
            return ""
        way = "behind" if behind > before else "ahead of"
        if apart > half:
            return f"{CLOCK_SKEW}: this node's wall clock is {_BOUND} {way} most others': is its time synchronised?"
        if moved:
            return f"{CLOCK_SKEW}: this node's wall clock was set, and is {_BOUND} {way} others': is it right?"
        return "" if self._agreed else f"{CLOCK_SKEW}: wall clocks of this node and others are {_BOUND} apart: is their time synchronised?"
