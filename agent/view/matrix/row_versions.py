"""Per-row versions of the matrix, which let a client fetch only the rows that changed since its version."""

from collections.abc import Iterable
from typing import NamedTuple

from store.limits import limit

RowKey = tuple[str, str]
"""Kind and id of a row."""


class RowChanges(NamedTuple):
    """The keys of the rows that were added or changed, and of those that were removed."""

    changed: frozenset[RowKey]
    removed: frozenset[RowKey]


class RowVersions:
    """The version at which each row last changed. Versions only increase."""

    def __init__(self) -> None:
        self._changed: dict[RowKey, int] = {}
        self._removed: dict[RowKey, int] = {}
        self._forgotten_through = 0
        """The version up to which removals have been forgotten."""

    def mark_changed(self, keys: Iterable[RowKey], version: int) -> None:
        """Record that these rows were added or changed."""
        for key in keys:
            self._removed.pop(key, None)
            self._changed[key] = version

    def mark_removed(self, key: RowKey, version: int) -> None:
        """Record that a row was removed. Above the limit, the oldest removal is forgotten."""
        self._changed.pop(key, None)
        self._removed.pop(key, None)
        self._removed[key] = version
        if len(self._removed) > limit("matrix_rows_gone"):
            oldest = next(iter(self._removed))
            self._forgotten_through = self._removed.pop(oldest)

    def since(self, version: int) -> RowChanges | None:
        """Return the changes after `version`, or None if they are unknown and the client must read the whole matrix."""
        if version < self._forgotten_through:
            return None
        changed = frozenset(key for key, at in self._changed.items() if at > version)
        return RowChanges(changed, frozenset(key for key, at in self._removed.items() if at > version))
