"""Health dissemination: pushing this node's changes, and merging the deltas of other nodes.

A local change is pushed immediately, but at most once per `HEALTH_PUSH_INTERVAL_MS`. In a large cluster, receivers forward new
content to a few random peers. A delta that does not fit the stored stream triggers anti-entropy. If a peer has a later version of
this node's own stream, this node moves to a higher epoch, so that its new reports take precedence.
"""

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from gossip.events import LocalSnapshot, SetEpoch
from gossip.health_streams import StreamPosition
from gossip.peers.connections import Mesh
from gossip.peers.heartbeats import Heartbeats
from gossip.peers.peer import Peer
from gossip.state import EngineState
from gossip.sync.anti_entropy import AntiEntropy
from gossip.wire.messages import Delta, Digest
from store.codes.cluster import EQUIVOCATION, HEALTH_CUT, HEALTH_OVERSIZED
from store.health.cells import Cell
from store.health.plain_json import is_plain_json
from store.health.streams import HealthDelta, MergeResult, Truncation, truncate_cell
from store.limits import limit

HEALTH_PUSH_INTERVAL_MS = 500
MAX_EPOCH_JUMP = 2**20
"""The largest epoch jump that a peer's report can cause. Larger claims are ignored."""
EPOCH_JUMP_INTERVAL_MS = 5_000
"""Minimum interval between two epoch changes caused by peers' reports."""
HEALTH_FANOUT = 3
"""The number of peers that new content is forwarded to in a large cluster. The rest notice it in heartbeats and request it."""


class HealthPush:
    """Pushes and merges health content. Invariant: local health is never sent in an epoch that is not durable."""

    def __init__(
        self, state: EngineState, mesh: Mesh, anti_entropy: AntiEntropy, heartbeats: Heartbeats, passive: Callable[[], bool], now_ms: int
    ) -> None:
        """`passive()` returns whether this node is a clone, which must not send its own health."""
        self.observed_ms = now_ms
        """When this node's host was last observed."""
        self.push_pending = False
        """Whether a local change is waiting to be pushed."""
        self._state = state
        self._mesh = mesh
        self._anti_entropy = anti_entropy
        self._heartbeats = heartbeats
        self._passive = passive
        self._pushed_ms = -(10**9)
        self._pushed_seq = 0
        self._requested_epoch = 0
        self._epoch_jump_ms = -(10**9)
        self._reported_equivocations: dict[str, StreamPosition] = {}

    # -- local health -------------------------------------------------------------------------------------------------

    def on_snapshot(self, event: LocalSnapshot, now_ms: int) -> None:
        """Update this node's stream from a new observation, and push any change."""
        self.observed_ms = now_ms
        state = self._state
        own = state.health.own
        before = own.truncation
        own.clock_tag = state.clocks.tag
        changed = own.report(event.cells, now_ms, self._fit_cell)
        if state.health.awaits_first_report:
            state.health.awaits_first_report = False
            self._heartbeats.publish_changes((state.identity.name,), now_ms)
        if own.truncation > before:
            state.alarm(HEALTH_CUT, f"this node's health report is too large and is sent without {own.truncation.name.lower()}")
        if changed:
            state.publish(health=(state.identity.name,))
            self.push_pending = True
            self.tick(now_ms)

    def tick(self, now_ms: int) -> None:
        """Push the pending change if the rate limit allows."""
        if self.push_pending and now_ms - self._pushed_ms >= HEALTH_PUSH_INTERVAL_MS and self.may_send:
            self._push(now_ms)

    @property
    def may_send(self) -> bool:
        """Whether this node may send its own health and heartbeats: it has a report, its epoch is durable, and it is not a clone."""
        state = self._state
        return not state.health.awaits_first_report and self._requested_epoch <= state.identity.epoch and not self._passive()

    def _fit_cell(self, cell: Cell) -> Cell:
        """Return the cell, without its detail if peers would otherwise reject it."""
        if is_plain_json(cell) and len(msgspec.msgpack.encode(cell)) <= limit("cell_bytes"):
            return cell
        self._state.counters["cells_oversized"] += 1
        return truncate_cell(cell, Truncation.DETAIL)

    def _push(self, now_ms: int) -> None:
        own = self._state.health.own.stream
        keys = tuple(key for key in self._mesh.eager_keys() if not self._mesh.peers[key].contested)
        for part in self._state.health.deltas(own.node, (own.head.epoch, self._pushed_seq), now_ms):
            self._state.send(keys, Delta(health=(part,), push=True))
        self._pushed_ms, self._pushed_seq, self.push_pending = now_ms, own.head.seq, False
        self._heartbeats.on_health_pushed(now_ms)
        self._anti_entropy.barrier.health_changing = True  # the cause of a local change often affects other nodes too

    def advance_epoch_if_behind(self, digest: Digest, now_ms: int) -> bool:
        """Request a higher epoch if the digest shows a later version of this node's stream, and return whether one was requested.

        Such a version comes from a previous incarnation, which the new epoch must supersede.
        """
        state = self._state
        epoch = state.health.conflicting_own_epoch(digest.health)
        own = max(state.identity.epoch, self._requested_epoch)
        too_soon = now_ms - self._epoch_jump_ms < EPOCH_JUMP_INTERVAL_MS
        if epoch is None or not own <= epoch <= own + MAX_EPOCH_JUMP or self._passive() or too_soon:
            return False
        self._epoch_jump_ms = now_ms
        self._requested_epoch = epoch + 1
        state.counters["epochs_moved"] += 1
        state.effects.append(SetEpoch(epoch + 1))
        return True

    def start_epoch(self, epoch: int, now_ms: int) -> None:
        """Start reporting in a new epoch, which is now durable."""
        self._state.health.own.begin_epoch(epoch, now_ms)
        self._pushed_seq, self.push_pending = 0, True
        self._state.publish(health=(self._state.identity.name,))
        self.tick(now_ms)

    # -- remote health ------------------------------------------------------------------------------------------------

    def on_delta(self, peer: Peer, delta: Delta, queued_ms: int, now_ms: int) -> None:
        """Merge the health and heartbeats in a delta. Their ages are increased by `queued_ms`, the time it may have spent queued."""
        if not delta.health and not delta.beats:
            return
        if queued_ms:
            health = tuple(replace(part, age_ms=part.age_ms + queued_ms) for part in delta.health)
            delta = replace(delta, health=health, beats={n: replace(b, age_ms=b.age_ms + queued_ms) for n, b in delta.beats.items()})
        self._anti_entropy.barrier.health_changing |= bool(delta.health)
        updated = {part.node: part.age_ms for part in delta.health if self._merge(peer, part, delta.push, now_ms)}
        if updated:
            self._state.publish(health=updated)
            for node, age_ms in updated.items():
                self._heartbeats.on_stream_advanced(node, age_ms, now_ms)
        if delta.beats:
            missing, forged = self._heartbeats.on_heartbeats(peer, delta.beats, now_ms)
            if forged >= limit("forged_beats"):
                self._mesh.penalize(peer, "messages_bad", f"{forged} heartbeats with an invalid signature", now_ms)
            elif missing and peer.open:
                self._anti_entropy.request_health(peer, missing, now_ms)

    def _merge(self, peer: Peer, delta: HealthDelta, push: bool, now_ms: int) -> bool:
        state = self._state
        stream = state.health.streams.get(delta.node)
        before = stream.head if stream is not None else None
        result = state.health.merge_delta(delta, state.replica.registry, now_ms, peer.key)
        if result is MergeResult.TAKEN:
            self._anti_entropy.full_streams_wanted.discard(delta.node)
            state.clocks.record_tag(delta.head.actor, delta.head.clock_tag)
            if delta.node != peer.name:
                self._heartbeats.record_alive(delta.node, now_ms, delta.age_ms)
            if push and not self._mesh.view.full_mesh:
                self._forward(delta.node, before.content if before and before.actor == delta.head.actor else None, peer.key, now_ms)
        elif result in (MergeResult.GAP, MergeResult.MISMATCH):
            if result is MergeResult.MISMATCH:
                self._anti_entropy.full_streams_wanted.add(delta.node)
            self._anti_entropy.request_throttled(peer, now_ms)
        elif result is MergeResult.FORGED:
            self._mesh.penalize(peer, "health_bad", f"a health report of {delta.node} with an invalid signature", now_ms)
        elif result is MergeResult.OVERSIZED:
            self._anti_entropy.full_streams_wanted.discard(delta.node)
            state.alarm(HEALTH_OVERSIZED, f"the health report of {delta.node} ({delta.size:,} bytes) exceeds this node's size limit")
        elif result is MergeResult.EQUIVOCATION and self._reported_equivocations.get(delta.node) != delta.head.content:
            self._reported_equivocations[delta.node] = delta.head.content
            state.alarm(
                EQUIVOCATION,
                f"node {delta.node} signed two different health reports with the same sequence number and may be running twice",
            )
        return result is MergeResult.TAKEN

    def _forward(self, node: str, since: StreamPosition | None, exclude: str, now_ms: int) -> None:
        keys = [peer.key for peer in self._mesh.open_peers if peer.key != exclude and not peer.contested]
        chosen = self._state.random.sample(keys, min(HEALTH_FANOUT, len(keys)))
        for part in self._state.health.deltas(node, since, now_ms):
            self._state.send(chosen, Delta(health=(part,), push=True))
