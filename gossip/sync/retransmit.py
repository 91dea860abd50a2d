"""Schedules that recover lost edits before the next periodic pull: lazy push on the sender, and retries on the receiver."""

from collections.abc import Iterable

LAZY_PUSH_DELAYS_MS = (250, 400)
"""Delays after forwarding an edit at which a neighbour that has not echoed it is sent an announcement."""


class LazyPush:
    """Tracks the neighbours that have not echoed a forwarded edit. Only the latest edit is tracked for each.

    This is used in a large cluster. Every node forwards a new edit to its ring neighbours, except the one that it came from. A
    neighbour that got the edit elsewhere therefore sends it here, which serves as an acknowledgement. A neighbour that does not is
    sent the resulting clock a little later, and requests any edits that it is missing.
    """

    def __init__(self) -> None:
        self._awaiting_echo: dict[str, tuple[bytes, tuple[int, ...]]] = {}

    def __bool__(self) -> bool:
        return bool(self._awaiting_echo)

    def record_sent(self, raw: bytes, keys: Iterable[str], now_ms: int) -> None:
        """Record that the edit was sent to these neighbours."""
        self._awaiting_echo.update(dict.fromkeys(keys, (raw, tuple(now_ms + delay for delay in LAZY_PUSH_DELAYS_MS))))

    def record_echo(self, key: str, raws: Iterable[bytes]) -> None:
        """Record that a peer forwarded these edits to this node."""
        if (pending := self._awaiting_echo.get(key)) is not None and pending[0] in raws:
            del self._awaiting_echo[key]

    def due(self, now_ms: int) -> list[str]:
        """Return the keys of the neighbours that are due for an announcement, and advance their schedules."""
        keys = [key for key, (_, times) in self._awaiting_echo.items() if now_ms >= times[0]]
        for key in keys:
            raw, times = self._awaiting_echo.pop(key)
            if later := tuple(due for due in times if due > now_ms):
                self._awaiting_echo[key] = (raw, later)
        return keys


EDIT_RETRY_DELAYS_MS = (100, 100, 100, 200, 200, 300, 500)
"""The delay before each retry, measured from the previous request."""


class RetrySchedule:
    """Counts the retries since edits were found to be missing.

    A node requests missing edits as soon as it learns of them. The request or its reply may be lost, so it retries at growing
    intervals. In the end it relies on the periodic pull alone, because it may be that no peer can supply the edits.
    """

    def __init__(self) -> None:
        self._retries = 0

    @property
    def has_retries(self) -> bool:
        """Whether any retries remain."""
        return self._retries < len(EDIT_RETRY_DELAYS_MS)

    def due(self, since_ms: int) -> bool:
        """Return whether a retry is due `since_ms` after the last request. If so, count it."""
        due = self.has_retries and since_ms >= EDIT_RETRY_DELAYS_MS[self._retries]
        self._retries += due
        return due

    def reset(self) -> None:
        """Reset the schedule once no edits are missing."""
        self._retries = 0
