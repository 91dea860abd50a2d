"""Divergence repair: range-based set reconciliation between two nodes that have the same edits but different states.

The initiator compares ranges of the sorted live keys by count and hash. The responder splits a differing range into 16 subranges.
For a range of at most 16 keys, it lists the dots and hashes of each key's siblings. The initiator sends one request at a time, and
the responder is read-only and stateless. Each side runs its own comparison and changes only its own state.

Such states can differ legitimately in only one way. One node compacted a deletion while a concurrent edit was still in transit, so
the edit met no tombstone there, but did on the other node. The first node restores the deletion, so that both show the same
conflict.

Any other difference, such as a missing or different value, indicates corruption. There is no way to know which side is right, so
the key is frozen on both sides instead of merged by guesswork. Both sides apply the same rule to the same two lists.

A comparison always terminates. The responder's first split states its key count, which determines the whole tree of ranges. A reply
that contradicts the tree or does not answer the request aborts the comparison.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from itertools import islice, pairwise
from types import MappingProxyType
from typing import NamedTuple

import msgspec

from gossip.causal_stability import clock_hash
from gossip.repair.key_ranges import DELETED, KeyIndex, shares, value_hash
from gossip.wire.messages import REPAIR_FAN, KeyDot, KeyRange, ListedKey, RangePart, Ranges
from store.limits import limit
from store.replica.clocks import Dot, covers
from store.replica.edits import EditError, SignedEdit, decode_edit
from store.replica.registers import replaces
from store.replica.replica import Replica


class Step(NamedTuple):
    """The actions to take after a repair message.

    `send` contains the messages to send. When a comparison ends, `frozen` is the (possibly empty) set of keys to freeze, and
    `readmit` contains the deletions to restore, by key.
    """

    send: tuple[Ranges, ...] = ()
    readmit: Mapping[str, SignedEdit] = MappingProxyType({})
    frozen: frozenset[str] | None = None


@dataclass(slots=True)
class _Doubt:
    """A key whose siblings differ only in deletions. `missing` exist only on the peer, and `extra` only here."""

    missing: frozenset[Dot]
    extra: frozenset[Dot]


class _Refused(Exception):
    """The reply does not match the request."""


@dataclass(slots=True)
class _Run:
    """The state of one comparison.

    `todo` is a stack of differing ranges with the peer's key count, which is None for the initial range. Depth-first order keeps
    few ranges open at a time. The keys found in one request are resolved before the next ranges are requested.
    """

    clock: bytes
    number: int
    asked: Ranges
    todo: list[tuple[str, str, int | None]] = field(default_factory=list)
    open: tuple[tuple[str, str, int | None], ...] = ()
    doubts: dict[str, _Doubt] = field(default_factory=dict)
    collected: dict[KeyDot, bool] = field(default_factory=dict)
    """The deletions missing on the peer, and whether it may have compacted each."""
    edits: dict[Dot, SignedEdit | None] = field(default_factory=dict)
    """The requested edits. None if the peer does not have the edit, or it is invalid."""
    frozen: set[str] = field(default_factory=set)
    readmit: dict[str, SignedEdit] = field(default_factory=dict)
    bytes: int = 0


class Repair:
    """Runs comparisons with peers, and answers theirs. Invariant: there are at most `repairs` comparisons, each of bounded size."""

    def __init__(self, replica_of: Callable[[], Replica], counters: Counter[str] | None = None) -> None:
        """`replica_of` returns the current replica."""
        self._replica_of = replica_of
        self._counters: Counter[str] = Counter() if counters is None else counters
        self._runs: dict[str, _Run] = {}
        self._number = 0
        self._cached: KeyIndex | None = None

    def start(self, peer_key: str) -> Ranges:
        """Start or restart a comparison with a peer. Both nodes must have the same clock and no edits of unknown kinds.

        A lost reply ends the comparison, so call this again while the states differ. One run on each side repairs all that can be repaired.
        """
        index = self._index()
        self._runs.pop(peer_key, None)
        if len(self._runs) >= limit("repairs"):
            del self._runs[next(iter(self._runs))]
            self._counters["repairs_dropped"] += 1
        self._number += 1
        everything = Ranges(self._number, index.clock_hash, ask=(index.between("", ""),))
        self._runs[peer_key] = _Run(index.clock_hash, self._number, everything, open=(("", "", None),))
        return everything

    def take(self, peer_key: str, ranges: Ranges) -> Step:
        """Answer a request, or continue this node's comparison with a reply. Never raises, whatever the peer sent."""
        if not ranges.answer:
            return Step((self._answer(ranges),))
        run = self._runs.get(peer_key)
        if run is None or ranges.number != run.number:
            return Step()
        index = self._index()
        try:
            if not ranges.clock == run.clock == index.clock_hash:
                raise _Refused
            self._learn(run, index, ranges)
        except _Refused:
            del self._runs[peer_key]
            self._counters["repairs_failed"] += 1
            return Step()
        request = self._next(run, index)
        if request is None:
            del self._runs[peer_key]
            return Step((), run.readmit, frozenset(run.frozen))
        run.asked = request
        return Step((request,))

    def _index(self) -> KeyIndex:
        replica = self._replica_of()
        if self._cached is None or not self._cached.fits(replica):
            self._cached = KeyIndex(replica, self._cached)
        return self._cached

    # -- answering ----------------------------------------------------------------------------------------------------

    def _answer(self, asked: Ranges) -> Ranges:
        """Return as much of the requested data as fits, or an empty reply if the states cannot be compared."""
        replica = self._replica_of()
        own = clock_hash(replica.fold.clock)
        if asked.clock != own or replica.unknown_kinds:
            return Ranges(asked.number, own, True)
        index = self._index()
        parts: list[RangePart] = []
        remaining = limit("repair_message_bytes")
        for number, wanted in enumerate(asked.ask):
            part = index.part(number, wanted)
            remaining -= len(msgspec.msgpack.encode(part))
            if remaining < 0:
                break
            parts.append(part)
        compacted = tuple(entry for entry in asked.absent if _may_have_collected(replica, entry))
        edits: list[bytes] = []
        remaining = limit("repair_message_bytes")
        for pair in asked.want:
            raw = replica.raw(Dot(*pair))
            if raw is not None:
                remaining -= len(raw)
                if remaining < 0 and edits:
                    break
                edits.append(raw)
        return Ranges(asked.number, own, True, parts=tuple(parts), absent=compacted, edits=tuple(edits))

    # -- requesting ---------------------------------------------------------------------------------------------------

    def _next(self, run: _Run, index: KeyIndex) -> Ranges | None:
        """Return the next request of a comparison, or None if it is finished."""
        while run.bytes <= limit("repair_bytes"):
            if run.doubts:
                request = self._about_doubts(run)
                if request is not None:
                    return request
                self._judge(run)
                run.doubts.clear()
                run.collected.clear()
            elif run.todo:
                max_ranges = limit("repair_ranges")
                run.open, run.todo = tuple(run.todo[-max_ranges:]), run.todo[:-max_ranges]
                return self._question(run, ask=tuple(index.between(low, high) for low, high, _ in run.open))
            else:
                return None
        self._counters["repairs_cut"] += 1
        self._judge(run)
        return None

    def _about_doubts(self, run: _Run) -> Ranges | None:
        max_items = limit("repair_ranges")
        extra = (KeyDot(key, *dot) for key, difference in run.doubts.items() for dot in sorted(difference.extra))
        absent = tuple(islice((entry for entry in extra if entry not in run.collected), max_items))
        if absent:
            return self._question(run, absent=absent)
        missing = dict.fromkeys(dot for difference in run.doubts.values() for dot in sorted(difference.missing))
        want = tuple(islice((dot for dot in missing if dot not in run.edits), max_items))
        return self._question(run, want=want) if want else None

    def _question(
        self,
        run: _Run,
        *,
        ask: tuple[KeyRange, ...] = (),
        absent: tuple[KeyDot, ...] = (),
        want: tuple[Dot, ...] = (),
    ) -> Ranges:
        self._number += 1
        run.number = self._number
        return Ranges(run.number, run.clock, ask=ask, absent=absent, want=want)

    def _learn(self, run: _Run, index: KeyIndex, answer: Ranges) -> None:
        """Process the reply to the last request. Raises `_InvalidReply` if it does not match."""
        request = run.asked
        if request.ask:
            parts = {part.index: part for part in answer.parts}
            if not parts or len(parts) < len(answer.parts) or not parts.keys() <= set(range(len(run.open))):
                raise _Refused
            run.todo += [wanted for number, wanted in enumerate(run.open) if number not in parts]
            for number, part in parts.items():
                if not part.equal:
                    self._compare(run, index, *run.open[number], part)
        elif request.absent:
            compacted = set(answer.absent)
            run.collected.update({entry: entry in compacted for entry in request.absent})
        else:
            self._take_edits(run, {Dot(*pair) for pair in request.want}, answer.edits)

    def _compare(self, run: _Run, index: KeyIndex, low: str, high: str, count: int | None, part: RangePart) -> None:
        """Descend into a differing range: queue its differing subranges, or compare its keys."""
        if part.split:
            total = sum(r.count for r in part.split)
            ends = list(pairwise((low, *(r.low for r in part.split[1:]), high)))
            if (
                not REPAIR_FAN < total <= limit("repair_keys")
                or count not in (None, total)
                or [r.count for r in part.split] != [b - a for a, b in pairwise(shares(total))]
                or [(r.low, r.high) for r in part.split] != ends
                or not _ascending([r.low for r in part.split], low, high)
            ):
                raise _Refused
            run.todo += [(r.low, r.high, r.count) for r in reversed(part.split) if index.between(r.low, r.high) != r]
            return
        names = [listed.key for listed in part.keys]
        if count not in (None, len(names)) or not _ascending(names, low, high):
            raise _Refused
        peer_keys = {listed.key: listed for listed in part.keys}
        for key in dict.fromkeys((*index.within(low, high), *names)):
            self._compare_key(run, index, key, peer_keys.get(key))

    def _compare_key(self, run: _Run, index: KeyIndex, key: str, peer_entry: ListedKey | None) -> None:
        if peer_entry is not None and peer_entry.hash == index.hash_of(key):
            return
        local = {s.dot: value_hash(s.value) for s in self._replica_of().fold.siblings(key)}
        remote = {Dot(s.actor, s.counter): s.value for s in peer_entry.siblings} if peer_entry is not None else {}
        missing, extra = frozenset(remote.keys() - local.keys()), frozenset(local.keys() - remote.keys())
        if (
            (peer_entry is not None and peer_entry.more)
            or any(remote[dot] != local[dot] for dot in local.keys() & remote.keys())
            or any(remote[dot] != DELETED for dot in missing)
            or any(local[dot] != DELETED for dot in extra)
            or not (missing or extra)
        ):
            _freeze(run, key)
        else:
            run.doubts[key] = _Doubt(missing, extra)

    def _take_edits(self, run: _Run, wanted: set[Dot], raws: tuple[bytes, ...]) -> None:
        """Store the edits that are authentic and authorized. Omitted edits are requested again, unless the reply contained none."""
        replica = self._replica_of()
        received: dict[Dot, SignedEdit | None] = {}
        for raw in raws:
            try:
                signed = decode_edit(raw)
            except EditError:
                raise _Refused from None
            if signed.dot not in wanted:
                raise _Refused
            run.bytes += len(raw)
            received[signed.dot] = signed if replica.signer(signed) is not None and not replica.is_void(signed) else None
        run.edits.update(received or dict.fromkeys(wanted))

    def _judge(self, run: _Run) -> None:
        """Resolve the keys that differ only in deletions.

        A deletion that can only have been compacted here is restored. One that the peer compacted is left to the peer. Any other
        key is frozen. Both sides end up with the same siblings, provided that no sibling supersedes another. Only one deletion per
        key is restored at a time, and keys with outstanding requests are skipped.
        """
        replica = self._replica_of()
        read = cache(replica.signed)  # one edit may have written thousands of keys
        for key, difference in run.doubts.items():
            if not (difference.missing <= run.edits.keys() and all(KeyDot(key, *dot) in run.collected for dot in difference.extra)):
                continue
            local = {s.dot: read(s.dot) for s in replica.fold.siblings(key)}
            siblings = local | {dot: run.edits[dot] for dot in difference.missing}
            edits = [signed.edit for signed in siblings.values() if signed is not None]
            deletions = [edit for edit in edits if edit.dot in difference.missing]
            if (
                len(edits) == len(siblings)
                and all(key in edit.changes and edit.changes[key] is None and covers(replica.floor, edit.dot) for edit in deletions)
                and all(run.collected[KeyDot(key, *dot)] for dot in difference.extra)
                and not any(replaces(edit, key, dot) for edit in edits for dot in siblings if dot != edit.dot)
            ):
                restored = siblings[min(difference.missing)] if difference.missing else None
                if restored is not None:
                    run.readmit[key] = restored
            else:
                _freeze(run, key)


def _freeze(run: _Run, key: str) -> None:
    run.frozen.add(key)
    run.bytes += len(key)


def _ascending(names: list[str], low: str, high: str) -> bool:
    """Return whether the names are strictly ascending and within the range."""
    in_range = all(low <= name and (not high or name < high) for name in names)
    return in_range and all(a < b for a, b in pairwise(names))


def _may_have_collected(replica: Replica, entry: KeyDot) -> bool:
    """Return whether this deletion is present here or may have been compacted here."""
    dot = Dot(entry.actor, entry.counter)
    return covers(replica.floor, dot) or any(s.dot == dot for s in replica.fold.siblings(entry.key))
