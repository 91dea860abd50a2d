"""The detection of a state directory whose disk is slow, or hangs, as that of a host that has lost all paths to its boot LUN does."""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from store.codes.host import DISK_HANGS
from store.errors import UnavailableError

HANG_SECONDS = 30.0
SLOW_SECONDS = 1.0
RECENT_SECONDS = 600.0
_Result = TypeVar("_Result")


class _SlowWrite(NamedTuple):
    ended_at: float
    seconds: float


class PendingCalls:
    """The unfinished calls of the threads that write to one state directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._started: dict[asyncio.Future[Any], float] = {}
        self._slow_writes: list[_SlowWrite] = []
        """The threads replace this list without a lock. A race would lose only one of two simultaneous writes."""

    def track(self, call: asyncio.Future[_Result]) -> asyncio.Future[_Result]:
        """Count a call as pending until it ends, and return it."""
        self._started[call] = time.monotonic()
        call.add_done_callback(self._started.pop)
        return call

    def timed(self, write: Callable[..., _Result], *arguments: Any) -> _Result:
        """Call `write`, and remember if it was slow. Call this in the writing thread, so that the wait in its queue does not count."""
        started = time.monotonic()
        cpu_before = time.thread_time()
        result = write(*arguments)
        now = time.monotonic()
        waited = now - started - (time.thread_time() - cpu_before)
        if waited >= SLOW_SECONDS:
            self._slow_writes = [*self._recent_slow_writes(now), _SlowWrite(now, waited)]
        return result

    def slowest_recent_write(self) -> float | None:
        """Return the seconds for which the slowest recent write has waited, or None if none was slow."""
        return max((write.seconds for write in self._recent_slow_writes(time.monotonic())), default=None)

    def _recent_slow_writes(self, now: float) -> list[_SlowWrite]:
        return [write for write in self._slow_writes if now - write.ended_at < RECENT_SECONDS]

    def hang_error(self) -> UnavailableError | None:
        """Return the error if a call has waited too long. Its text stays the same, so that it causes no new health reports."""
        if not self._started or time.monotonic() - min(self._started.values()) < HANG_SECONDS:
            return None
        message = f"a write to {self._directory} has been waiting for over {HANG_SECONDS:g} s, so the node cannot store or apply changes"
        return UnavailableError(message, code=DISK_HANGS)

    def check(self) -> None:
        """Raise UnavailableError if the disk is known to hang. A query calls this before it reads from the disk."""
        if error := self.hang_error():
            raise error
