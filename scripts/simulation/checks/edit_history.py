"""Who made which edit, what its author had seen, who holds it, and who was told that it is made: what every check of edits stands on."""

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
    """What a user asked for, and what the machine had durably then. `made` follows once its edit is seen."""

    request: int
    known: Known
    behind: tuple[int, ...]
    """The requests before it that were not answered yet."""
    kind: str
    named: Mapping[str, frozenset[Dot]]
    made: Made | None = None


@dataclass(slots=True)
class Notes:
    """What is known of one machine's present process."""

    state: State | None = None
    """What its engine must show."""
    asked: dict[int, Asked] = field(default_factory=dict)
    """Requests that are not answered yet."""
    unasked: list[Made] = field(default_factory=list)
    """Edits that its engine made of its own accord and that are not committed yet."""
    next_known: Known = 0
    """What its disk will hold once the new log under way is durable."""


class Books(Observer):
    """The bookkeeping."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.notes: defaultdict[Machine, Notes] = defaultdict(Notes)
        self.oracle = Oracle()
        self.founding: Known = 0
        self.ever: dict[bytes, Known] = {}
        """What each identity has ever held durably, in whatever life."""
        self.durable: Known = 0
        """What anybody has ever held durably."""
        self.acknowledged: dict[int, Made] = {}
        """By its number."""
        self.answered: dict[int, Made] = {}
        """By its request."""
        self.early: Known = 0
        """Edits that left before their commit: they may be made though that failed."""
        self.excused: Known = 0
        """Edits that only disks had which do not exist any more."""
        self.orphaned: Known = 0
        """Edits that came too late to be merged: what they had to say was written again, and checked then."""
        for signed in world.founding:
            self._make(signed, self.founding, "founder")
            self.founding |= self.oracle.by_dot[signed.dot].bit
        for machine in world.machines.values():
            machine.disk.known = self.founding

    def fail(self, invariant: int, machine: Machine | None, text: str) -> NoReturn:
        """Raise the violation."""
        raise Violation(invariant, machine.label if machine else "", text, self.world.now)

    def _make(self, signed: SignedEdit, past: Known, author: str, asked: Asked | None = None) -> Made:
        return self.oracle.make(signed, past, author, asked.request if asked else 0, asked.named if asked else None)

    def smuggled(self, machine: Machine, signed: SignedEdit, seen: Disk) -> Known:
        """Its past is what its author admits to have seen."""
        self._make(signed, seen.known, signed.edit.author)
        return self.persisting(machine, [signed])

    def asking(self, machine: Machine, event: LocalEdit) -> None:
        """A user's write is about to be given to the engine: this is what its author can have seen."""
        notes = self.notes[machine]
        named = {key: frozenset(dots) for key, dots in event.covers.items()}
        known = notes.state.known if notes.state else 0
        notes.asked[event.request] = Asked(event.request, known, tuple(notes.asked), event.kind, named)

    def committing(self, machine: Machine, batch: Sequence[SignedEdit]) -> None:
        """An engine wants these edits durable: those that nobody has seen yet are its own."""
        for signed in batch:
            made = self.oracle.by_raw.get(signed.raw)
            if made is None:
                made = self._authored(machine, signed)
            if machine.disk.known & made.bit:
                self.fail(4, machine, f"{edit_name(signed)} is committed a second time")

    def _authored(self, machine: Machine, signed: SignedEdit, known: Known | None = None) -> Made:
        """Take an edit that only this machine's engine can have made: for a user, or (on top of `known`) of its own accord."""
        edit, notes = signed.edit, self.notes[machine]
        other = self.oracle.by_dot.get(signed.dot)
        if other is not None:
            if any(m.disk.known & other.bit for m in self.world.machines.values() if not (m.gone and m is not machine)):
                self.fail(4, machine, f"{edit_name(signed)} names two edits")
            self.oracle.withdraw(other)  # the former one is nowhere any more
        if product_hooks.owner(signed) != machine.member.actor:
            self.fail(4, machine, f"{edit_name(signed)} was made by nobody")
        found = _REQUEST.fullmatch(edit.reason)
        asked = notes.asked.get(int(found[1])) if found else None
        if asked is not None and asked.made is None:
            past = asked.known
            for request in asked.behind:
                before = notes.asked[request].made if request in notes.asked else self.answered.get(request)
                if before is not None:
                    past |= before.past | before.bit
        else:
            if known is None:
                self.fail(4, machine, f"{edit_name(signed)} was asked for by nobody")
            asked, past = None, known or 0
        made = self._make(signed, past, machine.label, asked)
        if asked is not None:
            asked.made = made
        else:
            notes.unasked.append(made)
        clock = self.oracle.clock(past)
        if dict(edit.context) != clock:
            self.fail(3, machine, f"{edit_name(signed)} does not say what its author had seen: {vector(edit.context)}, not {vector(clock)}")
        # A late edit keeps the number that it had, so that it wins over nothing that came in between.
        least = 1 if made.kind == LATE else 1 + max((before.lamport for before in self.oracle.members(past)), default=0)
        if not least <= made.lamport <= past.bit_count() + 1:
            self.fail(3, machine, f"{edit_name(signed)} has the number {made.lamport}, and what it had seen leads to {least} or more")
        return made

    def lost(self, machine: Machine, effect: Commit | Rebase) -> None:
        """What was new in the batch, or what the engine wrote again in a new log, never existed."""
        if isinstance(effect, Commit):
            self._never_made(machine, [made for signed in effect.batch if (made := self.oracle.by_raw.get(signed.raw)) is not None])
        else:
            notes = self.notes[machine]
            unasked, notes.unasked = notes.unasked, []
            self._never_made(machine, unasked)

    def _never_made(self, machine: Machine, edits: Iterable[Made]) -> None:
        for made in list(edits):
            if (
                made.author == machine.label
                and not made.bit & self.early
                and not any(m.disk.known & made.bit for m in self.world.machines.values())
            ):
                self.oracle.withdraw(made)

    def persisting(self, machine: Machine, batch: Sequence[SignedEdit]) -> Known:
        """The edits of the batch are durable now; returns all that are on the disk."""
        known = machine.disk.known
        for signed in batch:
            if signed.dot in machine.disk.dots:
                self.fail(4, machine, f"{edit_name(signed)} is written twice")
            if signed.raw not in self.oracle.by_raw:
                self.fail(4, machine, f"{edit_name(signed)} names two edits")
            known |= self.oracle.by_raw[signed.raw].bit
        self._holds(machine, known)
        return known

    def _holds(self, machine: Machine, known: Known) -> None:
        actor = machine.member.actor
        self.ever[actor] = self.ever.get(actor, 0) | known
        self.durable |= known

    def accepted(self, machine: Machine, effect: Accepted) -> None:
        """A user was told that the edit is made."""
        asked = self.notes[machine].asked.pop(effect.request)
        made = asked.made
        if made is None or made.dot != effect.dot:
            self.fail(1, machine, f"request {effect.request} is acknowledged as another edit")
        if not machine.disk.known & made.bit:
            self.fail(1, machine, f"request {effect.request} is acknowledged and not on the disk")
        signed = decode_edit(made.raw)
        if not fake_keys.verify(machine.member.signing_key, signed.body, signed.signature):
            self.fail(1, machine, f"request {effect.request} is acknowledged with a signature that nobody takes")
        self.answered[effect.request] = made
        self.acknowledged[made.number] = made

    def crashed(self, machine: Machine) -> None:
        """What nobody was told of is gone with the process."""
        notes = self.notes[machine]
        notes.asked, notes.state = {}, None

    def replaced(self, machine: Machine, before: Disk) -> None:
        """What only the former disk held is lost to the cluster, and nobody can be blamed."""
        self._excuse(machine, before.known & ~machine.disk.known)

    def shut_out(self, machine: Machine) -> None:
        """Nobody listens to it any more: what only it holds may be lost."""
        self._excuse(machine, machine.disk.known)

    def _excuse(self, machine: Machine, known: Known) -> None:
        """What of these edits no other machine holds may be lost."""
        for other in self.world.machines.values():
            if other is not machine and not other.gone:
                known &= ~other.disk.known
        self.excused |= known


def edit_name(signed: SignedEdit) -> str:
    """An edit as people can find it in a log."""
    return f"edit {signed.edit.actor.hex()[:6]}:{signed.edit.counter} of {signed.edit.author}"


def vector(clock: Mapping[bytes, int]) -> str:
    """A clock in short."""
    return "{" + " ".join(f"{actor.hex()[:6]}:{counter}" for actor, counter in sorted(clock.items())) + "}"
