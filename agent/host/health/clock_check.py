"""A check of whether this node's wall clock is wrong, by comparison with the peers' clocks."""

import time
from collections.abc import Callable, Mapping

from gossip.runner import boottime_ms
from store.codes.finding import encode_note
from store.codes.host import CLOCK_SKEW

SKEW_RAISE_SECONDS = 30.0
"""The offset above which a note is raised."""
SKEW_CLEAR_SECONDS = 25.0
"""The offset below which the note is cleared (hysteresis)."""
_BOUND = f"more than {SKEW_CLEAR_SECONDS:g} s"
CLOCK_TRUST_SECONDS = 1800.0
"""How long after being set a clock is trusted again if the peers agree."""


class ClockCheck:
    """Comparison of the local wall clock with the peers' clocks, which also detects when the local clock was set.

    `wall` returns Unix seconds. `steady` returns the seconds of a monotonic clock that keeps running during suspend.
    """

    def __init__(self, wall: Callable[[], float] = time.time, steady: Callable[[], float] = lambda: boottime_ms() / 1000) -> None:
        self._wall = wall
        self._steady = steady
        self._offset = wall() - steady()
        """The wall clock minus the steady clock, from when the wall clock was last believed to be correct."""
        self._set_at: float | None = None
        self._agreed = False
        """Whether the clock has agreed with the peers at any time since the agent started."""
        self._noted = False

    def note(self, ahead: Mapping[str, float]) -> str:
        """Return a note about the local clock, or an empty string. `ahead` contains each peer's offset in seconds.

        A clock that disagrees with the majority is wrong. Without a majority, as with two nodes, the wrong clock is the one that
        was set since they last agreed.
        """
        now = self._steady()
        offset = self._wall() - now
        was_set = abs(offset - self._offset) > SKEW_CLEAR_SECONDS
        self._set_at = (now if self._set_at is None else self._set_at) if was_set else None
        bound = SKEW_CLEAR_SECONDS if self._noted else SKEW_RAISE_SECONDS
        behind, in_front = (sum(sign * peer_offset > bound for peer_offset in ahead.values()) for sign in (1, -1))
        disagreeing, half = max(behind, in_front), (1 + len(ahead)) / 2
        was_noted, self._noted = self._noted, disagreeing >= half
        if not self._noted:
            self._agreed |= bool(ahead)
            if was_noted or (self._set_at is not None and now - self._set_at > CLOCK_TRUST_SECONDS):
                self._offset, self._set_at = offset, None
            return ""
        direction = "behind" if behind > in_front else "ahead of"
        if disagreeing > half:
            return encode_note(CLOCK_SKEW, f"this node's clock is {_BOUND} {direction} the clocks of most other nodes")
        if was_set:
            return encode_note(CLOCK_SKEW, f"this node's clock was set and is now {_BOUND} {direction} the clocks of other nodes")
        if self._agreed:
            return ""
        return encode_note(CLOCK_SKEW, f"the clocks of this node and other nodes are {_BOUND} apart")
