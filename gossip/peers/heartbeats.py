"""Heartbeats, pings and indirect probes: the message layer of the failure detector.

Each node periodically signs a heartbeat for its health stream. In a small cluster, heartbeats spread through anti-entropy alone. In
a larger one, each new heartbeat is also forwarded to a few random peers (rumour spreading). This module feeds the evidence to the
`FailureDetector` and sends the pings and probes that it requests. It combines each member's status with the age of its stream into
a `Freshness`, and publishes every change.
"""

from collections.abc import Iterable, Mapping

from gossip.peers.connections import Mesh
from gossip.peers.failure_detector import PROCESS_PAUSE_MS, FailureDetector, PeerStatus
from gossip.peers.overlay import PULL_ONLY_MAX_MEMBERS
from gossip.peers.peer import MessageHandlers, Peer
from gossip.state import EngineState
from gossip.wire.messages import Alive, Beat, Delta, Ping, Pong, Probe
from store.health.matrix import Freshness
from store.health.streams import MergeResult
from store.limits import limit
from store.replica.auth.members import MemberState

HEARTBEAT_MS = 1_000
TICK_SLACK_MS = 20
"""Tolerance for a tick that fires slightly early, relative to the tick one second before."""
NEXT_CHANGE_MS = 200
"""How long the heartbeat after a health change is delayed, because a further change would make it unnecessary."""
LARGE_HEARTBEAT_MS = 4_000
HUGE_HEARTBEAT_MS = 5_000
HUGE_CLUSTER_SIZE = 256
"""Above this cluster size, heartbeats are even less frequent. Each one costs every node about 100 bytes, twice."""
FORWARD_INTERVAL_MS = 250
HEARTBEAT_FANOUT = 2
"""The number of random peers that new heartbeats are forwarded to. Anti-entropy reaches the few nodes that this misses."""
STALE_MS = 15_000
RESUME_MS = 3_000
"""How long the reports may take to arrive after a pause of this process, beyond one heartbeat interval."""
PROBE_FANOUT = 3
SCAN_MS = 1_000
EVALUATE_INTERVAL_MS = 450
"""Interval for evaluating all members of a large cluster. Just below the tick interval, so that only fast ticks skip it."""
PROBE_REPLY_TIMEOUT_MS = 5_000
PROBE_WAIT_MS = 250
"""Timeout for a probe's ping. The target's last contact is then reported anyway, as it may be more recent than the requester knows."""
ANY_ANSWER = 0
"""The nonce of a ping that any message answers."""
CROSSED_MS = 50
"""Two pings within this time are considered to have crossed. Shorter than the ping interval of an escalated member."""
_MAX_OPEN_PROBES = 256


class Heartbeats:
    """Feeds evidence to the failure detector, and derives the freshness of each node's health."""

    def __init__(self, state: EngineState, mesh: Mesh, now_ms: int) -> None:
        self.failure_detector = FailureDetector(now_ms)
        self._state = state
        self._mesh = mesh
        self._probing: dict[int, tuple[str, str]] = {}
        self._probe_deadlines: dict[int, int] = {}
        """The deadline of each probe that this node is performing, by ping nonce."""
        self._probe_requests: dict[tuple[str, str], int] = {}
        """When each probe request was sent, by (peer key, target name)."""
        self._published: dict[str, Freshness] = {}
        self._heartbeat_due = now_ms + HEARTBEAT_MS
        self._to_forward: dict[str, str] = {}
        """The nodes whose latest heartbeat is waiting to be forwarded, and the peer that each came from."""
        self._forward_due = now_ms
        self._scan_due = now_ms
        self._ticked_ms = now_ms
        self._pause_ms = 0
        self._resumed_until = now_ms
        self._evaluate_due = now_ms
        self.handlers: MessageHandlers = {Ping: self.on_ping, Probe: self.on_probe, Alive: self.on_alive}

    @property
    def interval_ms(self) -> int:
        """The heartbeat interval, which grows with the cluster size."""
        count = len(self._mesh.other_members) + 1
        return HEARTBEAT_MS if count <= limit("full_mesh") else LARGE_HEARTBEAT_MS if count <= HUGE_CLUSTER_SIZE else HUGE_HEARTBEAT_MS

    @property
    def forwarding(self) -> bool:
        """Whether heartbeats are waiting to be forwarded."""
        return bool(self._to_forward)

    @property
    def needs_fast_tick(self) -> bool:
        """Whether a verdict or the reply to a probe is due soon."""
        return bool(self._probe_deadlines) or self.failure_detector.verdict_pending

    def on_members_changed(self, now_ms: int) -> None:
        """Update the monitored members after a membership change."""
        self.failure_detector.watch(self._mesh.other_members, now_ms)
        self.failure_detector.slack_ms = self.interval_ms - HEARTBEAT_MS
        self.publish_changes(sorted({*self._state.replica.registry.by_name, *self._published}), now_ms)

    # -- freshness ----------------------------------------------------------------------------------------------------

    def freshness(self, name: str, now_ms: int) -> Freshness:
        """Return the current freshness of a node's health."""
        state = self._state
        if name == state.identity.name:
            if state.health.awaits_first_report:
                return Freshness.UNHEARD
            return self._freshness_by_age(state.health.own.stream.age_ms(now_ms), now_ms)
        member = state.replica.registry.by_name.get(name)
        if member is None or member.state is not MemberState.JOINED:
            return Freshness.LEFT
        status = self.failure_detector.status(name)
        if status is PeerStatus.OFFLINE:
            return Freshness.OFFLINE
        stream = state.health.streams.get(name)
        if stream is None or not stream.fresh:
            return Freshness.UNHEARD
        if status is PeerStatus.SUSPECT:
            return Freshness.SUSPECT
        return self._freshness_by_age(stream.age_ms(now_ms), now_ms)

    def _freshness_by_age(self, age_ms: int, now_ms: int) -> Freshness:
        """Return the freshness of a reachable node. A report that only a pause of this process has aged is unknown, but not stale."""
        if age_ms <= STALE_MS:
            return Freshness.FRESH
        self._notice_pause(now_ms)
        is_aged_by_pause = now_ms < self._resumed_until and age_ms - self._pause_ms <= STALE_MS
        return Freshness.SUSPECT if is_aged_by_pause else Freshness.STALE

    def _notice_pause(self, now_ms: int) -> None:
        """Record a pause since the last tick. A request may be served before the next one."""
        if now_ms - self._ticked_ms > PROCESS_PAUSE_MS:
            self._pause_ms = now_ms - self._ticked_ms
            self._resumed_until = now_ms + self.interval_ms + RESUME_MS

    def published_freshness(self, name: str) -> Freshness | None:
        """Return the freshness that was last published, or None if there is none."""
        return self._published.get(name)

    def publish_changes(self, names: Iterable[str], now_ms: int) -> None:
        """Publish those of these nodes whose freshness has changed."""
        members = self._state.replica.registry.by_name
        changed = []
        for name in names:
            freshness = self.freshness(name, now_ms) if name in members else None
            if freshness is not self._published.get(name):
                changed.append(name)
                if freshness is None:
                    del self._published[name]
                else:
                    self._published[name] = freshness
        if changed:
            self._state.publish(freshness=changed)

    def on_stream_advanced(self, name: str, age_ms: int, now_ms: int) -> None:
        """Update a node's freshness after its stream advanced `age_ms` ago. A recent update of a fresh node changes nothing."""
        if self._published.get(name) is not Freshness.FRESH or age_ms > STALE_MS:
            self.publish_changes((name,), now_ms)

    # -- evidence -----------------------------------------------------------------------------------------------------

    def record_alive(self, name: str, now_ms: int, age_ms: int = 0, *, direct: bool = False) -> None:
        """Record that the member was alive `age_ms` ago."""
        if self.failure_detector.record_alive(name, now_ms, age_ms, direct=direct):
            self.publish_changes((name,), now_ms)

    def on_heartbeats(self, peer: Peer, beats: Mapping[str, Beat], now_ms: int) -> tuple[list[str], int]:
        """Merge received heartbeats. Return the nodes whose content is missing here, and the number of invalid signatures."""
        state, missing, forged = self._state, [], 0
        should_forward = not self._mesh.pull_suffices
        for node, beat in beats.items():
            result = state.health.merge_heartbeat(node, beat, state.replica.registry, now_ms)
            if result is MergeResult.BEAT:
                state.clocks.record_tag(state.replica.registry.by_name[node].actor, beat.clock_tag)
                self.failure_detector.record_alive(node, now_ms, beat.age_ms)
                self.on_stream_advanced(node, beat.age_ms, now_ms)
                if should_forward:
                    self._to_forward[node] = peer.key
            elif result is MergeResult.GAP:
                missing.append(node)
            elif result is MergeResult.FORGED:
                state.counters["beats_forged"] += 1
                forged += 1
                if forged == limit("forged_beats"):
                    break
        return missing, forged

    def queue_forward(self, node: str, sender: str) -> None:
        """Queue the node's latest heartbeat for forwarding, if the cluster is large enough to need that."""
        if not self._mesh.pull_suffices:
            self._to_forward[node] = sender

    def on_ping(self, peer: Peer, ping: Ping, now_ms: int) -> None:
        """Reply with a pong, unless any message suffices and this node has just pinged the peer. Mutual pings usually share a tick."""
        if ping.nonce != ANY_ANSWER or self.failure_detector.pinged_ago_ms(peer.name, now_ms) > CROSSED_MS:
            self._state.send((peer.key,), Pong(ping.nonce))

    def on_pong(self, peer: Peer, pong: Pong, now_ms: int) -> None:
        request = self._probing.pop(pong.nonce, None)
        if request is not None:
            self._probe_deadlines.pop(pong.nonce, None)
            self._reply_to_probe(*request, now_ms)

    def _reply_to_probe(self, requester: str, target: str, now_ms: int) -> None:
        age = self.failure_detector.direct_age_ms(target, now_ms)
        if age is not None:
            self._state.send((requester,), Alive(target, age))

    def on_probe(self, peer: Peer, probe: Probe, now_ms: int) -> None:
        target = self._mesh.by_name.get(probe.target)
        if target is None or not target.up:
            return
        nonce = next(self._state.nonces)
        self._probing[nonce] = (peer.key, probe.target)
        self._probe_deadlines[nonce] = now_ms + PROBE_WAIT_MS
        if len(self._probing) > _MAX_OPEN_PROBES:
            del self._probing[oldest := next(iter(self._probing))]
            self._probe_deadlines.pop(oldest, None)
        self._state.send((target.key,), Ping(nonce))

    def on_alive(self, peer: Peer, alive: Alive, now_ms: int) -> None:
        """Accept the reply to a recent probe request. The request stays open unless the target has just answered."""
        request = (peer.key, alive.target)
        asked_ms = self._probe_requests.pop(request, None) if alive.age_ms < PROBE_WAIT_MS else self._probe_requests.get(request)
        if asked_ms is not None and now_ms - asked_ms <= PROBE_REPLY_TIMEOUT_MS:
            self.record_alive(alive.target, now_ms, alive.age_ms)

    # -- time ---------------------------------------------------------------------------------------------------------

    def on_health_pushed(self, now_ms: int) -> None:
        """Postpone the next heartbeat after a health push, which serves as one. Forwarded heartbeats announce the push and are not
        delayed.
        """
        if self._mesh.pull_suffices:
            self._heartbeat_due = now_ms - self._state.health.own.stream.age_ms(now_ms) + HEARTBEAT_MS + NEXT_CHANGE_MS

    def tick(self, now_ms: int, *, beats: bool) -> None:
        """Emit a heartbeat if one is due and `beats` is set, forward new heartbeats, and check on silent members."""
        state = self._state
        self._notice_pause(now_ms)
        self._ticked_ms = now_ms
        if now_ms >= self._heartbeat_due:
            self._heartbeat_due = now_ms + self.interval_ms - TICK_SLACK_MS
            if beats:
                state.health.own.clock_tag = state.clocks.tag
                state.health.own.heartbeat(now_ms)
                self.queue_forward(state.identity.name, "")
        for nonce, until in tuple(self._probe_deadlines.items()):
            if now_ms >= until:
                del self._probe_deadlines[nonce]
                self._reply_to_probe(*self._probing[nonce], now_ms)
        if self._to_forward and now_ms >= self._forward_due:
            self._forward(now_ms)
        if now_ms >= self._evaluate_due or len(self._mesh.other_members) < PULL_ONLY_MAX_MEMBERS or self.failure_detector.verdict_pending:
            self._evaluate_due = now_ms + EVALUATE_INTERVAL_MS
            self._evaluate(now_ms)
        if now_ms >= self._scan_due:
            self._scan_due = now_ms + SCAN_MS * self.interval_ms // HEARTBEAT_MS
            self.publish_changes(list(state.replica.registry.by_name), now_ms)

    def _evaluate(self, now_ms: int) -> None:
        """Run the failure detector, and send the pings and probes that it requests."""
        state = self._state
        actions = self.failure_detector.tick(now_ms)
        if actions.ping:
            state.send([peer.key for peer in map(self._mesh.by_name.get, actions.ping) if peer is not None and peer.up], Ping(ANY_ANSWER))
        for name in actions.probe:
            helpers = [p.key for p in self._mesh.open_peers if p.name != name]
            chosen = state.random.sample(helpers, min(PROBE_FANOUT, len(helpers)))
            self._probe_requests.update(dict.fromkeys(((key, name) for key in chosen), now_ms))
            while len(self._probe_requests) > _MAX_OPEN_PROBES:
                del self._probe_requests[next(iter(self._probe_requests))]
            state.send(chosen, Probe(name))
            state.send(chosen[:1], Ping(next(state.nonces)))  # a failed probe may get no reply, so check that replies arrive
        if actions.changed:
            self.publish_changes(actions.changed, now_ms)

    def _forward(self, now_ms: int) -> None:
        """Forward the queued heartbeats to random peers."""
        state = self._state
        self._forward_due = now_ms + FORWARD_INTERVAL_MS
        queued, self._to_forward = self._to_forward, {}
        keys = [peer.key for peer in self._mesh.open_peers if not peer.contested]
        for key in state.random.sample(keys, min(HEARTBEAT_FANOUT, len(keys))):
            beats = {n: state.health.heartbeat(n, now_ms) for n, sender in queued.items() if sender != key and n in state.health.streams}
            if beats:
                state.send((key,), Delta(beats=beats))
