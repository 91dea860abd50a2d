"""Scheduling of log compaction, which removes edits that all members have. `store.replica.compaction` selects the edits."""

from gossip.causal_stability import Stability
from gossip.events import InstallCheckpoint
from gossip.peers.peer import SESSION_TAKEOVER_MS
from gossip.repair.checkpoint_writer import CheckpointWriter
from gossip.state import EngineState
from gossip.sync.anti_entropy import AntiEntropy
from store.limits import limit
from store.replica.checkpoint import encode_checkpoint

COMPACTION_CHECK_MS = 10_000


class Compactor:
    """Starts a compaction when the log has grown enough and the stable clock has advanced."""

    def __init__(self, state: EngineState, anti_entropy: AntiEntropy, writer: CheckpointWriter, after_edits: int, now_ms: int) -> None:
        self._state = state
        self._anti_entropy = anti_entropy
        self._writer = writer
        self._after_edits = after_edits
        self._compaction_due = now_ms + COMPACTION_CHECK_MS

    def stability(self) -> Stability:
        """Return the stable clock and the members that lag behind this node."""
        state = self._state
        replica, own = state.replica, state.identity.name
        departed = {actor: removal.by for actor, removal in replica.removals.items()}
        active = {member.name: member.actor for member in replica.registry.active if member.name != own}
        return state.clocks.stability(active, departed, replica.stable_clock)

    def maybe_compact(self, now_ms: int) -> None:
        """Compact the stable edits, if there are enough to justify a transaction."""
        if now_ms < self._compaction_due or not self._writer.may_begin or self._anti_entropy.suspended or self._state.damaged:
            return
        self._compaction_due = now_ms + COMPACTION_CHECK_MS
        replica = self._state.replica
        edits, size = self._writer.size_after_compaction
        little_growth = len(replica) - edits < self._after_edits and replica.log_bytes - size < limit("collect_bytes")
        if little_growth and len(replica) < limit("unstable_edits") // 10 and replica.log_bytes < limit("unstable_bytes") // 10:
            return
        # A cloned member's clock speaks for one copy. The other may have accepted an edit that revokes the eviction.
        if now_ms - self._state.clone_seen_ms < SESSION_TAKEOVER_MS and not replica.covers_evictions(replica.stable_clock):
            return
        stable = self.stability().stable_clock
        if dict(stable) == dict(replica.stable_clock):
            return
        compaction = replica.plan_compaction(stable)
        if compaction is None:
            return

        def finish() -> None:
            replica.apply_compaction(compaction)
            self._writer.size_after_compaction = (len(replica), replica.log_bytes)
            self._state.counters["collections"] += 1
            self._state.counters["edits_collected"] += len(compaction.removed)

        self._writer.begin(InstallCheckpoint(encode_checkpoint(compaction.checkpoint), compaction.removed), finish)
