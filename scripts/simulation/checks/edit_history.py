"""The ground truth behind all checks of edits: each edit's author and causal past, the disks that have it, and its acknowledgement."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NoReturn

from gossip.events import Accepted, Commit, LocalEdit, Rebase
from scripts.simulation.checks.oracle import Oracle, State
from scripts.simulation.checks.tracked_edit import Known, Made
from scripts.simulation.world import fake_keys, product_hooks
from scripts.simulation.world.disk import Disk
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.observer import Observer, Violation
from scripts.simulation.world.world import World
from store.replica.clocks import Dot
from store.replica.edits import LATE, SignedEdit, decode_edit

_REQUEST = re.compile(r"u(\d+)")


@dataclass(slots=True)
class Asked:
    """A user's write request, with the edits that were durable on the machine at that time. `edit` is set once the engine creates it."""

    request: int
    known: Known
    behind: tuple[int, ...]
    """The earlier requests that were still unanswered."""
    kind: str
    named: Mapping[str, frozenset[Dot]]
    made: Made | None = None


@dataclass(slots=True)
class Notes:
    """The checker's record of a machine's current process."""

    state: State | None = None
    """The state that the engine must have."""
    asked: dict[int, Asked] = field(default_factory=dict)
    """The unanswered requests."""
    unasked: list[Made] = field(default_factory=list)
    """Uncommitted edits that the engine created without a request."""
    next_known: Known = 0
    """The edits that will be on the disk once the new log that is being written is durable."""


class Books(Observer):
    """An observer that tracks the creation, persistence and acknowledgement of every edit."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.notes: defaultdict[Machine, Notes] = defaultdict(Notes)
        self.oracle = Oracle()
        self.founding: Known = 0
        self.ever: dict[bytes, Known] = {}
        """The edits that each identity has ever stored durably, in any incarnation."""
        self.durable: Known = 0
        """The edits that any machine has ever stored durably."""
        self.acknowledged: dict[int, Made] = {}
        """The acknowledged edits, by edit number."""
        self.answered: dict[int, Made] = {}
        """The acknowledged edits, by request number."""
        self.early: Known = 0
        """Edits that were sent before their commit. They may take effect even if the commit failed."""
        self.excused: Known = 0
        """Edits that may be lost, because they existed only on disks that are gone."""
        self.orphaned: Known = 0
        """Edits that arrived too late to be merged. Their changes were rewritten as late edits, and checked at that time."""
        for signed in world.founding:
            self._make(signed, self.founding, "founder")
            self.founding |= self.oracle.by_dot[signed.dot].bit
        for machine in world.machines.values():
            machine.disk.known = self.founding

    def fail(self, invariant: int, machine: Machine | None, text: str) -> NoReturn:
        """Raise a `Violation` of the invariant."""
        raise Violation(invariant, machine.label if machine else "", text, self.world.now)

    def _make(self, signed: SignedEdit, past: Known, author: str, asked: Asked | None = None) -> Made:
        return self.oracle.make(signed, past, author, asked.request if asked else 0, asked.named if asked else None)

    def smuggled(self, machine: Machine, signed: SignedEdit, seen: Disk) -> Known:
        """Record an injected edit. Its causal past is whatever its author claims to have seen."""
        self._make(signed, seen.known, signed.edit.author)
        return self.persisting(machine, [signed])

    def asking(self, machine: Machine, event: LocalEdit) -> None:
        """Record a user's write, and the edits that its author can have seen, before the engine handles it."""
        process = self.notes[machine]
        covers = {key: frozenset(dots) for key, dots in event.covers.items()}
        durable = process.state.known if process.state else 0
        process.asked[event.request] = Asked(event.request, durable, tuple(process.asked), event.kind, covers)

    def committing(self, machine: Machine, batch: Sequence[SignedEdit]) -> None:
        """Check a batch that an engine wants to commit. Any edit that is new to the oracle must be the engine's own."""
        for signed in batch:
            tracked = self.oracle.by_raw.get(signed.raw)
            if tracked is None:
                tracked = self._authored(machine, signed)
            if machine.disk.known & tracked.bit:
                self.fail(4, machine, f"{edit_name(signed)} is committed a second time")

    def _authored(self, machine: Machine, signed: SignedEdit, known: Known | None = None) -> Made:
        """Register and check an edit that this machine's engine created, either for a user or unprompted on top of `context`."""
        edit, process = signed.edit, self.notes[machine]
        other = self.oracle.by_dot.get(signed.dot)
        if other is not None:
            if any(m.disk.known & other.bit for m in self.world.machines.values() if not (m.gone and m is not machine)):
                self.fail(4, machine, f"{edit_name(signed)} has the same dot as another edit")
            self.oracle.withdraw(other)  # the earlier edit with this dot no longer exists anywhere
        if product_hooks.owner(signed) != machine.member.actor:
            self.fail(4, machine, f"{edit_name(signed)} has another owner than the machine that created it")
        match = _REQUEST.fullmatch(edit.reason)
        pending = process.asked.get(int(match[1])) if match else None
        if pending is not None and pending.made is None:
            past = pending.known
            for request in pending.behind:
                before = process.asked[request].made if request in process.asked else self.answered.get(request)
                if before is not None:
                    past |= before.past | before.bit
        else:
            if known is None:
                self.fail(4, machine, f"{edit_name(signed)} was created without a request")
            pending, past = None, known or 0
        tracked = self._make(signed, past, machine.label, pending)
        if pending is not None:
            pending.made = tracked
        else:
            process.unasked.append(tracked)
        clock = self.oracle.clock(past)
        if dict(edit.context) != clock:
            self.fail(3, machine, f"{edit_name(signed)} has the wrong context: {vector(edit.context)}, not {vector(clock)}")
        # A late edit keeps its original Lamport timestamp, so that it does not win over any edit that was made in between.
        minimum = 1 if tracked.kind == LATE else 1 + max((before.lamport for before in self.oracle.members(past)), default=0)
        if not minimum <= tracked.lamport <= past.bit_count() + 1:
            self.fail(3, machine, f"{edit_name(signed)} has Lamport timestamp {tracked.lamport}, but its past requires {minimum} or more")
        return tracked

    def lost(self, machine: Machine, effect: Commit | Rebase) -> None:
        """Withdraw the edits that were new in a failed commit, or that the engine rewrote for a log that was never installed."""
        if isinstance(effect, Commit):
            self._never_made(machine, [tracked for signed in effect.batch if (tracked := self.oracle.by_raw.get(signed.raw)) is not None])
        else:
            process = self.notes[machine]
            unprompted, process.unasked = process.unasked, []
            self._never_made(machine, unprompted)

    def _never_made(self, machine: Machine, edits: Iterable[Made]) -> None:
        for edit in list(edits):
            if (
                edit.author == machine.label
                and not edit.bit & self.early
                and not any(m.disk.known & edit.bit for m in self.world.machines.values())
            ):
                self.oracle.withdraw(edit)

    def persisting(self, machine: Machine, batch: Sequence[SignedEdit]) -> Known:
        """Record that the batch is durable, and return the set of all edits on the disk."""
        on_disk = machine.disk.known
        for signed in batch:
            if signed.dot in machine.disk.dots:
                self.fail(4, machine, f"{edit_name(signed)} is written twice")
            if signed.raw not in self.oracle.by_raw:
                self.fail(4, machine, f"{edit_name(signed)} has the same dot as another edit")
            on_disk |= self.oracle.by_raw[signed.raw].bit
        self._holds(machine, on_disk)
        return on_disk

    def _holds(self, machine: Machine, known: Known) -> None:
        actor = machine.member.actor
        self.ever[actor] = self.ever.get(actor, 0) | known
        self.durable |= known

    def accepted(self, machine: Machine, effect: Accepted) -> None:
        """Check and record the acknowledgement of an edit to a user."""
        pending = self.notes[machine].asked.pop(effect.request)
        edit = pending.made
        if edit is None or edit.dot != effect.dot:
            self.fail(1, machine, f"request {effect.request} is acknowledged as another edit")
        if not machine.disk.known & edit.bit:
            self.fail(1, machine, f"request {effect.request} is acknowledged but not durable")
        signed = decode_edit(edit.raw)
        if not fake_keys.verify(machine.member.signing_key, signed.body, signed.signature):
            self.fail(1, machine, f"request {effect.request} is acknowledged with an invalid signature")
        self.answered[effect.request] = edit
        self.acknowledged[edit.number] = edit

    def crashed(self, machine: Machine) -> None:
        """Drop the unanswered requests and the expected state of a process that crashed."""
        process = self.notes[machine]
        process.asked, process.state = {}, None

    def replaced(self, machine: Machine, before: Disk) -> None:
        """Excuse the loss of edits that only the previous disk had."""
        self._excuse(machine, before.known & ~machine.disk.known)

    def shut_out(self, machine: Machine) -> None:
        """Excuse the loss of edits that only this machine has, because its peers no longer accept it."""
        self._excuse(machine, machine.disk.known)

    def _excuse(self, machine: Machine, known: Known) -> None:
        """Excuse the loss of those `edits` that no other machine has."""
        for other in self.world.machines.values():
            if other is not machine and not other.gone:
                known &= ~other.disk.known
        self.excused |= known


def edit_name(signed: SignedEdit) -> str:
    """Return a description of an edit that can be searched for in a log."""
    return f"edit {signed.edit.actor.hex()[:6]}:{signed.edit.counter} of {signed.edit.author}"


def vector(clock: Mapping[bytes, int]) -> str:
    """Format a vector clock compactly."""
    return "{" + " ".join(f"{actor.hex()[:6]}:{counter}" for actor, counter in sorted(clock.items())) + "}"
