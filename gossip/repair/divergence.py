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
from gossip.repair.key_ranges import DELETION_HASH, KeyIndex, split_offsets, value_hash
from gossip.wire.messages import REPAIR_FAN, KeyDot, KeyRange, ListedKey, RangePart, Ranges
from store.limits import limit
from store.replica.clocks import Dot, covers
from store.replica.edits import EditError, SignedEdit, decode_edit
from store.replica.registers import replaces
from store.replica.replica import Replica


class RepairStep(NamedTuple):
    """The actions to take after a repair message.

    `send` contains the messages to send. When a comparison ends, `frozen` is the (possibly empty) set of keys to freeze, and
    `readmit` contains the deletions to restore, by key.
    """

    send: tuple[Ranges, ...] = ()
    readmit: Mapping[str, SignedEdit] = MappingProxyType({})
    frozen: frozenset[str] | None = None


@dataclass(slots=True)
class _DeletionDifference:
    """A key whose siblings differ only in deletions. `missing` exist only on the peer, and `extra` only here."""

    missing: frozenset[Dot]
    extra: frozenset[Dot]


class _InvalidReply(Exception):
    """The reply does not match the request."""


@dataclass(slots=True)
class _Comparison:
    """The state of one comparison.

    `todo` is a stack of differing ranges with the peer's key count, which is None for the initial range. Depth-first order keeps
    few ranges open at a time. The keys found in one request are resolved before the next ranges are requested.
    """

    clock: bytes
    number: int
    request: Ranges
    todo: list[tuple[str, str, int | None]] = field(default_factory=list)
    open: tuple[tuple[str, str, int | None], ...] = ()
    differences: dict[str, _DeletionDifference] = field(default_factory=dict)
    compacted: dict[KeyDot, bool] = field(default_factory=dict)
    """The deletions missing on the peer, and whether it may have compacted each."""
    edits: dict[Dot, SignedEdit | None] = field(default_factory=dict)
    """The requested edits. None if the peer does not have the edit, or it is invalid."""
    frozen: set[str] = field(default_factory=set)
    readmit: dict[str, SignedEdit] = field(default_factory=dict)
    bytes: int = 0


class DivergenceRepair:
    """Runs comparisons with peers, and answers theirs. Invariant: there are at most `repairs` comparisons, each of bounded size."""

    def __init__(self, replica_of: Callable[[], Replica], counters: Counter[str] | None = None) -> None:
        """`replica_of` returns the current replica."""
        self._replica_of = replica_of
        self._counters: Counter[str] = Counter() if counters is None else counters
        self._runs: dict[str, _Comparison] = {}
        self._number = 0
        self._cached_index: KeyIndex | None = None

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
        everything = Ranges(self._number, index.clock_hash, ask=(index.summarize("", ""),))
        self._runs[peer_key] = _Comparison(index.clock_hash, self._number, everything, open=(("", "", None),))
        return everything

    def on_message(self, peer_key: str, ranges: Ranges) -> RepairStep:
        """Answer a request, or continue this node's comparison with a reply. Never raises, whatever the peer sent."""
        if not ranges.answer:
            return RepairStep((self._answer(ranges),))
        run = self._runs.get(peer_key)
        if run is None or ranges.number != run.number:
            return RepairStep()
        index = self._index()
        try:
            if not ranges.clock == run.clock == index.clock_hash:
                raise _InvalidReply
            self._process_reply(run, index, ranges)
        except _InvalidReply:
            del self._runs[peer_key]
            self._counters["repairs_failed"] += 1
            return RepairStep()
        request = self._next_request(run, index)
        if request is None:
            del self._runs[peer_key]
            return RepairStep((), run.readmit, frozenset(run.frozen))
        run.request = request
        return RepairStep((request,))

    def _index(self) -> KeyIndex:
        replica = self._replica_of()
        if self._cached_index is None or not self._cached_index.is_current(replica):
            self._cached_index = KeyIndex(replica, self._cached_index)
        return self._cached_index

    # -- answering ----------------------------------------------------------------------------------------------------

    def _answer(self, request: Ranges) -> Ranges:
        """Return as much of the requested data as fits, or an empty reply if the states cannot be compared."""
        replica = self._replica_of()
        own = clock_hash(replica.registers.clock)
        if request.clock != own or replica.unknown_kinds:
            return Ranges(request.number, own, True)
        index = self._index()
        parts: list[RangePart] = []
        remaining = limit("repair_message_bytes")
        for number, wanted in enumerate(request.ask):
            part = index.reply_for(number, wanted)
            remaining -= len(msgspec.msgpack.encode(part))
            if remaining < 0:
                break
            parts.append(part)
        compacted = tuple(entry for entry in request.absent if _may_have_compacted(replica, entry))
        edits: list[bytes] = []
        remaining = limit("repair_message_bytes")
        for pair in request.want:
            raw = replica.raw(Dot(*pair))
            if raw is not None:
                remaining -= len(raw)
                if remaining < 0 and edits:
                    break
                edits.append(raw)
        return Ranges(request.number, own, True, parts=tuple(parts), absent=compacted, edits=tuple(edits))

    # -- requesting ---------------------------------------------------------------------------------------------------

    def _next_request(self, run: _Comparison, index: KeyIndex) -> Ranges | None:
        """Return the next request of a comparison, or None if it is finished."""
        while run.bytes <= limit("repair_bytes"):
            if run.differences:
                request = self._deletion_request(run)
                if request is not None:
                    return request
                self._resolve_deletions(run)
                run.differences.clear()
                run.compacted.clear()
            elif run.todo:
                max_ranges = limit("repair_ranges")
                run.open, run.todo = tuple(run.todo[-max_ranges:]), run.todo[:-max_ranges]
                return self._request(run, ask=tuple(index.summarize(low, high) for low, high, _ in run.open))
            else:
                return None
        self._counters["repairs_cut"] += 1
        self._resolve_deletions(run)
        return None

    def _deletion_request(self, run: _Comparison) -> Ranges | None:
        max_items = limit("repair_ranges")
        extra = (KeyDot(key, *dot) for key, difference in run.differences.items() for dot in sorted(difference.extra))
        absent = tuple(islice((entry for entry in extra if entry not in run.compacted), max_items))
        if absent:
            return self._request(run, absent=absent)
        missing = dict.fromkeys(dot for difference in run.differences.values() for dot in sorted(difference.missing))
        want = tuple(islice((dot for dot in missing if dot not in run.edits), max_items))
        return self._request(run, want=want) if want else None

    def _request(
        self, run: _Comparison, *, ask: tuple[KeyRange, ...] = (), absent: tuple[KeyDot, ...] = (), want: tuple[Dot, ...] = ()
    ) -> Ranges:
        self._number += 1
        run.number = self._number
        return Ranges(run.number, run.clock, ask=ask, absent=absent, want=want)

    def _process_reply(self, run: _Comparison, index: KeyIndex, answer: Ranges) -> None:
        """Process the reply to the last request. Raises `_InvalidReply` if it does not match."""
        request = run.request
        if request.ask:
            parts = {part.index: part for part in answer.parts}
            if not parts or len(parts) < len(answer.parts) or not parts.keys() <= set(range(len(run.open))):
                raise _InvalidReply
            run.todo += [wanted for number, wanted in enumerate(run.open) if number not in parts]
            for number, part in parts.items():
                if not part.equal:
                    self._compare(run, index, *run.open[number], part)
        elif request.absent:
            compacted = set(answer.absent)
            run.compacted.update({entry: entry in compacted for entry in request.absent})
        else:
            self._store_edits(run, {Dot(*pair) for pair in request.want}, answer.edits)

    def _compare(self, run: _Comparison, index: KeyIndex, low: str, high: str, count: int | None, part: RangePart) -> None:
        """Descend into a differing range: queue its differing subranges, or compare its keys."""
        if part.split:
            total = sum(r.count for r in part.split)
            ends = list(pairwise((low, *(r.low for r in part.split[1:]), high)))
            if (
                not REPAIR_FAN < total <= limit("repair_keys")
                or count not in (None, total)
                or [r.count for r in part.split] != [b - a for a, b in pairwise(split_offsets(total))]
                or [(r.low, r.high) for r in part.split] != ends
                or not _ascending([r.low for r in part.split], low, high)
            ):
                raise _InvalidReply
            run.todo += [(r.low, r.high, r.count) for r in reversed(part.split) if index.summarize(r.low, r.high) != r]
            return
        names = [listed.key for listed in part.keys]
        if count not in (None, len(names)) or not _ascending(names, low, high):
            raise _InvalidReply
        peer_keys = {listed.key: listed for listed in part.keys}
        for key in dict.fromkeys((*index.keys_in(low, high), *names)):
            self._compare_key(run, index, key, peer_keys.get(key))

    def _compare_key(self, run: _Comparison, index: KeyIndex, key: str, peer_entry: ListedKey | None) -> None:
        if peer_entry is not None and peer_entry.hash == index.hash_of(key):
            return
        local = {s.dot: value_hash(s.value) for s in self._replica_of().registers.siblings(key)}
        remote = {Dot(s.actor, s.counter): s.value for s in peer_entry.siblings} if peer_entry is not None else {}
        missing, extra = frozenset(remote.keys() - local.keys()), frozenset(local.keys() - remote.keys())
        if (
            (peer_entry is not None and peer_entry.more)
            or any(remote[dot] != local[dot] for dot in local.keys() & remote.keys())
            or any(remote[dot] != DELETION_HASH for dot in missing)
            or any(local[dot] != DELETION_HASH for dot in extra)
            or not (missing or extra)
        ):
            _freeze(run, key)
        else:
            run.differences[key] = _DeletionDifference(missing, extra)

    def _store_edits(self, run: _Comparison, wanted: set[Dot], raws: tuple[bytes, ...]) -> None:
        """Store the edits that are authentic and authorized. Omitted edits are requested again, unless the reply contained none."""
        replica = self._replica_of()
        received: dict[Dot, SignedEdit | None] = {}
        for raw in raws:
            try:
                signed = decode_edit(raw)
            except EditError:
                raise _InvalidReply from None
            if signed.dot not in wanted:
                raise _InvalidReply
            run.bytes += len(raw)
            received[signed.dot] = signed if replica.signer(signed) is not None and not replica.is_void(signed) else None
        run.edits.update(received or dict.fromkeys(wanted))

    def _resolve_deletions(self, run: _Comparison) -> None:
        """Resolve the keys that differ only in deletions.

        A deletion that can only have been compacted here is restored. One that the peer compacted is left to the peer. Any other
        key is frozen. Both sides end up with the same siblings, provided that no sibling supersedes another. Only one deletion per
        key is restored at a time, and keys with outstanding requests are skipped.
        """
        replica = self._replica_of()
        read = cache(replica.signed)  # one edit may have written thousands of keys
        for key, difference in run.differences.items():
            if not (difference.missing <= run.edits.keys() and all(KeyDot(key, *dot) in run.compacted for dot in difference.extra)):
                continue
            local = {s.dot: read(s.dot) for s in replica.registers.siblings(key)}
            siblings = local | {dot: run.edits[dot] for dot in difference.missing}
            edits = [signed.edit for signed in siblings.values() if signed is not None]
            deletions = [edit for edit in edits if edit.dot in difference.missing]
            if (
                len(edits) == len(siblings)
                and all(key in edit.changes and edit.changes[key] is None and covers(replica.stable_clock, edit.dot) for edit in deletions)
                and all(run.compacted[KeyDot(key, *dot)] for dot in difference.extra)
                and not any(replaces(edit, key, dot) for edit in edits for dot in siblings if dot != edit.dot)
            ):
                restored = siblings[min(difference.missing)] if difference.missing else None
                if restored is not None:
                    run.readmit[key] = restored
            else:
                _freeze(run, key)


def _freeze(run: _Comparison, key: str) -> None:
    run.frozen.add(key)
    run.bytes += len(key)


def _ascending(names: list[str], low: str, high: str) -> bool:
    """Return whether the names are strictly ascending and within the range."""
    in_range = all(low <= name and (not high or name < high) for name in names)
    return in_range and all(a < b for a, b in pairwise(names))


def _may_have_compacted(replica: Replica, entry: KeyDot) -> bool:
    """Return whether this deletion is present here or may have been compacted here."""
    dot = Dot(entry.actor, entry.counter)
    return covers(replica.stable_clock, dot) or any(s.dot == dot for s in replica.registers.siblings(entry.key))
