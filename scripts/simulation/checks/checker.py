"""The invariant checker that observes a running simulation. The numbers match the invariants in docs/protocol.md.

- 1: An acknowledged edit is never lost.
- 2: Nodes that can communicate converge.
- 3: Conflicts are exactly the concurrent edits.
- 4: No dot identifies two edits.
- 5: Deletions and retirements are permanent.
- 6: Health is never shown as newer, healthier or more recent than it is.
- 7: No input makes an engine fail or grow without bound.
- 8 and 9: Nothing is removed from a host because of missing information.

The checker knows the ground truth, such as the edits on each disk and the time of each heartbeat. It compares this with the state
and the messages of the engines.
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
    """All checks for one world, from its start. A small world is checked after each event, a large one by sampling and once a second."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self.everything = world.small
        self.health = HealthChecks(world)
        self._dirty: dict[str, set[str]] = {}
        self._fetched: defaultdict[Machine, set[tuple[bytes, int]]] = defaultdict(set)
        """The snapshot chunks that each machine has requested."""
        self._set_back: set[Machine] = set()
        world.observer = self
        world.at(world.now + 1_000, self._second)

    def started(self, machine: Machine) -> None:
        """Reset the expectations for a new process, and check the state that it loaded from disk."""
        process = self.notes[machine]
        process.unasked, process.asked = [], {}
        self._holds(machine, machine.disk.known)
        if self.everything:
            self.whole_state(machine)
        else:
            process.state = self.oracle.state(machine.disk.known)
        self.health.started(machine)

    def hearing(self, machine: Machine, event: Event, frame: Frame | None) -> None:
        """Record the causal past of a user's write, or the health streams before a frame is handled."""
        if isinstance(event, LocalEdit):
            self.asking(machine, event)
        elif frame is not None:
            self.health.arriving(machine, frame)

    def heard(self, machine: Machine, event: Event, frame: Frame | None) -> None:
        """After a commit, check that the engine's state matches the edits that are now durable."""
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
        """Check an effect of the engine."""
        match effect:
            case Commit():
                self.committing(machine, effect.batch)
            case Rebase():
                self.rebasing(machine, effect)
            case Accepted():
                self.accepted(machine, effect)
            case Rejected():
                request = self.notes[machine].asked.pop(effect.request, None)
                if request and request.made and request.made.bit & self.early:
                    self.world.happened["commit failed after the push"] += 1
                    if effect.code != "outcome-unknown":
                        self.fail(1, machine, f"request {effect.request} is rejected, but peers may have its edit")
            case Alarm():
                self._alarmed(machine, effect)
            case Publish():
                self.health.published(machine, effect)

    def writing(self, machine: Machine, effect: Commit | Rebase) -> int:
        """Return the set of edits on the disk after this transaction."""
        if isinstance(effect, Commit):
            return self.persisting(machine, effect.batch)
        return self.rebased_to(machine, effect)

    def replaced(self, machine: Machine, before: Disk) -> None:
        """Record that the machine was rolled back, so it may reuse sequence numbers."""
        self.health.double(machine)
        self._set_back.add(machine)
        super().replaced(machine, before)

    def cloned(self, machine: Machine) -> None:
        """Record that the machine was cloned, so it may reuse sequence numbers."""
        self.health.double(machine)

    def sending(self, machine: Machine, message: Message) -> Ages:
        """Check that a message reveals nothing that is not durable."""
        if isinstance(message, Delta):
            for raw in message.edits if self.everything else message.edits[:1]:
                edit = self.oracle.by_raw.get(raw)
                # A large cluster forwards an edit while committing it. That is safe because the edit is durable at its author.
                forwarded = edit is not None and not self.everything and message.push and edit.author != machine.label
                durable = self.durable if forwarded else machine.disk.known
                if edit is None or not durable & edit.bit:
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
            chunk = (message.id, message.offset)
            if chunk in self._fetched[machine]:
                self.world.happened["bulk transfer resumed"] += 1
            self._fetched[machine].add(chunk)
        elif isinstance(message, Chunk) and message.wait_ms:
            self.world.happened["bulk transfer put off"] += 1
        return ()

    def _left_early(self, machine: Machine, made: Made) -> None:
        """Check an edit that is sent before its commit. It must only change the documents, and its causal past must be durable."""
        if made.past & ~machine.disk.known or not all(map(in_document, made.changes)):
            self.fail(1, machine, "an edit is sent before it is durable")
        self.early |= made.bit

    def _alarmed(self, machine: Machine, alarm: Alarm) -> None:
        """Check for false clone and restore alarms. A peer whose hello is corrupted cannot be identified, so that is tolerated."""
        clone_plausible = self.world.happened["garbage sent"] or any(m.clone for m in self.world.machines.values())
        if alarm.code in ("clone", "cloned") and not clone_plausible:
            self.fail(4, machine, f"a false alarm: {alarm.message}")
        lost = self.ever.get(machine.member.actor, 0) & ~machine.disk.known
        if alarm.code == "restored" and "has edits of this node" in alarm.message and not lost and machine not in self._set_back:
            self.fail(4, machine, f"a false alarm: {alarm.message}")

    def _second(self) -> None:
        """Run the periodic checks, once per simulated second."""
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
