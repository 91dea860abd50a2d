"""Per-row versions of the matrix, which let a client fetch only the rows that changed since its version."""

from collections.abc import Iterable
from typing import NamedTuple

from store.limits import limit

Key = tuple[str, str]
"""Kind and id of a row."""


class Changes(NamedTuple):
    """The keys of the rows that were added or changed, and of those that were removed."""

    changed: frozenset[Key]
    gone: frozenset[Key]


class RowVersions:
    """The version at which each row last changed. Versions only increase."""

    def __init__(self) -> None:
        self._changed: dict[Key, int] = {}
        self._gone: dict[Key, int] = {}
        self._floor = 0
        """The version up to which removals have been forgotten."""

    def change(self, keys: Iterable[Key], version: int) -> None:
        """Record that these rows were added or changed."""
        for key in keys:
            self._gone.pop(key, None)
            self._changed[key] = version

    def remove(self, key: Key, version: int) -> None:
        """Record that a row was removed. Above the limit, the oldest removal is forgotten."""
        self._changed.pop(key, None)
        self._gone.pop(key, None)
        self._gone[key] = version
        if len(self._gone) > limit("matrix_rows_gone"):
            oldest = next(iter(self._gone))
            self._floor = self._gone.pop(oldest)

    def since(self, version: int) -> Changes | None:
        """Return the changes after `version`, or None if they are unknown and the client must read the whole matrix."""
        if version < self._floor:
            return None
        changed = frozenset(key for key, at in self._changed.items() if at > version)
        return Changes(changed, frozenset(key for key, at in self._gone.items() if at > version))
