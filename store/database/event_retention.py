"""Retention of the event log, with separate limits for frequent and rare events.

The separate limits keep frequent events from displacing rare ones, such as a node going offline. An event's body is a JSON object
whose first member is its kind.
"""

from collections import deque
from collections.abc import Iterable

from store.limits import limit

FREQUENT_KINDS = (
    "lun",
    "cell",
    "cells",
    "path-lost",
    "path-failed",
    "path-back",
    "paths-expected",
    "detach-presumed",
    "apply",
    "alarm",
    "more",
)
"""The event kinds that a single failure can produce many times."""
_KIND = b'{"kind":"'
_FREQUENT = tuple(_KIND + kind.encode() + b'"' for kind in FREQUENT_KINDS)
KIND_PREFIX_BYTES = max(map(len, _FREQUENT))
"""How many leading bytes of a body are needed to classify the event."""


def is_rare(body: bytes) -> bool:
    """Return whether the event counts towards the limit for rare events."""
    return body.startswith(_KIND) and not body.startswith(_FREQUENT)


class EventRetention:
    """The cursors of the retained events, divided into frequent and rare ones."""

    def __init__(self, stored: Iterable[tuple[int, bytes]]) -> None:
        """Initialise from the `(cursor, body)` of each stored event, oldest first."""
        self._frequent: deque[int] = deque()
        self._rare: deque[int] = deque()
        self._classify(stored)

    def add(self, rows: Iterable[tuple[int, bytes]]) -> list[int]:
        """Record new events and return the cursors of the events to delete."""
        self._classify(rows)
        return [*_pop_excess(self._frequent, limit("events")), *_pop_excess(self._rare, limit("rare_events"))]

    def _classify(self, rows: Iterable[tuple[int, bytes]]) -> None:
        for cursor, body in rows:
            (self._rare if is_rare(body) else self._frequent).append(cursor)


def _pop_excess(cursors: deque[int], max_count: int) -> Iterable[int]:
    while len(cursors) > max_count:
        yield cursors.popleft()
