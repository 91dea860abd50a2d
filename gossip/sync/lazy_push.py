"""Which neighbours may have missed an edit that went round a large cluster.

There everybody hands a new edit on to its neighbours on the ring, but for the one that it came from. So a neighbour that has it was heard
with it, unless it had it from here. Who stays silent is told, a little later, which clock the edit led to, and asks if it lacks something.
"""

from collections.abc import Iterable

TELL_MS = (250, 400)
"""When after an edit was handed on a silent neighbour is told."""


class Echoes:
    """The neighbours that an edit went to and that were not heard with it. At most one edit is kept for each: the newest."""

    def __init__(self) -> None:
        self._silent: dict[str, tuple[bytes, tuple[int, ...]]] = {}

    def __bool__(self) -> bool:
        return bool(self._silent)

    def handed_on(self, raw: bytes, keys: Iterable[str], now_ms: int) -> None:
        """This edit went to these neighbours."""
        self._silent.update(dict.fromkeys(keys, (raw, tuple(now_ms + delay for delay in TELL_MS))))

    def heard(self, key: str, raws: Iterable[bytes]) -> None:
        """A peer handed on these edits."""
        if (silent := self._silent.get(key)) is not None and silent[0] in raws:
            del self._silent[key]

    def due(self, now_ms: int) -> list[str]:
        """Whom to tell now."""
        found = [key for key, (_, times) in self._silent.items() if now_ms >= times[0]]
        for key in found:
            raw, times = self._silent.pop(key)
            if later := tuple(due for due in times if due > now_ms):
                self._silent[key] = (raw, later)
        return found
