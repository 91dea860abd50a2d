"""Push-pull anti-entropy: exchanging digests (what a node has) and deltas (what it lacks), and tracking the edits missing here.

A node sends a peer a digest of its state, and the peer replies with the edits and health that the node is missing. If the peer is
missing something too, it sends a digest back.

A *short* digest contains only the hash of the vector clock. Between nodes that are in sync, it costs almost nothing, regardless of
the number of actors. A node that receives a different hash replies with a *full* digest, which contains the clock. Each side then
sends the edits that the other is missing.
"""

from collections.abc import Collection, Iterable, Sequence

import msgspec

from gossip.health_streams import ALL_NODES, NO_NODES, NameRange
from gossip.peers.connections import Mesh
from gossip.peers.overlay import PULL_ONLY_MAX_MEMBERS
from gossip.peers.peer import Peer
from gossip.state import EngineState
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.sync.pull_barrier import PullBarrier
from gossip.sync.retransmit import LazyPush, RetrySchedule
from gossip.wire.codec import batch_by_size
from gossip.wire.messages import Delta, Digest
from store.limits import limit
from store.replica.clocks import Dot, Vector, dominates
from store.replica.edits import SignedEdit

MIN_DIGEST_INTERVAL_MS = 200
FULL_HEALTH_INTERVAL_MS = 1_000
ANNOUNCE_MS = (250, 500, 1_000)
"""Delays after a push at which the resulting clock is announced. TCP is reliable, but data in transit is lost if a connection breaks."""
HEALTH_REQUEST_TIMEOUT_MS = 500
"""How long one peer has to deliver a node's health before another peer is asked."""
RECENT_HEALTH_MS = 1_200
"""While all health is newer than this, the periodic pull does not request any."""
RECENT_HEARTBEAT_MS = 5_000
"""Heartbeats newer than this are left to this node's own pull, provided that all peers are connected and have the same edits."""
UNKNOWN_CLOCK: Vector = {b"": 1}
"""Placeholder for a peer's clock that is only known to differ from this node's. No real clock covers it."""


class AntiEntropy:
    """Sends and answers digests, and pushes edits."""

    def __init__(self, state: EngineState, mesh: Mesh, holdback: HoldbackQueue) -> None:
        self.has_met_peer = False
        """Whether a peer that has edits has been met since this node started."""
        self.peers_ahead: dict[str, Vector] = {}
        """The clock of each peer that is known to have edits which are missing here."""
        self.full_streams_wanted: set[str] = set()
        self.suspended = False
        """Whether sending edits is suspended. That is the case while a snapshot is fetched, as local edits may have to be rewritten."""
        self.unanswered: dict[str, Digest] = {}
        """The latest digest of each peer whose reply is delayed by the rate limit."""
        self.barrier = PullBarrier(state)
        self.lazy_push = LazyPush()
        self._state = state
        self._mesh = mesh
        self._holdback = holdback
        self._slice_end = ""
        self._all_asked_ms = -(10**9)
        self._announcements: list[int] = []
        self._retries = RetrySchedule()
        self._forwarded: dict[Dot, None] = {}
        self._health_requested_ms: dict[str, int] = {}
        """When each node's health was last requested because of a heartbeat. Contains only the names of members."""

    def forget(self, key: str) -> None:
        """Discard the peer's unfinished exchanges. Edits that it is known to have still count as missing, but suspected ones do not."""
        self.unanswered.pop(key, None)
        self.barrier.forget(key)
        if self.peers_ahead.get(key) is UNKNOWN_CLOCK:
            del self.peers_ahead[key]

    def on_members_changed(self) -> None:
        """Stop waiting for edits that only non-members have."""
        by_key = self._state.replica.registry.by_key
        if self._mesh.registry_synced:
            self.peers_ahead = {key: clock for key, clock in self.peers_ahead.items() if key in by_key or key in self._mesh.peers}
        self._health_requested_ms = {name: at for name, at in self._health_requested_ms.items() if name in self._mesh.other_members}
        for key in [key for key in self.peers_ahead if (member := by_key.get(key)) is not None and not member.active]:
            del self.peers_ahead[key]

    @property
    def needs_fast_tick(self) -> bool:
        """Whether a reply, an announcement or a retry is due soon."""
        if self.unanswered or self._announcements or self.lazy_push:
            return True
        return bool((self.peers_ahead or self._holdback.waiting) and self._retries.has_retries and self._edit_sources())

    # -- requesting ---------------------------------------------------------------------------------------------------

    def request(
        self, peer: Peer, now_ms: int, *, answer: bool = False, full: bool = True, span: NameRange | None = None, immediately: bool = False
    ) -> None:
        """Send the peer a digest. The request for health waits at the pull barrier unless `immediately` is set."""
        peer.asked_ms = now_ms
        span = self._next_range() if span is None else span
        if span == NO_NODES or immediately or not self.barrier.health_changing:
            self._send_digest(peer, answer, full, span, span, now_ms)
        else:
            self._send_digest(peer, answer, full, span, NO_NODES, now_ms)
            self.barrier.defer(peer.key, answer, span)

    def pull(self, peer: Peer, now_ms: int, *, immediately: bool) -> None:
        """Send the periodic digest. No health is requested while pushes keep it recent. A stream that misses a push ages and is
        requested.
        """
        full = peer.key in self.peers_ahead
        is_pushed = self.barrier.health_changing and not self.full_streams_wanted
        if is_pushed and not immediately and self._all_newer_than(RECENT_HEALTH_MS, now_ms):
            peer.asked_ms = now_ms
            self._send_digest(peer, False, full, self._next_range(), NO_NODES, now_ms)
        else:
            self.request(peer, now_ms, full=full, immediately=immediately)

    def _all_newer_than(self, age_ms: int, now_ms: int) -> bool:
        streams = self._state.health.streams
        return all(name in streams and streams[name].age_ms(now_ms) < age_ms for name in self._mesh.other_members)

    def on_pong(self, peer: Peer, nonce: int, now_ms: int) -> None:
        """Send the deferred health request if this pong releases the pull barrier."""
        request = self.barrier.on_pong(peer.key, nonce)
        if request is not None:
            self._send_digest(peer, request.answer, False, request.span, request.span, now_ms)
            self.barrier.mark_sent(peer.key)

    def _send_digest(self, peer: Peer, answer: bool, full: bool, listed_range: NameRange, requested_range: NameRange, now_ms: int) -> None:
        state = self._state
        held_back = (*self._holdback.verified_dots, *(s.dot for s in self._holdback.in_flight)) if full else ()
        # A session would vouch for the peer, which must wait until its edits are committed here.
        session = b"" if self._holdback.has_edit_by(peer.actor) else peer.sessions.active_session(now_ms)
        digest = Digest(
            clock_hash=state.clocks.hash,
            state_hash=state.replica.registers.state_hash,
            full=full,
            clock=dict(state.clocks.own) if full else {},
            floor=dict(state.replica.stable_clock) if full else {},
            health=state.health.places(listed_range),
            span=requested_range,
            held=tuple((d.actor, d.counter) for d in held_back)[:1024],
            answer=answer,
            whole=tuple(sorted(self.full_streams_wanted)),
            refused=state.health.refused,
            hears=session,
            behind=state.replica.unknown_kinds > 0 or bool(state.damaged),
            yours=dict(peer.lost_clock) if full and peer.lost_clock is not None else {},
        )
        state.send((peer.key,), digest)

    def request_initial(self, peer: Peer, now_ms: int) -> None:
        """Send the first digest to a new peer. In a large cluster, only one of several new peers is asked for all health."""
        large = len(self._mesh.other_members) >= PULL_ONLY_MAX_MEMBERS
        skip_health = large and now_ms - self._all_asked_ms < FULL_HEALTH_INTERVAL_MS
        if not skip_health:
            self._all_asked_ms = now_ms
        self.request(peer, now_ms, span=NO_NODES if skip_health else None)

    def announce(self, raw: bytes, now_ms: int) -> None:
        """Schedule announcements of the clock after a push of local edits, so that a peer that missed them asks. `raw` is the last edit."""
        if self._mesh.view.full_mesh:
            self._announcements = [now_ms + delay for delay in ANNOUNCE_MS]
        else:
            self._await_echo(raw, self._mesh.peers, now_ms)

    def _await_echo(self, raw: bytes, keys: Collection[str], now_ms: int) -> None:
        """Expect the ring neighbours among these peers to forward the edit back. Those that do not will get an announcement."""
        ring = (self._mesh.by_name.get(name) for name in self._mesh.view.ring)
        self.lazy_push.record_sent(raw, [peer.key for peer in ring if peer is not None and peer.key in keys], now_ms)

    def tick(self, now_ms: int) -> None:
        """Send the announcements that are due, and retry requests for missing edits."""
        self._retry(now_ms)
        for key in self.lazy_push.due(now_ms):
            self._announce_to(self._mesh.peers.get(key), now_ms)
        if self._announcements and now_ms >= self._announcements[0]:
            self._announcements = [due for due in self._announcements if due > now_ms]
            for peer in self._mesh.open_peers:
                self._announce_to(peer, now_ms)

    def _announce_to(self, peer: Peer | None, now_ms: int) -> None:
        """Send the peer a short digest, unless it is known to have all of this node's edits."""
        if peer is not None and peer.open and not dominates(self._state.clocks.clock_of(peer.actor) or {}, self._state.clocks.own):
            self.request(peer, now_ms, full=False, span=NO_NODES)

    def _retry(self, now_ms: int) -> None:
        """Retry the request for missing edits, with the least recently asked peer that has them."""
        if not self.peers_ahead and not (self._holdback.waiting and self._holdback.verified_dots):
            self._retries.reset()
        elif (sources := self._edit_sources()) and self._retries.due(now_ms - max(peer.asked_ms for peer in sources)):
            self.request(min(sources, key=lambda peer: peer.asked_ms), now_ms, span=NO_NODES)

    def _edit_sources(self) -> list[Peer]:
        """Return the peers that are believed to have missing edits, or none while a commit or a snapshot fetch is in progress."""
        if self._holdback.in_flight or self.suspended:
            return []
        sources = [peer for peer in self._mesh.open_peers if peer.key in self.peers_ahead]
        return sources or (list(self._mesh.open_peers) if self._holdback.verified_dots else [])

    def request_throttled(self, peer: Peer, now_ms: int) -> None:
        """Send the peer a digest, unless one was sent very recently."""
        if now_ms - peer.asked_ms >= MIN_DIGEST_INTERVAL_MS:
            self.request(peer, now_ms)

    def request_remaining(self, now_ms: int) -> None:
        """Request more edits from the peers that announced them. Waits for the commit in flight, so that nothing is sent twice."""
        if self._holdback.in_flight:
            return
        for peer in self._mesh.peers.values():
            if peer.has_more_edits and peer.open:
                peer.has_more_edits = False
                self.request(peer, now_ms)

    def request_health(self, peer: Peer, nodes: Collection[str], now_ms: int) -> None:
        """Request the health of these nodes from a peer that has newer content, except where it was requested very recently."""
        self.barrier.health_changing |= bool(nodes)
        due = [name for name in nodes if now_ms - self._health_requested_ms.get(name, -(10**9)) >= HEALTH_REQUEST_TIMEOUT_MS]
        if due and now_ms - peer.asked_ms >= MIN_DIGEST_INTERVAL_MS:
            self._health_requested_ms.update(dict.fromkeys(due, now_ms))
            self.request(peer, now_ms, full=False, span=self._range_covering(due))

    def _next_range(self) -> NameRange:
        """Return the range of all nodes, or in a large cluster the next slice of them."""
        max_streams = limit("digest_streams")
        if len(self._state.health.streams) <= max_streams:
            return ALL_NODES
        names = sorted(self._state.health.streams)
        start = next((n for n, name in enumerate(names) if name > self._slice_end), 0)
        part = names[start : start + max_streams]
        first, self._slice_end = ("" if start == 0 else part[0]), part[-1]
        return (first, "" if start + max_streams >= len(names) else part[-1])

    def _range_covering(self, nodes: Sequence[str]) -> NameRange:
        """Return a range that covers these nodes, or only the first of them if the range would not fit in one digest."""
        if not nodes or len(self._state.health.streams) <= limit("digest_streams"):
            return ALL_NODES
        first, last = min(nodes), max(nodes)
        inside = sum(1 for name in self._state.health.streams if first <= name <= last)
        return (first, last) if inside <= limit("digest_streams") else (first, first)

    # -- tracking missing edits ---------------------------------------------------------------------------------------

    def record_clock(self, peer: Peer, clock: Vector) -> None:
        """Record a clock that the peer has committed."""
        if dominates(self._state.replica.registers.clock, clock):
            self.peers_ahead.pop(peer.key, None)
        else:
            self.peers_ahead[peer.key] = clock

    def assume_peers_ahead(self) -> None:
        """Assume that every connected peer may have missing edits, after a commit failed."""
        for peer in self._mesh.open_peers:
            self.peers_ahead.setdefault(peer.key, UNKNOWN_CLOCK)

    @property
    def registry_synced(self) -> bool:
        """Whether this node is a member and has all the edits that some other active member has reported."""
        by_key = self._state.replica.registry.by_key
        return self._state.member is not None and any(
            peer.stable_clock is not None and peer.key not in self.peers_ahead and (m := by_key.get(peer.key)) is not None and m.active
            for peer in self._mesh.open_peers
        )

    def on_committed(self) -> None:
        """Stop tracking the peers whose edits have now all been committed here."""
        clock = self._state.replica.registers.clock
        self.peers_ahead = {key: peer_clock for key, peer_clock in self.peers_ahead.items() if not dominates(clock, peer_clock)}

    def record_digest(self, peer: Peer, digest: Digest) -> None:
        """Record the clock information in a digest."""
        clocks = self._state.clocks
        if digest.full:
            self.has_met_peer |= bool(digest.clock)
            peer.stable_clock = digest.floor
            self.record_clock(peer, digest.clock)
            if not peer.contested:
                peer.lost_clock = clocks.record_clock(peer.actor, digest.clock) or peer.lost_clock
                if peer.lost_clock is not None and dominates(digest.clock, peer.lost_clock):
                    peer.lost_clock = None
        elif digest.clock_hash == clocks.hash:
            self.has_met_peer |= bool(clocks.own)
            self.peers_ahead.pop(peer.key, None)
            if peer.stable_clock is None:
                peer.stable_clock = clocks.own  # the peer's stable clock cannot exceed its clock
            if not peer.contested:
                clocks.record_same_clock(peer.actor)
        elif peer.key not in self.peers_ahead:
            self.peers_ahead[peer.key] = UNKNOWN_CLOCK

    # -- answering ----------------------------------------------------------------------------------------------------

    def queue_digest(self, peer: Peer, digest: Digest) -> None:
        """Queue a digest for a reply, replacing the previous one. If only the previous one requested edits, that request is preserved."""
        former = self.unanswered.get(peer.key)
        if former is not None and former.full and not digest.full and former.clock_hash == digest.clock_hash:
            digest = msgspec.structs.replace(digest, full=True, clock=former.clock, floor=former.floor, held=former.held)
        self.unanswered[peer.key] = digest

    def answer(self, peer: Peer, now_ms: int) -> bool:
        """Reply to the peer's queued digest if the rate limit allows. Return whether a reply was made and both have the same edits."""
        state, digest, gap = self._state, self.unanswered[peer.key], limit("answer_gap_ms")
        is_continuation = digest.full and peer.truncated_at not in (None, digest.clock_hash)
        if now_ms - peer.answered_ms < (0 if is_continuation else gap):
            return False
        peer.answered_ms, peer.truncated_at = max(now_ms, peer.answered_ms + gap), None  # an early reply consumes the next slot
        del self.unanswered[peer.key]
        same_clock = digest.clock_hash == state.clocks.hash
        needs_snapshot = digest.full and state.replica.needs_snapshot(digest.clock)
        if digest.full and not same_clock and not needs_snapshot and not self.suspended and dominates(state.clocks.own, digest.floor):
            self._send_edits(peer, digest)
        if not peer.contested:
            self._send_health(peer, digest, now_ms)
        wanted = state.health.newer_at_peer(digest.health, state.replica.registry)
        self.barrier.health_changing |= bool(wanted)
        wants_heartbeats = not digest.answer and self._wants_heartbeats(digest, now_ms)
        if not same_clock and not digest.full:
            self.request(peer, now_ms)
        elif not digest.answer and (digest.full or wanted or wants_heartbeats):
            span = self._range_covering(wanted) if wanted or wants_heartbeats else NO_NODES
            self.request(peer, now_ms, answer=True, full=not same_clock or peer.lost_clock is not None, span=span)
        return same_clock

    def _wants_heartbeats(self, digest: Digest, now_ms: int) -> bool:
        """Return whether to request the peer's newer heartbeats.

        They are useful if those here are getting old, or if they may show who has the latest edit or that a disconnected member is alive.
        """
        if not self._mesh.pull_suffices or not self._state.health.peer_has_newer_heartbeats(digest.health):
            return False
        clocks = self._state.clocks
        in_sync = all(peer.open and clocks.clock_of(peer.actor) == clocks.own for peer in self._mesh.peers.values())
        can_wait = in_sync and self._all_newer_than(RECENT_HEARTBEAT_MS, now_ms)
        return not can_wait

    def _send_edits(self, peer: Peer, digest: Digest) -> None:
        if self._state.damaged:
            return
        replica = self._state.replica
        held_back = (Dot(*pair) for pair in digest.held)
        edits, more = replica.edits_since(digest.clock, limit("delta_bytes"), exclude=held_back)
        if more:
            peer.truncated_at = digest.clock_hash
            self._state.counters["deltas_truncated"] += 1
        if edits:
            self._state.send((peer.key,), Delta(edits=tuple(edits), ahead=dict(replica.registers.clock) if more else {}))

    def _send_health(self, peer: Peer, digest: Digest, now_ms: int) -> None:
        answer = self._state.health.build_reply(digest, peer.name, peer.cursor, now_ms)
        if answer.beats:
            self._state.send((peer.key,), Delta(beats=answer.beats))
        for deltas in answer.messages:
            self._state.send((peer.key,), Delta(health=deltas))
        peer.cursor = answer.cursor
        if answer.cursor is not None:
            peer.owes_digest = True

    def forward(self, edits: Iterable[SignedEdit], keys: Collection[str], now_ms: int) -> None:
        """Forward other nodes' edits, each only once. An edit dropped from a full queue arrives again and must not circulate forever."""
        unsent = [signed for signed in edits if signed.dot not in self._forwarded]
        self._forwarded.update((signed.dot, None) for signed in unsent)
        while len(self._forwarded) > limit("handed_on"):
            del self._forwarded[next(iter(self._forwarded))]
        self.push((signed.raw for signed in unsent), keys)
        if unsent:
            self._await_echo(unsent[-1].raw, keys, now_ms)

    def push(self, raws: Iterable[bytes], keys: Iterable[str]) -> None:
        """Push edits to those of these peers that have reported a stable clock which this node's clock covers."""
        own, peers = self._state.clocks.own, self._mesh.peers
        targets = tuple(key for key in keys if (floor := peers[key].stable_clock) is not None and dominates(own, floor))
        if not self.suspended:
            for portion in batch_by_size(raws, limit("delta_bytes")):
                self._state.send(targets, Delta(edits=portion, push=True))
