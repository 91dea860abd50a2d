"""The protocol engine: events in, effects out; no I/O, no clock, no randomness of its own.

Theory of operation. Every node holds the whole configuration (a `Replica`) and every node's health (an `Exchange`). What changes here
is pushed at once; what a push missed is found by the pull: each second this node shows one peer a digest, and the peer answers with what
is lacking. Nothing is advertised before it is durable: edits go through the intake to a `Commit` effect, and only `Committed` folds them,
raises the clock and pushes them (but see `gossip.sync.pipelined_push`).
In a small cluster pushed bodies are not forwarded, for everybody gets them from their author; in a large
one the first receipt of a signed body is handed on before it is committed, which advertises nothing.

The parts: `mesh` (connections, hellos, sessions), `vitals` (who is up), `antientropy` (digests and deltas), `pulse` (health), `authoring`
(under which actor this node writes), `commits` (what goes to the disk), `upkeep` (what replaces the base that the configuration stands
on). They share a `State`.

Times are integer milliseconds of one clock that runs on during suspend.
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
"""While something waits for its moment: a push, a verdict on a lost peer."""
PURGE_MS = 30_000
"""How often edits go that wait for something which nobody sends: one of them would keep this node from being caught up for ever."""
SURE_PULLS = 60
"""One in so many pulls asks for health without waiting for its turn, so that no peer can have all turns and send nothing."""
BACKLOG_MS = 1_000
"""How long after a pause what waited for this process may go on coming in."""
PAUSED_MS = 5_000
"""After a pause of this process nobody vouches for it any more: another may have taken its place."""


class Engine:
    """One node's side of the protocol."""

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
        """`snapshot_within_ms`: a node whose health was not observed for so long stops its heart, so that nobody believes its last word.

        `collect_edits`: how many new edits are worth a collection.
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
        """How long what comes until then may have waited for this process, which did not run."""
        self._snapshot_within_ms = snapshot_within_ms
        self._was_cloned = False
        self._was_behind = False
        self._was_accused = False

    # -- what readers ask ---------------------------------------------------------------------------------------------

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
        """The members (and guests) that a connection is kept to, by key."""
        return self.mesh.peers

    @property
    def member(self) -> Member | None:
        """This node's own registration; None while it is still joining."""
        return self._state.member

    @property
    def name_taken(self) -> bool:
        """Whether another actor holds this node's name."""
        found = self.replica.registry.by_name.get(self.identity.name)
        return found is not None and found.actor != self.identity.actor

    @property
    def replacement(self) -> Member | None:
        """The registration with other keys that has replaced this node's own, as far as this node knows."""
        return self._farewell.replacement

    def replaced_knock_ms(self, name: str) -> int | None:
        """Return when a host last tried to connect with keys that this member has replaced."""
        return self._farewell.replaced_knock_ms.get(name)

    @property
    def caught_up(self) -> bool:
        """Whether this node knows of no edit that is not committed here, and has met a peer since its start that could have told it.

        Only what a peer says of itself counts, and only while it is a member: one that claims more than it has keeps others from this.
        A node that was restored must have met all: it may have known more than any single one of them.
        """
        pull = self._pull
        if not pull.met or pull.lacking or pull.silent or self._intake.lacks:
            return False
        return not self._authoring.restored or self.mesh.all_met

    @property
    def continuity(self) -> Continuity:
        """Whether this process certainly goes on where this node's last one stopped."""
        return self._authoring.continuity(caught_up=self.caught_up)

    @property
    def outcome_unknown(self) -> bool:
        """Whether an edit of this node may be in force elsewhere that it could not commit, and has not fetched back."""
        return self._commits.outcome_unknown and not self.caught_up

    @property
    def diverged(self) -> set[str]:
        """The peers that have the same edits and another state."""
        return self._upkeep.diverged

    @property
    def in_doubt(self) -> bool:
        """Whether this node's state may be the wrong one of two that the same edits led to."""
        return self._upkeep.in_doubt

    @property
    def frozen(self) -> frozenset[str]:
        """The keys in which this node differs from a peer and which nothing here may decide: nothing is applied while there are any."""
        return self._upkeep.frozen

    @property
    def damaged(self) -> frozenset[Dot]:
        """The kept edits that do not fit their signatures, until they are fetched again."""
        return self._state.damaged

    @property
    def held_back(self) -> list[SignedEdit]:
        """The edits that came and are not committed, causes first."""
        return [*self._intake.in_flight, *self._intake.edits]

    @property
    def other_sides(self) -> Mapping[str, Side]:
        """The retired admins that go on, and have retired this node in turn."""
        return self._farewell.sides

    @property
    def reached_anew(self) -> bool:
        """Whether a peer has followed this node to the address that it was `Located` at."""
        return self._moves.reached

    @property
    def config_behind(self) -> bool:
        """Whether the log holds edits of a kind that this version does not know: it cannot say what the configuration is."""
        return self.replica.unknown_kinds > 0

    @property
    def catching_up(self) -> str | None:
        """The name of the peer that a snapshot is being fetched from."""
        return self._upkeep.source

    @property
    def catch_up_bytes(self) -> tuple[int, int]:
        """How many bytes of that snapshot are here, of how many."""
        return self._upkeep.progress

    def stability(self) -> Stability:
        """What all members have, and which of them are behind this node."""
        return self._upkeep.stability()

    def clock_of(self, name: str) -> Vector | None:
        """The newest clock that the member is known to have."""
        if name == self.identity.name:
            return self._state.clocks.own
        member = self.replica.registry.by_name.get(name)
        return None if member is None else self._state.clocks.of(member.actor)

    def refusal(self, *edits: LocalEdit) -> tuple[str, str] | None:
        """Why not all of these edits would be made now, one behind the other: a stable code and one line. Nothing happens.

        It goes the way of `LocalEdit` up to the last step, so both give one answer.
        """
        return self._commits.refusal(edits, self.continuity)

    def room(self, edit: LocalEdit) -> int:
        """How many bytes of changes fit into an edit like this one, which has none; a few less than that."""
        return self._commits.room(edit, self.continuity)

    def connected(self, name: str) -> bool:
        """Whether this node and the member talk with each other directly now, both ways."""
        peer = self.mesh.by_name.get(name)
        return peer is not None and peer.open

    def reporter(self, name: str, now_ms: int) -> Reporter:
        """How far a node's health can be believed now."""
        return self._vitals.reporter(name, now_ms)

    def published_reporter(self, name: str) -> Reporter | None:
        """The same as was last published (`Publish.standing`); None if it never was."""
        return self._vitals.published(name)

    def allowed(self, key: str) -> bool:
        """Whether a peer with this public key may connect and be heard: asked for every handshake and every message."""
        return self.mesh.allowed(key) or self._farewell.listens(key)

    def concerns(self, key: str) -> bool:
        """Whether it is of interest that this key was refused: a `Knocked` event makes a retired member hear that it is one."""
        return self._farewell.concerns(key)

    @property
    def tick_ms(self) -> int:
        """How soon the next `Tick` is wanted."""
        if (self._pulse.waits and self._pulse.speaks) or self._pull.hurried or self._vitals.hurried:
            return HURRIED_TICK_MS
        return SPREAD_MS if self._vitals.spreading else TICK_MS

    # -- events -------------------------------------------------------------------------------------------------------

    def start(self, now_ms: int) -> list[Effect]:
        """The first effects: connect to whoever is known."""
        self._follow_members(now_ms)
        return self._drain()

    def handle(self, event: Event, now_ms: int) -> list[Effect]:
        """Take one event; returns what is to be done, in order."""
        if now_ms - self._event_ms > PAUSE_MS:
            # This process did not run. What comes now may have waited in its sockets as long; nobody can tell, so all of it counts as old.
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
            case Rebased() if self._upkeep.busy:  # a run that is repeated from an image in mid-life collects at other times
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
        """The disk takes one at a time: edits first, and upkeep when none wait."""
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
        """The base is another one. Late edits that came of it are durable as well, and are news."""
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
        """The members have changed, or are new to this process."""
        self.mesh.follow()
        self._vitals.follow(now_ms)
        self._pull.follow()
        self._farewell.follow(now_ms)
        self._state.clocks.keep({*(m.actor for m in self.replica.registry.by_name.values()), *self.replica.endings})
        for name in sorted(self.diverged - self.mesh.by_name.keys()):
            self._upkeep.agree(name)
        gone = self.exchange.prune(self.replica.registry)
        if gone:
            self._state.publish(health=gone)

    def _forget(self, key: str) -> None:
        """Drop what a peer has begun and not finished."""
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
        """Remember that the socket took nothing: a digest, sent once it does again, makes the peer ask for all that it missed."""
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
        except codec.BadMessage as fault:
            if peer is not None:
                self.mesh.misbehaved(peer, "messages_oversized" if fault.oversized else "messages_bad", str(fault), now_ms)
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
        wrong = hello.cluster != self.replica.cluster_id or hello.name != peer.registered
        if wrong or not hello.boot_nonce.startswith(session):
            self.mesh.misbehaved(peer, "hellos_refused", f"a hello as {hello.name!r} of cluster {hello.cluster!r}", now_ms)
            return
        if not self.mesh.listens(peer, session, True, now_ms):
            return
        first = self.mesh.greeted(peer, hello, now_ms)
        if first is None:
            return
        peer.heard_ms = now_ms
        self._commits.early.greeted(peer)
        self.mesh.heard_as(peer, hello.hears, now_ms)
        self._vitals.heard(peer.name, now_ms, direct=True)
        if first:
            self._pull.ask_first(peer, now_ms)

    def _delta(self, peer: Peer, delta: Delta, now_ms: int) -> None:
        shown = self._state.clocks.of(peer.actor)
        if delta.edits and delta.push and shown is not None and self.replica.behind(shown):
            # It was restored and may not know it yet. What it wrote has not seen what everybody else has, and comes again as late edits.
            self.counters["edits_from_behind"] += len(delta.edits)
        elif delta.edits:
            slowed = peer.registered in self._allowances.slowed
            offered = self._intake.offer(delta.edits, partial(self._allowances.lets, self.replica, peer.registered, now_ms))
            if not slowed and peer.registered in self._allowances.slowed:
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
        free = self._settled and self.replica.knows(peer.actor) and not self._upkeep.busy and not self.damaged
        if free and self._commits.early.take(peer, early, partial(self._allowances.lets, self.replica, peer.registered, now_ms), now_ms):
            self._state.effects.append(Commit(self._intake.in_flight))
        else:
            self.counters["edits_declined"] += 1
            self._state.send((peer.key,), Declined(early.edit[-SIGNATURE_BYTES:]))

    def _pong(self, peer: Peer, pong: Pong, now_ms: int) -> None:
        self._vitals.pong(peer, pong, now_ms)
        self._pull.pong(peer, pong.nonce, now_ms)

    def _digest(self, peer: Peer, digest: Digest, now_ms: int) -> None:
        """Take what a digest tells at once, and answer it unless this peer was answered only just now: then the newest one waits."""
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
            # Whatever a member once showed to have keeps the floor from going beyond that.
            self._authoring.was_restored(f"{peer.name} keeps no edits from so far back")
        self._pull.take(peer, digest)
        self._answer(peer, now_ms)

    def _answer(self, peer: Peer, now_ms: int) -> None:
        digest = self._pull.unanswered[peer.key]
        if digest.behind:
            self._upkeep.agree(peer.name)  # it knows that its own state is not to be gone by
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
        self._vitals.tick(now_ms, beats=observed and self._pulse.speaks)  # before the pull, which then shows the new beat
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
