"""The oracle's representation of an edit: a sequence number, and the set of edits that its author had seen."""

from collections.abc import Mapping
from dataclasses import dataclass

from store.document import Options
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, LATE, RESOLVE

EditSet = int
"""A set of edits, as a bit mask of their numbers."""


@dataclass(frozen=True, slots=True, eq=False)
class TrackedEdit:
    """An edit as the oracle tracks it.

    `lamport` is its Lamport timestamp, which must exceed every timestamp in its past. `covers` lists the dots that it explicitly replaces.
    """

    number: int
    dot: Dot
    raw: bytes
    author: str
    past: EditSet
    lamport: int
    kind: str
    changes: Mapping[str, Options | None]
    covers: Mapping[str, frozenset[Dot]]
    request: int
    owner: bytes
    rotates_keys: bool = False
    """Whether the edit rotates its owner's keys."""

    @property
    def bit(self) -> EditSet:
        return 1 << self.number

    @property
    def rank(self) -> tuple[int, bytes]:
        """The sort key that picks the winner among concurrent edits of a key."""
        return (self.lamport, self.dot.actor)

    def replaces(self, earlier: "TrackedEdit", key: str) -> bool:
        """Return whether this edit overwrites the earlier edit's value of the key."""
        if not self.past >> earlier.number & 1:
            return False
        if self.kind == CHANGE:
            return True
        if self.kind in (RESOLVE, LATE) and key not in self.covers:
            return True
        return earlier.dot in self.covers.get(key, ())
