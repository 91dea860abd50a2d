"""Lazy push to the ring neighbours that may have missed an edit in a large cluster.

Every node forwards a new edit to its ring neighbours, except the one that it came from. A neighbour that got the edit elsewhere
therefore sends it here, which serves as an acknowledgement. A neighbour that does not is sent the resulting clock a little later,
and requests any edits that it is missing.
"""

from collections.abc import Iterable

LAZY_PUSH_DELAYS_MS = (250, 400)
"""Delays after forwarding an edit at which a neighbour that has not echoed it is sent an announcement."""


class LazyPush:
    """Tracks the neighbours that have not echoed a forwarded edit. Only the latest edit is tracked for each."""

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
