"""A reference model of the replicated configuration, independent of the product's vector clocks and registers.

Each edit gets a number when it is first observed. Its causal past is recorded as a set of these numbers: the edits that were
durable on the author's node when the user made it. Sets are bit masks. The edits on a node are a set too. Together they define each
key's multi-value register: the values that no edit in the set has overwritten.

The model never reads a vector clock or a sibling set of the product. It only uses an edit's kind, its Lamport timestamp, its
changes, and the dots that a resolution covers.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from weakref import WeakValueDictionary

from scripts.simulation.checks.revocation import FALLS_FROM, Endings
from scripts.simulation.checks.tracked_edit import Known, Made
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, LATE, RESOLVE, SignedEdit

LEVEL = "cluster/level"
CONFIRMED = "cluster/fallen"
REGISTRATION_BYTES = 2048
"""From feature level 3, an edit has no effect if a non-admin uses it to write an own member record larger than this."""
KEPT_FROM = 2
"""The feature level from which a value wins over a concurrent deletion, for keys whose deletion removes something from the hosts."""


@dataclass(slots=True, weakref_slot=True, eq=False)
class State:
    """The required state of a node that has exactly the set `edits`. `siblings` maps each key to its edit numbers, in ascending order."""

    known: Known
    siblings: Mapping[str, tuple[int, ...]]
    fallen: Known = 0
    clock: Mapping[bytes, int] | None = None


@dataclass(slots=True)
class Oracle:
    """A registry of all edits ever made, which computes the required state for any set of them."""

    edits: list[Made] = field(default_factory=list)
    by_dot: dict[Dot, Made] = field(default_factory=dict)
    by_raw: dict[bytes, Made] = field(default_factory=dict)
    writers: dict[str, list[int]] = field(default_factory=dict)
    endings: Endings = field(default_factory=Endings)
    _states: "WeakValueDictionary[Known, State]" = field(default_factory=WeakValueDictionary)

    def make(
        self, signed: SignedEdit, past: Known, author: str, request: int = 0, named: Mapping[str, frozenset[Dot]] | None = None
    ) -> Made:
        """Register an edit that has not been observed before."""
        edit = signed.edit
        if named is None:
            named = {key: frozenset(Dot(*pair) for pair in pairs) for key, pairs in edit.covers.items()}
        level, changes = self.level(past), edit.changes
        own = (changes.get(f"member/{edit.author}") if level >= FALLS_FROM else None) or {}
        if edit.owner not in self.endings.admins and len("".join((*own, *own.values())).encode()) > REGISTRATION_BYTES:
            changes, own = {}, {}
        rotates_keys = own.get("succeeds") == edit.owner.hex()
        tracked = Made(
            len(self.edits),
            signed.dot,
            signed.raw,
            author,
            past,
            edit.lamport,
            edit.kind,
            changes,
            named,
            request,
            edit.owner,
            rotates_keys,
        )
        self.endings.note(tracked, level)
        self.edits.append(tracked)
        self.by_dot[tracked.dot] = tracked
        self.by_raw[tracked.raw] = tracked
        if tracked.kind in (CHANGE, RESOLVE, LATE):
            for key in tracked.changes:
                self.writers.setdefault(key, []).append(tracked.number)
        return tracked

    def withdraw(self, made: Made) -> None:
        """Forget an edit that never became durable or that no node has any more. Its dot may then be reused."""
        if self.by_dot.get(made.dot) is made:
            del self.by_dot[made.dot]
        self.by_raw.pop(made.raw, None)

    def members(self, known: Known) -> Iterable[Made]:
        """Yield the edits of a set in order of their numbers."""
        while known:
            low = known & -known
            yield self.edits[low.bit_length() - 1]
            known ^= low

    def claimed(self, clock: Mapping[bytes, int]) -> Known:
        """Return the set of edits that a vector clock covers."""
        edits = 0
        for edit in self.by_dot.values():
            if clock.get(edit.dot.actor, 0) >= edit.dot.counter:
                edits |= 1 << edit.number
        return edits

    def clock(self, known: Known) -> dict[bytes, int]:
        """Return the vector clock that a node with this set of edits must have."""
        clock: dict[bytes, int] = {}
        for edit in self.members(known):
            clock[edit.dot.actor] = max(clock.get(edit.dot.actor, 0), edit.dot.counter)
        return clock

    def clock_of(self, state: State) -> Mapping[bytes, int]:
        """Return the vector clock of a state. The result is cached in the state."""
        if state.clock is None:
            state.clock = self.clock(state.known)
        return state.clock

    def state(self, known: Known) -> State:
        """Compute the state of a set of edits directly from the definition."""
        state = self._states.get(known)
        if state is None:
            siblings, revoked = {}, self.fallen(known)
            for key, numbers in self.writers.items():
                writers = [self.edits[n] for n in numbers if (known & ~revoked) >> n & 1]
                live = tuple(m.number for m in writers if not any(later.replaces(m, key) for later in reversed(writers)))
                if live:
                    siblings[key] = live
            state = self._states[known] = State(known, siblings, revoked)
        return state

    def after(self, state: State, made: Made) -> State:
        """Return the state after adding one edit, whose causal past must already be included."""
        edits = state.known | made.bit
        if made.bit & self.endings.strict:
            return self.state(edits)
        result = self._states.get(edits)
        if result is None:
            siblings, revoked = dict(state.siblings), state.fallen
            if self.endings.felling(made, self.endings.strict & edits & ~revoked, edits):
                revoked |= made.bit
            elif made.kind in (CHANGE, RESOLVE, LATE):
                for key in made.changes:
                    rest = [n for n in siblings.get(key, ()) if not made.replaces(self.edits[n], key)]
                    siblings[key] = (
                        (*sorted(rest), made.number) if not rest or rest[-1] < made.number else tuple(sorted((*rest, made.number)))
                    )
            result = self._states[edits] = State(edits, siblings, revoked)
        return result

    def fallen(self, known: Known) -> Known:
        """Return the edits of a set that are revoked by the removals in that set."""
        effective = self.endings.holding(known)
        if not effective:
            return 0
        return (known & self.endings.strict & ~effective) | sum(
            edit.bit for edit in self.members(known) if self.endings.felling(edit, effective, known)
        )

    def unconfirmed(self, state: State) -> set[str]:
        """Return the sections that hosts must keep.

        These are the sections with a revoked edit, which no admin has confirmed or rewritten with knowledge of the revocation.
        """
        valid, keys = state.known & ~state.fallen, set()
        for edit in self.members(state.fallen):
            retroactive = sum({removal.made.bit for removal in self.endings.felling(edit, valid, state.known) if removal.cuts})
            if not retroactive or edit.past & retroactive:
                continue  # the edit never took effect on any node
            for key in edit.changes:
                writes = (self.edits[n] for n in (*self.writers[key], *self.writers.get(CONFIRMED, ())) if valid >> n & 1)
                if not any(write.owner in self.endings.admins and write.past & edit.bit and write.past & retroactive for write in writes):
                    keys.add(key)
        return {key for key in keys if not key.startswith(("member/", "cluster/"))}

    def level(self, known: Known) -> int:
        """Return the highest feature level that an edit in the set has written."""
        written = [self.edits[n].changes[LEVEL] for n in self.writers.get(LEVEL, ()) if known >> n & 1]
        return max((int(value["level"]) for value in written if value is not None), default=1)

    def winner(self, key: str, numbers: Iterable[int], known: Known) -> Made | None:
        """Return the sibling that every node with this set of edits must apply."""
        siblings = [self.edits[n] for n in numbers]
        if (key == "defaults" or key.split("/")[0] in ("wwid", "storage")) and self.level(known) >= KEPT_FROM:
            siblings = [edit for edit in siblings if edit.changes[key] is not None] or siblings
        return max(siblings, key=lambda edit: edit.rank, default=None)

    def deleted_by(self, known: Known, key: str) -> bool:
        """Return whether the set contains an edit that deletes the key."""
        return any(known >> n & 1 and self.edits[n].changes[key] is None for n in self.writers.get(key, ()))
