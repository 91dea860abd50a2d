"""What must be true of the configuration, from who had seen what: kept apart from the product's clocks and fold.

Theory of operation. Every edit gets a number when it is first seen, and its *past* is written down as a set of such numbers: what its
author's node had made durable when its user made it. Sets are bit masks. What a node holds is a set too, and from the two follows what
each key must show: the values that no edit in the set has replaced. Nothing here looks at a vector clock or a sibling set of the product;
only the kind of an edit, its number, what it changes and what a resolution names are taken from it.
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
"""From the third level on, a member that is no admin changes nothing by writing more of itself."""
KEPT_FROM = 2
"""The level from which on a value stays in force beside a removal, for the keys whose loss takes something off the hosts."""


@dataclass(slots=True, weakref_slot=True, eq=False)
class State:
    """What a node that holds exactly the edits `known` must show: the numbers of each key's siblings, ascending."""

    known: Known
    siblings: Mapping[str, tuple[int, ...]]
    fallen: Known = 0
    clock: Mapping[bytes, int] | None = None


@dataclass(slots=True)
class Oracle:
    """All edits that were ever made, and the states that follow from sets of them."""

    edits: list[Made] = field(default_factory=list)
    by_dot: dict[Dot, Made] = field(default_factory=dict)
    by_raw: dict[bytes, Made] = field(default_factory=dict)
    writers: dict[str, list[int]] = field(default_factory=dict)
    endings: Endings = field(default_factory=Endings)
    _states: "WeakValueDictionary[Known, State]" = field(default_factory=WeakValueDictionary)

    def make(
        self, signed: SignedEdit, past: Known, author: str, request: int = 0, named: Mapping[str, frozenset[Dot]] | None = None
    ) -> Made:
        """Take an edit that nobody has seen before."""
        edit = signed.edit
        if named is None:
            named = {key: frozenset(Dot(*pair) for pair in pairs) for key, pairs in edit.covers.items()}
        level, changes = self.level(past), edit.changes
        own = (changes.get(f"member/{edit.author}") if level >= FALLS_FROM else None) or {}
        if edit.owner not in self.endings.admins and len("".join((*own, *own.values())).encode()) > REGISTRATION_BYTES:
            changes, own = {}, {}
        follows = own.get("succeeds") == edit.owner.hex()
        made = Made(
            len(self.edits), signed.dot, signed.raw, author, past, edit.lamport, edit.kind, changes, named, request, edit.owner, follows
        )
        self.endings.note(made, level)
        self.edits.append(made)
        self.by_dot[made.dot] = made
        self.by_raw[made.raw] = made
        if made.kind in (CHANGE, RESOLVE, LATE):
            for key in made.changes:
                self.writers.setdefault(key, []).append(made.number)
        return made

    def withdraw(self, made: Made) -> None:
        """The edit never became durable anywhere, or nobody has it any more: its dot may name another one."""
        if self.by_dot.get(made.dot) is made:
            del self.by_dot[made.dot]
        self.by_raw.pop(made.raw, None)

    def members(self, known: Known) -> Iterable[Made]:
        """The edits in a set, by number."""
        while known:
            low = known & -known
            yield self.edits[low.bit_length() - 1]
            known ^= low

    def claimed(self, clock: Mapping[bytes, int]) -> Known:
        """The set that a node says it holds."""
        known = 0
        for made in self.by_dot.values():
            if clock.get(made.dot.actor, 0) >= made.dot.counter:
                known |= 1 << made.number
        return known

    def clock(self, known: Known) -> dict[bytes, int]:
        """The clock that a node with this set must show."""
        clock: dict[bytes, int] = {}
        for made in self.members(known):
            clock[made.dot.actor] = max(clock.get(made.dot.actor, 0), made.dot.counter)
        return clock

    def clock_of(self, state: State) -> Mapping[bytes, int]:
        """The same for a state, worked out once."""
        if state.clock is None:
            state.clock = self.clock(state.known)
        return state.clock

    def state(self, known: Known) -> State:
        """The state of a set, worked out from its definition."""
        found = self._states.get(known)
        if found is None:
            siblings, fallen = {}, self.fallen(known)
            for key, numbers in self.writers.items():
                here = [self.edits[n] for n in numbers if (known & ~fallen) >> n & 1]
                live = tuple(m.number for m in here if not any(later.replaces(m, key) for later in reversed(here)))
                if live:
                    siblings[key] = live
            found = self._states[known] = State(known, siblings, fallen)
        return found

    def after(self, state: State, made: Made) -> State:
        """The state once one more edit is there whose past is."""
        known = state.known | made.bit
        if made.bit & self.endings.strict:
            return self.state(known)
        found = self._states.get(known)
        if found is None:
            siblings, fallen = dict(state.siblings), state.fallen
            if self.endings.felling(made, self.endings.strict & known & ~fallen, known):
                fallen |= made.bit
            elif made.kind in (CHANGE, RESOLVE, LATE):
                for key in made.changes:
                    kept = [n for n in siblings.get(key, ()) if not made.replaces(self.edits[n], key)]
                    siblings[key] = (
                        (*sorted(kept), made.number) if not kept or kept[-1] < made.number else tuple(sorted((*kept, made.number)))
                    )
            found = self._states[known] = State(known, siblings, fallen)
        return found

    def fallen(self, known: Known) -> Known:
        """The edits of a set that do not count, because of the endings in it."""
        held = self.endings.holding(known)
        if not held:
            return 0
        return (known & self.endings.strict & ~held) | sum(
            made.bit for made in self.members(known) if self.endings.felling(made, held, known)
        )

    def unconfirmed(self, state: State) -> set[str]:
        """The sections that hosts must keep: an ending took an edit of them back, and no admin who knew has confirmed or written them."""
        counting, found = state.known & ~state.fallen, set()
        for made in self.members(state.fallen):
            cuts = sum({end.made.bit for end in self.endings.felling(made, counting, state.known) if end.cuts})
            if not cuts or made.past & cuts:
                continue  # it never counted anywhere
            for key in made.changes:
                words = (self.edits[n] for n in (*self.writers[key], *self.writers.get(CONFIRMED, ())) if counting >> n & 1)
                if not any(word.owner in self.endings.admins and word.past & made.bit and word.past & cuts for word in words):
                    found.add(key)
        return {key for key in found if not key.startswith(("member/", "cluster/"))}

    def level(self, known: Known) -> int:
        """The greatest level that an edit in the set has raised the cluster to."""
        written = [self.edits[n].changes[LEVEL] for n in self.writers.get(LEVEL, ()) if known >> n & 1]
        return max((int(value["level"]) for value in written if value is not None), default=1)

    def winner(self, key: str, numbers: Iterable[int], known: Known) -> Made | None:
        """The one of these siblings that every node with this set must apply."""
        found = [self.edits[n] for n in numbers]
        if (key == "defaults" or key.split("/")[0] in ("wwid", "storage")) and self.level(known) >= KEPT_FROM:
            found = [made for made in found if made.changes[key] is not None] or found
        return max(found, key=lambda made: made.rank, default=None)

    def deleted_by(self, known: Known, key: str) -> bool:
        """Whether the set holds an edit that deletes the key."""
        return any(known >> n & 1 and self.edits[n].changes[key] is None for n in self.writers.get(key, ()))
