"""The holdback queue, which delays a received edit until the edits that it depends on have arrived (causal delivery).

Each edit carries the vector clock that it was created on. A received edit is held back until that context is committed or precedes
the edit in the same batch. Ready edits are committed together with the local ones, one batch at a time. The queue is bounded.
Dropping a received edit is safe, because anti-entropy fetches it again.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterable
from operator import attrgetter
from typing import NamedTuple

from gossip.sync.quotas import log_quota_of, log_usage
from store.limits import limit
from store.replica.auth.members import registered_members
from store.replica.clocks import Actor, Dot, covers, dominates, join_clocks
from store.replica.edits import Edit, EditError, SignedEdit, decode_edit
from store.replica.replica import Admission, Replica

BATCH_BYTES = 4 * 1024 * 1024
_dot = attrgetter("dot")


class _QueuedEdit(NamedTuple):
    """A held-back edit and its verified signing key. The key is None while the author is unknown, so the edit may be forged."""

    signed: SignedEdit
    signer: bytes | None


class OfferResult(NamedTuple):
    """The result of `HoldbackQueue.offer`: the number of malformed or forged edits, and the new edits with a verified signature."""

    bad: int
    accepted: tuple[SignedEdit, ...]
    conflicting: tuple[SignedEdit, ...] = ()
    """Edits whose author also signed a different, committed edit with the same dot."""


class HoldbackQueue:
    """The edits that are waiting to be committed.

    Invariants: at most one batch is in flight, no edit is both in flight and held back, and the queue stays within its count and
    size limits. When the queue is full, edits with missing dependencies are dropped to make room. The next digest requests them
    again.
    """

    def __init__(self, replica: Replica, counters: Counter[str]) -> None:
        self._replica = replica
        self._counters = counters
        self._queue: dict[Dot, _QueuedEdit] = {}
        self._queue_bytes = 0
        self._own: list[SignedEdit] = []
        self._own_dots: set[Dot] = set()
        """The uncommitted edits that this process created. Another process may be writing under the same identity."""
        self.in_flight: tuple[SignedEdit, ...] = ()

    def switch_replica(self, replica: Replica) -> None:
        """Switch to another replica and drop all held-back edits. Those still missing will be requested again."""
        self._replica = replica
        self._queue.clear()
        self._queue_bytes = 0

    @property
    def verified_dots(self) -> tuple[Dot, ...]:
        """The dots of the held-back edits with a verified signature, which peers need not send again."""
        return tuple(dot for dot, entry in self._queue.items() if entry.signer is not None)

    @property
    def edits(self) -> list[SignedEdit]:
        """All held-back edits, in causal order."""
        return [entry.signed for entry in self._in_order()]

    @property
    def waiting(self) -> bool:
        """Whether any edit is waiting for a commit or for its dependencies."""
        return bool(self._queue or self._own)

    @property
    def has_remote_edits(self) -> bool:
        """Whether any received edit is not committed yet."""
        return bool(self._queue or (self.in_flight and not self._own_dots.issuperset(map(_dot, self.in_flight))))

    @property
    def own_pending(self) -> Counter[Actor]:
        """The number of uncommitted edits that this process created, by actor."""
        return Counter(dot.actor for dot in self._own_dots)

    @property
    def own_count(self) -> int:
        """The total number of uncommitted edits that this process created."""
        return len(self._own_dots)

    @property
    def own_lamport(self) -> int:
        """The highest Lamport timestamp among the uncommitted edits that this process created, or 0 if there are none."""
        return max((s.edit.lamport for s in (*self.in_flight, *self._own) if s.dot in self._own_dots), default=0)

    def has_edit_by(self, owner: Actor) -> bool:
        """Return whether an edit by this member is held back or in flight."""
        return any(s.edit.owner == owner for s in self.in_flight) or any(h.signed.edit.owner == owner for h in self._queue.values())

    def offer(self, raws: Iterable[bytes], within_quota: Callable[[SignedEdit], bool] = lambda _: True) -> OfferResult:
        """Queue edits from a peer. A new edit is only accepted if `within_quota` returns true for it."""
        bad, accepted, conflicting = 0, [], []
        purged = False
        in_flight_dots = {s.dot for s in self.in_flight}
        for raw in raws:
            try:
                signed = decode_edit(raw)
            except EditError:
                bad += 1
                continue
            dot = signed.dot
            queued = self._queue.get(dot)
            if self._reuses_dot(signed):
                conflicting.append(signed)
            if dot in in_flight_dots or self._replica.has(dot) or (queued is not None and (queued.signer or queued.signed.raw == raw)):
                continue
            if not self._has_room(raw) and not purged:
                self.purge()
                purged = True
            if not self._has_room(raw):
                self._counters["hold_back_dropped"] += 1
                continue
            signer = self._replica.signer(signed)
            if signer is None and self._replica.was_admitted(signed.edit.owner):
                bad += 1
                continue
            if not within_quota(signed):
                self._counters["edits_slowed"] += 1
                continue
            if dot in self._queue:
                self._drop(dot)
            self._queue[dot] = _QueuedEdit(signed, signer)
            self._queue_bytes += len(raw)
            if signer is not None:
                accepted.append(signed)
        return OfferResult(bad, tuple(accepted), tuple(conflicting))

    def _reuses_dot(self, signed: SignedEdit) -> bool:
        stored = self._replica.raw(signed.dot)
        if stored is None or stored == signed.raw:
            return False
        other = decode_edit(stored)
        return other.body != signed.body and None not in (self._replica.signer(signed), self._replica.signer(other))

    def accept_early(self, signed: SignedEdit, signer: bytes, within_quota: Callable[[SignedEdit], bool]) -> bool:
        """Make an early edit the batch in flight if it can be committed immediately, and return whether it was accepted."""
        if self.in_flight or self.waiting or log_usage(self._replica) >= 1:
            return False
        if self._replica.admit(signed, signer=signer) is not Admission.READY or not within_quota(signed):
            return False
        self.in_flight = (signed,)
        return True

    def add_own(self, signed: SignedEdit) -> None:
        """Queue an edit that this node has just created."""
        self._own.append(signed)
        self._own_dots.add(signed.dot)

    def next_batch(self) -> tuple[tuple[SignedEdit, ...], int]:
        """Return the next batch to commit and the number of refused edits (see `Admission`). The batch is empty while one is in flight."""
        if self.in_flight or not self.waiting:
            return (), 0
        batch: list[SignedEdit] = list(self._own)
        self._own.clear()
        ahead = dict(self._replica.registers.clock)
        newly_registered: set[Actor] = set()
        for signed in batch:
            ahead[signed.edit.actor] = signed.edit.counter
            newly_registered.update(_admitted_actors(signed.edit))
        size, refused, progressed = 0, 0, True
        over_quota = self._over_quota()
        while progressed and self._queue:
            progressed = False
            for signed, signer in self._in_order():
                if signed.dot in over_quota:
                    continue
                if signed.edit.owner in newly_registered:
                    continue  # its permissions can only be validated once its author's registration is committed
                verdict = self._replica.admit(signed, ahead, signer)
                if verdict is Admission.WAIT or (verdict is Admission.READY and size > BATCH_BYTES):
                    continue
                self._drop(signed.dot)
                if verdict is Admission.READY:
                    ahead[signed.edit.actor] = signed.edit.counter
                    newly_registered.update(_admitted_actors(signed.edit))
                    batch.append(signed)
                    size += len(signed.raw)
                    progressed = True
                elif verdict is Admission.REFUSED:
                    refused += 1
        self.in_flight = tuple(batch)
        return self.in_flight, refused

    def _over_quota(self) -> set[Dot]:
        """Return the held-back edits for which the log is too full. The dependencies of an admin's membership edit are exempt."""
        filled = log_usage(self._replica)
        if filled < 2:
            return set()
        quotas = {dot: log_quota_of(self._replica, entry.signed) for dot, entry in self._queue.items()}
        needed: dict[Actor, int] = {}
        for dot, entry in self._queue.items():
            if quotas[dot] == math.inf and entry.signer is not None:
                needed = join_clocks(needed, entry.signed.edit.context)
        return {dot for dot, allowed in quotas.items() if filled >= 2 * max(allowed, 1) and not covers(needed, dot)}

    def on_committed(self) -> None:
        """Record that the batch in flight is durable."""
        self._own_dots.difference_update(map(_dot, self.in_flight))
        self.in_flight = ()

    def on_failed(self) -> tuple[SignedEdit, ...]:
        """Discard the failed batch in flight. Also discard and return the queued local edits, which depend on it."""
        self.in_flight = ()
        lost, self._own = tuple(self._own), []
        self._own_dots.clear()
        return lost

    def _has_room(self, raw: bytes) -> bool:
        return len(self._queue) < limit("hold_back_edits") and self._queue_bytes + len(raw) <= limit("hold_back_bytes")

    def _drop(self, dot: Dot) -> None:
        self._queue_bytes -= len(self._queue.pop(dot).signed.raw)

    def _in_order(self) -> list[_QueuedEdit]:
        """Return the held-back edits in causal order, so that one pass finds nearly all that are ready."""
        return sorted(self._queue.values(), key=lambda entry: entry.signed.edit.lamport)

    def purge(self) -> None:
        """Drop the edits that are waiting for log space or for missing dependencies. A peer that has them all will resend them."""
        ahead = dict(self._replica.registers.clock)
        for signed in self.in_flight:
            ahead[signed.edit.actor] = signed.edit.counter
        over_quota = self._over_quota()
        for signed, _ in self._in_order():
            if dominates(ahead, signed.edit.context) and signed.dot not in over_quota:
                ahead[signed.edit.actor] = max(ahead.get(signed.edit.actor, 0), signed.edit.counter)
            else:
                self._drop(signed.dot)
                self._counters["hold_back_dropped"] += 1


def _admitted_actors(edit: Edit) -> set[Actor]:
    """Return the actors that the edit may admit. This includes its own author only if the edit creates the cluster."""
    return {member.actor for member in registered_members(edit.changes) if member.actor != edit.owner or not edit.context}
