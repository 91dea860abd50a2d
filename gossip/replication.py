"""The engine's replication of edits and health: handling digests (what a peer has) and deltas (what this node lacks).

It also orders the transactions that follow.

Nothing is advertised before it is durable. Edits pass through the holdback queue to a `Commit` effect. Only the `Committed` event
applies them, advances the clock and pushes them (but see `gossip.sync.pipelined_push`). In a small cluster, pushed data is not
forwarded, because every node receives it from its author. In a large cluster, signed data is forwarded on first receipt, before the
commit. Forwarding does not advertise it.
"""

from collections.abc import Callable
from functools import partial

from gossip.events import Commit, CommitFailed, Committed, LocalEdit, RebaseFailed
from gossip.peers.connections import Mesh
from gossip.peers.heartbeats import Heartbeats
from gossip.peers.peer import MessageHandlers, Peer, RandomRoundRobin
from gossip.peers.retirement_notice import RetirementNotices
from gossip.repair.checkpoint_writer import CheckpointWriter
from gossip.repair.compactor import Compactor
from gossip.repair.divergence_monitor import DivergenceMonitor
from gossip.repair.snapshot_install import SnapshotInstaller
from gossip.state import EngineState
from gossip.sync.actor_choice import Continuity, EditAuthor
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.commits import CommitPipeline
from gossip.sync.health_push import HealthPush
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.sync.quotas import Quotas
from gossip.wire.ed25519 import SIGNATURE_BYTES
from gossip.wire.messages import Declined, Delta, Digest, Early
from store.codes.cluster import CONFIG_BEHIND, RETIRED
from store.codes.revocation import KEY_REPLACED, SLOWED
from store.codes.table import advice_for
from store.replica.auth.members import MEMBER_PREFIX
from store.replica.clocks import dominates

PURGE_INTERVAL_MS = 30_000
"""Interval for dropping held-back edits whose dependencies never arrive. Such an edit would keep this node from ever being caught up."""
FORCED_PULL_EVERY = 60
"""Every n-th pull bypasses the pull barrier, so that a peer which always wins the barrier but sends nothing cannot starve this node."""


class Replication:
    """Owns and coordinates the components of `gossip.sync` and `gossip.repair`."""

    def __init__(
        self, state: EngineState, mesh: Mesh, heartbeats: Heartbeats, retirement: RetirementNotices,
        on_members_changed: Callable[[int], None], now_ms: int, *, pull_ms: int, compact_after_edits: int,
    ) -> None:  # fmt: skip
        self._state = state
        self._mesh = mesh
        self._retirement = retirement
        self._on_members_changed = on_members_changed
        self.holdback = HoldbackQueue(state.replica, state.counters)
        self.anti_entropy = AntiEntropy(state, mesh, self.holdback)
        self.author = EditAuthor(state, mesh, self.holdback)
        self.commits = CommitPipeline(state, mesh, self.holdback, self.anti_entropy, self.author)
        self.health_push = HealthPush(state, mesh, self.anti_entropy, heartbeats, lambda: mesh.cloned, now_ms)
        self.checkpoints = CheckpointWriter(state, self.holdback)
        self.compactor = Compactor(state, self.anti_entropy, self.checkpoints, compact_after_edits, now_ms)
        self.snapshots = SnapshotInstaller(state, mesh, self.anti_entropy, self.author, self.checkpoints)
        self.divergence = DivergenceMonitor(state, self.checkpoints, now_ms)
        self.handlers: MessageHandlers = {Digest: self._on_digest, Delta: self._on_delta, Early: self._on_early}
        self.handlers |= self.commits.early.handlers | self.snapshots.handlers | self.divergence.handlers
        self.backlog_age_ms, self.backlog_until = 0, now_ms
        """The length of the last process pause, and the time until which incoming messages are aged by that much."""
        self._quotas = Quotas()
        self._pull_order = RandomRoundRobin(state.random)
        self._pull_ms = pull_ms
        self._pull_due = now_ms + state.random.randrange(pull_ms)
        self._pulls = 0
        self._purge_due = now_ms + PURGE_INTERVAL_MS
        self._was_caught_up = False
        self._was_behind = False

    @property
    def caught_up(self) -> bool:
        """Whether this node has met a peer since it started and has committed every edit that it knows of.

        Only a peer's claims about itself count, and only while it is a member. A member that claims more edits than it has keeps
        others from catching up. A restored node must have met all peers, because it may once have had more edits than any one of
        them.
        """
        pull = self.anti_entropy
        if not pull.has_met_peer or pull.peers_ahead or pull.suspended or self.holdback.has_remote_edits:
            return False
        return not self.author.restored or self._mesh.all_met

    @property
    def continuity(self) -> Continuity:
        """Whether this process is proven to continue where the node's previous process stopped."""
        return self.author.continuity(caught_up=self.caught_up)

    @property
    def config_behind(self) -> bool:
        """Whether the log contains edit kinds that this version does not know, so that it cannot determine the configuration."""
        return self._state.replica.unknown_kinds > 0

    def after_event(self, now_ms: int) -> None:
        """Act on the progress that any event may have made towards a synchronised registry and being caught up."""
        if not self._mesh.registry_synced and self.anti_entropy.registry_synced:
            self._mesh.registry_synced = True
            self._on_members_changed(now_ms)
        if self.caught_up is not self._was_caught_up:
            self._was_caught_up = not self._was_caught_up
            if self._was_caught_up:
                self.commits.outcome_unknown = False
                self._state.publish_caught_up()

    def tick(self, now_ms: int) -> None:
        """Send the periodic pull, delayed replies and retries, and maintain the log."""
        if now_ms >= self._pull_due:
            self._pull_due = now_ms + int(self._pull_ms * self._state.random.uniform(0.9, 1.1))
            chosen = self._pull_order.next(peer.key for peer in self._mesh.open_peers)
            if chosen is not None:
                self._pulls += 1
                self.anti_entropy.pull(self._mesh.peers[chosen], now_ms, immediately=self._pulls % FORCED_PULL_EVERY == 0)
            if self.holdback.waiting and not self.holdback.in_flight:
                self._next_transaction()
        self.anti_entropy.request_remaining(now_ms)
        self.anti_entropy.tick(now_ms)
        for key in list(self.anti_entropy.unanswered):
            self._answer_digest(self._mesh.peers[key], now_ms)
        if now_ms >= self._purge_due:
            self._purge_due = now_ms + PURGE_INTERVAL_MS
            self.holdback.purge()
        self._maintain_log(now_ms)

    def _maintain_log(self, now_ms: int) -> None:
        self.snapshots.tick(now_ms)
        self.compactor.maybe_compact(now_ms)

    # -- transactions -------------------------------------------------------------------------------------------------

    def on_local_edit(self, event: LocalEdit, now_ms: int) -> None:
        """Create and commit a local edit, or reject it."""
        if self.commits.write(event, continuity := self.continuity) and not event.more:
            self._next_transaction()
            self.commits.send_early(event, continuity, now_ms)

    def on_committed(self, event: Committed, now_ms: int) -> None:
        """Apply a durable batch, and continue with the next."""
        self._on_keys_changed(self.commits.on_committed(event.batch, now_ms), now_ms)
        self._next_transaction()
        self.anti_entropy.request_remaining(now_ms)

    def on_commit_failed(self, event: CommitFailed) -> None:
        """Reject a batch that could not be written."""
        self.commits.on_failed(event)
        self._start_checkpoint()

    def on_checkpoint_installed(self, now_ms: int) -> None:
        """Switch to the new checkpoint, and push the late edits that became durable with it."""
        self.checkpoints.on_installed()
        self.commits.record_disk_success()
        keys, self.checkpoints.changed_keys = self.checkpoints.changed_keys, set()
        late, self.checkpoints.late_edits = self.checkpoints.late_edits, []
        if keys:
            self.anti_entropy.on_committed()
            self._maintain_log(now_ms)
            self.anti_entropy.push((signed.raw for signed in late), self._mesh.eager_keys())
            self._on_keys_changed(keys, now_ms)
            for peer in self._mesh.open_peers:
                self.anti_entropy.request(peer, now_ms)
        self._next_transaction()
        self.anti_entropy.request_remaining(now_ms)

    def on_checkpoint_failed(self, event: RebaseFailed) -> None:
        """Abandon a checkpoint that could not be written."""
        self.checkpoints.on_failed()
        self.snapshots.on_write_failed()
        self.commits.record_disk_failure(event.why)
        self._next_transaction()

    def _next_transaction(self) -> None:
        """Start the next transaction. Only one runs at a time, and edits take precedence over log maintenance."""
        if not self.checkpoints.busy and not self.commits.start_batch():
            self._start_checkpoint()

    def _start_checkpoint(self) -> None:
        self.snapshots.start_pending()
        self.divergence.start_pending()

    def _on_keys_changed(self, keys: set[str], now_ms: int) -> None:
        if any(key.startswith(MEMBER_PREFIX) for key in keys):
            self._on_members_changed(now_ms)
        behind = self.config_behind
        if behind and not self._was_behind:
            self._state.alarm(
                CONFIG_BEHIND, "this node cannot read changes from a newer version of Pathmesh and applies nothing until it is upgraded"
            )
        self._was_behind = behind
        self._state.publish(keys=keys)

    # -- messages -----------------------------------------------------------------------------------------------------

    def _on_delta(self, peer: Peer, delta: Delta, now_ms: int) -> None:
        peer_clock = self._state.clocks.clock_of(peer.actor)
        if delta.edits and delta.push and peer_clock is not None and self._state.replica.needs_snapshot(peer_clock):
            # The peer was restored and may not know it yet. Its edits predate the stable clock, and it will resend them as late edits.
            self._state.counters["edits_from_behind"] += len(delta.edits)
        elif delta.edits:
            self._receive_edits(peer, delta, now_ms)
            if not delta.push and self._retirement.accept_key_rotation(peer, delta.edits):
                self._on_members_changed(now_ms)
                return
        self.health_push.on_delta(peer, delta, self.backlog_age_ms if now_ms < self.backlog_until else 0, now_ms)

    def _receive_edits(self, peer: Peer, delta: Delta, now_ms: int) -> None:
        """Queue a delta's edits within the peer's quota, forward them in a large cluster, and request those that are still missing."""
        name = peer.registered_name
        was_throttled = name in self._quotas.throttled
        offered = self.holdback.offer(delta.edits, partial(self._quotas.try_charge, self._state.replica, name, now_ms))
        if not was_throttled and name in self._quotas.throttled:
            self._state.alarm(SLOWED, f"{peer.name} exceeded its quota, so its changes are delayed", advice_for(SLOWED, NODE=name))
        self._state.has_duplicate_dot |= any(signed.edit.owner == self._state.identity.actor for signed in offered.conflicting)
        if offered.bad and not self._state.damaged:
            self._mesh.penalize(peer, "messages_bad", f"{offered.bad} damaged or forged changes", now_ms)
        if delta.push and not self._mesh.view.full_mesh:
            self.anti_entropy.lazy_push.record_echo(peer.key, delta.edits)
            if offered.accepted:
                self.anti_entropy.forward(offered.accepted, self._mesh.eager_keys(exclude=peer.key), now_ms)
        if delta.ahead:
            peer.has_more_edits = True
            self.anti_entropy.record_clock(peer, delta.ahead)
        self._next_transaction()
        if not self.holdback.in_flight and (delta.ahead or self.holdback.verified_dots):
            self.anti_entropy.request_throttled(peer, now_ms)
        if not delta.push and self._retirement.accept_notice(delta.edits):
            if self._retirement.replacement is not None:
                self._state.alarm(KEY_REPLACED, f"this node is read-only because its keys were replaced, as {peer.name} has proved")
            else:
                self._state.alarm(RETIRED, f"this node is read-only because {peer.name} reports that it was retired from the cluster")
            self._on_keys_changed({MEMBER_PREFIX + self._state.identity.name}, now_ms)

    def _on_early(self, peer: Peer, early: Early, now_ms: int) -> None:
        state = self._state
        can_accept = self._was_caught_up and state.replica.was_admitted(peer.actor) and not self.checkpoints.busy and not state.damaged
        within_quota = partial(self._quotas.try_charge, self._state.replica, peer.registered_name, now_ms)
        if can_accept and self.commits.early.accept(peer, early, within_quota, now_ms):
            self._state.effects.append(Commit(self.holdback.in_flight))
        else:
            self._state.counters["edits_declined"] += 1
            self._state.send((peer.key,), Declined(early.edit[-SIGNATURE_BYTES:]))

    def _on_digest(self, peer: Peer, digest: Digest, now_ms: int) -> None:
        """Process a digest immediately. The reply is rate-limited, and only the peer's latest digest is answered."""
        self.anti_entropy.record_digest(peer, digest)
        self._state.health.record_positions(digest, peer.name, now_ms)
        clock = digest.clock if digest.full else {}
        if digest.full or digest.clock_hash == self._state.clocks.hash:
            if self.author.update_vouching(peer.key, digest.hears, clock, now_ms):
                self.author.mark_restored(f"{peer.name} has changes from this node that are missing here")
            elif not dominates(self._state.clocks.own, digest.yours):
                self.author.mark_restored(f"{peer.name} reports that this node previously had changes that are now missing")
        else:
            self._mesh.record_accepted_session(peer, digest.hears, now_ms)
        if self.health_push.advance_epoch_if_behind(digest, now_ms):
            self.author.mark_restored(f"{peer.name} has seen a newer state of this node")
        if digest.full and self.snapshots.fetch_if_behind(peer, now_ms) and self._state.member is not None:
            # The stable clock never passes a clock that a member has reported, so this node must have lost edits.
            self.author.mark_restored(f"{peer.name} has already compacted changes that are missing here")
        self.anti_entropy.queue_digest(peer, digest)
        self._answer_digest(peer, now_ms)

    def _answer_digest(self, peer: Peer, now_ms: int) -> None:
        digest = self.anti_entropy.unanswered[peer.key]
        if digest.behind:
            self.divergence.clear_divergence(peer.name)  # the peer knows that its own state is unreliable
        same_edits = self.anti_entropy.answer(peer, now_ms)
        if same_edits and not (digest.behind or self.config_behind or self._state.damaged or peer.contested):
            self.divergence.compare(peer, digest.state_hash, now_ms)
            rebuilt, self.checkpoints.changed_keys = self.checkpoints.changed_keys, set()
            if rebuilt:
                self._on_keys_changed(rebuilt, now_ms)
