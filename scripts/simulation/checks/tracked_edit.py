"""An edit as the checks know it: by a number, and with the set of those that its author had seen."""

from collections.abc import Mapping
from dataclasses import dataclass

from store.document import Options
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, RESOLVE

Known = int
"""A set of edits, as a bit mask of their numbers."""


@dataclass(frozen=True, slots=True, eq=False)
class Made:
    """One edit as the oracle knows it. `lamport` is the number it carries, which must be greater than any in its past; `named` is what it
    says it replaces."""

    number: int
    dot: Dot
    raw: bytes
    author: str
    past: Known
    lamport: int
    kind: str
    changes: Mapping[str, Options | None]
    named: Mapping[str, frozenset[Dot]]
    request: int
    owner: bytes
    succession: bool = False
    """With it its owner goes on under other keys."""

    @property
    def bit(self) -> Known:
        return 1 << self.number

    @property
    def rank(self) -> tuple[int, bytes]:
        """What decides among concurrent edits of one key."""
        return (self.lamport, self.dot.actor)

    def replaces(self, earlier: "Made", key: str) -> bool:
        """Whether this edit of the key removes the value of the earlier one."""
        if not self.past >> earlier.number & 1:
            return False
        if self.kind == CHANGE:
            return True
        if self.kind == RESOLVE and key not in self.named:
            return True
        return earlier.dot in self.named.get(key, ())
