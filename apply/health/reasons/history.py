"""The evidence that needs several readings. This module does no I/O, and all times are monotonic seconds.

| fact | counts after |
|--|--|
| iscsid is stopped, or the next hop does not answer | `BRIEF_SECONDS` without an exception |
| the next hop answers, and connections hang or end | `WINDOW_SECONDS`, because the kernel trusts a dead neighbour for up to 53 s |
| the array refuses a device's commands | two increases of its error counter, and no timeout |
| nothing fails below the block layer | `QUIET_SECONDS` without an error, or the path works again without one |
"""

from collections import deque
from math import inf
from typing import NamedTuple

from apply.health.reasons.table import Connects

BRIEF_SECONDS = 4.0
"""Longer than a restart of iscsid, and than the three requests with which the kernel resolves an address."""
WINDOW_SECONDS = 60.0
QUIET_SECONDS = 30.0
"""Longer than the usual time between two checks of a failed path."""
BLAME_SECONDS = 660.0
"""Longer than a path counts as flapping after its last failure."""
_MIN_SAMPLES = 10


class Attempt(NamedTuple):
    """One reading of the network. `answers` is None if the neighbour entry is missing, static or unconfirmed."""

    answers: bool | None
    is_connecting: bool | None


class ConnectionHistory:
    """The readings of one session, remote port or controller since it went down."""

    def __init__(self, now: float) -> None:
        self._down_since = now
        self._stopped_since: float | None = None
        self._silent_since: float | None = None
        self._routed_since = now
        """Since when the portal has had a route, and its next hop has not been silent."""
        self._attempts: deque[tuple[float, Attempt]] = deque()

    def is_lasting(self, now: float) -> bool:
        """Return whether the connection has been down for a whole window."""
        return now - self._down_since >= WINDOW_SECONDS

    def iscsid_runs(self, runs: bool | None, now: float) -> bool | None:
        """Record the state of iscsid, and return it if it counts."""
        if runs is not False:
            self._stopped_since = None
            return runs
        if self._stopped_since is None:
            self._stopped_since = now
        return False if now - self._stopped_since >= BRIEF_SECONDS else None

    def record(self, attempt: Attempt | None, now: float) -> tuple[bool | None, Connects]:
        """Record a reading, which is None if the host cannot try to connect. Return whether the next hop answers, and the connects."""
        if attempt is None or attempt.answers is False:
            self._routed_since = now
            self._attempts.clear()
        if attempt is None or attempt.answers is not False:
            self._silent_since = None
        elif self._silent_since is None:
            self._silent_since = now
        if self._silent_since is not None:
            return (False if now - self._silent_since >= BRIEF_SECONDS else None), Connects.UNKNOWN
        if attempt is not None:
            self._attempts.append((now, attempt))
        while self._attempts and self._attempts[0][0] < now - WINDOW_SECONDS:
            self._attempts.popleft()
        attempts = [attempt for _, attempt in self._attempts]
        if now - self._routed_since < WINDOW_SECONDS or len(attempts) < _MIN_SAMPLES or not any(item.answers for item in attempts):
            return None, Connects.UNKNOWN
        return True, _connects([item.is_connecting for item in attempts])


def _connects(connecting: list[bool | None]) -> Connects:
    """Classify a window. iscsid pauses between attempts that hang, and a reading can catch one that is about to be refused."""
    if None in connecting:
        return Connects.UNKNOWN
    halves = (connecting[: len(connecting) // 2], connecting[len(connecting) // 2 :])
    if all(3 * half.count(True) >= len(half) for half in halves):
        return Connects.HANG
    return Connects.END if connecting.count(True) <= 1 else Connects.UNKNOWN


class DeviceHistory:
    """The counters of one SCSI device since its path was first seen down or flapping."""

    def __init__(self) -> None:
        self._last: tuple[int, int] | None = None
        self._since = 0.0
        self._increases = 0
        self._failed_at = -inf

    def has_failed_below(self, now: float) -> bool:
        """Return whether a command or the transport has failed recently, which requests that are too large never cause."""
        return now - self._failed_at < BLAME_SECONDS

    def interrupt(self, now: float) -> None:
        """Note that the transport is down. It explains the errors so far, and also why the path flaps."""
        self._last, self._increases, self._failed_at = None, 0, now

    def is_refused(self, errors: int | None, timeouts: int, now: float, *, is_up: bool) -> bool | None:
        """Record the counters, and return the value of `DeviceEvidence.is_refused`."""
        if errors is None:
            return None
        before, self._last = self._last, (errors, timeouts)
        if before is None:
            self._since = now
        elif timeouts != before[1]:
            self._increases, self._failed_at = 0, now
        elif errors != before[0]:
            self._increases, self._failed_at = self._increases + 1, now
        if is_up:
            self._increases = 0
        if self._increases >= 2:
            return True
        is_quiet = before is not None and (is_up or now - self._since >= QUIET_SECONDS)
        return False if is_quiet and not self.has_failed_below(now) else None
