"""The ground truth behind all checks of edits: each edit's author and causal past, the disks that have it, and its acknowledgement."""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NoReturn

from gossip.events import Accepted, Commit, InstallCheckpoint, LocalEdit
from scripts.simulation.checks.oracle import ExpectedState, Oracle
from scripts.simulation.checks.tracked_edit import EditSet, TrackedEdit
from scripts.simulation.world import fake_keys, product_hooks
from scripts.simulation.world.disk import SimulatedDisk
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.observer import Observer, Violation
from scripts.simulation.world.world import World
from store.replica.clocks import Dot
from store.replica.edits import LATE, SignedEdit, decode_edit

_REQUEST = re.compile(r"u(\d+)")


@dataclass(slots=True)
class PendingRequest:
    """A user's write request, with the edits that were durable on the machine at that time. `edit` is set once the engine creates it."""

    request: int
    durable: EditSet
    earlier_requests: tuple[int, ...]
    """The earlier requests that were still unanswered."""
    kind: str
    covers: Mapping[str, frozenset[Dot]]
    edit: TrackedEdit | None = None


@dataclass(slots=True)
class ProcessRecord:
    """The checker's record of a machine's current process."""

    state: ExpectedState | None = None
    """The state that the engine must have."""
    requests: dict[int, PendingRequest] = field(default_factory=dict)
    """The unanswered requests."""
    unprompted: list[TrackedEdit] = field(default_factory=list)
    """Uncommitted edits that the engine created without a request."""
    next_edits: EditSet = 0
    """The edits that will be on the disk once the new log that is being written is durable."""


class EditTracker(Observer):
    """An observer that tracks the creation, persistence and acknowledgement of every edit."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.processes: defaultdict[Machine, ProcessRecord] = defaultdict(ProcessRecord)
        self.oracle = Oracle()
        self.founding: EditSet = 0
        self.ever_stored: dict[bytes, EditSet] = {}
        """The edits that each identity has ever stored durably, in any incarnation."""
        self.durable: EditSet = 0
        """The edits that any machine has ever stored durably."""
        self.acknowledged: dict[int, TrackedEdit] = {}
        """The acknowledged edits, by edit number."""
        self.answered: dict[int, TrackedEdit] = {}
        """The acknowledged edits, by request number."""
        self.early: EditSet = 0
        """Edits that were sent before their commit. They may take effect even if the commit failed."""
        self.excused: EditSet = 0
        """Edits that may be lost, because they existed only on disks that are gone."""
        self.orphaned: EditSet = 0
        """Edits that arrived too late to be merged. Their changes were rewritten as late edits, and checked at that time."""
        for signed in world.founding:
            self._register(signed, self.founding, "founder")
            self.founding |= self.oracle.by_dot[signed.dot].bit
        for machine in world.machines.values():
            machine.disk.edit_set = self.founding

    def fail(self, invariant: int, machine: Machine | None, text: str) -> NoReturn:
        """Raise a `Violation` of the invariant."""
        raise Violation(invariant, machine.label if machine else "", text, self.world.now)

    def _register(self, signed: SignedEdit, past: EditSet, author: str, request: PendingRequest | None = None) -> TrackedEdit:
        return self.oracle.register(signed, past, author, request.request if request else 0, request.covers if request else None)

    def on_edit_injected(self, machine: Machine, signed: SignedEdit, seen: SimulatedDisk) -> EditSet:
        """Record an injected edit. Its causal past is whatever its author claims to have seen."""
        self._register(signed, seen.edit_set, signed.edit.author)
        return self.record_commit(machine, [signed])

    def record_request(self, machine: Machine, event: LocalEdit) -> None:
        """Record a user's write, and the edits that its author can have seen, before the engine handles it."""
        process = self.processes[machine]
        covers = {key: frozenset(dots) for key, dots in event.covers.items()}
        durable = process.state.edits if process.state else 0
        process.requests[event.request] = PendingRequest(event.request, durable, tuple(process.requests), event.kind, covers)

    def check_commit(self, machine: Machine, batch: Sequence[SignedEdit]) -> None:
        """Check a batch that an engine wants to commit. Any edit that is new to the oracle must be the engine's own."""
        for signed in batch:
            tracked = self.oracle.by_raw.get(signed.raw)
            if tracked is None:
                tracked = self._register_authored(machine, signed)
            if machine.disk.edit_set & tracked.bit:
                self.fail(4, machine, f"{edit_name(signed)} is committed a second time")

    def _register_authored(self, machine: Machine, signed: SignedEdit, context: EditSet | None = None) -> TrackedEdit:
        """Register and check an edit that this machine's engine created, either for a user or unprompted on top of `context`."""
        edit, process = signed.edit, self.processes[machine]
        other = self.oracle.by_dot.get(signed.dot)
        if other is not None:
            if any(m.disk.edit_set & other.bit for m in self.world.machines.values() if not (m.gone and m is not machine)):
                self.fail(4, machine, f"{edit_name(signed)} has the same dot as another edit")
            self.oracle.withdraw(other)  # the earlier edit with this dot no longer exists anywhere
        if product_hooks.owner(signed) != machine.member.actor:
            self.fail(4, machine, f"{edit_name(signed)} has another owner than the machine that created it")
        match = _REQUEST.fullmatch(edit.reason)
        pending = process.requests.get(int(match[1])) if match else None
        if pending is not None and pending.edit is None:
            past = pending.durable
            for request in pending.earlier_requests:
                before = process.requests[request].edit if request in process.requests else self.answered.get(request)
                if before is not None:
                    past |= before.past | before.bit
        else:
            if context is None:
                self.fail(4, machine, f"{edit_name(signed)} was created without a request")
            pending, past = None, context or 0
        tracked = self._register(signed, past, machine.label, pending)
        if pending is not None:
            pending.edit = tracked
        else:
            process.unprompted.append(tracked)
        clock = self.oracle.clock(past)
        if dict(edit.context) != clock:
            self.fail(3, machine, f"{edit_name(signed)} has the wrong context: {format_clock(edit.context)}, not {format_clock(clock)}")
        # A late edit keeps its original Lamport timestamp, so that it does not win over any edit that was made in between.
        minimum = 1 if tracked.kind == LATE else 1 + max((before.lamport for before in self.oracle.edits_in(past)), default=0)
        if not minimum <= tracked.lamport <= past.bit_count() + 1:
            self.fail(3, machine, f"{edit_name(signed)} has Lamport timestamp {tracked.lamport}, but its past requires {minimum} or more")
        return tracked

    def on_write_lost(self, machine: Machine, effect: Commit | InstallCheckpoint) -> None:
        """Withdraw the edits that were new in a failed commit, or that the engine rewrote for a log that was never installed."""
        if isinstance(effect, Commit):
            self._withdraw_unstored(
                machine, [tracked for signed in effect.batch if (tracked := self.oracle.by_raw.get(signed.raw)) is not None]
            )
        else:
            process = self.processes[machine]
            unprompted, process.unprompted = process.unprompted, []
            self._withdraw_unstored(machine, unprompted)

    def _withdraw_unstored(self, machine: Machine, edits: Iterable[TrackedEdit]) -> None:
        for edit in list(edits):
            if (
                edit.author == machine.label
                and not edit.bit & self.early
                and not any(m.disk.edit_set & edit.bit for m in self.world.machines.values())
            ):
                self.oracle.withdraw(edit)

    def record_commit(self, machine: Machine, batch: Sequence[SignedEdit]) -> EditSet:
        """Record that the batch is durable, and return the set of all edits on the disk."""
        on_disk = machine.disk.edit_set
        for signed in batch:
            if signed.dot in machine.disk.dots:
                self.fail(4, machine, f"{edit_name(signed)} is written twice")
            if signed.raw not in self.oracle.by_raw:
                self.fail(4, machine, f"{edit_name(signed)} has the same dot as another edit")
            on_disk |= self.oracle.by_raw[signed.raw].bit
        self._record_stored(machine, on_disk)
        return on_disk

    def _record_stored(self, machine: Machine, edits: EditSet) -> None:
        actor = machine.member.actor
        self.ever_stored[actor] = self.ever_stored.get(actor, 0) | edits
        self.durable |= edits

    def check_accepted(self, machine: Machine, effect: Accepted) -> None:
        """Check and record the acknowledgement of an edit to a user."""
        pending = self.processes[machine].requests.pop(effect.request)
        edit = pending.edit
        if edit is None or edit.dot != effect.dot:
            self.fail(1, machine, f"request {effect.request} is acknowledged as another edit")
        if not machine.disk.edit_set & edit.bit:
            self.fail(1, machine, f"request {effect.request} is acknowledged but not durable")
        signed = decode_edit(edit.raw)
        if not fake_keys.fake_verify(machine.member.signing_key, signed.body, signed.signature):
            self.fail(1, machine, f"request {effect.request} is acknowledged with an invalid signature")
        self.answered[effect.request] = edit
        self.acknowledged[edit.number] = edit

    def on_crash(self, machine: Machine) -> None:
        """Drop the unanswered requests and the expected state of a process that crashed."""
        process = self.processes[machine]
        process.requests, process.state = {}, None

    def on_disk_replaced(self, machine: Machine, before: SimulatedDisk) -> None:
        """Excuse the loss of edits that only the previous disk had."""
        self._excuse(machine, before.edit_set & ~machine.disk.edit_set)

    def on_excluded(self, machine: Machine) -> None:
        """Excuse the loss of edits that only this machine has, because its peers no longer accept it."""
        self._excuse(machine, machine.disk.edit_set)

    def _excuse(self, machine: Machine, edits: EditSet) -> None:
        """Excuse the loss of those `edits` that no other machine has."""
        for other in self.world.machines.values():
            if other is not machine and not other.gone:
                edits &= ~other.disk.edit_set
        self.excused |= edits


def edit_name(signed: SignedEdit) -> str:
    """Return a description of an edit that can be searched for in a log."""
    return f"edit {signed.edit.actor.hex()[:6]}:{signed.edit.counter} of {signed.edit.author}"


def format_clock(clock: Mapping[bytes, int]) -> str:
    """Format a vector clock compactly."""
    return "{" + " ".join(f"{actor.hex()[:6]}:{counter}" for actor, counter in sorted(clock.items())) + "}"
