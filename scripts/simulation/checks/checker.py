"""What must stay true, checked while a simulation runs. The numbers are those of the invariants in docs/protocol.md.

1 an acknowledged edit is never lost; 2 who can talk converges; 3 conflicts are exactly the concurrent edits; 4 no dot names two edits;
5 what was deleted or retired stays so; 6 health is never shown newer, healthier or younger than it is; 7 nothing makes an engine fail or
grow; 8, 9 nothing is taken from a host for lack of knowledge.

The checker knows what really happened (which edits each disk holds, when each beat was made) and compares it with what engines show and
say.
"""

from collections import defaultdict

from gossip.events import (
    Accepted,
    Alarm,
    Commit,
    Committed,
    Effect,
    Event,
    LocalEdit,
    Publish,
    Rebase,
    Rebased,
    Rejected,
)
from gossip.wire.messages import Chunk, Delta, Digest, Early, Fetch, Message
from scripts.simulation.checks.base import BaseChecks
from scripts.simulation.checks.health import HealthChecks
from scripts.simulation.checks.tracked_edit import Made
from scripts.simulation.world import product_hooks
from scripts.simulation.world.disk import Disk
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import Ages, Frame
from scripts.simulation.world.world import World
from store.document import in_document
from store.limits import limit


class Checker(BaseChecks):
    """All checks of one world, from its beginning: in a small one after each event, in a large one each simulated second and by samples."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self.everything = world.small
        self.health = HealthChecks(world)
        self._dirty: dict[str, set[str]] = {}
        self._fetched: defaultdict[Machine, set[tuple[bytes, int]]] = defaultdict(set)
        """The pieces of snapshots that each has asked for."""
        self._set_back: set[Machine] = set()
        world.observer = self
        world.at(world.now + 1_000, self._second)

    def started(self, machine: Machine) -> None:
        """A process began with what its disk holds."""
        notes = self.notes[machine]
        notes.unasked, notes.asked = [], {}
        self._holds(machine, machine.disk.known)
        if self.everything:
            self.whole_state(machine)
        else:
            notes.state = self.oracle.state(machine.disk.known)
        self.health.started(machine)

    def hearing(self, machine: Machine, event: Event, frame: Frame | None) -> None:
        """Note what a user can have seen, and how old the health is that the machine holds."""
        if isinstance(event, LocalEdit):
            self.asking(machine, event)
        elif frame is not None:
            self.health.arriving(machine, frame)

    def heard(self, machine: Machine, event: Event, frame: Frame | None) -> None:
        """After a commit, what the engine shows must be what the edits that are durable now say."""
        if isinstance(event, Committed):
            keys = self.committed(machine, event.batch)
            if self.everything:
                for key in sorted(keys):
                    self.compare(machine, key)
                self._bounded(machine)
            else:
                self._dirty.setdefault(machine.label, set()).update(keys)
        elif isinstance(event, Rebased):
            self.notes[machine].unasked = []
            self.whole_state(machine)
        self.health.stepped(machine)
        if frame is not None:
            self.health.arrived(machine, frame)

    def asked(self, machine: Machine, effect: Effect) -> None:
        """Judge what the engine asks for and says."""
        match effect:
            case Commit():
                self.committing(machine, effect.batch)
            case Rebase():
                self.rebasing(machine, effect)
            case Accepted():
                self.accepted(machine, effect)
            case Rejected():
                asked = self.notes[machine].asked.pop(effect.request, None)
                if asked and asked.made and asked.made.bit & self.early:
                    self.world.happened["commit failed after the push"] += 1
                    if effect.code != "outcome-unknown":
                        self.fail(1, machine, f"request {effect.request} is refused, and others may have its edit")
            case Alarm():
                self._alarmed(machine, effect)
            case Publish():
                self.health.published(machine, effect)

    def writing(self, machine: Machine, effect: Commit | Rebase) -> int:
        """What the disk holds from now on."""
        if isinstance(effect, Commit):
            return self.persisting(machine, effect.batch)
        return self.rebased_to(machine, effect)

    def replaced(self, machine: Machine, before: Disk) -> None:
        """Its identity may say two things under one number."""
        self.health.double(machine)
        self._set_back.add(machine)
        super().replaced(machine, before)

    def cloned(self, machine: Machine) -> None:
        """So may this one."""
        self.health.double(machine)

    def sending(self, machine: Machine, message: Message) -> Ages:
        """Nothing in a message may be news that is not durable."""
        if isinstance(message, Delta):
            for raw in message.edits if self.everything else message.edits[:1]:
                made = self.oracle.by_raw.get(raw)
                # In a large cluster news is handed on while it goes to the disk: then it is durable at its author.
                handed_on = made is not None and not self.everything and message.push and made.author != machine.label
                where = self.durable if handed_on else machine.disk.known
                if made is None or not where & made.bit:
                    self.fail(1, machine, "an edit is sent before it is durable")
            if message.health or message.beats:
                return self.health.claims(machine, message)
        elif isinstance(message, Early):
            self._left_early(machine, self.oracle.by_raw[message.edit])
        elif isinstance(message, Digest) and self.everything and message.clock:
            state = self.notes[machine].state
            if state is None or dict(message.clock) != self.oracle.clock_of(state):
                self.fail(1, machine, "a digest tells of more or less than is durable")
        elif isinstance(message, Fetch) and message.id:
            asked = (message.id, message.offset)
            if asked in self._fetched[machine]:
                self.world.happened["bulk transfer resumed"] += 1
            self._fetched[machine].add(asked)
        elif isinstance(message, Chunk) and message.wait_ms:
            self.world.happened["bulk transfer put off"] += 1
        return ()

    def _left_early(self, machine: Machine, made: Made) -> None:
        """Only an edit of the documents may, and only on top of what is durable."""
        if made.past & ~machine.disk.known or not all(map(in_document, made.changes)):
            self.fail(1, machine, "an edit is sent before it is durable")
        self.early |= made.bit

    def _alarmed(self, machine: Machine, alarm: Alarm) -> None:
        """An operator is called: not for a clone where there is none (but who sends garbage for a hello is not known for what it is)."""
        doubtful = self.world.happened["garbage sent"] or any(m.clone for m in self.world.machines.values())
        if alarm.code in ("clone", "cloned") and not doubtful:
            self.fail(4, machine, f"a false alarm: {alarm.message}")
        lost = self.ever.get(machine.member.actor, 0) & ~machine.disk.known
        if alarm.code == "restored" and "has edits of this node" in alarm.message and not lost and machine not in self._set_back:
            self.fail(4, machine, f"a false alarm: {alarm.message}")

    def _second(self) -> None:
        """Every simulated second."""
        self.world.at(self.world.now + 1_000, self._second)
        for label, keys in self._dirty.items():
            machine = self.world.machines[label]
            if machine.engine is not None:
                for key in sorted(keys):
                    self.compare(machine, key)
                self._bounded(machine)
        self._dirty.clear()
        self.health.second()

    def _bounded(self, machine: Machine) -> None:
        edits, size = product_hooks.held_back(machine.running)
        if edits > limit("hold_back_edits") or size > limit("hold_back_bytes"):
            self.fail(7, machine, f"{edits} edits of {size} bytes in the hold-back")
