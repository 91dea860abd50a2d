"""The gossip protocol engine, a state machine that turns events into effects.

The engine does no I/O and has no clock or random source of its own.

Every node holds the whole configuration (a `Replica`) and the health of every node (`HealthStreams`). Local changes are pushed
immediately. Anti-entropy repairs whatever a push missed: once a second, this node sends a digest to one peer, which replies with
the missing data.

Nothing is advertised before it is durable. Edits pass through the holdback queue to a `Commit` effect. Only the `Committed` event
applies them, advances the clock and pushes them (but see `gossip.sync.pipelined_push`). In a small cluster, pushed data is not
forwarded, because every node receives it from its author. In a large cluster, signed data is forwarded on first receipt, before the
commit. Forwarding does not advertise it.

The components share one `EngineState`. The main ones are `Mesh` (connections and sessions), `Heartbeats` (failure detection),
`AntiEntropy` (digests and deltas), `HealthPush`, `EditAuthor` (creating local edits), `CommitPipeline` and `LogMaintenance`
(compaction, snapshots and repair).

All times are integer milliseconds of one clock that keeps running during suspend.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from gossip.causal_stability import MemberClocks, Stability
from gossip.events import (
    Commit,
    CommitFailed,
    Committed,
    EngineEffect,
    EngineEvent,
    EpochSet,
    LocalEdit,
    LocalSnapshot,
    Located,
    Rebased,
    RebaseFailed,
    SendRefused,
    Tick,
)
from gossip.health_streams import HealthStreams
from gossip.peers.address_changes import AddressChanges
from gossip.peers.connections import Mesh
from gossip.peers.failure_detector import PROCESS_PAUSE_MS, FailureDetector
from gossip.peers.heartbeats import FORWARD_INTERVAL_MS, Heartbeats
from gossip.peers.peer import MessageHandlers, Peer, RandomRoundRobin
from gossip.peers.retirement_notice import RetirementNotices, SplitSide
from gossip.repair.maintenance import LogMaintenance
from gossip.state import EngineIdentity, EngineState
from gossip.sync.actor_choice import Continuity, EditAuthor
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.commits import CommitPipeline
from gossip.sync.health_push import HealthPush
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.sync.quotas import Quotas
from gossip.wire import codec
from gossip.wire.ed25519 import SIGNATURE_BYTES
from gossip.wire.messages import Declined, Delta, Digest, Early, Hello, Ping, Pong
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from store.codes.cluster import CLONE, CONFIG_BEHIND, RETIRED
from store.codes.files import CLONED
from store.codes.revocation import KEY_REPLACED, SLOWED
from store.codes.table import hint_for
from store.health.matrix import Freshness
from store.health.streams import HealthStream, OwnStream
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX, Member
from store.replica.clocks import Dot, Vector, dominates
from store.replica.edits import SignedEdit
from store.replica.replica import Replica

if TYPE_CHECKING:
    from random import Random

TICK_MS = 500
FAST_TICK_MS = 100
"""Tick interval while a short deadline is pending, such as a delayed push or the verdict on a lost peer."""
PURGE_INTERVAL_MS = 30_000
"""Interval for dropping held-back edits whose dependencies never arrive. Such an edit would keep this node from ever being caught up."""
FORCED_PULL_EVERY = 60
"""Every n-th pull bypasses the pull barrier, so that a peer which always wins the barrier but sends nothing cannot starve this node."""
BACKLOG_MS = 1_000
"""How long after a process pause incoming messages are assumed to have been queued during the pause."""
REVOUCH_AFTER_PAUSE_MS = 5_000
"""After a process pause of this length, all peers must vouch for this process again, because another may have taken its place."""


class Engine:
    """One node's protocol state machine."""

    def __init__(
        self,
        identity: EngineIdentity,
        replica: Replica,
        streams: Mapping[str, HealthStream],
        random: "Random",
        now_ms: int,
        *,
        pull_ms: int = 1_000,
        snapshot_within_ms: int | None = None,
        compact_after_edits: int = limit("collect_edits"),
    ) -> None:
        """Create an engine. Call `start` before passing it events.

        If local health is not observed for `snapshot_within_ms`, heartbeats stop, so that peers do not trust the node's last
        report. `compact_after_edits` is the number of new edits that makes a compaction worthwhile.
        """
        counters: Counter[str] = Counter()
        own = OwnStream(identity.name, identity.actor, identity.epoch, identity.sign, now_ms)
        exchange = HealthStreams(own, streams, identity.verify, counters)
        self._state = EngineState(identity, replica, MemberClocks(replica.registers.clock), exchange, counters, random)
        self.mesh = Mesh(self._state, self._forget_peer, now_ms)
        self._heartbeats = Heartbeats(self._state, self.mesh, now_ms)
        self._holdback = HoldbackQueue(replica, counters)
        self._anti_entropy = AntiEntropy(self._state, self.mesh, self._holdback)
        self._author = EditAuthor(self._state, self.mesh, self._holdback)
        self._commits = CommitPipeline(self._state, self.mesh, self._holdback, self._anti_entropy, self._author)
        self._health_push = HealthPush(self._state, self.mesh, self._anti_entropy, self._heartbeats, lambda: self.mesh.cloned, now_ms)
        self._maintenance = LogMaintenance(
            self._state, self.mesh, self._holdback, self._anti_entropy, self._author, now_ms, compact_after_edits=compact_after_edits
        )
        self._retirement = RetirementNotices(self._state, self.mesh)
        self._address_changes = AddressChanges(self._state, self.mesh)
        self._quotas = Quotas()
        self._handlers: MessageHandlers = {
            Digest: self._on_digest,
            Delta: self._on_delta,
            Early: self._on_early,
            Pong: self._on_pong,
            **self._commits.early.handlers,
            **self._heartbeats.handlers,
            **self._maintenance.handlers,
            **self._address_changes.handlers,
        }
        self._pull_order = RandomRoundRobin(random)
        self._was_caught_up = False
        self._purge_due = now_ms + PURGE_INTERVAL_MS
        self._pull_ms = pull_ms
        self._pull_due = now_ms + random.randrange(pull_ms)
        self._pulls = 0
        self._ticked_ms = now_ms
        self._event_ms = now_ms
        self._backlog_age_ms, self._backlog_until = 0, now_ms
        """The length of the last process pause, and the time until which incoming messages are aged by that much."""
        self._snapshot_within_ms = snapshot_within_ms
        self._was_cloned = False
        self._was_behind = False
        self._was_accused = False

    # -- queries ------------------------------------------------------------------------------------------------------

    @property
    def identity(self) -> EngineIdentity:
        return self._state.identity

    @property
    def replica(self) -> Replica:
        return self._state.replica

    @property
    def health(self) -> HealthStreams:
        return self._state.health

    @property
    def counters(self) -> Counter[str]:
        return self._state.counters

    @property
    def failure_detector(self) -> FailureDetector:
        return self._heartbeats.failure_detector

    @property
    def peers(self) -> dict[str, Peer]:
        """The members and guests that this node maintains a connection to, by key."""
        return self.mesh.peers

    @property
    def member(self) -> Member | None:
        """This node's own registration; None while it is still joining."""
        return self._state.member

    @property
    def name_taken(self) -> bool:
        """Whether another actor holds this node's name."""
        member = self.replica.registry.by_name.get(self.identity.name)
        return member is not None and member.actor != self.identity.actor

    @property
    def replacement(self) -> Member | None:
        """The registration with new keys that has replaced this node's own, as far as this node knows."""
        return self._retirement.replacement

    def replaced_key_seen_ms(self, name: str) -> int | None:
        """Return when a host last tried to connect with keys that this member has replaced."""
        return self._retirement.replaced_key_seen_ms.get(name)

    @property
    def caught_up(self) -> bool:
        """Whether this node has met a peer since it started and has committed every edit that it knows of.

        Only a peer's claims about itself count, and only while it is a member. A member that claims more edits than it has keeps
        others from catching up. A restored node must have met all peers, because it may once have had more edits than any one of
        them.
        """
        pull = self._anti_entropy
        if not pull.has_met_peer or pull.peers_ahead or pull.suspended or self._holdback.has_remote_edits:
            return False
        return not self._author.restored or self.mesh.all_met

    @property
    def continuity(self) -> Continuity:
        """Whether this process is proven to continue where the node's previous process stopped."""
        return self._author.continuity(caught_up=self.caught_up)

    @property
    def outcome_unknown(self) -> bool:
        """Whether a local edit that failed to commit may be in effect on other nodes and has not been fetched back."""
        return self._commits.outcome_unknown and not self.caught_up

    @property
    def diverged(self) -> set[str]:
        """The names of the peers that have the same edits but a different state."""
        return self._maintenance.diverged

    @property
    def in_doubt(self) -> bool:
        """Whether the state has diverged from a peer's, and this node's may be the wrong one."""
        return self._maintenance.in_doubt

    @property
    def frozen(self) -> frozenset[str]:
        """The keys whose divergence from a peer cannot be repaired. Nothing is applied to the host while there are any."""
        return self._maintenance.frozen

    @property
    def damaged(self) -> frozenset[Dot]:
        """The stored edits that do not match their signatures and have not been fetched again yet."""
        return self._state.damaged

    @property
    def held_back(self) -> list[SignedEdit]:
        """The edits that were received but are not committed yet, in causal order."""
        return [*self._holdback.in_flight, *self._holdback.edits]

    @property
    def split_sides(self) -> Mapping[str, SplitSide]:
        """The retired admins that are still running and have retired this node in turn (a split cluster)."""
        return self._retirement.sides

    @property
    def reached_at_new_address(self) -> bool:
        """Whether a peer has reached this node at the new address that a `Located` event announced."""
        return self._address_changes.reached

    @property
    def config_behind(self) -> bool:
        """Whether the log contains edit kinds that this version does not know, so that it cannot determine the configuration."""
        return self.replica.unknown_kinds > 0

    @property
    def snapshot_source(self) -> str | None:
        """The name of the peer that a snapshot is being fetched from."""
        return self._maintenance.source

    @property
    def snapshot_progress(self) -> tuple[int, int]:
        """The received and total size of the snapshot being fetched, in bytes."""
        return self._maintenance.progress

    def stability(self) -> Stability:
        """Return the stable clock and the members that lag behind this node."""
        return self._maintenance.stability()

    def clock_of(self, name: str) -> Vector | None:
        """Return the member's latest known vector clock."""
        if name == self.identity.name:
            return self._state.clocks.own
        member = self.replica.registry.by_name.get(name)
        return None if member is None else self._state.clocks.clock_of(member.actor)

    def refusal(self, *edits: LocalEdit) -> tuple[str, str] | None:
        """Return the error code and message that would reject one of these consecutive edits, or None. Has no side effects.

        This shares the code path of a `LocalEdit` event up to the last step, so both give the same result.
        """
        return self._commits.refusal(edits, self.continuity)

    def available_bytes(self, edit: LocalEdit) -> int:
        """Return a slightly low estimate of how many bytes of changes can be added to this empty edit."""
        return self._commits.available_bytes(edit, self.continuity)

    def connected(self, name: str) -> bool:
        """Return whether there is a direct connection to the member in both directions."""
        peer = self.mesh.by_name.get(name)
        return peer is not None and peer.open

    def freshness(self, name: str, now_ms: int) -> Freshness:
        """Return the current freshness of a node's health."""
        return self._heartbeats.freshness(name, now_ms)

    def published_freshness(self, name: str) -> Freshness | None:
        """Return the freshness that was last published in `Publish.standing`, or None if there is none."""
        return self._heartbeats.published_freshness(name)

    def allowed(self, key: str) -> bool:
        """Return whether the holder of this public key may connect and send. Called for every handshake and every message."""
        return self.mesh.allowed(key) or self._retirement.expects_reply(key)

    def is_retired_key(self, key: str) -> bool:
        """Return whether a refusal of this key should be reported as a `Knocked` event, which triggers a retirement notice."""
        return self._retirement.is_retired_key(key)

    @property
    def tick_ms(self) -> int:
        """The requested delay until the next `Tick`."""
        if (
            (self._health_push.push_pending and self._health_push.may_send)
            or self._anti_entropy.needs_fast_tick
            or self._heartbeats.needs_fast_tick
        ):
            return FAST_TICK_MS
        return FORWARD_INTERVAL_MS if self._heartbeats.forwarding else TICK_MS

    # -- events -------------------------------------------------------------------------------------------------------

    def start(self, now_ms: int) -> list[EngineEffect]:
        """Return the initial effects, which connect to all known members."""
        self._on_members_changed(now_ms)
        return self._drain()

    def handle(self, event: EngineEvent, now_ms: int) -> list[EngineEffect]:
        """Process one event and return the effects to perform, in order."""
        if now_ms - self._event_ms > PROCESS_PAUSE_MS:
            # The process was paused. There is no way to know which messages were queued meanwhile, so all are treated as old.
            self._backlog_age_ms, self._backlog_until = now_ms - self._event_ms, now_ms + BACKLOG_MS
        self._event_ms = now_ms
        match event:
            case MessageReceived():
                self._on_message(event, now_ms)
            case Committed():
                self._on_keys_changed(self._commits.on_committed(event.batch, now_ms), now_ms)
                self._next_transaction()
                self._anti_entropy.request_remaining(now_ms)
            case Tick():
                self._tick(now_ms)
            case LocalEdit():
                if self._commits.write(event, continuity := self.continuity) and not event.more:
                    self._next_transaction()
                    self._commits.send_early(event, continuity, now_ms)
            case LocalSnapshot():
                self._health_push.on_snapshot(event, now_ms)
            case PeerUp():
                self._on_peer_up(event.key, now_ms)
            case PeerDown():
                self._on_peer_down(event.key, now_ms)
            case Knocked():
                self._retirement.on_key_refused(event.key, now_ms)
            case Located():
                self._address_changes.set_address(event.name, event.endpoint, now_ms)
            case SendRefused():
                self._on_send_refused(event)
            case CommitFailed():
                self._commits.on_failed(event)
                self._maintenance.start_pending()
            case Rebased() if self._maintenance.busy:  # a replay from an image of a running engine compacts at different times
                self._on_checkpoint_installed(now_ms)
            case RebaseFailed():
                self._maintenance.on_failed()
                self._commits.record_disk_failure(event.why)
                self._next_transaction()
            case EpochSet():
                self._state.identity = replace(self.identity, epoch=event.epoch)
                self._health_push.start_epoch(event.epoch, now_ms)
        if not self.mesh.registry_synced and self._anti_entropy.registry_synced:
            self.mesh.registry_synced = True
            self._on_members_changed(now_ms)
        if self.caught_up is not self._was_caught_up:
            self._was_caught_up = not self._was_caught_up
            if self._was_caught_up:
                self._commits.outcome_unknown = False
                self._state.publish_caught_up()
        return self._drain()

    def _drain(self) -> list[EngineEffect]:
        effects, self._state.effects = self._state.effects, []
        return effects

    # -- edits --------------------------------------------------------------------------------------------------------

    def _next_transaction(self) -> None:
        """Start the next transaction. Only one runs at a time, and edits take precedence over log maintenance."""
        if not self._maintenance.busy and not self._commits.start_batch():
            self._maintenance.start_pending()

    def _on_keys_changed(self, keys: set[str], now_ms: int) -> None:
        if any(key.startswith("member/") for key in keys):
            self._on_members_changed(now_ms)
        behind = self.config_behind
        if behind and not self._was_behind:
            self._state.alarm(
                CONFIG_BEHIND, "a newer version wrote edits that this one does not know: nothing is applied here until it is upgraded"
            )
        self._was_behind = behind
        self._state.publish(keys=keys)

    def _on_checkpoint_installed(self, now_ms: int) -> None:
        """Switch to the new checkpoint, and push the late edits that became durable with it."""
        self._maintenance.on_installed()
        self._commits.record_disk_success()
        keys, self._maintenance.changed_keys = self._maintenance.changed_keys, set()
        late, self._maintenance.late_edits = self._maintenance.late_edits, []
        if keys:
            self._anti_entropy.on_committed()
            self._maintenance.tick(now_ms)
            self._anti_entropy.push((signed.raw for signed in late), self.mesh.eager_keys())
            self._on_keys_changed(keys, now_ms)
            for peer in self.mesh.open_peers:
                self._anti_entropy.request(peer, now_ms)
        self._next_transaction()
        self._anti_entropy.request_remaining(now_ms)

    # -- connections --------------------------------------------------------------------------------------------------

    def _on_members_changed(self, now_ms: int) -> None:
        """Update all components at startup and after a membership change."""
        self.mesh.update_peers()
        self._heartbeats.on_members_changed(now_ms)
        self._anti_entropy.on_members_changed()
        self._retirement.on_members_changed(now_ms)
        self._state.clocks.retain({*(m.actor for m in self.replica.registry.by_name.values()), *self.replica.removals})
        for name in sorted(self.diverged - self.mesh.by_name.keys()):
            self._maintenance.clear_divergence(name)
        removed = self.health.prune(self.replica.registry)
        if removed:
            self._state.publish(health=removed)

    def _forget_peer(self, key: str) -> None:
        """Discard the peer's unfinished exchanges."""
        self.health.forget_peer(key)
        self._anti_entropy.forget(key)

    def _on_peer_up(self, key: str, now_ms: int) -> None:
        peer = self.peers.get(key)
        if peer is None:
            self._retirement.on_up(key, now_ms)
            return
        self.failure_detector.link_up(peer.name)
        self.mesh.on_up(peer, now_ms)
        if peer.hello is not None:
            self._anti_entropy.request(peer, now_ms)

    def _on_peer_down(self, key: str, now_ms: int) -> None:
        peer = self.peers.get(key)
        if peer is None or not peer.up:
            return
        self.mesh.on_down(peer)
        self._anti_entropy.on_down(peer)
        if not any(self.mesh.open_peers):
            self._author.require_proof()
        self.failure_detector.link_down(peer.name, now_ms)

    def _on_send_refused(self, event: SendRefused) -> None:
        """Record that a send was refused. One digest, sent when the socket has room again, makes the peer request all that it missed."""
        peer = self.peers.get(event.key)
        if peer is None:
            return
        self.counters["sends_refused"] += 1
        if isinstance(event.message, Hello):
            peer.owes_hello = True
        else:
            peer.owes_digest = True
            peer.ping_refused |= peer.up and isinstance(event.message, Ping)

    def _flush(self, peer: Peer, now_ms: int) -> None:
        if peer.owes_hello:
            peer.owes_hello = False
            self._state.send((peer.key,), self.mesh.hello(peer, now_ms))
        elif peer.owes_digest:
            peer.owes_digest = False
            at_once, peer.ping_refused = peer.ping_refused, False
            self._anti_entropy.request(peer, now_ms, immediately=at_once)

    # -- messages -----------------------------------------------------------------------------------------------------

    def _on_message(self, event: MessageReceived, now_ms: int) -> None:
        peer = self.peers.get(event.key)
        if peer is not None and now_ms - peer.expelled_ms < limit("expulsion_ms"):
            self.counters["messages_expelled"] += 1
            return
        try:
            message = codec.decode_message(event.header, event.body)
        except codec.UnknownClass:
            self.counters["messages_unknown"] += 1
            return
        except codec.BadMessage as error:
            if peer is not None:
                self.mesh.penalize(peer, "messages_oversized" if error.oversized else "messages_bad", str(error), now_ms)
            return
        if peer is None:
            peer = self.mesh.add_guest(event.key, now_ms)
        if peer is None and self._retirement.expects_reply(event.key):
            self._retirement.on_reply(event.key, message, now_ms)
            return
        if peer is None:
            self.counters["messages_from_strangers"] += 1
            self._retirement.on_key_refused(event.key, now_ms)
            return
        session = codec.session_of(event.header)
        if isinstance(message, Hello):
            self._on_hello(peer, message, session, now_ms)
            return
        if not self.mesh.accept_session(peer, session, False, now_ms):
            return
        if peer.hello is None:
            self.counters["messages_before_hello"] += 1
            self.mesh.resend_hello(peer, now_ms)
            return
        peer.received_ms = now_ms
        self.counters["messages_received"] += 1
        self._heartbeats.record_alive(peer.name, now_ms, direct=True)
        self._handlers[type(message)](peer, message, now_ms)

    def _on_hello(self, peer: Peer, hello: Hello, session: bytes, now_ms: int) -> None:
        wrong_identity = hello.cluster != self.replica.cluster_id or hello.name != peer.registered_name
        if wrong_identity or not hello.boot_nonce.startswith(session):
            self.mesh.penalize(peer, "hellos_refused", f"a hello as {hello.name!r} of cluster {hello.cluster!r}", now_ms)
            return
        if not self.mesh.accept_session(peer, session, True, now_ms):
            return
        is_new_session = self.mesh.on_hello(peer, hello, now_ms)
        if is_new_session is None:
            return
        peer.received_ms = now_ms
        self._commits.early.on_hello(peer)
        self.mesh.record_accepted_session(peer, hello.hears, now_ms)
        self._heartbeats.record_alive(peer.name, now_ms, direct=True)
        if is_new_session:
            self._anti_entropy.request_initial(peer, now_ms)

    def _on_delta(self, peer: Peer, delta: Delta, now_ms: int) -> None:
        peer_clock = self._state.clocks.clock_of(peer.actor)
        if delta.edits and delta.push and peer_clock is not None and self.replica.needs_snapshot(peer_clock):
            # The peer was restored and may not know it yet. Its edits predate the stable clock, and it will resend them as late edits.
            self.counters["edits_from_behind"] += len(delta.edits)
        elif delta.edits:
            was_throttled = peer.registered_name in self._quotas.throttled
            offered = self._holdback.offer(delta.edits, partial(self._quotas.try_charge, self.replica, peer.registered_name, now_ms))
            if not was_throttled and peer.registered_name in self._quotas.throttled:
                self._state.alarm(
                    SLOWED, f"{peer.name} writes more than its share: its edits wait", hint_for(SLOWED, NODE=peer.registered_name)
                )
            self._state.has_duplicate_dot |= any(signed.edit.owner == self.identity.actor for signed in offered.conflicting)
            if offered.bad and not self.damaged:
                self.mesh.penalize(peer, "messages_bad", f"{offered.bad} damaged or forged edits", now_ms)
            if delta.push and not self.mesh.view.full_mesh:
                self._anti_entropy.lazy_push.record_echo(peer.key, delta.edits)
                if offered.accepted:
                    self._anti_entropy.forward(offered.accepted, self.mesh.eager_keys(exclude=peer.key), now_ms)
            if delta.ahead:
                peer.has_more_edits = True
                self._anti_entropy.record_clock(peer, delta.ahead)
            self._next_transaction()
            if not self._holdback.in_flight and (delta.ahead or self._holdback.verified_dots):
                self._anti_entropy.request_throttled(peer, now_ms)
            if not delta.push and self._retirement.accept_notice(delta.edits):
                if self.replacement is not None:
                    self._state.alarm(KEY_REPLACED, f"{peer.name} has shown that this node's keys were replaced: it is read-only")
                else:
                    self._state.alarm(RETIRED, f"{peer.name} tells that this node was retired from the cluster: it is read-only")
                self._on_keys_changed({MEMBER_PREFIX + self.identity.name}, now_ms)
            if not delta.push and self._retirement.accept_key_rotation(peer, delta.edits):
                self._on_members_changed(now_ms)
                return
        self._health_push.on_delta(peer, delta, self._backlog_age_ms if now_ms < self._backlog_until else 0, now_ms)

    def _on_early(self, peer: Peer, early: Early, now_ms: int) -> None:
        can_accept = self._was_caught_up and self.replica.was_admitted(peer.actor) and not self._maintenance.busy and not self.damaged
        if can_accept and self._commits.early.accept(
            peer, early, partial(self._quotas.try_charge, self.replica, peer.registered_name, now_ms), now_ms
        ):
            self._state.effects.append(Commit(self._holdback.in_flight))
        else:
            self.counters["edits_declined"] += 1
            self._state.send((peer.key,), Declined(early.edit[-SIGNATURE_BYTES:]))

    def _on_pong(self, peer: Peer, pong: Pong, now_ms: int) -> None:
        self._heartbeats.on_pong(peer, pong, now_ms)
        self._anti_entropy.on_pong(peer, pong.nonce, now_ms)

    def _on_digest(self, peer: Peer, digest: Digest, now_ms: int) -> None:
        """Process a digest immediately. The reply is rate-limited, and only the peer's latest digest is answered."""
        self._anti_entropy.record_digest(peer, digest)
        clock = digest.clock if digest.full else {}
        if digest.full or digest.clock_hash == self._state.clocks.hash:
            if self._author.update_vouching(peer.key, digest.hears, clock, now_ms):
                self._author.mark_restored(f"{peer.name} has edits of this node that are not here")
            elif not dominates(self._state.clocks.own, digest.yours):
                self._author.mark_restored(f"{peer.name} knows that this node once had edits that are not here")
        else:
            self.mesh.record_accepted_session(peer, digest.hears, now_ms)
        if self._health_push.advance_epoch_if_behind(digest, now_ms):
            self._author.mark_restored(f"{peer.name} has heard this node further on than it is")
        if digest.full and self._maintenance.fetch_if_behind(peer, now_ms) and self.member is not None:
            # The stable clock never passes a clock that a member has reported, so this node must have lost edits.
            self._author.mark_restored(f"{peer.name} keeps no edits from so far back")
        self._anti_entropy.queue_digest(peer, digest)
        self._answer_digest(peer, now_ms)

    def _answer_digest(self, peer: Peer, now_ms: int) -> None:
        digest = self._anti_entropy.unanswered[peer.key]
        if digest.behind:
            self._maintenance.clear_divergence(peer.name)  # the peer knows that its own state is unreliable
        if (
            self._anti_entropy.answer(peer, now_ms)
            and not digest.behind
            and not self.config_behind
            and not self.damaged
            and not peer.contested
        ):
            self._maintenance.compare(peer, digest.state_hash, now_ms)
            self._publish_rebuilt_keys(now_ms)

    def _publish_rebuilt_keys(self, now_ms: int) -> None:
        keys, self._maintenance.changed_keys = self._maintenance.changed_keys, set()
        if keys:
            self._on_keys_changed(keys, now_ms)

    # -- time ---------------------------------------------------------------------------------------------------------

    def _tick(self, now_ms: int) -> None:
        if now_ms - self._ticked_ms > REVOUCH_AFTER_PAUSE_MS:
            for peer in self.peers.values():
                peer.vouched = False
            self._author.require_proof()
        self._ticked_ms = now_ms
        cloned = self.mesh.cloned
        if cloned and not self._was_cloned:
            self._state.alarm(CLONED, "another process runs with this node's keys, and the others listen to that one: this one is passive")
        self._was_cloned = cloned
        accusers = self.mesh.clone_reporters
        if accusers and not self._was_accused:
            self._state.alarm(CLONE, f"{accusers[0]} says that it listens to another process with this node's keys, not to this one")
        self._was_accused = bool(accusers)
        self._health_push.tick(now_ms)
        observed = self._snapshot_within_ms is None or now_ms - self._health_push.observed_ms <= self._snapshot_within_ms
        self._heartbeats.tick(
            now_ms, beats=observed and self._health_push.may_send
        )  # before the pull, so that its digest has the new heartbeat
        if now_ms >= self._pull_due:
            self._pull_due = now_ms + int(self._pull_ms * self._state.random.uniform(0.9, 1.1))
            chosen = self._pull_order.next(peer.key for peer in self.mesh.open_peers)
            if chosen is not None:
                self._pulls += 1
                self._anti_entropy.pull(self.peers[chosen], now_ms, immediately=self._pulls % FORCED_PULL_EVERY == 0)
            if self._holdback.waiting and not self._holdback.in_flight:
                self._next_transaction()
        self._anti_entropy.request_remaining(now_ms)
        self._anti_entropy.tick(now_ms)
        for key in list(self._anti_entropy.unanswered):
            self._answer_digest(self.peers[key], now_ms)
        if now_ms >= self._purge_due:
            self._purge_due = now_ms + PURGE_INTERVAL_MS
            self._holdback.purge()
        self._maintenance.tick(now_ms)
        self.mesh.tick(now_ms)
        self._retirement.tick(now_ms)
        self._address_changes.tick(now_ms)
        for peer in self.peers.values():
            if peer.up and (peer.owes_hello or peer.owes_digest):
                self._flush(peer, now_ms)
