"""Measurement of how far this node's wall clock has been corrected, by steps or by fast slewing."""

import time

MAX_RATE_ERROR = 0.001
"""The fastest change, in seconds per second, that counts as the tuning of the clock's rate. The kernel tunes by at most 500 ppm."""
MIN_CORRECTION_SECONDS = 0.5
"""A smaller difference may be the time between the readings of two clocks."""
WINDOW_SECONDS = 60.0
"""How long small differences add up before they are discarded as tuning."""
REPORTED_STEP_SECONDS = 5
"""The unit in which a node reports its corrections to the peers."""


def _uncorrected_seconds() -> float:
    """Return the seconds of a clock that is never stepped or slewed. It includes the time in suspend, which CLOCK_MONOTONIC_RAW lacks."""
    suspended = time.clock_gettime_ns(time.CLOCK_BOOTTIME) - time.clock_gettime_ns(time.CLOCK_MONOTONIC)
    return (time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW) + suspended) / 1e9


class ClockCorrections:
    """The sum of the wall clock's corrections since this object was created. Read it at least once a minute to notice slewing."""

    def __init__(self) -> None:
        self._wall, self._uncorrected = time.time(), _uncorrected_seconds()
        self._total = 0.0

    def total(self) -> float:
        """Return the sum in seconds. It is positive if the clock was moved forward."""
        wall, uncorrected = time.time(), _uncorrected_seconds()
        elapsed = uncorrected - self._uncorrected
        moved = wall - self._wall - elapsed
        is_correction = abs(moved) > MIN_CORRECTION_SECONDS + MAX_RATE_ERROR * elapsed
        if is_correction:
            self._total += moved
        if is_correction or elapsed >= WINDOW_SECONDS:
            self._wall, self._uncorrected = wall, uncorrected
        return self._total

    def reported(self) -> int:
        """Return the sum for the node's facts. It is rounded, so that a slewing clock does not change the facts at every poll."""
        return REPORTED_STEP_SECONDS * round(self.total() / REPORTED_STEP_SECONDS)
