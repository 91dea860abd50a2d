"""Reconstruction of a key's value before an edit, from the edits that are still known.

The previous value is the result of the edit's causal past: the winner among the siblings that the edits in its context leave in the
multi-value register. Compaction may discard an edit once all members have it and its values are superseded, so parts of that past
can be missing. The missing edits cannot affect the result if either of two conditions holds:

1. Every missing edit was seen by a known edit in the past that replaced all siblings of the key. Any missing value had been
   superseded by then.
2. The past includes everything that may have been discarded (the stable clock), and no edit outside the past, including the edit
   itself, touched the key between the stable clock and the checkpoint's clock. Any sibling that existed at the stable clock and is
   relevant to the edit then still exists in the checkpoint, which lists it.

If neither condition holds, the value is reported as unknown. It is never guessed.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from store.document import Options
from store.replica.clocks import Actor, Dot, Vector, covers, dominates, join_clocks
from store.replica.edits import CHANGE, Edit
from store.replica.feature_level import FIRST_LEVEL
from store.replica.registers import Sibling, make_sibling, pick_winner, replaces
from store.replica.replica import Replica


class PreviousValue(NamedTuple):
    """A key's value before an edit. `value` is None if the key did not exist. `known` is False if it cannot be reconstructed."""

    known: bool
    value: Options | None = None


class CheckpointState(NamedTuple):
    """The state left by compaction: each key's siblings at `clock`.

    All edits above `stable_clock` are known. Edits at or below it may have been discarded.
    """

    clock: Vector
    stable_clock: Vector
    siblings: Mapping[str, tuple[Dot, ...]]


def checkpoint_state(replica: Replica) -> CheckpointState | None:
    """Return the state that the replica's last compaction has left, or None if there was none."""
    base = replica.checkpoint
    return CheckpointState(base.clock, base.floor, base.siblings) if base is not None else None


def dots_of(clock: Vector) -> Iterator[Dot]:
    """Yield every dot that the clock covers when the iteration starts."""
    for actor, last in tuple(clock.items()):
        for counter in range(1, last + 1):
            yield Dot(actor, counter)


class DotRanges:
    """A set of known dots, stored as ranges of consecutive counters for each actor."""

    def __init__(self, dots: Iterable[Dot]) -> None:
        counters: dict[Actor, list[int]] = {}
        for actor, counter in dots:
            counters.setdefault(actor, []).append(counter)
        self._ranges = {actor: _to_ranges(sorted(values)) for actor, values in counters.items()}

    def highest_missing(self, actor: Actor, up_to: int) -> int:
        """Return the actor's highest counter up to `up_to` that is not in the set, or 0 if none is missing."""
        starts, ends = self._ranges.get(actor, ((), ()))
        index = bisect_right(starts, up_to) - 1
        return up_to if index < 0 or ends[index] < up_to else starts[index] - 1


def _to_ranges(counters: Sequence[int]) -> tuple[list[int], list[int]]:
    starts: list[int] = []
    ends: list[int] = []
    for counter in counters:
        if ends and counter <= ends[-1] + 1:
            ends[-1] = counter
        else:
            starts.append(counter)
            ends.append(counter)
    return starts, ends


class KeyHistory:
    """The known history of a set of keys. `edits` must be exactly the known edits of those keys that took effect.

    `level_at` returns the cluster's feature level at a clock. The feature level determines which sibling is the winner.
    """

    def __init__(
        self,
        edits: Iterable[Edit],
        known_dots: DotRanges,
        checkpoint: CheckpointState | None = None,
        level_at: Callable[[Vector], int] = lambda _: FIRST_LEVEL,
    ) -> None:
        self._known_dots = known_dots
        self._checkpoint = checkpoint
        self._level_at = level_at
        self._edits_by_key: dict[str, list[Edit]] = {}
        self._parents_by_key: dict[str, dict[Dot, list[Edit]]] = {}
        for edit in sorted(edits, key=edit_sort_key):
            for key in edit.changes:
                self._edits_by_key.setdefault(key, []).append(edit)

    def edits_of(self, key: str) -> Sequence[Edit]:
        """Return the known edits of the key, oldest first."""
        return self._edits_by_key.get(key, ())

    def value_before(self, edit: Edit, key: str) -> PreviousValue:
        """Return the key's value at the time the edit was made."""
        return self.value_at(edit.context, key)

    def value_at(self, clock: Vector, key: str) -> PreviousValue:
        """Return the key's value at a clock, which must be an edit's context or the common part of several contexts."""
        siblings = self.siblings_at(clock, key)
        if siblings is None:
            return PreviousValue(False)
        winner = pick_winner(key, siblings, self._level_at(clock))
        return PreviousValue(True, winner.value if winner else None)

    def siblings_at(self, clock: Vector, key: str) -> list[Sibling] | None:
        """Return the key's siblings at a causally closed clock, or None if they cannot be reconstructed."""
        touching = self.edits_of(key)
        in_past = [e for e in touching if covers(clock, e.dot)]
        relevant, covered = _surviving_edits(in_past, key)
        if any(self._known_dots.highest_missing(actor, counter) > covered.get(actor, 0) for actor, counter in clock.items()):
            checkpoint = self._checkpoint
            if checkpoint is None or not dominates(clock, checkpoint.stable_clock):
                return None
            if any(_is_unstable_in_checkpoint(checkpoint, e) and not covers(clock, e.dot) for e in touching):
                return None  # this includes the edit itself: the value that it replaced may have been discarded
            alive = {dot for dot in checkpoint.siblings.get(key, ()) if covers(checkpoint.stable_clock, dot)}
            if not alive <= {e.dot for e in touching}:
                return None
            relevant = [e for e in relevant if e.dot in alive or not covers(checkpoint.stable_clock, e.dot)]
        return _replay(relevant, key)

    def successors(self, dot: Dot, key: str) -> set[Dot]:
        """Return the dot and the known edits that build on its value.

        A context is no evidence of that, because the context of a late edit also covers its rivals.
        """
        dots = {dot}
        for later in self.edits_of(key):
            if any(replaces(later, key, earlier) for earlier in dots):
                dots.add(later.dot)
        return dots

    def parents(self, key: str) -> Mapping[Dot, Sequence[Edit]]:
        """Return, for each known edit of the key, the known edits that it has replaced directly. The result is cached."""
        if key not in self._parents_by_key:
            self._parents_by_key[key] = _find_parents(self.edits_of(key), key)
        return self._parents_by_key[key]

    def newest_unseen(self, edit: Edit, key: str) -> Edit | None:
        """Return the newest known edit of the key that is not in the edit's causal past, or None if there is none."""
        unseen = (e for e in reversed(self.edits_of(key)) if e.dot != edit.dot and not covers(edit.context, e.dot))
        return next(unseen, None)

    def complete_since(self, edit: Edit, clock: Vector) -> bool:
        """Return whether all edits up to `clock` that are outside the edit's causal past are known."""
        observed = join_clocks(edit.context, {edit.actor: edit.counter})
        return all(self._known_dots.highest_missing(actor, counter) <= observed.get(actor, 0) for actor, counter in clock.items())


def edit_sort_key(edit: Edit) -> tuple[int, bytes, int]:
    """Return the sort key for listing edits. The order is the same on every node and is consistent with causality."""
    return (edit.lamport, edit.actor, edit.counter)


def _is_unstable_in_checkpoint(checkpoint: CheckpointState, edit: Edit) -> bool:
    """Return whether the edit is included in the checkpoint but is above the stable clock."""
    return covers(checkpoint.clock, edit.dot) and not covers(checkpoint.stable_clock, edit.dot)


def _surviving_edits(edits: Sequence[Edit], key: str) -> tuple[list[Edit], Vector]:
    """Return the edits whose value for the key was not superseded by a later one, oldest first.

    Also return the joined context of the edits that replace all siblings of the key.
    """
    relevant: list[Edit] = []
    covered: Vector = {}
    for edit in reversed(edits):
        if not covers(covered, edit.dot):
            relevant.append(edit)
            if edit.kind == CHANGE or key not in edit.covers:
                covered = join_clocks(covered, edit.context)
    return relevant[::-1], covered


def _find_parents(edits: Sequence[Edit], key: str) -> dict[Dot, list[Edit]]:
    parents: dict[Dot, list[Edit]] = {}
    live: list[Edit] = []
    for edit in edits:
        if edit.kind != CHANGE and key in edit.covers:
            candidates = edits
        elif all(covers(edit.context, version.dot) for version in live):
            candidates = live  # the usual case, which would otherwise make a long history quadratic
        else:
            seen = [earlier for earlier in edits if covers(edit.context, earlier.dot)]
            heads = {sibling.dot for sibling in _replay(seen, key)}
            candidates = [earlier for earlier in seen if earlier.dot in heads]
        parents[edit.dot] = [candidate for candidate in candidates if replaces(edit, key, candidate.dot)]
        live = [version for version in live if not replaces(edit, key, version.dot)]
        live.append(edit)
    return parents


def _replay(edits: Iterable[Edit], key: str) -> list[Sibling]:
    """Return the siblings that these edits leave for the key, using the same rules as the register map."""
    siblings: list[Sibling] = []
    for edit in edits:
        siblings = [s for s in siblings if not replaces(edit, key, s.dot)]
        siblings.append(make_sibling(edit, key))
    return siblings
