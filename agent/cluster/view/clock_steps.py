"""Detection of steps of the wall clock, for the times that only this node stores.

After a step, the new setting is assumed to be right. A time that this process has read from the clock therefore moves with the step.
A time that an earlier process stored never moves, and neither does one that other nodes have received.
"""

import time

from gossip.runner import boottime_ms

STEP_SECONDS = 2.0
"""A smaller change between two readings is not a step."""


class ClockSteps:
    """A comparison of the wall clock with CLOCK_BOOTTIME, which never steps."""

    def __init__(self) -> None:
        self._boot_time = _boot_time(time.time())

    def take(self, now: float) -> float:
        """Return the seconds by which the clock was set forward since the previous call, or 0. `now` is the current Unix time."""
        before, self._boot_time = self._boot_time, _boot_time(now)
        step = self._boot_time - before
        return step if abs(step) > STEP_SECONDS else 0.0


def _boot_time(now: float) -> float:
    return now - boottime_ms() / 1000
