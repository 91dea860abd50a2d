"""Health dissemination: pushing this node's changes, and merging the deltas of other nodes.

A local change is pushed immediately, but at most once per `HEALTH_PUSH_INTERVAL_MS`. In a large cluster, receivers forward new
content to a few random peers. A delta that does not fit the stored stream triggers anti-entropy. If a peer has a later version of
this node's own stream, this node moves to a higher epoch, so that its new reports take precedence.
"""

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from gossip.events import LocalSnapshot, SetEpoch
from gossip.health_streams import Position
from gossip.peers.connections import Mesh
from gossip.peers.heartbeats import Vitals
from gossip.peers.peer import Peer
from gossip.state import State
from gossip.sync.anti_entropy import AntiEntropy
from gossip.wire.messages import Delta, Digest
from store.codes.cluster import EQUIVOCATION, HEALTH_CUT, HEALTH_OVERSIZED
from store.health.cells import Cell
from store.health.streams import Cut, HealthDelta, Merge, cut_down, is_plain
from store.limits import limit

PUSH_GAP_MS = 500
EPOCH_LEAP = 2**20
"""The largest epoch jump that a peer's report can cause. Larger claims are ignored."""
MOVE_EVERY_MS = 5_000
"""Minimum interval between two epoch changes caused by peers' reports."""
HAND_ON_TO = 3
"""The number of peers that new content is forwarded to in a large cluster. The rest notice it in heartbeats and request it."""


class Pulse:
    """Pushes and merges health content. Invariant: local health is never sent in an epoch that is not durable."""

    def __init__(self, state: State, mesh: Mesh, pull: AntiEntropy, vitals: Vitals, passive: Callable[[], bool], now_ms: int) -> None:
        """`passive()` returns whether this node is a clone, which must not send its own health."""
        self.observed_ms = now_ms
        """When this node's host was last observed."""
        self.waits = False
        """Whether a local change is waiting to be pushed."""
        self._state = state
        self._mesh = mesh
        self._pull = pull
        self._vitals = vitals
        self._passive = passive
        self._pushed_ms = -(10**9)
        self._pushed_seq = 0
        self._epoch_asked = 0
        self._moved_ms = -(10**9)
        self._equivocal: dict[str, Position] = {}

    # -- local health -------------------------------------------------------------------------------------------------

    def snapshot(self, event: LocalSnapshot, now_ms: int) -> None:
        """Update this node's stream from a new observation, and push any change."""
        self.observed_ms = now_ms
        state = self._state
        own = state.exchange.own
        before = own.cut
        own.clock_tag = state.clocks.tag
        changed = own.report(event.cells, now_ms, self._fit)
        if own.cut > before:
            state.alarm(HEALTH_CUT, f"this node's health is too large to be sent: without {own.cut.name.lower()}")
        if changed:
            state.publish(health=(state.identity.name,))
            self.waits = True
            self.tick(now_ms)

    def tick(self, now_ms: int) -> None:
        """Push the pending change if the rate limit allows."""
        if self.waits and now_ms - self._pushed_ms >= PUSH_GAP_MS and self.speaks:
            self._push(now_ms)

    @property
    def speaks(self) -> bool:
        """Whether this node may send its own health and heartbeats: its epoch is durable, and it is not a clone."""
        return self._epoch_asked <= self._state.identity.epoch and not self._passive()

    def _fit(self, cell: Cell) -> Cell:
        """Return the cell, without its detail if peers would otherwise reject it."""
        if is_plain(cell) and len(msgspec.msgpack.encode(cell)) <= limit("cell_bytes"):
            return cell
        self._state.counters["cells_oversized"] += 1
        return cut_down(cell, Cut.DETAIL)

    def _push(self, now_ms: int) -> None:
        own = self._state.exchange.own.stream
        keys = tuple(key for key in self._mesh.eager_keys() if not self._mesh.peers[key].contested)
        for part in self._state.exchange.deltas(own.node, (own.head.epoch, self._pushed_seq), now_ms):
            self._state.send(keys, Delta(health=(part,), push=True))
        self._pushed_ms, self._pushed_seq, self.waits = now_ms, own.head.seq, False
        self._vitals.pushed(now_ms)
        self._pull.turns.moving = True  # the cause of a local change often affects other nodes too

    def follow_own(self, digest: Digest, now_ms: int) -> bool:
        """Request a higher epoch if the digest shows a later version of this node's stream, and return whether one was requested.

        Such a version comes from a previous incarnation, which the new epoch must supersede.
        """
        state = self._state
        epoch = state.exchange.beyond_own(digest.health)
        own = max(state.identity.epoch, self._epoch_asked)
        if epoch is None or epoch < own or epoch > own + EPOCH_LEAP or self._passive() or now_ms - self._moved_ms < MOVE_EVERY_MS:
            return False
        self._moved_ms = now_ms
        self._epoch_asked = epoch + 1
        state.counters["epochs_moved"] += 1
        state.effects.append(SetEpoch(epoch + 1))
        return True

    def begin(self, epoch: int, now_ms: int) -> None:
        """Start reporting in a new epoch, which is now durable."""
        self._state.exchange.own.begin(epoch, now_ms)
        self._pushed_seq, self.waits = 0, True
        self._state.publish(health=(self._state.identity.name,))
        self.tick(now_ms)

    # -- remote health ------------------------------------------------------------------------------------------------

    def take(self, peer: Peer, delta: Delta, waited_ms: int, now_ms: int) -> None:
        """Merge the health and heartbeats in a delta. Their ages are increased by `queued_ms`, the time it may have spent queued."""
        if not delta.health and not delta.beats:
            return
        if waited_ms:
            health = tuple(replace(part, age_ms=part.age_ms + waited_ms) for part in delta.health)
            delta = replace(delta, health=health, beats={n: replace(b, age_ms=b.age_ms + waited_ms) for n, b in delta.beats.items()})
        self._pull.turns.moving |= bool(delta.health)
        updated = {part.node: part.age_ms for part in delta.health if self._merge(peer, part, delta.push, now_ms)}
        if updated:
            self._state.publish(health=updated)
            for node, age_ms in updated.items():
                self._vitals.moved(node, age_ms, now_ms)
        if delta.beats:
            missing, forged = self._vitals.beats(peer, delta.beats, now_ms)
            if forged >= limit("forged_beats"):
                self._mesh.misbehaved(peer, "messages_bad", f"{forged} beats with a wrong signature", now_ms)
            elif missing and peer.open:
                self._pull.ask_for(peer, missing, now_ms)

    def _merge(self, peer: Peer, delta: HealthDelta, push: bool, now_ms: int) -> bool:
        state = self._state
        stream = state.exchange.streams.get(delta.node)
        before = stream.head if stream is not None else None
        result = state.exchange.take(delta, state.replica.registry, now_ms, peer.key)
        if result is Merge.TAKEN:
            self._pull.whole.discard(delta.node)
            state.clocks.tagged(delta.head.actor, delta.head.clock_tag)
            if delta.node != peer.name:
                self._vitals.heard(delta.node, now_ms, delta.age_ms)
            if push and not self._mesh.view.full_mesh:
                self._hand_on(delta.node, before.content if before and before.actor == delta.head.actor else None, peer.key, now_ms)
        elif result in (Merge.GAP, Merge.MISMATCH):
            if result is Merge.MISMATCH:
                self._pull.whole.add(delta.node)
            self._pull.ask_soon(peer, now_ms)
        elif result is Merge.FORGED:
            self._mesh.misbehaved(peer, "health_bad", f"health of {delta.node} with a wrong signature", now_ms)
        elif result is Merge.OVERSIZED:
            self._pull.whole.discard(delta.node)
            state.alarm(HEALTH_OVERSIZED, f"the health of {delta.node} is larger than this node takes: {delta.size:,} bytes")
        elif result is Merge.EQUIVOCATION and self._equivocal.get(delta.node) != delta.head.content:
            self._equivocal[delta.node] = delta.head.content
            state.alarm(EQUIVOCATION, f"node {delta.node} signed two states for one position: is it running twice?")
        return result is Merge.TAKEN

    def _hand_on(self, node: str, base: Position | None, but: str, now_ms: int) -> None:
        keys = [peer.key for peer in self._mesh.open if peer.key != but and not peer.contested]
        chosen = self._state.random.sample(keys, min(HAND_ON_TO, len(keys)))
        for part in self._state.exchange.deltas(node, base, now_ms):
            self._state.send(chosen, Delta(health=(part,), push=True))
