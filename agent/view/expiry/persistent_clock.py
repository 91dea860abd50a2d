"""A node's own count of seconds, which nobody sets and which goes on over restarts and reboots.

Within one boot it follows CLOCK_BOOTTIME. How long the host was off only its wall clock can tell; if that went back, no time has passed.
"""

import time
from collections.abc import Callable
from functools import cache
from pathlib import Path

import msgspec

from gossip.runner import boottime_ms

STEP_SECONDS = 1.0
"""A wall clock that moved by more against the steady one was set. Less is not followed, so that times which are shown stand still."""


class Reading(msgspec.Struct, frozen=True):
    """The host's clocks at one moment, in seconds. `boot` names the boot from which `steady` counts; empty if that is not known."""

    boot: str
    steady: float
    wall: float


class Mark(msgspec.Struct, frozen=True):
    """The count at one moment, as it is stored."""

    seconds: float
    at: Reading


@cache
def _boot_id() -> str:
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_bytes().strip().decode()
    except OSError:
        return ""


def read_clocks() -> Reading:
    """This host's clocks now."""
    return Reading(_boot_id(), boottime_ms() / 1000, time.time())


class OwnTime:
    """The count, going on from the `last` mark if there is one."""

    def __init__(self, clocks: Callable[[], Reading], last: Mark | None = None) -> None:
        self._clocks = clocks
        now, seconds = clocks(), 0.0
        if last is not None:
            same_boot = now.boot and now.boot == last.at.boot
            seconds = last.seconds + max(0.0, now.steady - last.at.steady if same_boot else now.wall - last.at.wall)
        self._steady_at_zero = now.steady - seconds
        self._wall_at_zero = now.wall - seconds

    def mark(self) -> Mark:
        """The count now."""
        now = self._clocks()
        return Mark(now.steady - self._steady_at_zero, now)

    def wall(self, seconds: float) -> float:
        """A moment of the count as unix seconds, by the wall clock as it is set now."""
        now = self.mark()
        if abs(now.at.wall - now.seconds - self._wall_at_zero) > STEP_SECONDS:
            self._wall_at_zero = now.at.wall - now.seconds
        return self._wall_at_zero + seconds
