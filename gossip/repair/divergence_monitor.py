"""Detection and repair of divergence: a peer reports the same clock as this node, but a different state hash.

This node suspects itself first. It verifies its stored edits, and then rebuilds its state from the log. Only if both are sound does
it compare keys with the peer (`gossip.repair.divergence`). Damaged edits are fetched again by `gossip.repair.snapshot_install`.
"""

from collections.abc import Iterable, Mapping
from itertools import islice

from gossip.peers.peer import MessageHandlers, Peer
from gossip.repair.checkpoint_writer import CheckpointWriter
from gossip.repair.divergence import DivergenceRepair
from gossip.state import EngineState
from gossip.wire.codec import batch_by_size
from gossip.wire.messages import Delta, Ranges
from store.codes.cluster import DIVERGED, FROZEN
from store.limits import limit
from store.replica.edits import SignedEdit

REPAIR_EVERY_MS = 10_000
DAMAGE_CHECK_MS = 30_000
DAMAGE_CHECK_MAX_MS = 3_600_000
"""Maximum interval between checks of all stored signatures for one peer. It doubles with each check that finds no damage."""


class DivergenceMonitor:
    """Tracks which peers have diverged, and starts repairs. It verifies the stored edits when it is created."""

    def __init__(self, state: EngineState, writer: CheckpointWriter, now_ms: int) -> None:
        self.frozen: frozenset[str] = frozenset()
        """The keys whose divergence from a peer cannot be repaired automatically."""
        self.diverged: set[str] = set()
        """The names of the peers that have the same edits but a different state."""
        self.handlers: MessageHandlers = {Ranges: self.on_ranges}
        self._state = state
        self._writer = writer
        self._repair = DivergenceRepair(lambda: state.replica, state.counters)
        self._repair_due = self._check_due = now_ms
        self._unchecked: set[str] = set()
        """The peers that have diverged since the stored signatures were last checked."""
        self._clean_checks: dict[str, tuple[int, int]] = {}
        """For each peer, when it last triggered a check that found no damage, and the backoff since then."""
        self._agreed: set[str] = set()
        """The peers that confirmed this node's state at its current clock. While there are any, a differing peer is presumed wrong."""
        self._agreed_clock = b""
        self._readmit: Mapping[str, SignedEdit] = {}
        self._find_damage()

    @property
    def in_doubt(self) -> bool:
        """Whether a peer has diverged and no other confirms this node's state, which may therefore be the wrong one."""
        return bool(self.diverged) and not self._agreed - self.diverged

    def compare(self, peer: Peer, state_hash: bytes, now_ms: int) -> None:
        """Compare state hashes with a peer that has the same edits, and start a repair if they differ."""
        if self._agreed_clock != self._state.clocks.hash:
            self._agreed_clock = self._state.clocks.hash
            self._agreed.clear()
        if state_hash == self._state.replica.registers.state_hash:
            self._agreed.add(peer.name)
            self.clear_divergence(peer.name)
            return
        self._agreed.discard(peer.name)
        if peer.name not in self.diverged:
            self._unchecked.add(peer.name)
        if peer.name in self._unchecked and self._check_damage_for(peer.name, now_ms):
            return
        if peer.name not in self.diverged:
            self.diverged.add(peer.name)
            self._state.counters["divergences"] += 1
            self._state.alarm(DIVERGED, f"this node and {peer.name} received the same changes but have different configurations")
        if now_ms >= self._repair_due and not self._writer.busy:
            self._repair_due = now_ms + REPAIR_EVERY_MS
            if not self._rebuild_state():
                self._state.send((peer.key,), self._repair.start(peer.key))

    def clear_divergence(self, name: str) -> None:
        """Clear the divergence of a peer that now has the same state or is no longer a member."""
        self.diverged.discard(name)
        self._unchecked.discard(name)
        if not self.diverged:
            self.frozen = frozenset()

    def _find_damage(self) -> bool:
        """Verify the stored edits, and return whether any is damaged. If so, this node's copy is the wrong one."""
        self._state.damaged = damaged = frozenset(self._state.replica.find_damaged_edits())
        self._state.counters.update(["edits_damaged"] * len(damaged))
        return bool(damaged)

    def _check_damage_for(self, name: str, now_ms: int) -> bool:
        """Check for damage because this peer has diverged, subject to backoff. Return whether any was found."""
        last, pause = self._clean_checks.get(name, (now_ms, 0))
        if self._writer.busy or now_ms < max(self._check_due, last + pause):
            return False
        self._check_due = now_ms + DAMAGE_CHECK_MS
        self._unchecked.clear()
        if self._find_damage():
            self._clean_checks.clear()
            return True
        self._clean_checks[name] = (now_ms, min(2 * pause or DAMAGE_CHECK_MS, DAMAGE_CHECK_MAX_MS))
        self._clean_checks = {peer: check for peer, check in self._clean_checks.items() if now_ms - check[0] < 2 * DAMAGE_CHECK_MAX_MS}
        return False

    def _rebuild_state(self) -> bool:
        """Rebuild the state from the checkpoint and the log, and return whether the state in memory was wrong."""
        replica = self._state.replica
        fresh = replica.rebuild(replica.edits(), replica.checkpoint)
        if fresh.registers.state_hash == replica.registers.state_hash:
            return False
        self._state.counters["states_refolded"] += 1
        self._writer.switch_to(fresh)
        return True

    def on_ranges(self, peer: Peer, ranges: Ranges, now_ms: int) -> None:
        """Process a repair message, and act on the result."""
        step = self._repair.on_message(peer.key, ranges)
        for answer in step.send:
            self._state.send((peer.key,), answer)
        if step.frozen and step.frozen != self.frozen and self.in_doubt:
            self.frozen = step.frozen
            self._state.alarm(
                FROZEN, f"{len(step.frozen)} sections differ from {peer.name} and cannot be repaired, so this node applies no changes"
            )
        if step.frozen:
            self._send_peer_its_edits(peer, step.frozen)
        if step.readmit:
            self._readmit = step.readmit
            self.start_pending()

    def _send_peer_its_edits(self, peer: Peer, keys: Iterable[str]) -> None:
        """Send a peer its own edits of these keys. If it has different edits with the same dots, that proves to it that it was cloned."""
        replica = self._state.replica
        dots = sorted({s.dot for key in keys for s in replica.registers.siblings(key)} - self._state.damaged)[: limit("repair_ranges")]
        raws = [signed.raw for signed in map(replica.signed, dots) if signed is not None and signed.edit.owner == peer.actor]
        for portion in islice(batch_by_size(raws, limit("delta_bytes")), 1):
            self._state.send((peer.key,), Delta(edits=portion))

    def start_pending(self) -> None:
        """Start writing the deletions that a repair has found to be missing, if no transaction is in flight."""
        if self._readmit and self._writer.may_begin:
            deletions, self._readmit = self._readmit, {}
            try:
                replica = self._state.replica.with_restored_deletions(deletions)
            except ValueError:
                return  # a newer edit has resolved it, or else the next comparison will find it again
            self._writer.replace(replica, lambda: self._state.counters.update(["divergences_repaired"]))
