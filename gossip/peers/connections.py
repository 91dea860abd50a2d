"""The connection table: which peers to connect to, which keys to admit, and the hello handshake.

Connections follow the member registry and the overlay (`gossip.peers.overlay`). A member outside the overlay view is connected
temporarily, as a *guest*. Each side starts with a `Hello`, which establishes the protocol version, the features and the session.
Only one session per peer is accepted. Peers report which session of this node they accept, which lets a node detect that it has
been cloned.
"""

from collections.abc import Callable, Iterator

from gossip.events import Connect, Disconnect, Remake
from gossip.peers.overlay import PULL_SUFFICES, PULL_SUFFICES_ALL, Neighbourhood, View, eager
from gossip.peers.peer import LATELY_MS, Heard, Peer, PeerSessions
from gossip.state import State
from gossip.wire import codec
from gossip.wire.messages import Hello
from store.codes.cluster import BAD_PEER, CLONE, VERSION_MISMATCH
from store.limits import limit
from store.replica.auth.members import Member, MemberState
from store.replica.feature_level import TRUST

EARLY_PROBES = "early-probes"
"""Feature flag: the node probes a member before suspecting it, and replies even to a probe that failed."""
EARLY_EDITS = "early-edits"
"""Feature flag: the node supports the messages EARLY and DECLINED."""
HELLO_WITHIN_MS = 5_000
REMIND_MS = 1_000
MISHEARD_MS = LATELY_MS + 1_000
"""A peer that reports another session of this node for this long is talking to a clone.

Peers only report recently active sessions, and a previous incarnation would have been silent for longer than that."""
GUEST_SILENT_MS = 60_000
FAREWELL_MS = 10_000
OUT_MS = 5_000
"""How long a retired node stays connected, so that its edits can reach peers that do not know of the retirement yet."""
BACK_MS = 600_000
"""Interval at which a retired node tries to reconnect, because the edit that retired it may have been revoked."""
OUTSIDE_EVERY_MS = 10_000
"""Interval for contacting a random member outside the view in a large cluster, so that a split of the overlay cannot persist."""


class Mesh:
    """This node's peers. Invariant: `peers` (by key) and `by_name` contain exactly the peers that a connection is maintained to."""

    def __init__(self, state: State, forget: Callable[[str], None], now_ms: int) -> None:
        """`forget(key)` discards a peer's unfinished exchanges."""
        self.peers: dict[str, Peer] = {}
        self.by_name: dict[str, Peer] = {}
        self.anchored = False
        """Whether the registry is as recent as an active member's. From then on, the bootstrap members no longer count."""
        self.watched: frozenset[str] = frozenset()
        """The names of all other active members, connected or not."""
        self.view = View(frozenset(), (), True)
        self.out = False
        """Whether this node has closed all connections because it was retired and no peer would accept it."""
        self.successors: dict[bytes, Member] = {}
        """New registrations that members announced in key rotation edits that are not committed here. Only used to choose the key
        to connect with.
        """
        self.elsewhere: dict[str, str] = {}
        """Addresses that override the registered ones, by key."""
        self._retired_ms: int | None = None
        self._state = state
        self._forget = forget
        self._neighbourhood = Neighbourhood(state.identity.name, state.replica.cluster_id)
        self._seen: frozenset[str] = frozenset()
        self._outside_due = now_ms + OUTSIDE_EVERY_MS

    # -- choosing peers -------------------------------------------------------------------------------------------------

    def follow(self) -> None:
        """Connect to exactly the members in the view, plus any guests that are still members.

        A member that has left stays connected briefly, to learn that its departure was received. While joining or after a restore,
        the members from the join reply or the watermark file also count until the registry has arrived.
        """
        if self.out:
            return
        state = self._state
        own, registry, joined = state.identity.name, state.replica.registry, state.member is not None
        bootstrap = () if self.anchored else state.identity.bootstrap if not joined or state.identity.restored else ()
        members = {m.name: m for m in bootstrap if m.name not in registry.by_name}
        self.successors = {actor: new for actor, new in self.successors.items() if actor in registry.by_actor}
        members.update({m.name: self.successors.get(m.actor, m) for m in registry.active})
        members.pop(own, None)
        self._see(frozenset((*members, own)))
        wanted = {m.curve_key: m for name, m in members.items() if name in self.view.peers}
        for key, peer in self.peers.items():
            member = members.get(peer.registered)
            if peer.guest and member is not None and member.curve_key == key:
                wanted.setdefault(key, member)
        for key, peer in self.peers.items():
            member = registry.by_key.get(key)
            if peer.open and member is not None and member.state is MemberState.LEFT:
                wanted.setdefault(key, member)
        labels = {key: m.name for key, m in wanted.items()}
        for member in registry.contested if joined else ():
            if member.actor != state.identity.actor and wanted.setdefault(member.curve_key, member) is member:
                labels[member.curve_key] = f"{member.name} ({member.actor.hex()})"
        for key in sorted(self.peers.keys() - wanted.keys()):
            self._remove(key)
        for key, member in wanted.items():
            peer = self.peers.get(key) or self._add(member, labels[key])
            if peer.endpoint != (endpoint := self.elsewhere.get(key, member.endpoint)):
                peer.endpoint = endpoint
                state.effects.append(Connect(key, endpoint))
            peer.name, peer.registered, peer.contested = labels[key], member.name, labels[key] != member.name
            peer.actor = member.actor
            peer.guest = not peer.contested and member.name not in self.view.peers
        self._index()
        self.watched = frozenset(members)

    def _see(self, names: frozenset[str]) -> None:
        if names != self._seen:
            self._seen = names
            self.view = self._neighbourhood.view(names)

    def _add(self, member: Member, label: str) -> Peer:
        peer = self.peers[member.curve_key] = Peer(member.curve_key, label, member.endpoint, member.name, member.actor)
        self._state.effects.append(Connect(member.curve_key, member.endpoint))
        return peer

    def _remove(self, key: str) -> None:
        self._state.effects.append(Disconnect(key))
        self._forget(key)
        del self.peers[key]

    def _index(self) -> None:
        self.by_name = {peer.name: peer for peer in self.peers.values()}

    def allowed(self, key: str) -> bool:
        """Return whether the holder of this public key may connect and send. Called for every handshake and every message."""
        if self.out or key in self.peers:
            return not self.out
        member = self._state.replica.registry.by_key.get(key)
        return member is not None and member.active and member.name in self.watched and member.actor not in self.successors

    def host(self, key: str, now_ms: int) -> Peer | None:
        """Connect to a member outside the view for as long as it is active. Return None if the key is not an allowed member's."""
        member = self._state.replica.registry.by_key.get(key)
        if member is None or not self.allowed(key):
            return None
        guests = [peer for peer in self.peers.values() if peer.guest]
        if len(guests) >= limit("guests"):
            self._state.counters["guests_dropped"] += 1
            self._remove(min(guests, key=lambda peer: (peer.heard_ms, peer.key)).key)
        peer = self._add(member, member.name)
        peer.guest, peer.heard_ms = True, now_ms
        self._index()
        return peer

    @property
    def open(self) -> Iterator[Peer]:
        """The peers that are connected in both directions."""
        return (peer for peer in self.peers.values() if peer.open)

    @property
    def leans_on_beats(self) -> bool:
        """Whether any peer runs a version without early probes, which relies on fresh relayed heartbeats to avoid false suspicions."""
        return any(peer.hello is not None and EARLY_PROBES not in peer.hello.features for peer in self.peers.values())

    @property
    def pull_suffices(self) -> bool:
        """Whether the cluster is small enough for anti-entropy alone to spread heartbeats."""
        others = len(self.watched)
        return others < PULL_SUFFICES_ALL or (others < PULL_SUFFICES and not self.leans_on_beats)

    @property
    def all_met(self) -> bool:
        """Whether every member in the view has reported its edits in its current session."""
        return all((peer := self.by_name.get(name)) is not None and peer.floor is not None for name in self.view.peers)

    def open_keys(self) -> tuple[str, ...]:
        return tuple(peer.key for peer in self.open)

    def eager_keys(self, but: str = "") -> tuple[str, ...]:
        """Return the keys of the peers to push to: all in a small cluster, ⌈log2 N⌉ + 1 in a large one."""
        names = [peer.name for peer in self.open if peer.key != but]
        return tuple(self.by_name[name].key for name in eager(self.view, names, len(self._seen), self._state.random))

    # -- hello and sessions -------------------------------------------------------------------------------------------

    def hello(self, peer: Peer, now_ms: int, *, ask: bool = False) -> Hello:
        """Build this node's hello. It requests the peer's hello if `ask` is set or none has been received."""
        identity = self._state.identity
        return Hello(
            cluster=self._state.replica.cluster_id,
            name=identity.name,
            actor=identity.actor,
            version_min=codec.VERSION_MIN,
            version_max=codec.VERSION_MAX,
            boot_nonce=identity.boot_nonce,
            features=(EARLY_PROBES, EARLY_EDITS),
            ask=ask or peer.hello is None,
            hears=peer.sessions.alive(now_ms),
        )

    def listens(self, peer: Peer, session: bytes, hello: bool, now_ms: int) -> bool:
        """Track the session of an incoming message, and return whether to accept the message."""
        match peer.sessions.hear(session, hello, now_ms):
            case Heard.TAKEN:
                return True
            case Heard.NEW:
                peer.end_session()
                self._forget(peer.key)
                return True
            case Heard.CLONE:
                self._state.counters["clones"] += 1
                peer.end_session()
                self._forget(peer.key)
                self._state.alarm(CLONE, f"two processes run with the identity of {peer.name}: the newer one is not listened to")
                self.remind(peer, now_ms)
                return False
            case Heard.UNKNOWN:
                self._state.counters["messages_before_hello"] += 1
                self.remind(peer, now_ms, ask=True)
                return False
            case Heard.DROPPED:
                refused = peer.sessions.refuses(session)
                self._state.counters["clone_messages" if refused else "messages_late"] += 1
                if refused:
                    self.remind(peer, now_ms)
                return False

    def remind(self, peer: Peer, now_ms: int, *, ask: bool = False) -> None:
        """Resend the hello, at most once a second. With `ask`, request the peer's hello, which was lost."""
        if peer.up and now_ms - peer.reminded_ms >= REMIND_MS:
            peer.reminded_ms = now_ms
            self._state.send((peer.key,), self.hello(peer, now_ms, ask=ask))

    def greeted(self, peer: Peer, hello: Hello, now_ms: int) -> bool | None:
        """Process a hello. Return None if it is rejected, otherwise whether to send a digest now because the session is new."""
        state = self._state
        if hello.version_max < codec.VERSION_MIN or hello.version_min > codec.VERSION_MAX:
            peer.hello = None
            state.counters["hellos_refused"] += 1
            peer_range, own_range = f"{hello.version_min} to {hello.version_max}", f"{codec.VERSION_MIN} to {codec.VERSION_MAX}"
            complaint = f"peer {peer.name} speaks protocol {peer_range}, this node {own_range}"
            if peer.complaint != complaint:
                peer.complaint = complaint
                state.alarm(VERSION_MISMATCH, complaint)
            return None
        peer.complaint = ""
        is_new_session = peer.hello is None or peer.hello.boot_nonce != hello.boot_nonce
        peer.hello = hello
        if peer.up and hello.ask:
            state.send((peer.key,), self.hello(peer, now_ms))
        return peer.up and is_new_session

    def heard_as(self, peer: Peer, session: bytes, now_ms: int) -> None:
        """Record which session of this node the peer accepts."""
        if session == self._state.identity.session:
            peer.misheard_ms, peer.cloned = None, False
        elif session:
            peer.vouched = False
            if not peer.up:
                return  # the peer cannot have received this process's hello yet
            if peer.misheard_ms is None:
                peer.misheard_ms = now_ms
            peer.cloned = now_ms - peer.misheard_ms >= MISHEARD_MS
            self.remind(peer, now_ms)

    @property
    def accusers(self) -> list[str]:
        """The peers that report accepting another process with this node's identity instead of this one."""
        return [peer.name for peer in self.peers.values() if peer.cloned]

    @property
    def cloned(self) -> bool:
        """Whether this process is a clone whose edits no peer would accept. This needs proof, or reports from all peers and at
        least two.
        """
        return self._state.twinned or (len(accusers := self.accusers) > 1 and self.view.peers <= set(accusers))

    # -- connection state -----------------------------------------------------------------------------------------------

    def up(self, peer: Peer, now_ms: int) -> None:
        """Mark the outgoing connection as established, and send a hello."""
        peer.up, peer.up_ms = True, now_ms
        peer.owes_hello = False
        self._state.send((peer.key,), self.hello(peer, now_ms))

    def down(self, peer: Peer) -> None:
        """Mark the outgoing connection as lost. The peer must vouch again, because anything can happen while it is disconnected."""
        peer.up, peer.vouched, peer.misheard_ms, peer.cloned = False, False, None, False

    def misbehaved(self, peer: Peer, counter: str, what: str, now_ms: int) -> None:
        """Count a bad message against its sender. After too many, the peer is ignored for a while."""
        state = self._state
        state.counters[counter] += 1
        peer.bad += 1
        if peer.bad == 1 or peer.bad == limit("bad_messages"):
            state.alarm(BAD_PEER, f"peer {peer.name} sent {what}")
        if peer.bad >= limit("bad_messages"):
            state.counters["peers_expelled"] += 1
            peer.bad, peer.up, peer.expelled_ms, peer.sessions = 0, False, now_ms, PeerSessions()
            peer.end_session()
            self._forget(peer.key)
            state.effects.append(Remake(peer.key))

    def _had_farewell(self, peer: Peer, now_ms: int) -> bool:
        """Return whether the grace period of a peer that left the cluster is over. The first call starts that period."""
        if peer.left_ms is None:
            peer.left_ms = now_ms
        return now_ms - peer.left_ms >= FAREWELL_MS

    def _go_out(self, now_ms: int) -> None:
        """Close all connections once the grace period after this node's retirement is over."""
        if self._retired_ms is None:
            self._retired_ms = now_ms
        if now_ms - self._retired_ms >= OUT_MS:
            self.out = True
            for key in sorted(self.peers):
                self._remove(key)
            self._index()

    def tick(self, now_ms: int) -> None:
        """Reopen connections that delivered no hello, drop idle guests, and contact a member outside the view."""
        me = self._state.member
        if not self.out and me is not None and me.state is MemberState.RETIRED:
            self._go_out(now_ms)
        elif not self.out:
            self._retired_ms = None
        elif self._state.replica.fold.level >= TRUST and now_ms - (self._retired_ms or 0) >= BACK_MS:
            self.out, self._retired_ms = False, None
            self.follow()
        members, left = self._state.replica.registry.by_key, MemberState.LEFT
        for key, peer in list(self.peers.items()):
            departed = key in members and members[key].state is left and self._had_farewell(peer, now_ms)
            if departed or (peer.guest and now_ms - max(peer.heard_ms, peer.up_ms) >= GUEST_SILENT_MS):
                self._remove(peer.key)
                self._index()
            elif peer.up and peer.hello is None and now_ms - peer.up_ms >= HELLO_WITHIN_MS:
                peer.up = False
                self._state.effects.append(Remake(peer.key))
            elif peer.misheard_ms is not None:
                self.remind(peer, now_ms)  # its hello may have been lost
        if not self.view.full_mesh and now_ms >= self._outside_due:
            self._outside_due = now_ms + OUTSIDE_EVERY_MS
            outside = sorted(self.watched - self.by_name.keys())
            member = self._state.replica.registry.by_name.get(self._state.random.choice(outside)) if outside else None
            if member is not None:
                self.host(member.curve_key, now_ms)
