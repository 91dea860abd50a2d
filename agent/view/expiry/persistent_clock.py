"""A monotonic clock that continues across restarts and reboots.

Within one boot it follows CLOCK_BOOTTIME. Only the wall clock can measure how long the host was off. If the wall clock went
backwards, no time is counted.
"""

import time
from collections.abc import Callable
from functools import cache
from pathlib import Path

import msgspec

from gossip.runner import boottime_ms

WALL_STEP_SECONDS = 1.0
"""A larger jump of the wall clock means that it was set. Smaller drift is ignored, so that displayed times stay stable."""


class ClockReading(msgspec.Struct, frozen=True):
    """A reading of the host's clocks in seconds. `boot` is the boot ID that `steady` counts from, or empty if unknown."""

    boot: str
    steady: float
    wall: float


class PersistentTime(msgspec.Struct, frozen=True):
    """The stored value of the persistent clock, with the reading of the host's clocks at that moment."""

    seconds: float
    at: ClockReading


@cache
def _boot_id() -> str:
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_bytes().strip().decode()
    except OSError:
        return ""


def read_clocks() -> ClockReading:
    """Read the host's clocks."""
    return ClockReading(_boot_id(), boottime_ms() / 1000, time.time())


class PersistentClock:
    """A clock that resumes from the stored timestamp `last`, or starts at zero."""

    def __init__(self, clocks: Callable[[], ClockReading], last: PersistentTime | None = None) -> None:
        self._clocks = clocks
        now, seconds = clocks(), 0.0
        if last is not None:
            same_boot = now.boot and now.boot == last.at.boot
            seconds = last.seconds + max(0.0, now.steady - last.at.steady if same_boot else now.wall - last.at.wall)
        self._steady_at_zero = now.steady - seconds
        self._wall_at_zero = now.wall - seconds

    def now(self) -> PersistentTime:
        """Return the current timestamp."""
        now = self._clocks()
        return PersistentTime(now.steady - self._steady_at_zero, now)

    def to_wall_time(self, seconds: float) -> float:
        """Convert a value of this clock to Unix seconds, according to the current setting of the wall clock."""
        now = self.now()
        if abs(now.at.wall - now.seconds - self._wall_at_zero) > WALL_STEP_SECONDS:
            self._wall_at_zero = now.at.wall - now.seconds
        return self._wall_at_zero + seconds
