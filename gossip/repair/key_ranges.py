"""A sorted index of a replica's live keys, which gives the hash and count of any range with two binary searches."""

import hashlib
from bisect import bisect_left
from collections.abc import Iterator
from itertools import islice, pairwise
from typing import NamedTuple

import msgspec

from gossip.causal_stability import clock_hash
from gossip.wire.messages import REPAIR_FAN, KeyRange, ListedKey, ListedSibling, RangePart
from store.limits import limit
from store.replica.registers import Siblings
from store.replica.replica import Replica

_canonical = msgspec.msgpack.Encoder(order="deterministic")
_MODULUS = 2**256


def value_hash(value: object) -> bytes:
    """Return the SHA-256 of a value's canonical encoding."""
    return hashlib.sha256(_canonical.encode(value)).digest()


DELETION_HASH = value_hash(None)
"""The hash of a deletion's value."""


class _Entry(NamedTuple):
    siblings: Siblings
    listed: tuple[ListedSibling, ...]
    hash: bytes


class KeyIndex:
    """The index of one state.

    A key whose only sibling is a deletion is not live, because it may be compacted on some nodes and not on others. The hash of a
    range is the sum of its keys' hashes, so it can be computed from prefix sums.
    """

    def __init__(self, replica: Replica, old: "KeyIndex | None" = None) -> None:
        """Build the index, reusing the hashes in `old` for keys whose siblings are unchanged."""
        registers = replica.registers
        self.clock = dict(registers.clock)
        self.clock_hash = clock_hash(registers.clock)
        self.state_hash = registers.state_hash
        self._entries: dict[str, _Entry] = {}
        for key in sorted(registers):
            siblings = registers.siblings(key)
            if len(siblings) > 1 or siblings[0].value is not None:
                cached = old._entries.get(key) if old is not None else None
                self._entries[key] = cached if cached is not None and cached.siblings is siblings else _entry(key, siblings)
        self.keys = list(self._entries)
        self._prefix_sums = [0]
        for entry in self._entries.values():
            self._prefix_sums.append(self._prefix_sums[-1] + int.from_bytes(entry.hash, "big"))

    def is_current(self, replica: Replica) -> bool:
        """Return whether the index is still valid for the replica."""
        return replica.registers.state_hash == self.state_hash and replica.registers.clock == self.clock

    def hash_of(self, key: str) -> bytes | None:
        """Return the hash of the key and its siblings, or None if the key is not live."""
        entry = self._entries.get(key)
        return entry.hash if entry is not None else None

    def keys_in(self, low: str, high: str) -> list[str]:
        """Return the keys in the half-open range from `low` to `high`. An empty `high` means no upper bound."""
        first, last = self._bounds(low, high)
        return self.keys[first:last]

    def summarize(self, low: str, high: str) -> KeyRange:
        """Return the count and hash of the range."""
        first, last = self._bounds(low, high)
        return KeyRange(low, high, last - first, ((self._prefix_sums[last] - self._prefix_sums[first]) % _MODULUS).to_bytes(32, "big"))

    def reply_for(self, index: int, asked: KeyRange) -> RangePart:
        """Return the reply for one requested range: equal, a list of keys, or subranges."""
        if self.summarize(asked.low, asked.high) == asked:
            return RangePart(index, True)
        first, last = self._bounds(asked.low, asked.high)
        if last - first <= REPAIR_FAN:
            return RangePart(index, False, keys=tuple(map(self._listed, self.keys[first:last])))
        inner = [self.keys[first + offset] for offset in islice(split_offsets(last - first), 1, REPAIR_FAN)]
        return RangePart(index, False, tuple(self.summarize(*ends) for ends in pairwise((asked.low, *inner, asked.high))))

    def _bounds(self, low: str, high: str) -> tuple[int, int]:
        first = bisect_left(self.keys, low)
        return first, max(first, bisect_left(self.keys, high) if high else len(self.keys))

    def _listed(self, key: str) -> ListedKey:
        entry = self._entries[key]
        max_siblings = limit("repair_siblings")
        return ListedKey(key, entry.hash, entry.listed[:max_siblings], len(entry.listed) > max_siblings)


def _entry(key: str, siblings: Siblings) -> _Entry:
    listed = tuple(ListedSibling(s.dot.actor, s.dot.counter, value_hash(s.value)) for s in siblings)
    return _Entry(siblings, listed, value_hash((key, listed)))


def split_offsets(count: int) -> Iterator[int]:
    """Return the boundary offsets that split `count` keys into `REPAIR_FAN` parts, including both ends."""
    return (count * part // REPAIR_FAN for part in range(REPAIR_FAN + 1))
