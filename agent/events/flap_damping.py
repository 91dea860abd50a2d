"""What comes and goes again and again: told once when that begins and once when it has settled, and meanwhile only what is worse. Pure."""

from collections import OrderedDict, deque
from collections.abc import Iterable
from itertools import takewhile
from typing import NamedTuple

CHANGES = 8
SECONDS = 600.0
"""So many changes within this time are unrest; so long without any, and it has settled."""

Key = tuple[str, str, str]
"""What moves: the kind and the id of a resource, and the node; the node is empty for the resource as a whole."""


class Moved(NamedTuple):
    """What to tell of a change: the change itself, and that the unrest begins."""

    told: bool
    begins: bool = False


class Unrest:
    """The changes of the last minutes."""

    def __init__(self) -> None:
        self._changes: OrderedDict[Key, deque[tuple[float, int]]] = OrderedDict()
        """What has been quiet longest comes first."""
        self._worst: dict[Key, int] = {}
        """How bad each that comes and goes has been while it did."""

    def moved(self, key: Key, severity: int, now: float) -> Moved:
        """Take note of a change to a state of this severity at this time (monotonic seconds)."""
        changes = self._changes.setdefault(key, deque(maxlen=CHANGES))
        self._changes.move_to_end(key)
        while changes and now - changes[0][0] >= SECONDS:
            changes.popleft()
        before = max((each for _, each in changes), default=-1)
        changes.append((now, severity))
        if key in self._worst:
            worse = severity > self._worst[key]
            self._worst[key] = max(severity, self._worst[key])
            return Moved(worse)
        if len(changes) < CHANGES:
            return Moved(True)
        self._worst[key] = max(severity, before)
        return Moved(severity > before, begins=True)

    def comes_and_goes(self, keys: Iterable[Key]) -> bool:
        """Whether any of these does."""
        return any(key in self._worst for key in keys)

    def settled(self, now: float) -> list[Key]:
        """What has come and gone, and has been quiet since; told once. Changes that are too old to matter are forgotten."""
        quiet = list(takewhile(lambda key: now - self._changes[key][-1][0] >= SECONDS, self._changes))
        for key in quiet:
            del self._changes[key]
        return sorted(key for key in quiet if self._worst.pop(key, None) is not None)
