"""Push-pull anti-entropy: exchanging digests and deltas, and tracking which edits are missing here.

A node sends a peer a digest of its state, and the peer replies with the edits and health that the node is missing. If the peer is
missing something too, it sends a digest back.

A *short* digest contains only the hash of the vector clock. Between nodes that are in sync, it costs almost nothing, regardless of
the number of actors. A node that receives a different hash replies with a *full* digest, which contains the clock. Each side then
sends the edits that the other is missing.
"""

from collections.abc import Collection, Iterable, Sequence

import msgspec

from gossip.health_streams import EVERYBODY, NOBODY, Span
from gossip.peers.connections import Mesh
from gossip.peers.overlay import PULL_SUFFICES
from gossip.peers.peer import Peer
from gossip.state import State
from gossip.sync.holdback_queue import Intake
from gossip.sync.lazy_push import Echoes
from gossip.sync.pull_barrier import Turns
from gossip.sync.retry_limit import Missed
from gossip.wire.codec import portions
from gossip.wire.messages import Delta, Digest
from store.limits import limit
from store.replica.clocks import Dot, Vector, dominates
from store.replica.edits import SignedEdit

ASK_AGAIN_MS = 200
ALL_AGAIN_MS = 1_000
ANNOUNCE_MS = (250, 500, 1_000)
"""Delays after a push at which the resulting clock is announced. TCP is reliable, but data in transit is lost if a connection breaks."""
ASK_FOR_MS = 500
"""How long one peer has to deliver a node's health before another peer is asked."""
RECENT_MS = 1_200
"""While all health is newer than this, the periodic pull does not request any."""
CALM_MS = 5_000
"""Heartbeats newer than this are left to this node's own pull, provided that all peers are connected and have the same edits."""
UNKNOWN: Vector = {b"": 1}
"""Placeholder for a peer's clock that is only known to differ from this node's. No real clock covers it."""


class AntiEntropy:
    """Sends and answers digests, and pushes edits."""

    def __init__(self, state: State, mesh: Mesh, intake: Intake) -> None:
        self.met = False
        """Whether a peer that has edits has been met since this node started."""
        self.lacking: dict[str, Vector] = {}
        """The clock of each peer that is known to have edits which are missing here."""
        self.whole: set[str] = set()
        self.silent = False
        """Whether sending edits is suspended. That is the case while a snapshot is fetched, as local edits may have to be rewritten."""
        self.unanswered: dict[str, Digest] = {}
        """The latest digest of each peer whose reply is delayed by the rate limit."""
        self.turns = Turns(state)
        self.echoes = Echoes()
        self._state = state
        self._mesh = mesh
        self._intake = intake
        self._slice = ""
        self._all_asked_ms = -(10**9)
        self._announcements: list[int] = []
        self._missed = Missed()
        self._handed_on: dict[Dot, None] = {}
        self._asked_for: dict[str, int] = {}
        """When each node's health was last requested because of a heartbeat. Contains only the names of members."""

    def forget(self, key: str) -> None:
        """Discard the peer's unfinished exchanges. Edits that it is known to have still count as missing."""
        self.unanswered.pop(key, None)
        self.turns.forget(key)
        if self.lacking.get(key) is UNKNOWN:
            del self.lacking[key]

    def follow(self) -> None:
        """Stop waiting for edits that only non-members have."""
        by_key = self._state.replica.registry.by_key
        if self._mesh.anchored:
            self.lacking = {key: clock for key, clock in self.lacking.items() if key in by_key or key in self._mesh.peers}
        self._asked_for = {name: at for name, at in self._asked_for.items() if name in self._mesh.watched}
        for key in [key for key in self.lacking if (member := by_key.get(key)) is not None and not member.active]:
            del self.lacking[key]

    @property
    def hurried(self) -> bool:
        """Whether a reply, an announcement or a retry is due soon."""
        if self.unanswered or self._announcements or self.echoes:
            return True
        return bool((self.lacking or self._intake.waiting) and self._missed.goes_on and self._having())

    # -- requesting ---------------------------------------------------------------------------------------------------

    def ask(
        self, peer: Peer, now_ms: int, *, answer: bool = False, full: bool = True, span: Span | None = None, at_once: bool = False
    ) -> None:
        """Send the peer a digest. The request for health waits at the pull barrier unless `immediately` is set."""
        peer.asked_ms = now_ms
        span = self._next_span() if span is None else span
        if span == NOBODY or at_once or not self.turns.moving:
            self._show(peer, answer, full, span, span, now_ms)
        else:
            self._show(peer, answer, full, span, NOBODY, now_ms)
            self.turns.wait(peer.key, answer, span)

    def pull(self, peer: Peer, now_ms: int, *, at_once: bool) -> None:
        """Send the periodic digest. No health is requested while pushes keep it recent. A stream that misses a push ages and is
        requested.
        """
        full = peer.key in self.lacking
        if self.turns.moving and not at_once and not self.whole and self._all_younger(RECENT_MS, now_ms):
            peer.asked_ms = now_ms
            self._show(peer, False, full, self._next_span(), NOBODY, now_ms)
        else:
            self.ask(peer, now_ms, full=full, at_once=at_once)

    def _all_younger(self, age_ms: int, now_ms: int) -> bool:
        streams = self._state.exchange.streams
        return all(name in streams and streams[name].age_ms(now_ms) < age_ms for name in self._mesh.watched)

    def pong(self, peer: Peer, nonce: int, now_ms: int) -> None:
        """Send the deferred health request if this pong releases the pull barrier."""
        request = self.turns.pong(peer.key, nonce)
        if request is not None:
            self._show(peer, request.answer, False, request.span, request.span, now_ms)
            self.turns.asked(peer.key)

    def _show(self, peer: Peer, answer: bool, full: bool, shown: Span, wanted: Span, now_ms: int) -> None:
        state = self._state
        held_back = (*self._intake.held, *(s.dot for s in self._intake.in_flight)) if full else ()
        state.send(
            (peer.key,),
            Digest(
                clock_hash=state.clocks.hash,
                state_hash=state.replica.fold.state_hash,
                full=full,
                clock=dict(state.clocks.own) if full else {},
                floor=dict(state.replica.floor) if full else {},
                health=state.exchange.places(shown),
                span=wanted,
                held=tuple((d.actor, d.counter) for d in held_back)[:1024],
                answer=answer,
                whole=tuple(sorted(self.whole)),
                refused=state.exchange.refused,
                hears=b"" if self._intake.has_of(peer.actor) else peer.sessions.alive(now_ms),  # a session here would vouch for the peer
                behind=state.replica.unknown_kinds > 0 or bool(state.damaged),
                yours=dict(peer.was) if full and peer.was is not None else {},
            ),
        )

    def ask_first(self, peer: Peer, now_ms: int) -> None:
        """Send the first digest to a new peer. In a large cluster, only one of several new peers is asked for all health."""
        large = len(self._mesh.watched) >= PULL_SUFFICES
        skip_health = large and now_ms - self._all_asked_ms < ALL_AGAIN_MS
        if not skip_health:
            self._all_asked_ms = now_ms
        self.ask(peer, now_ms, span=NOBODY if skip_health else None)

    def announce(self, raw: bytes, now_ms: int) -> None:
        """Schedule announcements of the clock after a push of local edits, so that a peer that missed them asks. `raw` is the last edit."""
        if self._mesh.view.full_mesh:
            self._announcements = [now_ms + delay for delay in ANNOUNCE_MS]
        else:
            self._await_echo(raw, self._mesh.peers, now_ms)

    def _await_echo(self, raw: bytes, keys: Collection[str], now_ms: int) -> None:
        """Expect the ring neighbours among these peers to forward the edit back. Those that do not will get an announcement."""
        ring = (self._mesh.by_name.get(name) for name in self._mesh.view.ring)
        self.echoes.handed_on(raw, [peer.key for peer in ring if peer is not None and peer.key in keys], now_ms)

    def tick(self, now_ms: int) -> None:
        """Send the announcements that are due, and retry requests for missing edits."""
        self._ask_again(now_ms)
        if self.echoes:
            for key in self.echoes.due(now_ms):
                self._tell(self._mesh.peers.get(key), now_ms)
        if self._announcements and now_ms >= self._announcements[0]:
            self._announcements = [due for due in self._announcements if due > now_ms]
            for peer in self._mesh.open:
                self._tell(peer, now_ms)

    def _tell(self, peer: Peer | None, now_ms: int) -> None:
        """Send the peer a short digest, unless it is known to have all of this node's edits."""
        if peer is not None and peer.open and not dominates(self._state.clocks.of(peer.actor) or {}, self._state.clocks.own):
            self.ask(peer, now_ms, full=False, span=NOBODY)

    def _ask_again(self, now_ms: int) -> None:
        """Retry the request for missing edits, with the least recently asked peer that has them."""
        if not self.lacking and not (self._intake.waiting and self._intake.held):
            self._missed.end()
        elif (sources := self._having()) and self._missed.due(now_ms - max(peer.asked_ms for peer in sources)):
            self.ask(min(sources, key=lambda peer: peer.asked_ms), now_ms, span=NOBODY)

    def _having(self) -> list[Peer]:
        """Return the peers that are believed to have missing edits, or none while a commit or a snapshot fetch is in progress."""
        if self._intake.in_flight or self.silent:
            return []
        sources = [peer for peer in self._mesh.open if peer.key in self.lacking] if self.lacking else []
        return sources or (list(self._mesh.open) if self._intake.held else [])

    def ask_soon(self, peer: Peer, now_ms: int) -> None:
        """Send the peer a digest, unless one was sent very recently."""
        if now_ms - peer.asked_ms >= ASK_AGAIN_MS:
            self.ask(peer, now_ms)

    def ask_on(self, now_ms: int) -> None:
        """Request more edits from the peers that announced them. Waits for the commit in flight, so that nothing is sent twice."""
        if self._intake.in_flight:
            return
        for peer in self._mesh.peers.values():
            if peer.behind and peer.open:
                peer.behind = False
                self.ask(peer, now_ms)

    def ask_for(self, peer: Peer, nodes: Iterable[str], now_ms: int) -> None:
        """Request the health of these nodes from a peer that has newer content, except where it was requested very recently."""
        self.turns.moving |= bool(nodes)
        due = [name for name in nodes if now_ms - self._asked_for.get(name, -(10**9)) >= ASK_FOR_MS]
        if due and now_ms - peer.asked_ms >= ASK_AGAIN_MS:
            self._asked_for.update(dict.fromkeys(due, now_ms))
            self.ask(peer, now_ms, full=False, span=self._around(due))

    def _next_span(self) -> Span:
        """Return the range of all nodes, or in a large cluster the next slice of them."""
        max_streams = limit("digest_streams")
        if len(self._state.exchange.streams) <= max_streams:
            return EVERYBODY
        names = sorted(self._state.exchange.streams)
        start = next((n for n, name in enumerate(names) if name > self._slice), 0)
        part = names[start : start + max_streams]
        first, self._slice = ("" if start == 0 else part[0]), part[-1]
        return (first, "" if start + max_streams >= len(names) else part[-1])

    def _around(self, nodes: Sequence[str]) -> Span:
        """Return a range that covers these nodes, or only the first of them if the range would not fit in one digest."""
        if not nodes or len(self._state.exchange.streams) <= limit("digest_streams"):
            return EVERYBODY
        first, last = min(nodes), max(nodes)
        inside = sum(1 for name in self._state.exchange.streams if first <= name <= last)
        return (first, last) if inside <= limit("digest_streams") else (first, first)

    # -- tracking missing edits ---------------------------------------------------------------------------------------

    def note_clock(self, peer: Peer, clock: Vector) -> None:
        """Record a clock that the peer has committed."""
        if dominates(self._state.replica.fold.clock, clock):
            self.lacking.pop(peer.key, None)
        else:
            self.lacking[peer.key] = clock

    def lost(self) -> None:
        """Assume that every connected peer may have missing edits, after a commit failed."""
        for peer in self._mesh.open:
            self.lacking.setdefault(peer.key, UNKNOWN)

    def closed(self, peer: Peer) -> None:
        """Handle a lost connection. Edits that the peer is known to have still count as missing, but suspected ones do not."""
        self.forget(peer.key)

    @property
    def anchored(self) -> bool:
        """Whether this node is a member and has all the edits that some other active member has reported."""
        by_key = self._state.replica.registry.by_key
        return self._state.member is not None and any(
            peer.floor is not None and peer.key not in self.lacking and (m := by_key.get(peer.key)) is not None and m.active
            for peer in self._mesh.open
        )

    def committed(self) -> None:
        """Stop tracking the peers whose edits have now all been committed here."""
        clock = self._state.replica.fold.clock
        self.lacking = {key: peer_clock for key, peer_clock in self.lacking.items() if not dominates(clock, peer_clock)}

    def note_digest(self, peer: Peer, digest: Digest) -> None:
        """Record the clock information in a digest."""
        clocks = self._state.clocks
        if digest.full:
            self.met |= bool(digest.clock)
            peer.floor = digest.floor
            self.note_clock(peer, digest.clock)
            if not peer.contested:
                peer.was = clocks.told(peer.actor, digest.clock) or peer.was
                if peer.was is not None and dominates(digest.clock, peer.was):
                    peer.was = None
        elif digest.clock_hash == clocks.hash:
            self.met |= bool(clocks.own)
            self.lacking.pop(peer.key, None)
            if peer.floor is None:
                peer.floor = clocks.own  # the peer's stable clock cannot exceed its clock
            if not peer.contested:
                clocks.same(peer.actor)
        elif peer.key not in self.lacking:
            self.lacking[peer.key] = UNKNOWN

    # -- answering ----------------------------------------------------------------------------------------------------

    def take(self, peer: Peer, digest: Digest) -> None:
        """Queue a digest for a reply, replacing the previous one. If only the previous one requested edits, that request is preserved."""
        former = self.unanswered.get(peer.key)
        if former is not None and former.full and not digest.full and former.clock_hash == digest.clock_hash:
            digest = msgspec.structs.replace(digest, full=True, clock=former.clock, floor=former.floor, held=former.held)
        self.unanswered[peer.key] = digest

    def answer(self, peer: Peer, now_ms: int) -> bool:
        """Reply to the peer's queued digest if the rate limit allows. Return whether a reply was made and both have the same edits."""
        state, digest, gap = self._state, self.unanswered[peer.key], limit("answer_gap_ms")
        is_continuation = digest.full and peer.cut_at not in (None, digest.clock_hash)
        if now_ms - peer.answered_ms < (0 if is_continuation else gap):
            return False
        peer.answered_ms, peer.cut_at = max(now_ms, peer.answered_ms + gap), None  # an early reply consumes the next slot
        del self.unanswered[peer.key]
        same_clock = digest.clock_hash == state.clocks.hash
        needs_snapshot = digest.full and state.replica.behind(digest.clock)
        if digest.full and not same_clock and not needs_snapshot and not self.silent and dominates(state.clocks.own, digest.floor):
            self._send_edits(peer, digest)
        if not peer.contested:
            self._send_health(peer, digest, now_ms)
        wanted = state.exchange.wanted(digest.health, state.replica.registry)
        self.turns.moving |= bool(wanted)
        wants_heartbeats = not digest.answer and self._worth_beats(digest, now_ms)
        if not same_clock and not digest.full:
            self.ask(peer, now_ms)
        elif not digest.answer and (digest.full or wanted or wants_heartbeats):
            self.ask(
                peer,
                now_ms,
                answer=True,
                full=not same_clock or peer.was is not None,
                span=self._around(wanted) if wanted or wants_heartbeats else NOBODY,
            )
        return same_clock

    def _worth_beats(self, digest: Digest, now_ms: int) -> bool:
        """Return whether to request the peer's newer heartbeats.

        They are useful if those here are getting old, or if they may show who has the latest edit or that a disconnected member is alive.
        """
        if not self._mesh.pull_suffices or not self._state.exchange.fresher(digest.health):
            return False
        clocks = self._state.clocks
        in_sync = all(peer.open and clocks.of(peer.actor) == clocks.own for peer in self._mesh.peers.values())
        can_wait = in_sync and not self._mesh.leans_on_beats and self._all_younger(CALM_MS, now_ms)
        return not can_wait

    def _send_edits(self, peer: Peer, digest: Digest) -> None:
        if self._state.damaged:
            return
        replica = self._state.replica
        held_back = (Dot(*pair) for pair in digest.held)
        edits, more = replica.since(digest.clock, limit("delta_bytes"), also=held_back)
        if more:
            peer.cut_at = digest.clock_hash
            self._state.counters["deltas_truncated"] += 1
        if edits:
            self._state.send((peer.key,), Delta(edits=tuple(edits), ahead=dict(replica.fold.clock) if more else {}))

    def _send_health(self, peer: Peer, digest: Digest, now_ms: int) -> None:
        answer = self._state.exchange.answer(digest, peer.name, peer.cursor, now_ms)
        if answer.beats:
            self._state.send((peer.key,), Delta(beats=answer.beats))
        for deltas in answer.messages:
            self._state.send((peer.key,), Delta(health=deltas))
        peer.cursor = answer.cursor
        if answer.cursor is not None:
            peer.owes_digest = True

    def hand_on(self, edits: Iterable[SignedEdit], keys: Collection[str], now_ms: int) -> None:
        """Forward other nodes' edits, each only once. An edit dropped for lack of space arrives again and must not circulate forever."""
        unsent = [signed for signed in edits if signed.dot not in self._handed_on]
        self._handed_on.update((signed.dot, None) for signed in unsent)
        while len(self._handed_on) > limit("handed_on"):
            del self._handed_on[next(iter(self._handed_on))]
        self.push((signed.raw for signed in unsent), keys)
        if unsent:
            self._await_echo(unsent[-1].raw, keys, now_ms)

    def push(self, raws: Iterable[bytes], keys: Iterable[str]) -> None:
        """Push edits to those of these peers that have reported a stable clock which this node's clock covers."""
        own, peers = self._state.clocks.own, self._mesh.peers
        targets = tuple(key for key in keys if (floor := peers[key].floor) is not None and dominates(own, floor))
        if not self.silent:
            for portion in portions(raws, limit("delta_bytes")):
                self._state.send(targets, Delta(edits=portion, push=True))
