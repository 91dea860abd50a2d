"""Which events stay when there are too many: frequent ones do not push out rare ones, such as which node was offline.

An event's body is a JSON object that begins with its kind.
"""

from collections import deque
from collections.abc import Iterable

from store.limits import limit

FREQUENT_KINDS = ("lun", "cell", "cells", "path-lost", "path-back", "paths-expected", "apply", "alarm", "more")
"""What one fault may bring about many times."""
_KIND = b'{"kind":"'
_FREQUENT = tuple(_KIND + kind.encode() + b'"' for kind in FREQUENT_KINDS)
BEGINNING = max(map(len, _FREQUENT))
"""So many bytes of a body tell its class."""


def is_rare(body: bytes) -> bool:
    """Whether an event is kept apart from the frequent ones."""
    return body.startswith(_KIND) and not body.startswith(_FREQUENT)


class EventBounds:
    """The cursors of the events that are kept, by class."""

    def __init__(self, kept: Iterable[tuple[int, bytes]]) -> None:
        """`kept` gives cursor and body of each, in order."""
        self._frequent: deque[int] = deque()
        self._rare: deque[int] = deque()
        self._take(kept)

    def add(self, rows: Iterable[tuple[int, bytes]]) -> list[int]:
        """Take new events; returns the cursors of those that have to go."""
        self._take(rows)
        return [*_beyond(self._frequent, limit("events")), *_beyond(self._rare, limit("rare_events"))]

    def _take(self, rows: Iterable[tuple[int, bytes]]) -> None:
        for cursor, body in rows:
            (self._rare if is_rare(body) else self._frequent).append(cursor)


def _beyond(cursors: deque[int], most: int) -> Iterable[int]:
    while len(cursors) > most:
        yield cursors.popleft()
