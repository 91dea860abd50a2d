"""What the world tells to whoever watches it, and how that one objects.

An observer changes nothing and draws no random number, so a run is the same whoever watches.
"""

from collections.abc import Collection

from gossip.events import Commit, Effect, Event, Rebase
from gossip.wire.messages import Message
from scripts.simulation.world.disk import Disk
from scripts.simulation.world.machine import Machine
from scripts.simulation.world.network import Ages, Frame
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit


class Violation(AssertionError):
    """Something happened that must never happen. `invariant` is its number."""

    def __init__(self, invariant: int, label: str, text: str, now_ms: int) -> None:
        super().__init__(f"invariant {invariant} broken{f' on {label}' if label else ''} at {now_ms} ms: {text}")
        self.invariant = invariant


class Observer:
    """Takes notice of nothing. Any method may raise a Violation."""

    # -- engines ------------------------------------------------------------------------------------------------------

    def started(self, machine: Machine) -> None:
        """An engine was made from what the machine's disk holds."""

    def hearing(self, machine: Machine, event: Event, frame: Frame | None) -> None:
        """The engine is about to be given the event, which came in this frame if it is a message."""

    def heard(self, machine: Machine, event: Event, frame: Frame | None) -> None:
        """It has taken the event; nothing of what it asks for was done yet."""

    def asked(self, machine: Machine, effect: Effect) -> None:
        """What the engine asks for is about to be done."""

    def sending(self, machine: Machine, message: Message) -> Ages:
        """A message leaves. Returns what goes with its frame, for `heard`."""
        return ()

    def crashed(self, machine: Machine) -> None:
        """The process is gone."""

    # -- disks --------------------------------------------------------------------------------------------------------

    def writing(self, machine: Machine, effect: Commit | Rebase) -> int:
        """The transaction becomes durable now. Returns what the disk holds with it, as the observer wants to find it there (`known`)."""
        return 0

    def lost(self, machine: Machine, effect: Commit | Rebase) -> None:
        """The transaction did not happen."""

    def replaced(self, machine: Machine, before: Disk) -> None:
        """Its disk is another one, older or empty: the machine may go on to say two things under one number."""

    def cloned(self, machine: Machine) -> None:
        """So may this one, which there are two of from now on."""

    def smuggled(self, machine: Machine, signed: SignedEdit, seen: Disk) -> int:
        """An edit that no engine made, on top of `seen`, is put on its disk. Returns as `writing` does."""
        return 0

    def forgot(self, dot: Dot) -> None:
        """A disk was made to forget a deletion."""

    # -- the cluster --------------------------------------------------------------------------------------------------

    def shut_out(self, machine: Machine) -> None:
        """It was retired, has left, or never comes back: what only it holds may never be heard of."""

    def applying(self, machine: Machine, kept: Collection[str]) -> None:
        """Its host is about to be brought to what its node knows, but for these sections."""

    def removing(self, machine: Machine, key: str) -> None:
        """A section is about to be taken away from its host."""
