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

from gossip.causal_stability import Clocks, Stability
from gossip.events import (
    Commit,
    CommitFailed,
    Committed,
    Effect,
    EpochSet,
    Event,
    LocalEdit,
    LocalSnapshot,
    Located,
    Rebased,
    RebaseFailed,
    SendRefused,
    Tick,
)
from gossip.health_streams import Exchange
from gossip.peers.address_changes import Moves
from gossip.peers.connections import Mesh
from gossip.peers.failure_detector import PAUSE_MS, Liveness
from gossip.peers.heartbeats import SPREAD_MS, Vitals
from gossip.peers.peer import Handlers, Peer, Rotation
from gossip.peers.retirement_notice import Farewell, Side
from gossip.repair.maintenance import Upkeep
from gossip.state import Identity, State
from gossip.sync.actor_choice import Authoring, Continuity
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.commits import Commits
from gossip.sync.health_push import Pulse
from gossip.sync.holdback_queue import Intake
from gossip.sync.quotas import Allowances
from gossip.wire import codec
from gossip.wire.ed25519 import SIGNATURE_BYTES
from gossip.wire.messages import Declined, Delta, Digest, Early, Hello, Ping, Pong
from gossip.wire.transport import Knocked, MessageReceived, PeerDown, PeerUp
from store.codes.cluster import CLONE, CONFIG_BEHIND, RETIRED
from store.codes.files import CLONED
from store.codes.revocation import KEY_REPLACED, SLOWED
from store.codes.table import advice
from store.health.matrix import Reporter
from store.health.streams import HealthStream, OwnStream
from store.limits import limit
from store.replica.auth.members import MEMBER_PREFIX, Member
from store.replica.clocks import Dot, Vector, dominates
from store.replica.edits import SignedEdit
from store.replica.replica import Replica

if TYPE_CHECKING:
    from random import Random

TICK_MS = 500
HURRIED_TICK_MS = 100
"""Tick interval while a short deadline is pending, such as a delayed push or the verdict on a lost peer."""
PURGE_MS = 30_000
"""Interval for dropping held-back edits whose dependencies never arrive. Such an edit would keep this node from ever being caught up."""
SURE_PULLS = 60
"""Every n-th pull bypasses the pull barrier, so that a peer which always wins the barrier but sends nothing cannot starve this node."""
BACKLOG_MS = 1_000
"""How long after a process pause incoming messages are assumed to have been queued during the pause."""
PAUSED_MS = 5_000
"""After a process pause of this length, all peers must vouch for this process again, because another may have taken its place."""


class Engine:
    """One node's protocol state machine."""

    def __init__(
        self,
        identity: Identity,
        replica: Replica,
        streams: Mapping[str, HealthStream],
        random: "Random",
        now_ms: int,
        *,
        pull_ms: int = 1_000,
        snapshot_within_ms: int | None = None,
        collect_edits: int = limit("collect_edits"),
    ) -> None:
        """Create an engine. Call `start` before passing it events.

        If local health is not observed for `snapshot_within_ms`, heartbeats stop, so that peers do not trust the node's last
        report. `compact_after_edits` is the number of new edits that makes a compaction worthwhile.
        """
        counters: Counter[str] = Counter()
        own = OwnStream(identity.name, identity.actor, identity.epoch, identity.sign, now_ms)
        exchange = Exchange(own, streams, identity.verify, counters)
        self._state = State(identity, replica, Clocks(replica.fold.clock), exchange, counters, random)
        self.mesh = Mesh(self._state, self._forget, now_ms)
        self._vitals = Vitals(self._state, self.mesh, now_ms)
        self._intake = Intake(replica, counters)
        self._pull = AntiEntropy(self._state, self.mesh, self._intake)
        self._authoring = Authoring(self._state, self.mesh, self._intake)
        self._commits = Commits(self._state, self.mesh, self._intake, self._pull, self._authoring)
        self._pulse = Pulse(self._state, self.mesh, self._pull, self._vitals, lambda: self.mesh.cloned, now_ms)
        self._upkeep = Upkeep(self._state, self.mesh, self._intake, self._pull, self._authoring, now_ms, collect_edits=collect_edits)
        self._farewell = Farewell(self._state, self.mesh)
        self._moves = Moves(self._state, self.mesh)
        self._allowances = Allowances()
        self._handlers: Handlers = {
            Digest: self._digest,
            Delta: self._delta,
            Early: self._early,
            Pong: self._pong,
            **self._commits.early.handlers,
            **self._vitals.handlers,
            **self._upkeep.handlers,
            **self._moves.handlers,
        }
        self._rotation = Rotation(random)
        self._settled = False
        self._purge_due = now_ms + PURGE_MS
        self._pull_ms = pull_ms
        self._pull_due = now_ms + random.randrange(pull_ms)
        self._pulls = 0
        self._ticked_ms = now_ms
        self._event_ms = now_ms
        self._waited_ms, self._waited_until = 0, now_ms
        """The length of the last process pause, and the time until which incoming messages are aged by that much."""
        self._snapshot_within_ms = snapshot_within_ms
        self._was_cloned = False
        self._was_behind = False
        self._was_accused = False

    # -- queries ------------------------------------------------------------------------------------------------------

    @property
    def identity(self) -> Identity:
        return self._state.identity

    @property
    def replica(self) -> Replica:
        return self._state.replica

    @property
    def exchange(self) -> Exchange:
        return self._state.exchange

    @property
    def counters(self) -> Counter[str]:
        return self._state.counters

    @property
    def liveness(self) -> Liveness:
        return self._vitals.liveness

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
        return self._farewell.replacement

    def replaced_knock_ms(self, name: str) -> int | None:
        """Return when a host last tried to connect with keys that this member has replaced."""
        return self._farewell.replaced_knock_ms.get(name)

    @property
    def caught_up(self) -> bool:
        """Whether this node has met a peer since it started and has committed every edit that it knows of.

        Only a peer's claims about itself count, and only while it is a member. A member that claims more edits than it has keeps
        others from catching up. A restored node must have met all peers, because it may once have had more edits than any one of
        them.
        """
        pull = self._pull
        if not pull.met or pull.lacking or pull.silent or self._intake.lacks:
            return False
        return not self._authoring.restored or self.mesh.all_met

    @property
    def continuity(self) -> Continuity:
        """Whether this process is proven to continue where the node's previous process stopped."""
        return self._authoring.continuity(caught_up=self.caught_up)

    @property
    def outcome_unknown(self) -> bool:
        """Whether a local edit that failed to commit may be in effect on other nodes and has not been fetched back."""
        return self._commits.outcome_unknown and not self.caught_up

    @property
    def diverged(self) -> set[str]:
        """The names of the peers that have the same edits but a different state."""
        return self._upkeep.diverged

    @property
    def in_doubt(self) -> bool:
        """Whether the state has diverged from a peer's, and this node's may be the wrong one."""
        return self._upkeep.in_doubt

    @property
    def frozen(self) -> frozenset[str]:
        """The keys whose divergence from a peer cannot be repaired. Nothing is applied to the host while there are any."""
        return self._upkeep.frozen

    @property
    def damaged(self) -> frozenset[Dot]:
        """The stored edits that do not match their signatures and have not been fetched again yet."""
        return self._state.damaged

    @property
    def held_back(self) -> list[SignedEdit]:
        """The edits that were received but are not committed yet, in causal order."""
        return [*self._intake.in_flight, *self._intake.edits]

    @property
    def other_sides(self) -> Mapping[str, Side]:
        """The retired admins that are still running and have retired this node in turn (a split cluster)."""
        return self._farewell.sides

    @property
    def reached_anew(self) -> bool:
        """Whether a peer has reached this node at the new address that a `Located` event announced."""
        return self._moves.reached

    @property
    def config_behind(self) -> bool:
        """Whether the log contains edit kinds that this version does not know, so that it cannot determine the configuration."""
        return self.replica.unknown_kinds > 0

    @property
    def catching_up(self) -> str | None:
        """The name of the peer that a snapshot is being fetched from."""
        return self._upkeep.source

    @property
    def catch_up_bytes(self) -> tuple[int, int]:
        """The received and total size of the snapshot being fetched, in bytes."""
        return self._upkeep.progress

    def stability(self) -> Stability:
        """Return the stable clock and the members that lag behind this node."""
        return self._upkeep.stability()

    def clock_of(self, name: str) -> Vector | None:
        """Return the member's latest known vector clock."""
        if name == self.identity.name:
            return self._state.clocks.own
        member = self.replica.registry.by_name.get(name)
        return None if member is None else self._state.clocks.of(member.actor)

    def refusal(self, *edits: LocalEdit) -> tuple[str, str] | None:
        """Return the error code and message that would reject one of these consecutive edits, or None. Has no side effects.

        This shares the code path of a `LocalEdit` event up to the last step, so both give the same result.
        """
        return self._commits.refusal(edits, self.continuity)

    def room(self, edit: LocalEdit) -> int:
        """Return a slightly low estimate of how many bytes of changes can be added to this empty edit."""
        return self._commits.room(edit, self.continuity)

    def connected(self, name: str) -> bool:
        """Return whether there is a direct connection to the member in both directions."""
        peer = self.mesh.by_name.get(name)
        return peer is not None and peer.open

    def reporter(self, name: str, now_ms: int) -> Reporter:
        """Return the current freshness of a node's health."""
        return self._vitals.reporter(name, now_ms)

    def published_reporter(self, name: str) -> Reporter | None:
        """Return the freshness that was last published in `Publish.standing`, or None if there is none."""
        return self._vitals.published(name)

    def allowed(self, key: str) -> bool:
        """Return whether the holder of this public key may connect and send. Called for every handshake and every message."""
        return self.mesh.allowed(key) or self._farewell.listens(key)

    def concerns(self, key: str) -> bool:
        """Return whether a refusal of this key should be reported as a `Knocked` event, which triggers a retirement notice."""
        return self._farewell.concerns(key)

    @property
    def tick_ms(self) -> int:
        """The requested delay until the next `Tick`."""
        if (self._pulse.waits and self._pulse.speaks) or self._pull.hurried or self._vitals.hurried:
            return HURRIED_TICK_MS
        return SPREAD_MS if self._vitals.spreading else TICK_MS

    # -- events -------------------------------------------------------------------------------------------------------

    def start(self, now_ms: int) -> list[Effect]:
        """Return the initial effects, which connect to all known members."""
        self._follow_members(now_ms)
        return self._drain()

    def handle(self, event: Event, now_ms: int) -> list[Effect]:
        """Process one event and return the effects to perform, in order."""
        if now_ms - self._event_ms > PAUSE_MS:
            # The process was paused. There is no way to know which messages were queued meanwhile, so all are treated as old.
            self._waited_ms, self._waited_until = now_ms - self._event_ms, now_ms + BACKLOG_MS
        self._event_ms = now_ms
        match event:
            case MessageReceived():
                self._received(event, now_ms)
            case Committed():
                self._changed(self._commits.done(event.batch, now_ms), now_ms)
                self._next_transaction()
                self._pull.ask_on(now_ms)
            case Tick():
                self._tick(now_ms)
            case LocalEdit():
                if self._commits.write(event, continuity := self.continuity) and not event.more:
                    self._next_transaction()
                    self._commits.hurry(event, continuity, now_ms)
            case LocalSnapshot():
                self._pulse.snapshot(event, now_ms)
            case PeerUp():
                self._peer_up(event.key, now_ms)
            case PeerDown():
                self._peer_down(event.key, now_ms)
            case Knocked():
                self._farewell.knocked(event.key, now_ms)
            case Located():
                self._moves.locate(event.name, event.endpoint, now_ms)
            case SendRefused():
                self._refused(event)
            case CommitFailed():
                self._commits.failed(event)
                self._upkeep.advance()
            case Rebased() if self._upkeep.busy:  # a replay from an image of a running engine compacts at different times
                self._rebased(now_ms)
            case RebaseFailed():
                self._upkeep.failed()
                self._commits.disk_fails(event.why)
                self._next_transaction()
            case EpochSet():
                self._state.identity = replace(self.identity, epoch=event.epoch)
                self._pulse.begin(event.epoch, now_ms)
        if not self.mesh.anchored and self._pull.anchored:
            self.mesh.anchored = True
            self._follow_members(now_ms)
        if self.caught_up is not self._settled:
            self._settled = not self._settled
            if self._settled:
                self._commits.outcome_unknown = False
                self._state.publish_settled()
        return self._drain()

    def _drain(self) -> list[Effect]:
        effects, self._state.effects = self._state.effects, []
        return effects

    # -- edits --------------------------------------------------------------------------------------------------------

    def _next_transaction(self) -> None:
        """Start the next transaction. Only one runs at a time, and edits take precedence over log maintenance."""
        if not self._upkeep.busy and not self._commits.begin():
            self._upkeep.advance()

    def _changed(self, keys: set[str], now_ms: int) -> None:
        if any(key.startswith("member/") for key in keys):
            self._follow_members(now_ms)
        behind = self.config_behind
        if behind and not self._was_behind:
            self._state.alarm(
                CONFIG_BEHIND, "a newer version wrote edits that this one does not know: nothing is applied here until it is upgraded"
            )
        self._was_behind = behind
        self._state.publish(keys=keys)

    def _rebased(self, now_ms: int) -> None:
        """Switch to the new checkpoint, and push the late edits that became durable with it."""
        self._upkeep.rebased()
        self._commits.disk_works()
        keys, self._upkeep.replaced = self._upkeep.replaced, set()
        late, self._upkeep.late = self._upkeep.late, []
        if keys:
            self._pull.committed()
            self._upkeep.tick(now_ms)
            self._pull.push((signed.raw for signed in late), self.mesh.eager_keys())
            self._changed(keys, now_ms)
            for peer in self.mesh.open:
                self._pull.ask(peer, now_ms)
        self._next_transaction()
        self._pull.ask_on(now_ms)

    # -- connections --------------------------------------------------------------------------------------------------

    def _follow_members(self, now_ms: int) -> None:
        """Update all components at startup and after a membership change."""
        self.mesh.follow()
        self._vitals.follow(now_ms)
        self._pull.follow()
        self._farewell.follow(now_ms)
        self._state.clocks.keep({*(m.actor for m in self.replica.registry.by_name.values()), *self.replica.endings})
        for name in sorted(self.diverged - self.mesh.by_name.keys()):
            self._upkeep.agree(name)
        removed = self.exchange.prune(self.replica.registry)
        if removed:
            self._state.publish(health=removed)

    def _forget(self, key: str) -> None:
        """Discard the peer's unfinished exchanges."""
        self.exchange.forget_peer(key)
        self._pull.forget(key)

    def _peer_up(self, key: str, now_ms: int) -> None:
        peer = self.peers.get(key)
        if peer is None:
            self._farewell.up(key, now_ms)
            return
        self.liveness.link_up(peer.name)
        self.mesh.up(peer, now_ms)
        if peer.hello is not None:
            self._pull.ask(peer, now_ms)

    def _peer_down(self, key: str, now_ms: int) -> None:
        peer = self.peers.get(key)
        if peer is None or not peer.up:
            return
        self.mesh.down(peer)
        self._pull.closed(peer)
        if not any(self.mesh.open):
            self._authoring.doubt()
        self.liveness.link_down(peer.name, now_ms)

    def _refused(self, event: SendRefused) -> None:
        """Record that a send was refused. One digest, sent when the socket has room again, makes the peer request all that it missed."""
        peer = self.peers.get(event.key)
        if peer is None:
            return
        self.counters["sends_refused"] += 1
        if isinstance(event.message, Hello):
            peer.owes_hello = True
        else:
            peer.owes_digest = True
            peer.unasked |= peer.up and isinstance(event.message, Ping)

    def _flush(self, peer: Peer, now_ms: int) -> None:
        if peer.owes_hello:
            peer.owes_hello = False
            self._state.send((peer.key,), self.mesh.hello(peer, now_ms))
        elif peer.owes_digest:
            peer.owes_digest = False
            at_once, peer.unasked = peer.unasked, False
            self._pull.ask(peer, now_ms, at_once=at_once)

    # -- messages -----------------------------------------------------------------------------------------------------

    def _received(self, event: MessageReceived, now_ms: int) -> None:
        peer = self.peers.get(event.key)
        if peer is not None and now_ms - peer.expelled_ms < limit("expulsion_ms"):
            self.counters["messages_expelled"] += 1
            return
        try:
            message = codec.decode(event.header, event.body)
        except codec.UnknownClass:
            self.counters["messages_unknown"] += 1
            return
        except codec.BadMessage as error:
            if peer is not None:
                self.mesh.misbehaved(peer, "messages_oversized" if error.oversized else "messages_bad", str(error), now_ms)
            return
        if peer is None:
            peer = self.mesh.host(event.key, now_ms)
        if peer is None and self._farewell.listens(event.key):
            self._farewell.answered(event.key, message, now_ms)
            return
        if peer is None:
            self.counters["messages_from_strangers"] += 1
            self._farewell.knocked(event.key, now_ms)
            return
        session = codec.session_of(event.header)
        if isinstance(message, Hello):
            self._hello_received(peer, message, session, now_ms)
            return
        if not self.mesh.listens(peer, session, False, now_ms):
            return
        if peer.hello is None:
            self.counters["messages_before_hello"] += 1
            self.mesh.remind(peer, now_ms)
            return
        peer.heard_ms = now_ms
        self.counters["messages_received"] += 1
        self._vitals.heard(peer.name, now_ms, direct=True)
        self._handlers[type(message)](peer, message, now_ms)

    def _hello_received(self, peer: Peer, hello: Hello, session: bytes, now_ms: int) -> None:
        wrong_identity = hello.cluster != self.replica.cluster_id or hello.name != peer.registered
        if wrong_identity or not hello.boot_nonce.startswith(session):
            self.mesh.misbehaved(peer, "hellos_refused", f"a hello as {hello.name!r} of cluster {hello.cluster!r}", now_ms)
            return
        if not self.mesh.listens(peer, session, True, now_ms):
            return
        is_new_session = self.mesh.greeted(peer, hello, now_ms)
        if is_new_session is None:
            return
        peer.heard_ms = now_ms
        self._commits.early.greeted(peer)
        self.mesh.heard_as(peer, hello.hears, now_ms)
        self._vitals.heard(peer.name, now_ms, direct=True)
        if is_new_session:
            self._pull.ask_first(peer, now_ms)

    def _delta(self, peer: Peer, delta: Delta, now_ms: int) -> None:
        peer_clock = self._state.clocks.of(peer.actor)
        if delta.edits and delta.push and peer_clock is not None and self.replica.behind(peer_clock):
            # The peer was restored and may not know it yet. Its edits predate the stable clock, and it will resend them as late edits.
            self.counters["edits_from_behind"] += len(delta.edits)
        elif delta.edits:
            was_throttled = peer.registered in self._allowances.slowed
            offered = self._intake.offer(delta.edits, partial(self._allowances.lets, self.replica, peer.registered, now_ms))
            if not was_throttled and peer.registered in self._allowances.slowed:
                self._state.alarm(SLOWED, f"{peer.name} writes more than its share: its edits wait", advice(SLOWED, NODE=peer.registered))
            self._state.twinned |= any(signed.edit.owner == self.identity.actor for signed in offered.twins)
            if offered.bad and not self.damaged:
                self.mesh.misbehaved(peer, "messages_bad", f"{offered.bad} damaged or forged edits", now_ms)
            if delta.push and not self.mesh.view.full_mesh:
                self._pull.echoes.heard(peer.key, delta.edits)
                if offered.news:
                    self._pull.hand_on(offered.news, self.mesh.eager_keys(but=peer.key), now_ms)
            if delta.ahead:
                peer.behind = True
                self._pull.note_clock(peer, delta.ahead)
            self._next_transaction()
            if not self._intake.in_flight and (delta.ahead or self._intake.held):
                self._pull.ask_soon(peer, now_ms)
            if not delta.push and self._farewell.heard(delta.edits):
                if self.replacement is not None:
                    self._state.alarm(KEY_REPLACED, f"{peer.name} has shown that this node's keys were replaced: it is read-only")
                else:
                    self._state.alarm(RETIRED, f"{peer.name} tells that this node was retired from the cluster: it is read-only")
                self._changed({MEMBER_PREFIX + self.identity.name}, now_ms)
            if not delta.push and self._farewell.goes_on(peer, delta.edits):
                self._follow_members(now_ms)
                return
        self._pulse.take(peer, delta, self._waited_ms if now_ms < self._waited_until else 0, now_ms)

    def _early(self, peer: Peer, early: Early, now_ms: int) -> None:
        can_accept = self._settled and self.replica.knows(peer.actor) and not self._upkeep.busy and not self.damaged
        if can_accept and self._commits.early.take(
            peer, early, partial(self._allowances.lets, self.replica, peer.registered, now_ms), now_ms
        ):
            self._state.effects.append(Commit(self._intake.in_flight))
        else:
            self.counters["edits_declined"] += 1
            self._state.send((peer.key,), Declined(early.edit[-SIGNATURE_BYTES:]))

    def _pong(self, peer: Peer, pong: Pong, now_ms: int) -> None:
        self._vitals.pong(peer, pong, now_ms)
        self._pull.pong(peer, pong.nonce, now_ms)

    def _digest(self, peer: Peer, digest: Digest, now_ms: int) -> None:
        """Process a digest immediately. The reply is rate-limited, and only the peer's latest digest is answered."""
        self._pull.note_digest(peer, digest)
        clock = digest.clock if digest.full else {}
        if digest.full or digest.clock_hash == self._state.clocks.hash:
            if self._authoring.note(peer.key, digest.hears, clock, now_ms):
                self._authoring.was_restored(f"{peer.name} has edits of this node that are not here")
            elif not dominates(self._state.clocks.own, digest.yours):
                self._authoring.was_restored(f"{peer.name} knows that this node once had edits that are not here")
        else:
            self.mesh.heard_as(peer, digest.hears, now_ms)
        if self._pulse.follow_own(digest, now_ms):
            self._authoring.was_restored(f"{peer.name} has heard this node further on than it is")
        if digest.full and self._upkeep.check_floor(peer, now_ms) and self.member is not None:
            # The stable clock never passes a clock that a member has reported, so this node must have lost edits.
            self._authoring.was_restored(f"{peer.name} keeps no edits from so far back")
        self._pull.take(peer, digest)
        self._answer(peer, now_ms)

    def _answer(self, peer: Peer, now_ms: int) -> None:
        digest = self._pull.unanswered[peer.key]
        if digest.behind:
            self._upkeep.agree(peer.name)  # the peer knows that its own state is unreliable
        if self._pull.answer(peer, now_ms) and not digest.behind and not self.config_behind and not self.damaged and not peer.contested:
            self._upkeep.compare(peer, digest.state_hash, now_ms)
            self._take_refold(now_ms)

    def _take_refold(self, now_ms: int) -> None:
        keys, self._upkeep.replaced = self._upkeep.replaced, set()
        if keys:
            self._changed(keys, now_ms)

    # -- time ---------------------------------------------------------------------------------------------------------

    def _tick(self, now_ms: int) -> None:
        if now_ms - self._ticked_ms > PAUSED_MS:
            for peer in self.peers.values():
                peer.vouched = False
            self._authoring.doubt()
        self._ticked_ms = now_ms
        cloned = self.mesh.cloned
        if cloned and not self._was_cloned:
            self._state.alarm(CLONED, "another process runs with this node's keys, and the others listen to that one: this one is passive")
        self._was_cloned = cloned
        accusers = self.mesh.accusers
        if accusers and not self._was_accused:
            self._state.alarm(CLONE, f"{accusers[0]} says that it listens to another process with this node's keys, not to this one")
        self._was_accused = bool(accusers)
        self._pulse.tick(now_ms)
        observed = self._snapshot_within_ms is None or now_ms - self._pulse.observed_ms <= self._snapshot_within_ms
        self._vitals.tick(now_ms, beats=observed and self._pulse.speaks)  # before the pull, so that its digest has the new heartbeat
        if now_ms >= self._pull_due:
            self._pull_due = now_ms + int(self._pull_ms * self._state.random.uniform(0.9, 1.1))
            chosen = self._rotation.next(peer.key for peer in self.mesh.open)
            if chosen is not None:
                self._pulls += 1
                self._pull.pull(self.peers[chosen], now_ms, at_once=self._pulls % SURE_PULLS == 0)
            if self._intake.waiting and not self._intake.in_flight:
                self._next_transaction()
        self._pull.ask_on(now_ms)
        self._pull.tick(now_ms)
        for key in list(self._pull.unanswered):
            self._answer(self.peers[key], now_ms)
        if now_ms >= self._purge_due:
            self._purge_due = now_ms + PURGE_MS
            self._intake.purge()
        self._upkeep.tick(now_ms)
        self.mesh.tick(now_ms)
        self._farewell.tick(now_ms)
        self._moves.tick(now_ms)
        for peer in self.peers.values():
            if peer.up and (peer.owes_hello or peer.owes_digest):
                self._flush(peer, now_ms)
