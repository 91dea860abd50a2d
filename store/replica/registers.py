"""The configuration as a map of multi-value registers (a CRDT): siblings, winners and conflicts.

Each key has a set of *siblings*, the values that no known edit has replaced. Applying an edit to a key removes the siblings whose
dots are in the edit's context, and adds the edit's own value. Edits are delivered in causal order, so the siblings that an edit
replaces have always been applied before it. Concurrent edits leave each other's siblings alone, in whichever order they arrive. The
result therefore depends only on the *set* of edits.

Siblings with different values are a *conflict*. Until it is resolved, all nodes use the same *winner* (see `pick_winner`). The
choice depends on the feature level. That is also a function of the set of edits: the greatest level that any of them has written.

A deletion is a sibling without a value (a *tombstone*), so a deletion and a concurrent change conflict like any other pair. A
tombstone without other siblings can be dropped once every edit concurrent with it has arrived, because any later edit would replace
it anyway.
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
    """One live value of a key, or a tombstone if `value` is None, with the metadata of its edit."""

    dot: Dot
    lamport: int
    author: str
    wall: float
    reason: str
    value: Options | None

    @property
    def rank(self) -> tuple[int, bytes]:
        """The sort key for choosing the winner. A causally later edit always has a greater Lamport timestamp."""
        return (self.lamport, self.dot.actor)


Siblings = tuple[Sibling, ...]


def sibling(edit: Edit, key: str, signer: str = "") -> Sibling:
    """Return the sibling that an edit writes for `key`. `signer`, the signing member's name, overrides the name in the edit."""
    return Sibling(edit.dot, edit.lamport, signer or edit.author, edit.wall, edit.reason, edit.changes[key])


def value_stays(key: str, level: int) -> bool:
    """Return whether a value wins over a concurrent deletion. This keeps hosts from losing configuration during a conflict."""
    return level >= VALUES_STAY and is_config_key(key)


def in_force(key: str, siblings: Iterable[Sibling], level: int) -> Sibling | None:
    """Return the sibling that every node applies at this feature level: the eligible sibling with the greatest rank.

    Return None if there are no siblings.
    """
    eligible = tuple(siblings)
    if value_stays(key, level):
        eligible = tuple(s for s in eligible if s.value is not None) or eligible
    return max(eligible, key=lambda s: s.rank, default=None)


_HASH_MODULUS = 2**256
_UNWEIGHED = 16
"""How many changed keys may wait to be hashed before the state hash is updated without being requested."""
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
    """An immutable snapshot of the winning values at one feature level."""

    level: int
    document: dict[str, Options]
    """The sections of both documents, `config` and `overrides`."""
    order: dict[str, tuple[int, bytes]]
    """The rank of each value in `document`."""
    others: dict[str, Sibling]
    """The winners of the keys that belong to neither document."""


class Fold:
    """The multi-value registers of all keys, and the vector clock of the edits applied to them.

    Invariants:

    - The clock has no holes and covers the dot of every sibling.
    - The siblings of a key are sorted by dot.
    - A key without siblings is not in the map.
    - `level` is the greatest feature level that any edit has written.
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
        """Each key's term in the sum that forms the state hash."""
        self._hash = 0
        self._unweighed: set[str] = set()
        """The keys whose hash term is out of date."""
        self._values: dict[str, Counter[bytes]] = {}
        """For each key with several siblings, the number of siblings per value hash."""
        self._winners: Winners | None = None
        self._moved: dict[str, None] = {}
        """The keys written since the winners were cached. It never has more entries than the map has keys."""
        for key, key_siblings in (siblings or {}).items():
            self.put(key, key_siblings)

    def put(self, key: str, siblings: Siblings) -> None:
        """Replace all siblings of the key. They must be sorted by dot."""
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
        """Add a sibling and remove those that the edit replaces. The cost depends on the replaced siblings, not on the others."""
        siblings = list(self._siblings.get(key, ()))
        if not siblings or (len(siblings) == 1 and replaces(edit, key, siblings[0].dot)):
            self.put(key, (new,))
            return
        removed = [siblings.pop(index) for index in reversed(replaced(edit, key, siblings))]
        insort(siblings, new, key=_dot)
        if len(siblings) <= 2:
            self.put(key, tuple(siblings))
            return
        self._catch_up()
        self._move(key)
        self._siblings[key], values = tuple(siblings), self._values[key]
        self._weigh(key, self._weights[key] + _weight(key, new) - sum(_weight(key, s) for s in removed))
        values[_value_hash(new)] += 1
        for value in map(_value_hash, removed):
            values[value] -= 1
            if not values[value]:
                del values[value]

    def deliverable(self, edit: Edit) -> bool:
        """Return whether all causal dependencies of the edit have been applied."""
        return dominates(self.clock, edit.context)

    def apply(self, edit: Edit, *, void: bool = False, signer: str = "") -> tuple[str, ...]:
        """Apply one deliverable edit and return the keys whose siblings or winner changed. A duplicate changes nothing.

        A *void* edit, one that is unauthorized or of an unknown kind, only advances the clock.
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
        affected = self.moved_by(level)
        self.level = max(self.level, level)
        return tuple(dict.fromkeys((*edit.changes, *affected)))

    def moved_by(self, level: int) -> tuple[str, ...]:
        """Return the sorted keys whose winner would change if the cluster were raised to `level`."""
        if level <= self.level:
            return ()
        return tuple(key for key in self.conflicts if in_force(key, self._siblings[key], level) != self.winner(key))

    def forget(self, key: str) -> None:
        """Drop a tombstone that has no other siblings. The state hash does not change. Raises ValueError for any other key."""
        siblings = self._siblings.get(key, ())
        if _live(siblings) or not siblings:
            raise ValueError(f"{key}: not a deletion that stands alone")
        del self._siblings[key]

    def copy(self) -> "Fold":
        """Return an independent copy."""
        copy = Fold.__new__(Fold)
        copy.clock, copy.lamport, copy.level = dict(self.clock), self.lamport, self.level
        copy._siblings, copy._weights, copy._unweighed = dict(self._siblings), dict(self._weights), set(self._unweighed)
        copy._hash, copy._values = self._hash, {key: values.copy() for key, values in self._values.items()}
        copy._winners, copy._moved = self._winners, dict(self._moved)
        return copy

    @property
    def state_hash(self) -> bytes:
        """A 32-byte hash of the live siblings. Equal clocks must give equal hashes.

        It is a sum of hashes of `(key, dot, SHA-256 of the value)`, so it can be updated incrementally. A tombstone without other
        siblings contributes zero, so dropping it does not change the hash.
        """
        self._catch_up()
        return self._hash.to_bytes(32, "big")

    def __iter__(self) -> Iterator[str]:
        """Iterate over all keys that have siblings, including deleted keys."""
        return iter(self._siblings)

    def siblings(self, key: str) -> Siblings:
        """Return the key's live siblings, sorted by dot. The result is empty if the key was never written."""
        return self._siblings.get(key, ())

    def winner(self, key: str) -> Sibling | None:
        """Return the sibling that every node applies, or None if the key was never written."""
        siblings = self._siblings.get(key, ())
        return siblings[0] if len(siblings) == 1 else in_force(key, siblings, self.level)  # fast path for the usual single sibling

    def winners(self) -> Winners:
        """Return all winning values. Only the keys written since the previous call are recomputed."""
        cached, keys = self._winners, [*self._moved]
        if cached is None or cached.level != self.level:
            cached, keys = Winners(self.level, {}, {}, {}), [*self]
        sections = {key for key in keys if in_document(key)}
        document, order = (cached.document.copy(), cached.order.copy()) if sections else (cached.document, cached.order)
        others = cached.others.copy()
        for key in keys:
            winner = self.winner(key)
            if winner is None or winner.value is None:
                for mapping in (document, order) if key in sections else (others,):
                    mapping.pop(key, None)
            elif key in sections:
                document[key], order[key] = winner.value, winner.rank
            else:
                others[key] = winner
        self._winners, self._moved = Winners(self.level, document, order, others), {}
        return self._winners

    def value(self, key: str) -> Options | None:
        """Return the winner's value, or None if the key is deleted or was never written."""
        winner = self.winner(key)
        return winner.value if winner else None

    @property
    def conflicts(self) -> list[str]:
        """The keys with more than one distinct sibling value, sorted."""
        return sorted(filter(self.in_conflict, self._values))

    def in_conflict(self, key: str) -> bool:
        """Return whether the key has more than one distinct sibling value."""
        return len(self._values.get(key, ())) > 1


def replaced(edit: Edit, key: str, live: Sequence[Sibling | Edit]) -> list[int]:
    """Return the indexes of the values in `live`, which is sorted by dot, that the edit replaces."""
    indexes: Iterable[int] = range(len(live))
    if len(live) > len(edit.context):
        spans = ((Dot(actor, 1), Dot(actor, counter)) for actor, counter in sorted(edit.context.items()))
        indexes = (n for first, last in spans for n in range(bisect_left(live, first, key=_dot), bisect_right(live, last, key=_dot)))
    return [index for index in indexes if replaces(edit, key, live[index].dot)]


def replaces(edit: Edit, key: str, dot: Dot) -> bool:
    """Return whether the edit replaces the sibling `dot` of a key that it changes.

    The sibling must be in the edit's causal past. If the edit lists siblings for the key, it must also be in that list. A listed
    dot outside the causal past is ignored, because the result would otherwise depend on the order of arrival.
    """
    if not covers(edit.context, dot):
        return False
    return edit.kind == CHANGE or key not in edit.covers or (dot.actor, dot.counter) in edit.covers[key]
