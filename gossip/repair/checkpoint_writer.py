"""Replacing the checkpoint (the summary of compacted edits) for log compaction, snapshot installation and divergence repair.

Each operation computes a new checkpoint in memory and has it written in one transaction. It takes effect only once that is durable,
and nothing else is written until then. A failed operation changes nothing, and is retried when its trigger occurs again.
"""

from collections.abc import Callable

from gossip.events import InstallCheckpoint
from gossip.state import EngineState
from gossip.sync.holdback_queue import HoldbackQueue
from store.replica.checkpoint import encode_checkpoint
from store.replica.edits import SignedEdit
from store.replica.replica import Replica


class CheckpointWriter:
    """Tracks the checkpoint that is being written. There is only one at a time, and never concurrently with a commit."""

    def __init__(self, state: EngineState, holdback: HoldbackQueue) -> None:
        self.changed_keys: set[str] = set()
        """The keys that the last operation may have changed. `Replication` consumes them."""
        self.late_edits: list[SignedEdit] = []
        """The late edits that the last operation created. `Replication` consumes them."""
        self.size_after_compaction = (0, 0)
        """The number and total size of the edits that remained after the last compaction. Replacing the log resets it."""
        self._state = state
        self._holdback = holdback
        self._finish: Callable[[], None] | None = None

    @property
    def busy(self) -> bool:
        """Whether a checkpoint is being written."""
        return self._finish is not None

    @property
    def may_begin(self) -> bool:
        """Whether neither a checkpoint nor a batch of edits is being written, and no local edit is waiting."""
        return not self.busy and not self._holdback.in_flight and not self._holdback.own_count

    def begin(self, effect: InstallCheckpoint, finish: Callable[[], None]) -> None:
        """Start writing a checkpoint. `finish` is called once it is durable."""
        self._finish = finish
        self._state.effects.append(effect)

    def on_installed(self) -> None:
        """Complete the operation whose checkpoint is now durable."""
        assert self._finish is not None
        finish, self._finish = self._finish, None
        self._state.is_replacing_log = False
        finish()

    def on_failed(self) -> None:
        """Abandon the operation whose checkpoint could not be written. Its late edits are not durable, and must never be pushed."""
        self._finish, self.late_edits = None, []
        self._state.is_replacing_log = False

    def replace(self, replica: Replica, on_replaced: Callable[[], None]) -> None:
        """Write another replica to disk. Once it is durable, switch to it and call `on_replaced`."""
        assert replica.checkpoint is not None

        def finish() -> None:
            self.switch_to(replica)
            self._state.clocks.advance(replica.registers.clock)
            self.size_after_compaction = (0, 0)
            on_replaced()

        self._state.is_replacing_log = True
        self.begin(InstallCheckpoint(encode_checkpoint(replica.checkpoint), (), tuple(signed.raw for signed in replica.edits())), finish)

    def switch_to(self, replica: Replica) -> None:
        """Switch to a replica that matches the disk."""
        self.changed_keys = {*self._state.replica.registers, *replica.registers}
        self._state.replica = replica
        self._holdback.switch_replica(replica)
