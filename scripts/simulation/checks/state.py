"""What engines show of the configuration and the members, against what the oracle says it must be (invariants 1, 2, 3, 5, 8, 9)."""

from collections.abc import Collection, Mapping, Sequence

from scripts.simulation.checks.edit_history import Books, edit_name, vector
from scripts.simulation.checks.oracle import LEVEL
from scripts.simulation.checks.tracked_edit import Known
from scripts.simulation.world.machine import Machine
from store.replica.auth.members import MEMBER_PREFIX, MemberState
from store.replica.edits import SignedEdit


class StateChecks(Books):
    """Every key after each change of it, and everything at starts, transfers and the end."""

    collected: Known = 0
    """Deletions that somebody has forgotten because all members had them."""

    def committed(self, machine: Machine, batch: Sequence[SignedEdit]) -> set[str]:
        """A machine holds these edits too now; returns the keys that they change."""
        notes = self.notes[machine]
        state = notes.state
        assert state is not None
        keys: set[str] = set()
        for signed in batch:
            made = self.oracle.by_raw[signed.raw]
            if made.past & ~state.known:
                self.fail(3, machine, f"{edit_name(signed)} is folded before what it depends on")
            before, state = state.fallen, self.oracle.after(state, made)
            for moved in self.oracle.members(before ^ state.fallen):
                keys.update(moved.changes)
                self.world.happened["edit fell" if moved.bit & state.fallen else "edit stands again"] += 1
            keys.update(made.changes)
            if LEVEL in keys:  # another sibling may win now
                keys.update(key for key, numbers in state.siblings.items() if len(numbers) > 1)
        notes.state = state
        return keys

    def compare(self, machine: Machine, key: str) -> None:
        """What the engine shows of a key against what follows from the edits it holds."""
        fold, state, oracle = machine.running.replica.fold, self.notes[machine].state, self.oracle
        assert state is not None
        if any(key in oracle.by_dot[dot].changes for dot in machine.disk.damaged):
            return  # it cannot know; that it neither applies nor sends it is checked
        numbers = state.siblings.get(key, ())
        shown = fold.siblings(key)
        expected = {oracle.edits[n].dot: oracle.edits[n] for n in numbers}
        present = {s.dot for s in shown}
        if expected.keys() != present:
            absent = [made for dot, made in expected.items() if dot not in present]
            if fell := [made for made in oracle.members(state.fallen) if made.dot in present]:
                self.fail(5, machine, f"{key} shows {fell[0].dot}, which fell with its author")
            if present - expected.keys():
                extra = ", ".join(str(d)[-12:] for d in sorted(present - expected.keys()))
                ended = any(_ends(key, made.changes[key]) for made in absent)
                self.fail(5 if ended else 1, machine, f"{key} shows what was replaced: {extra}")
            for made in absent:
                if made.changes[key] is not None or not made.bit & self.collected:
                    self.fail(1, machine, f"{key} lacks the value of {made.dot}")
                del expected[made.dot]
        winner = oracle.winner(key, [made.number for made in expected.values()], state.known & ~state.fallen)
        found = fold.winner(key)
        if (winner.dot if winner else None) != (found.dot if found else None):
            self.fail(2, machine, f"{key}: another sibling wins than must at level {oracle.level(state.known)}")
        if winner is not None and found is not None and found.value != winner.changes[key]:
            self.fail(2, machine, f"{key}: the winner's value is not what was written")
        distinct = {_frozen(made.changes[key]) for made in expected.values()}
        self.world.happened["conflict"] += len(distinct) > 1
        if winner is not None and winner is not max(expected.values(), key=lambda made: made.rank):
            self.world.happened["value kept"] += 1
        if (len(distinct) > 1) is not fold.in_conflict(key):
            self.fail(3, machine, f"{key}: {len(distinct)} values, and the engine says conflict: {fold.in_conflict(key)}")
        if key.startswith(MEMBER_PREFIX):
            self._member(machine, key.removeprefix(MEMBER_PREFIX))

    def _member(self, machine: Machine, name: str) -> None:
        member = machine.running.replica.registry.by_name.get(name)
        state = self.notes[machine].state
        joined = member is not None and member.state is MemberState.JOINED
        if member is not None and state is not None and joined and self.oracle.endings.out(member.actor, state.known, state.fallen):
            self.fail(5, machine, f"{name} was retired, or left, and is a member")

    def whole_state(self, machine: Machine) -> None:
        """Everything that the engine shows, against the definition."""
        engine = machine.running
        self.notes[machine].state = state = self.oracle.state(machine.disk.known)
        clock = self.oracle.clock(state.known)
        if dict(engine.replica.fold.clock) != clock:
            self.fail(2, machine, f"its clock is {vector(engine.replica.fold.clock)}, not {vector(clock)}")
        for key in sorted({*state.siblings, *engine.replica.fold}):
            self.compare(machine, key)

    def accepted_by(self, machine: Machine) -> set[bytes]:
        """The actors that a machine accepts as members, by what its disk holds (and whom it was told to trust, before that)."""
        accepted = set()
        known = machine.disk.known
        siblings = self.oracle.state(known).siblings
        for key, numbers in siblings.items():
            if key.startswith(MEMBER_PREFIX) and (winner := self.oracle.winner(key, numbers, known)) is not None:
                value = winner.changes[key]
                if value is not None and value["state"] == MemberState.JOINED.value:
                    accepted.add(bytes.fromhex(value["actor"]))
        if MEMBER_PREFIX + machine.name not in siblings:
            accepted.update(member.actor for member in machine.bootstrap)
        return accepted

    def departed(self) -> list[Machine]:
        """The machines that are no members any more, by what all disks hold together."""
        held = self._held()
        fallen = self.oracle.fallen(held)
        return [machine for machine in self.world.members if self.oracle.endings.out(machine.member.actor, held, fallen)]

    def applying(self, machine: Machine, kept: Collection[str]) -> None:
        """Nothing comes to a host from a damaged log, and what fell changes none by itself."""
        state = self.notes[machine].state
        assert state is not None
        if any(dot in machine.disk.dots for dot in machine.disk.damaged):
            self.fail(8, machine, "a log with a damaged edit is applied")
        if wrong := sorted(self.oracle.unconfirmed(state).difference(kept)):
            self.fail(8, machine, f"{wrong[0]} fell, nobody has confirmed that, and the host does not keep it")
        if wrong := sorted(key for key in kept if not self._writes(state.fallen, key)):
            self.fail(2, machine, f"{wrong[0]} is not applied, and nothing of it fell")
        self.world.happened["fallen section kept"] += bool(kept)

    def removing(self, machine: Machine, key: str) -> None:
        """A deletion in the committed past must say so."""
        state = self.notes[machine].state
        assert state is not None
        if not self.oracle.deleted_by(state.known, key) and not self._writes(state.fallen, key) and self._written_somewhere(key):
            self.fail(9, machine, f"{key} is taken from the host, and nobody deleted it")
        winner = self.oracle.winner(key, state.siblings.get(key, ()), state.known & ~state.fallen)
        if winner is not None and winner.changes[key] is not None:
            self.fail(8, machine, f"{key} is taken from the host, and it has a value")

    def _written_somewhere(self, key: str) -> bool:
        """Whether a member still holds an edit of the key: else its section was lost with a disk, and there is nothing left to know."""
        out = {machine.name for machine in self.departed()}
        return any(self._writes(m.disk.known, key) for m in self.world.machines.values() if not m.gone and m.name not in out)

    def _writes(self, known: Known, key: str) -> bool:
        return any(known >> number & 1 for number in self.oracle.writers.get(key, ()))

    def _held(self) -> Known:
        held = 0
        for machine in self.world.machines.values():
            if not machine.gone:
                held |= machine.disk.known
        return held

    def final(self) -> None:
        """After all faults ended and everybody agrees: nothing is missing."""
        running = self.world.participants
        for machine in running:
            self.whole_state(machine)
        if not running:
            return
        known = running[0].disk.known
        for machine in self.world.machines.values():
            if machine.retired and not machine.gone:
                known |= machine.disk.known  # it still has the time to hand over
        for made in self.acknowledged.values():
            if not (known | self.excused | self.orphaned) & made.bit:
                self.fail(1, None, f"request {made.request} was acknowledged by {made.author}, and its edit {made.dot} is gone")


def _ends(key: str, value: Mapping[str, str] | None) -> bool:
    """Whether this value says that what the key names is no more: it was deleted, or is no member."""
    return value is None or (key.startswith(MEMBER_PREFIX) and value["state"] != MemberState.JOINED.value)


def _frozen(value: Mapping[str, str] | None) -> tuple[tuple[str, str], ...] | None:
    return None if value is None else tuple(sorted(value.items()))
