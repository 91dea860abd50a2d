"""From edits to one configuration: sibling sets, winners and conflicts.

Theory of operation. For each key a node holds the set of *siblings*: values that no edit it knows has replaced. Applying an edit to
a key removes the siblings that the edit has seen (their dots lie in its context) and adds its own. Edits arrive in causal order, so an
edit always finds what it replaces; edits that have not seen each other leave each other's siblings alone, in whichever order they
come. That makes the result a function of the *set* of edits. Two or more siblings with different values are a conflict; one of them wins
everywhere until somebody resolves it (`in_force`). A deletion is a sibling with no value, so deleting against changing is a conflict like
any other. A deletion that stands alone may be forgotten once every edit that has not seen it is here: whatever comes later has seen it and
would replace it.

Which sibling wins depends on the cluster's level, and that too is a function of the set: the greatest that any edit of it has written.
"""

import hashlib
from bisect import bisect_left, bisect_right, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import NamedTuple

import msgspec

from store.document import Options, in_document, is_config_key
from store.replica.clocks import Actor, Dot, Vector, covers, dominates
from store.replica.edits import CHANGE, Edit
from store.replica.feature_level import FIRST, LEVEL_KEY, VALUES_STAY, read_level


class Sibling(NamedTuple):
    """One live value of a key, or its deletion (`value` None), with what people want to know about its making."""

    dot: Dot
    lamport: int
    author: str
    wall: float
    reason: str
    value: Options | None

    @property
    def rank(self) -> tuple[int, bytes]:
        """What decides the winner: causally later edits always have the greater lamport number."""
        return (self.lamport, self.dot.actor)


Siblings = tuple[Sibling, ...]


def sibling(edit: Edit, key: str, signer: str = "") -> Sibling:
    """What the edit makes of a key that it changes. `signer` is the name of the member that signed it, whatever name it claims."""
    return Sibling(edit.dot, edit.lamport, signer or edit.author, edit.wall, edit.reason, edit.changes[key])


def value_stays(key: str, level: int) -> bool:
    """Whether a deletion of the key wins only if no value stands beside it: what a host uses is not taken away while people disagree."""
    return level >= VALUES_STAY and is_config_key(key)


def in_force(key: str, siblings: Iterable[Sibling], level: int) -> Sibling | None:
    """The sibling of a key that every node applies in a cluster at this level: of those that may win the one with the greatest rank.

    None if there are no siblings.
    """
    found = tuple(siblings)
    if value_stays(key, level):
        found = tuple(s for s in found if s.value is not None) or found
    return max(found, key=lambda s: s.rank, default=None)


_HASH_MODULUS = 2**256
_UNWEIGHED = 16
"""So many keys may wait to be hashed until somebody asks for the hash."""
_canonical = msgspec.msgpack.Encoder(order="deterministic")
_dot = attrgetter("dot")


def _value_hash(sibling: Sibling) -> bytes:
    return hashlib.sha256(_canonical.encode(sibling.value)).digest()


def _weight(key: str, sibling: Sibling) -> int:
    return int.from_bytes(hashlib.sha256(_canonical.encode((key, sibling.dot, _value_hash(sibling)))).digest(), "big")


def _live(siblings: Siblings) -> bool:
    return len(siblings) > 1 or any(s.value is not None for s in siblings)


def _key_weight(key: str, siblings: Siblings) -> int:
    return sum(_weight(key, s) for s in siblings) if _live(siblings) else 0


class Winners(NamedTuple):
    """The values that are in force at one moment and level; nothing in it is ever changed."""

    level: int
    document: dict[str, Options]
    """Both documents."""
    order: dict[str, tuple[int, bytes]]
    """The rank of each value in them."""
    others: dict[str, Sibling]
    """The keys that are in no document."""


class Fold:
    """The sibling sets of all keys, and the clock of the edits that made them.

    Invariants: the clock has no holes; every sibling's dot is covered by the clock; siblings of a key are sorted by dot; a key without
    siblings is not in the map; `level` is the greatest that an edit has written.
    """

    __slots__ = ("_hash", "_moved", "_siblings", "_unweighed", "_values", "_weights", "_winners", "clock", "lamport", "level")

    def __init__(
        self, clock: Vector | None = None, siblings: Mapping[str, Siblings] | None = None, lamport: int = 0, level: int = FIRST
    ) -> None:
        self.clock: dict[Actor, int] = dict(clock or {})
        self.lamport = lamport
        self.level = level
        self._siblings: dict[str, Siblings] = {}
        self._weights: dict[str, int] = {}
        """What each key adds to the hash."""
        self._hash = 0
        self._unweighed: set[str] = set()
        """The keys whose weight is still that of earlier siblings."""
        self._values: dict[str, Counter[bytes]] = {}
        """Of the keys with several siblings, how many have each value."""
        self._winners: Winners | None = None
        self._moved: dict[str, None] = {}
        """The keys that were written since `_winners` were worked out; never more than there are keys."""
        for key, found in (siblings or {}).items():
            self.put(key, found)

    def put(self, key: str, siblings: Siblings) -> None:
        """Let these be all siblings of the key, sorted by dot."""
        self._siblings[key] = siblings
        self._unweighed.add(key)
        self._move(key)
        self._values.pop(key, None)
        if len(siblings) > 1:
            self._values[key] = Counter(map(_value_hash, siblings))
        elif not siblings:
            del self._siblings[key]
        if len(self._unweighed) > _UNWEIGHED:
            self._catch_up()

    def _catch_up(self) -> None:
        for key in self._unweighed:
            self._weigh(key, _key_weight(key, self.siblings(key)))
        self._unweighed.clear()

    def _weigh(self, key: str, weight: int) -> None:
        self._hash = (self._hash - self._weights.pop(key, 0) + weight) % _HASH_MODULUS
        if weight:
            self._weights[key] = weight

    def _move(self, key: str) -> None:
        if self._winners is not None:
            self._moved[key] = None
            if len(self._moved) > len(self._siblings):
                self._winners, self._moved = None, {}

    def _write(self, edit: Edit, key: str, new: Sibling) -> None:
        """Costs what it replaces, not what stands beside it."""
        found = list(self._siblings.get(key, ()))
        if not found or (len(found) == 1 and replaces(edit, key, found[0].dot)):
            self.put(key, (new,))
            return
        gone = [found.pop(place) for place in reversed(replaced(edit, key, found))]
        insort(found, new, key=_dot)
        if len(found) <= 2:
            self.put(key, tuple(found))
            return
        self._catch_up()
        self._move(key)
        self._siblings[key], values = tuple(found), self._values[key]
        self._weigh(key, self._weights[key] + _weight(key, new) - sum(_weight(key, s) for s in gone))
        values[_value_hash(new)] += 1
        for value in map(_value_hash, gone):
            values[value] -= 1
            if not values[value]:
                del values[value]

    def deliverable(self, edit: Edit) -> bool:
        """Whether all that the edit depends on has been applied."""
        return dominates(self.clock, edit.context)

    def apply(self, edit: Edit, *, void: bool = False, signer: str = "") -> tuple[str, ...]:
        """Take one deliverable edit; returns the keys of which siblings or winner changed (none for an edit that was seen before).

        A void edit (its author had no right to it, or its kind is none that is known) moves the clock and changes nothing else.
        """
        dot = edit.dot
        if covers(self.clock, dot):
            return ()
        if not self.deliverable(edit):
            raise ValueError(f"edit {dot} came before what it depends on")
        self.clock[dot.actor] = dot.counter
        self.lamport = max(self.lamport, edit.lamport)
        if void:
            return ()
        for key in edit.changes:
            self._write(edit, key, sibling(edit, key, signer))
        if LEVEL_KEY not in edit.changes:
            return tuple(edit.changes)
        level = read_level(edit.changes.get(LEVEL_KEY))
        moved = self.moved_by(level)
        self.level = max(self.level, level)
        return tuple(dict.fromkeys((*edit.changes, *moved)))

    def moved_by(self, level: int) -> tuple[str, ...]:
        """The keys in conflict of which another sibling wins once the cluster is at this level, sorted; none if it is there already."""
        if level <= self.level:
            return ()
        return tuple(key for key in self.conflicts if in_force(key, self._siblings[key], level) != self.winner(key))

    def forget(self, key: str) -> None:
        """Drop a deletion that stands alone; ValueError for anything else. The state hash stays as it is."""
        found = self._siblings.get(key, ())
        if _live(found) or not found:
            raise ValueError(f"{key}: not a deletion that stands alone")
        del self._siblings[key]

    def copy(self) -> "Fold":
        """Another fold in the same state."""
        copy = Fold.__new__(Fold)
        copy.clock, copy.lamport, copy.level = dict(self.clock), self.lamport, self.level
        copy._siblings, copy._weights, copy._unweighed = dict(self._siblings), dict(self._weights), set(self._unweighed)
        copy._hash, copy._values = self._hash, {key: values.copy() for key, values in self._values.items()}
        copy._winners, copy._moved = self._winners, dict(self._moved)
        return copy

    @property
    def state_hash(self) -> bytes:
        """A hash of the live siblings (32 bytes): equal clocks must give equal hashes.

        A sum over `(key, dot, SHA-256 of the value)`, so that it moves at the cost of what changed. A deletion that stands alone counts as
        nothing, so forgetting it changes no hash.
        """
        self._catch_up()
        return self._hash.to_bytes(32, "big")

    def __iter__(self) -> Iterator[str]:
        """Every key that has siblings, deleted ones included."""
        return iter(self._siblings)

    def siblings(self, key: str) -> Siblings:
        """The live siblings of the key, sorted by dot; empty if it was never written."""
        return self._siblings.get(key, ())

    def winner(self, key: str) -> Sibling | None:
        """The sibling that every node applies; None if the key was never written."""
        found = self._siblings.get(key, ())
        return found[0] if len(found) == 1 else in_force(key, found, self.level)  # mostly there is one, and it is asked for all the time

    def winners(self) -> Winners:
        """All values in force. Only the keys that were written since it was last asked are looked at."""
        last, keys = self._winners, [*self._moved]
        if last is None or last.level != self.level:
            last, keys = Winners(self.level, {}, {}, {}), [*self]
        sections = {key for key in keys if in_document(key)}
        document, order = (last.document.copy(), last.order.copy()) if sections else (last.document, last.order)
        others = last.others.copy()
        for key in keys:
            winner = self.winner(key)
            if winner is None or winner.value is None:
                for held in (document, order) if key in sections else (others,):
                    held.pop(key, None)
            elif key in sections:
                document[key], order[key] = winner.value, winner.rank
            else:
                others[key] = winner
        self._winners, self._moved = Winners(self.level, document, order, others), {}
        return self._winners

    def value(self, key: str) -> Options | None:
        """The winner's value; None if there is none or it is a deletion."""
        found = self.winner(key)
        return found.value if found else None

    @property
    def conflicts(self) -> list[str]:
        """The keys with more than one distinct sibling value, sorted."""
        return sorted(filter(self.in_conflict, self._values))

    def in_conflict(self, key: str) -> bool:
        """Whether the key has more than one distinct sibling value."""
        return len(self._values.get(key, ())) > 1


def replaced(edit: Edit, key: str, live: Sequence[Sibling | Edit]) -> list[int]:
    """The places of those that the edit removes among the live values of a key, which are sorted by dot."""
    places: Iterable[int] = range(len(live))
    if len(live) > len(edit.context):
        spans = ((Dot(actor, 1), Dot(actor, counter)) for actor, counter in sorted(edit.context.items()))
        places = (n for first, last in spans for n in range(bisect_left(live, first, key=_dot), bisect_right(live, last, key=_dot)))
    return [place for place in places if replaces(edit, key, live[place].dot)]


def replaces(edit: Edit, key: str, dot: Dot) -> bool:
    """Whether the edit removes this sibling of a key that it changes: it has seen it and, if it lists siblings of the key, also names it.

    A name of something that it cannot have seen counts for nothing: what it did would depend on which of the two came first.
    """
    if not covers(edit.context, dot):
        return False
    return edit.kind == CHANGE or key not in edit.covers or (dot.actor, dot.counter) in edit.covers[key]
