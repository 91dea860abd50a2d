"""The gossip protocol engine, a state machine that turns events (messages, ticks) into effects (requests to send or to store).

The engine does no I/O and has no clock or random source of its own.

Every node holds the whole configuration (a `Replica`) and the health of every node (`HealthStreams`). Local changes are pushed
immediately. Anti-entropy repairs whatever a push missed: once a second, this node sends a digest to one peer, which replies with
the missing data.

The components share one `EngineState`. `Dispatcher` checks incoming messages, `Replication` exchanges and commits data, `Mesh`
manages connections and sessions, and `Heartbeats` detects failures. `Engine` wires them together, routes events to them and
answers the agent's queries.

All times are integer milliseconds of one clock that keeps running during suspend.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

from gossip import events
from gossip.causal_stability import MemberClocks, Stability
from gossip.dispatch import Dispatcher
from gossip.events import EngineEffect, EngineEvent, RandomSource
from gossip.health_streams import HealthStreams
from gossip.peers.address_changes import AddressChanges
from gossip.peers.connections import Mesh
from gossip.peers.failure_detector import PROCESS_PAUSE_MS, FailureDetector
from gossip.peers.heartbeats import FORWARD_INTERVAL_MS, Heartbeats
from gossip.peers.peer import Peer
from gossip.peers.retirement_notice import RetirementNotices, SplitSide
from gossip.replication import Replication
from gossip.state import EngineIdentity, EngineState
from gossip.sync.actor_choice import Continuity
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from store.codes.cluster import CLONE
from store.codes.node_lifecycle import CLONED
from store.health.matrix import Freshness
from store.health.streams import HealthStream, OwnStream
from store.limits import limit
from store.replica.auth.members import Member
from store.replica.clocks import Dot, Vector
from store.replica.edits import SignedEdit
from store.replica.replica import Replica

TICK_MS = 500
FAST_TICK_MS = 100
"""Tick interval while a short deadline is pending, such as a delayed push or the verdict on a lost peer."""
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
        random: RandomSource,
        now_ms: int,
        *,
        pull_ms: int = 1_000,
        snapshot_within_ms: int | None = None,
        compact_after_edits: int = limit("collect_edits"),
    ) -> None:
        """Create an engine. Call `start` before passing it events.

        If local health is not observed for `snapshot_within_ms`, heartbeats stop, so that peers do not trust the node's last
        report. With that limit, the node also reports nothing before its first observation. `compact_after_edits` is the number of
        new edits that makes a compaction worthwhile.
        """
        counters: Counter[str] = Counter()
        own = OwnStream(identity.name, identity.actor, identity.epoch, identity.sign, now_ms)
        health = HealthStreams(own, streams, identity.verify, counters)
        health.awaits_first_report = snapshot_within_ms is not None
        self._state = EngineState(identity, replica, MemberClocks(replica.registers.clock), health, counters, random)
        self.mesh = Mesh(self._state, self._forget_peer, now_ms)
        self._heartbeats = Heartbeats(self._state, self.mesh, now_ms)
        self._retirement = RetirementNotices(self._state, self.mesh)
        self._address_changes = AddressChanges(self._state, self.mesh)
        self._replication = replication = Replication(
            self._state, self.mesh, self._heartbeats, self._retirement, self._on_members_changed, now_ms,
            pull_ms=pull_ms, compact_after_edits=compact_after_edits,
        )  # fmt: skip
        self._dispatcher = Dispatcher(self._state, self.mesh, self._heartbeats, self._retirement, replication)
        self._dispatcher.handlers |= replication.handlers | self._heartbeats.handlers | self._address_changes.handlers
        self._ticked_ms = self._event_ms = now_ms
        self._snapshot_within_ms = snapshot_within_ms
        self._was_cloned = self._was_accused = False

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
        """Whether this node has met a peer since it started and has committed every edit that it knows of."""
        return self._replication.caught_up

    @property
    def continuity(self) -> Continuity:
        """Whether this process is proven to continue where the node's previous process stopped."""
        return self._replication.continuity

    @property
    def outcome_unknown(self) -> bool:
        """Whether a local edit that failed to commit may be in effect on other nodes and has not been fetched back."""
        return self._replication.commits.outcome_unknown and not self.caught_up

    @property
    def diverged(self) -> set[str]:
        """The names of the peers that have the same edits but a different state."""
        return self._replication.divergence.diverged

    @property
    def in_doubt(self) -> bool:
        """Whether the state has diverged from a peer's, and this node's may be the wrong one."""
        return self._replication.divergence.in_doubt

    @property
    def frozen(self) -> frozenset[str]:
        """The keys whose divergence from a peer cannot be repaired. Nothing is applied to the host while there are any."""
        return self._replication.divergence.frozen

    @property
    def damaged(self) -> frozenset[Dot]:
        """The stored edits that do not match their signatures and have not been fetched again yet."""
        return self._state.damaged

    @property
    def held_back(self) -> list[SignedEdit]:
        """The edits that were received but are not committed yet, in causal order."""
        return [*self._replication.holdback.in_flight, *self._replication.holdback.edits]

    @property
    def split_sides(self) -> Mapping[str, SplitSide]:
        """The retired admins that are still running and have retired this node in turn (a split cluster)."""
        return self._retirement.sides

    @property
    def reached_at_new_address(self) -> bool:
        """Whether a peer has reached this node at the new address that a `Located` event announced."""
        return self._address_changes.own_address_confirmed

    @property
    def config_behind(self) -> bool:
        """Whether the log contains edit kinds that this version does not know, so that it cannot determine the configuration."""
        return self._replication.config_behind

    @property
    def snapshot_source(self) -> str | None:
        """The name of the peer that a snapshot is being fetched from."""
        return self._replication.snapshots.source

    @property
    def snapshot_progress(self) -> tuple[int, int]:
        """The received and total size of the snapshot being fetched, in bytes."""
        return self._replication.snapshots.client.progress

    def stability(self) -> Stability:
        """Return the stable clock and the members that lag behind this node."""
        return self._replication.compactor.stability()

    def clock_of(self, name: str) -> Vector | None:
        """Return the member's latest known vector clock."""
        if name == self.identity.name:
            return self._state.clocks.own
        member = self.replica.registry.by_name.get(name)
        return None if member is None else self._state.clocks.clock_of(member.actor)

    def refusal(self, *edits: events.LocalEdit) -> tuple[str, str] | None:
        """Return the error code and message that would reject one of these consecutive edits, or None. Has no side effects.

        This shares the code path of a `LocalEdit` event up to the last step, so both give the same result.
        """
        return self._replication.commits.refusal(edits, self.continuity)

    def available_bytes(self, edit: events.LocalEdit) -> int:
        """Return a slightly low estimate of how many bytes of changes can be added to this empty edit."""
        return self._replication.commits.available_bytes(edit, self.continuity)

    def connected(self, name: str) -> bool:
        """Return whether there is a direct connection to the member in both directions."""
        peer = self.mesh.by_name.get(name)
        return peer is not None and peer.open

    def freshness(self, name: str, now_ms: int) -> Freshness:
        """Return the current freshness of a node's health."""
        return self._heartbeats.freshness(name, now_ms)

    def published_freshness(self, name: str) -> Freshness | None:
        """Return the freshness that was last published in `Publish.freshness`, or None if there is none."""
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
        health_push, anti_entropy = self._replication.health_push, self._replication.anti_entropy
        if (health_push.push_pending and health_push.may_send) or anti_entropy.needs_fast_tick or self._heartbeats.needs_fast_tick:
            return FAST_TICK_MS
        return FORWARD_INTERVAL_MS if self._heartbeats.forwarding else TICK_MS

    # -- events -------------------------------------------------------------------------------------------------------

    def start(self, now_ms: int) -> list[EngineEffect]:
        """Return the initial effects, which connect to all known members."""
        self._on_members_changed(now_ms)
        return self._drain()

    def handle(self, event: EngineEvent, now_ms: int) -> list[EngineEffect]:  # noqa: C901 (a flat dispatch on the kind of event)
        """Process one event and return the effects to perform, in order."""
        if now_ms - self._event_ms > PROCESS_PAUSE_MS:
            # The process was paused. Any message may have been queued during the pause, so all are treated as old.
            self._replication.backlog_age_ms, self._replication.backlog_until = now_ms - self._event_ms, now_ms + BACKLOG_MS
        self._event_ms = now_ms
        match event:
            case MessageReceived():
                self._dispatcher.on_message(event, now_ms)
            case events.Committed():
                self._replication.on_committed(event, now_ms)
            case events.Tick():
                self._tick(now_ms)
            case events.LocalEdit():
                self._replication.on_local_edit(event, now_ms)
            case events.LocalSnapshot():
                self._replication.health_push.on_snapshot(event, now_ms)
            case PeerUp():
                self._dispatcher.on_peer_up(event.key, now_ms)
            case PeerDown():
                self._dispatcher.on_peer_down(event.key, now_ms)
            case Knocked():
                self._retirement.on_key_refused(event.key, now_ms)
            case events.Located():
                self._address_changes.set_address(event.name, event.endpoint, now_ms)
            case events.SendRefused():
                self._dispatcher.on_send_refused(event)
            case events.CommitFailed():
                self._replication.on_commit_failed(event)
            case events.Rebased() if self._replication.checkpoints.busy:  # a replay from a later image compacts at different times
                self._replication.on_checkpoint_installed(now_ms)
            case events.RebaseFailed():
                self._replication.on_checkpoint_failed(event)
            case events.EpochSet():
                self._state.identity = replace(self.identity, epoch=event.epoch)
                self._replication.health_push.start_epoch(event.epoch, now_ms)
        self._replication.after_event(now_ms)
        return self._drain()

    def _drain(self) -> list[EngineEffect]:
        effects, self._state.effects = self._state.effects, []
        return effects

    def _on_members_changed(self, now_ms: int) -> None:
        """Update all components at startup and after a membership change."""
        self.mesh.update_peers()
        self._heartbeats.on_members_changed(now_ms)
        self._replication.anti_entropy.on_members_changed()
        self._retirement.on_members_changed(now_ms)
        self._state.clocks.retain({*(m.actor for m in self.replica.registry.by_name.values()), *self.replica.removals})
        for name in sorted(self.diverged - self.mesh.by_name.keys()):
            self._replication.divergence.clear_divergence(name)
        removed = self.health.prune(self.replica.registry)
        if removed:
            self._state.publish(health=removed)

    def _forget_peer(self, key: str) -> None:
        """Discard the peer's unfinished exchanges."""
        self.health.forget_peer(key)
        self._replication.anti_entropy.forget(key)

    def _tick(self, now_ms: int) -> None:
        if now_ms - self._ticked_ms > REVOUCH_AFTER_PAUSE_MS:
            for peer in self.peers.values():
                peer.vouched = False
            self._replication.author.require_proof()
        self._ticked_ms = now_ms
        cloned = self.mesh.cloned
        if cloned and not self._was_cloned:
            self._state.alarm(
                CLONED, "this agent is passive because the other nodes are connected to another process with this node's keys"
            )
        self._was_cloned = cloned
        accusers = self.mesh.clone_reporters
        if accusers and not self._was_accused:
            self._state.alarm(CLONE, f"{accusers[0]} ignores this agent because it is connected to another process with this node's keys")
        self._was_accused = bool(accusers)
        health_push = self._replication.health_push
        health_push.tick(now_ms)
        observed = self._snapshot_within_ms is None or now_ms - health_push.observed_ms <= self._snapshot_within_ms
        self._heartbeats.tick(now_ms, beats=observed and health_push.may_send)  # before the pull, so that its digest has the new heartbeat
        self._replication.tick(now_ms)
        self.mesh.tick(now_ms)
        self._retirement.tick(now_ms)
        self._address_changes.tick(now_ms)
        self._dispatcher.resend_refused(now_ms)
