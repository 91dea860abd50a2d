"""Heartbeats, pings and indirect probes: the message layer of the failure detector.

Each node periodically signs a heartbeat for its health stream. In a small cluster, heartbeats spread through anti-entropy alone. In
a larger one, each new heartbeat is also forwarded to a few random peers (rumour spreading). This module feeds the evidence to the
`FailureDetector` and sends the pings and probes that it requests. It combines each member's status with the age of its stream into
a `Freshness`, and publishes every change.
"""

from collections.abc import Iterable, Mapping

from gossip.peers.connections import Mesh
from gossip.peers.failure_detector import Liveness, Opinion
from gossip.peers.overlay import PULL_SUFFICES
from gossip.peers.peer import Handlers, Peer
from gossip.state import State
from gossip.wire.messages import Alive, Beat, Delta, Ping, Pong, Probe
from store.health.matrix import Reporter
from store.health.streams import Merge
from store.limits import limit
from store.replica.auth.members import MemberState

BEAT_MS = 1_000
TICK_SLACK_MS = 20
"""Tolerance for a tick that fires slightly early, relative to the tick one second before."""
NEXT_CHANGE_MS = 200
"""How long the heartbeat after a health change is delayed, because a further change would make it unnecessary."""
LARGE_BEAT_MS = 4_000
HUGE_BEAT_MS = 5_000
HUGE = 256
"""Above this cluster size, heartbeats are even less frequent. Each one costs every node about 100 bytes, twice."""
SPREAD_MS = 250
SPREAD_TO = 2
"""The number of random peers that new heartbeats are forwarded to. Anti-entropy reaches the few nodes that this misses."""
STALE_MS = 15_000
PROBES = 3
SCAN_MS = 1_000
JUDGE_MS = 450
"""Interval for evaluating all members of a large cluster. Just below the tick interval, so that only fast ticks skip it."""
ANSWER_WITHIN_MS = 5_000
PROBE_WAIT_MS = 250
"""Timeout for a probe's ping. The target's last contact is then reported anyway, as it may be more recent than the requester knows."""
ANY_ANSWER = 0
"""The nonce of a ping that any message answers."""
CROSSED_MS = 50
"""Two pings within this time are considered to have crossed. Shorter than the ping interval of an escalated member."""
_QUESTIONS = 256


class Vitals:
    """Feeds evidence to the failure detector, and derives the freshness of each node's health."""

    def __init__(self, state: State, mesh: Mesh, now_ms: int) -> None:
        self.liveness = Liveness(now_ms)
        self._state = state
        self._mesh = mesh
        self._probing: dict[int, tuple[str, str]] = {}
        self._awaited: dict[int, int] = {}
        """The deadline of each probe that this node is performing, by ping nonce."""
        self._asked: dict[tuple[str, str], int] = {}
        """When each probe request was sent, by (peer key, target name)."""
        self._standing: dict[str, Reporter] = {}
        self._beat_due = now_ms + BEAT_MS
        self._fresh: dict[str, str] = {}
        """The nodes whose latest heartbeat is waiting to be forwarded, and the peer that each came from."""
        self._spread_due = now_ms
        self._scan_due = now_ms
        self._judge_due = now_ms
        self.handlers: Handlers = {Ping: self.ping, Probe: self.probe, Alive: self.alive}

    @property
    def beat_ms(self) -> int:
        """The heartbeat interval, which grows with the cluster size."""
        count = len(self._mesh.watched) + 1
        return BEAT_MS if count <= limit("full_mesh") else LARGE_BEAT_MS if count <= HUGE else HUGE_BEAT_MS

    @property
    def spreading(self) -> bool:
        """Whether heartbeats are waiting to be forwarded."""
        return bool(self._fresh)

    @property
    def hurried(self) -> bool:
        """Whether a verdict or the reply to a probe is due soon."""
        return bool(self._awaited) or self.liveness.uneasy

    def follow(self, now_ms: int) -> None:
        """Update the monitored members after a membership change."""
        self.liveness.watch(self._mesh.watched, now_ms)
        self.liveness.slack_ms = self.beat_ms - BEAT_MS
        self.touch(sorted({*self._state.replica.registry.by_name, *self._standing}), now_ms)

    # -- freshness ----------------------------------------------------------------------------------------------------

    def reporter(self, name: str, now_ms: int) -> Reporter:
        """Return the current freshness of a node's health."""
        state = self._state
        if name == state.identity.name:
            return Reporter.STALE if state.exchange.own.stream.age_ms(now_ms) > STALE_MS else Reporter.FRESH
        member = state.replica.registry.by_name.get(name)
        if member is None or member.state is not MemberState.JOINED:
            return Reporter.LEFT
        status = self.liveness.opinion(name)
        if status is Opinion.OFFLINE:
            return Reporter.OFFLINE
        stream = state.exchange.streams.get(name)
        if stream is None or not stream.fresh:
            return Reporter.UNHEARD
        if status is Opinion.SUSPECT:
            return Reporter.SUSPECT
        return Reporter.STALE if stream.age_ms(now_ms) > STALE_MS else Reporter.FRESH

    def published(self, name: str) -> Reporter | None:
        """Return the freshness that was last published, or None if there is none."""
        return self._standing.get(name)

    def touch(self, names: Iterable[str], now_ms: int) -> None:
        """Publish those of these nodes whose freshness has changed."""
        members = self._state.replica.registry.by_name
        changed = []
        for name in names:
            freshness = self.reporter(name, now_ms) if name in members else None
            if freshness is not self._standing.get(name):
                changed.append(name)
                if freshness is None:
                    del self._standing[name]
                else:
                    self._standing[name] = freshness
        if changed:
            self._state.publish(standing=changed)

    def moved(self, name: str, age_ms: int, now_ms: int) -> None:
        """Update a node's freshness after its stream advanced `age_ms` ago. A recent update of a fresh node changes nothing."""
        if self._standing.get(name) is not Reporter.FRESH or age_ms > STALE_MS:
            self.touch((name,), now_ms)

    # -- evidence -----------------------------------------------------------------------------------------------------

    def heard(self, name: str, now_ms: int, age_ms: int = 0, *, direct: bool = False) -> None:
        """Record that the member was alive `age_ms` ago."""
        if self.liveness.heard(name, now_ms, age_ms, direct=direct):
            self.touch((name,), now_ms)

    def beats(self, peer: Peer, beats: Mapping[str, Beat], now_ms: int) -> tuple[list[str], int]:
        """Merge received heartbeats. Return the nodes whose content is missing here, and the number of invalid signatures."""
        state, missing, forged = self._state, [], 0
        should_forward = not self._mesh.pull_suffices
        for node, beat in beats.items():
            result = state.exchange.hear(node, beat, state.replica.registry, now_ms)
            if result is Merge.BEAT:
                state.clocks.tagged(state.replica.registry.by_name[node].actor, beat.clock_tag)
                self.liveness.heard(node, now_ms, beat.age_ms)
                self.moved(node, beat.age_ms, now_ms)
                if should_forward:
                    self._fresh[node] = peer.key
            elif result is Merge.GAP:
                missing.append(node)
            elif result is Merge.FORGED:
                state.counters["beats_forged"] += 1
                forged += 1
                if forged == limit("forged_beats"):
                    break
        return missing, forged

    def hand_on(self, node: str, sender: str) -> None:
        """Queue the node's latest heartbeat for forwarding, if the cluster is large enough to need that."""
        if not self._mesh.pull_suffices:
            self._fresh[node] = sender

    def ping(self, peer: Peer, ping: Ping, now_ms: int) -> None:
        """Reply with a pong, unless any message suffices and this node has just pinged the peer. Mutual pings usually share a tick."""
        if ping.nonce != ANY_ANSWER or self.liveness.pinged_ago_ms(peer.name, now_ms) > CROSSED_MS:
            self._state.send((peer.key,), Pong(ping.nonce))

    def pong(self, peer: Peer, pong: Pong, now_ms: int) -> None:
        request = self._probing.pop(pong.nonce, None)
        if request is not None:
            self._awaited.pop(pong.nonce, None)
            self._tell_age(*request, now_ms)

    def _tell_age(self, requester: str, target: str, now_ms: int) -> None:
        age = self.liveness.direct_age_ms(target, now_ms)
        if age is not None:
            self._state.send((requester,), Alive(target, age))

    def probe(self, peer: Peer, probe: Probe, now_ms: int) -> None:
        target = self._mesh.by_name.get(probe.target)
        if target is None or not target.up:
            return
        nonce = next(self._state.nonces)
        self._probing[nonce] = (peer.key, probe.target)
        self._awaited[nonce] = now_ms + PROBE_WAIT_MS
        if len(self._probing) > _QUESTIONS:
            del self._probing[oldest := next(iter(self._probing))]
            self._awaited.pop(oldest, None)
        self._state.send((target.key,), Ping(nonce))

    def alive(self, peer: Peer, alive: Alive, now_ms: int) -> None:
        """Accept the reply to a recent probe request. The request stays open unless the target has just answered."""
        request = (peer.key, alive.target)
        asked_ms = self._asked.pop(request, None) if alive.age_ms < PROBE_WAIT_MS else self._asked.get(request)
        if asked_ms is not None and now_ms - asked_ms <= ANSWER_WITHIN_MS:
            self.heard(alive.target, now_ms, alive.age_ms)

    # -- time ---------------------------------------------------------------------------------------------------------

    def pushed(self, now_ms: int) -> None:
        """Postpone the next heartbeat after a health push, which serves as one. Forwarded heartbeats announce the push and are not
        delayed.
        """
        if self._mesh.pull_suffices:
            self._beat_due = now_ms - self._state.exchange.own.stream.age_ms(now_ms) + BEAT_MS + NEXT_CHANGE_MS

    def tick(self, now_ms: int, *, beats: bool) -> None:
        """Emit a heartbeat if one is due and `beats` is set, forward new heartbeats, and check on silent members."""
        state = self._state
        if now_ms >= self._beat_due:
            self._beat_due = now_ms + self.beat_ms - TICK_SLACK_MS
            if beats:
                state.exchange.own.clock_tag = state.clocks.tag
                state.exchange.own.beat(now_ms)
                self.hand_on(state.identity.name, "")
        for nonce, until in tuple(self._awaited.items()):
            if now_ms >= until:
                del self._awaited[nonce]
                self._tell_age(*self._probing[nonce], now_ms)
        if self._fresh and now_ms >= self._spread_due:
            self._spread(now_ms)
        if now_ms >= self._judge_due or len(self._mesh.watched) < PULL_SUFFICES or self.liveness.uneasy:
            self._judge_due = now_ms + JUDGE_MS
            self._judge(now_ms)
        if now_ms >= self._scan_due:
            self._scan_due = now_ms + SCAN_MS * self.beat_ms // BEAT_MS
            self.touch(list(state.replica.registry.by_name), now_ms)

    def _judge(self, now_ms: int) -> None:
        """Run the failure detector, and send the pings and probes that it requests."""
        state = self._state
        self.liveness.patient = self.liveness.uneasy and self._mesh.leans_on_beats
        actions = self.liveness.tick(now_ms)
        if actions.ping:
            state.send([peer.key for peer in map(self._mesh.by_name.get, actions.ping) if peer is not None and peer.up], Ping(ANY_ANSWER))
        for name in actions.probe:
            helpers = [p.key for p in self._mesh.open if p.name != name]
            chosen = state.random.sample(helpers, min(PROBES, len(helpers)))
            self._asked.update(dict.fromkeys(((key, name) for key in chosen), now_ms))
            while len(self._asked) > _QUESTIONS:
                del self._asked[next(iter(self._asked))]
            state.send(chosen, Probe(name))
            state.send(chosen[:1], Ping(next(state.nonces)))  # a failed probe may get no reply, so check that replies arrive
        if actions.changed:
            self.touch(actions.changed, now_ms)

    def _spread(self, now_ms: int) -> None:
        """Forward the queued heartbeats to random peers."""
        state = self._state
        self._spread_due = now_ms + SPREAD_MS
        queued, self._fresh = self._fresh, {}
        keys = [peer.key for peer in self._mesh.open if not peer.contested]
        for key in state.random.sample(keys, min(SPREAD_TO, len(keys))):
            beats = {n: state.exchange.beat(n, now_ms) for n, sender in queued.items() if sender != key and n in state.exchange.streams}
            if beats:
                state.send((key,), Delta(beats=beats))
