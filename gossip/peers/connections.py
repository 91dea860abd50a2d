"""The connection table: which peers to connect to, which keys to admit, and the hello handshake.

Connections follow the member registry and the overlay (`gossip.peers.overlay`). A member outside the overlay view is connected
temporarily, as a *guest*. Each side starts with a `Hello`, which establishes the protocol version, the features and the session.
Only one session per peer is accepted. Peers report which session of this node they accept, which lets a node detect that it has
been cloned.
"""

from collections.abc import Callable, Iterator

from gossip.events import Connect, Disconnect, Reconnect
from gossip.peers.overlay import PULL_ONLY_MAX_MEMBERS, Overlay, OverlayView, choose_push_targets
from gossip.peers.peer import COPY_SESSION, SESSION_ACTIVE_MS, Peer, PeerSessions, SessionVerdict
from gossip.state import EngineState
from gossip.wire import codec
from gossip.wire.messages import Hello
from store.codes.cluster import BAD_PEER, CLONE, VERSION_MISMATCH
from store.limits import limit
from store.replica.auth.members import Member, MemberState
from store.replica.feature_level import TRUST_LEVEL
from store.series import SERIES

HELLO_TIMEOUT_MS = 5_000
HELLO_RESEND_MS = 1_000
CLONE_CONFIRM_MS = SESSION_ACTIVE_MS + 1_000
"""A peer that reports another session of this node for this long is talking to a clone.

Peers only report recently active sessions, and a previous incarnation would have been silent for longer than that."""
GUEST_IDLE_MS = 60_000
DEPARTURE_GRACE_MS = 10_000
RETIRED_GRACE_MS = 5_000
"""How long a retired node stays connected, so that its edits can reach peers that do not know of the retirement yet."""
RETIRED_RETRY_MS = 600_000
"""Interval at which a retired node tries to reconnect, because the edit that retired it may have been revoked."""
RANDOM_CONTACT_INTERVAL_MS = 10_000
"""Interval for contacting a random member outside the view in a large cluster, so that a split of the overlay cannot persist."""


class Mesh:
    """This node's peers. Invariant: `peers` (by key) and `by_name` contain exactly the peers that a connection is maintained to."""

    def __init__(self, state: EngineState, forget: Callable[[str], None], now_ms: int) -> None:
        """`forget(key)` discards a peer's unfinished exchanges."""
        self.peers: dict[str, Peer] = {}
        self.by_name: dict[str, Peer] = {}
        self.registry_synced = False
        """Whether the registry is as recent as an active member's. From then on, the bootstrap members no longer count."""
        self.other_members: frozenset[str] = frozenset()
        """The names of all other active members, connected or not."""
        self.view = OverlayView(frozenset(), (), True)
        self.shut_out = False
        """Whether this node has closed all connections because it was retired and no peer would accept it."""
        self.successors: dict[bytes, Member] = {}
        """New registrations that members announced in key rotation edits that are not committed here. Only used to choose the key
        to connect with.
        """
        self.address_overrides: dict[str, str] = {}
        """Addresses that override the registered ones, by key."""
        self._retired_ms: int | None = None
        self._state = state
        self._forget = forget
        self._overlay = Overlay(state.identity.name, state.replica.cluster_id)
        self._view_members: frozenset[str] = frozenset()
        self._random_contact_due = now_ms + RANDOM_CONTACT_INTERVAL_MS

    # -- choosing peers -------------------------------------------------------------------------------------------------

    def update_peers(self) -> None:
        """Connect to exactly the members in the view, plus any guests that are still members.

        A member that has left stays connected briefly, to learn that its departure was received. While joining or after a restore,
        the members from the join reply or the watermark file also count until the registry has arrived.
        """
        if self.shut_out:
            return
        state = self._state
        own, registry, joined = state.identity.name, state.replica.registry, state.member is not None
        bootstrap = () if self.registry_synced else state.identity.bootstrap if not joined or state.identity.restored else ()
        members = {m.name: m for m in bootstrap if m.name not in registry.by_name}
        self.successors = {actor: new for actor, new in self.successors.items() if actor in registry.by_actor}
        members.update({m.name: self.successors.get(m.actor, m) for m in registry.active})
        members.pop(own, None)
        self._update_view(frozenset((*members, own)))
        wanted = {m.curve_key: m for name, m in members.items() if name in self.view.peers}
        for key, peer in self.peers.items():
            member = members.get(peer.registered_name)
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
            if peer.endpoint != (endpoint := self.address_overrides.get(key, member.endpoint)):
                peer.endpoint = endpoint
                state.effects.append(Connect(key, endpoint))
            peer.name, peer.registered_name, peer.contested = labels[key], member.name, labels[key] != member.name
            peer.actor = member.actor
            peer.guest = not peer.contested and member.name not in self.view.peers
        self._reindex()
        self.other_members = frozenset(members)

    def _update_view(self, names: frozenset[str]) -> None:
        if names != self._view_members:
            self._view_members = names
            self.view = self._overlay.view(names)

    def _add(self, member: Member, label: str) -> Peer:
        peer = self.peers[member.curve_key] = Peer(member.curve_key, label, member.endpoint, member.name, member.actor)
        self._state.effects.append(Connect(member.curve_key, member.endpoint))
        return peer

    def _remove(self, key: str) -> None:
        self._state.effects.append(Disconnect(key))
        self._forget(key)
        del self.peers[key]

    def _reindex(self) -> None:
        self.by_name = {peer.name: peer for peer in self.peers.values()}

    def allowed(self, key: str) -> bool:
        """Return whether the holder of this public key may connect and send. Called for every handshake and every message."""
        if self.shut_out or key in self.peers:
            return not self.shut_out
        member = self._state.replica.registry.by_key.get(key)
        return member is not None and member.active and member.name in self.other_members and member.actor not in self.successors

    def add_guest(self, key: str, now_ms: int) -> Peer | None:
        """Connect to a member outside the view for as long as it is active. Return None if the key is not an allowed member's."""
        member = self._state.replica.registry.by_key.get(key)
        if member is None or not self.allowed(key):
            return None
        guests = [peer for peer in self.peers.values() if peer.guest]
        if len(guests) >= limit("guests"):
            self._state.counters["guests_dropped"] += 1
            self._remove(min(guests, key=lambda peer: (peer.received_ms, peer.key)).key)
        peer = self._add(member, member.name)
        peer.guest, peer.received_ms = True, now_ms
        self._reindex()
        return peer

    @property
    def open_peers(self) -> Iterator[Peer]:
        """The peers that are connected in both directions."""
        return (peer for peer in self.peers.values() if peer.open)

    @property
    def pull_suffices(self) -> bool:
        """Whether the cluster is small enough for anti-entropy alone to spread heartbeats."""
        return len(self.other_members) < PULL_ONLY_MAX_MEMBERS

    @property
    def all_met(self) -> bool:
        """Whether every member in the view has reported its edits in its current session."""
        return all((peer := self.by_name.get(name)) is not None and peer.stable_clock is not None for name in self.view.peers)

    def eager_keys(self, exclude: str = "") -> tuple[str, ...]:
        """Return the keys of the peers to push to: all in a small cluster, ⌈log2 N⌉ + 1 in a large one."""
        names = [peer.name for peer in self.open_peers if peer.key != exclude]
        return tuple(self.by_name[name].key for name in choose_push_targets(self.view, names, len(self._view_members), self._state.random))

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
            ask=ask or peer.hello is None,
            hears=peer.sessions.active_session(now_ms),
            series=SERIES,
        )

    def accept_session(self, peer: Peer, session: bytes, hello: bool, now_ms: int) -> bool:
        """Track the session of an incoming message, and return whether to accept the message."""
        if session == COPY_SESSION:
            if peer.sessions.record_copy(now_ms):
                self._alarm_clone(peer)
            return False
        match peer.sessions.classify(session, hello, now_ms):
            case SessionVerdict.TAKEN:
                return True
            case SessionVerdict.NEW:
                peer.end_session()
                self._forget(peer.key)
                return True
            case SessionVerdict.CLONE:
                self._state.counters["clones"] += 1
                self._state.clone_seen_ms = now_ms
                peer.end_session()
                self._forget(peer.key)
                self._alarm_clone(peer)
                self.resend_hello(peer, now_ms)
                return False
            case SessionVerdict.UNKNOWN:
                self._state.counters["messages_before_hello"] += 1
                self.resend_hello(peer, now_ms, ask=True)
                return False
            case SessionVerdict.DROPPED:
                refused = peer.sessions.refuses(session)
                self._state.counters["clone_messages" if refused else "messages_late"] += 1
                if refused:
                    self._state.clone_seen_ms = now_ms
                    self.resend_hello(peer, now_ms)
                return False

    def _alarm_clone(self, peer: Peer) -> None:
        self._state.alarm(CLONE, f"two processes were seen running as node {peer.name}, and the newer one was ignored")

    def resend_hello(self, peer: Peer, now_ms: int, *, ask: bool = False) -> None:
        """Resend the hello, at most once a second. With `ask`, request the peer's hello, which was lost."""
        if peer.up and now_ms - peer.hello_resent_ms >= HELLO_RESEND_MS:
            peer.hello_resent_ms = now_ms
            self._state.send((peer.key,), self.hello(peer, now_ms, ask=ask))

    def on_hello(self, peer: Peer, hello: Hello, now_ms: int) -> bool | None:
        """Process a hello. Return None if it is rejected, otherwise whether to send a digest now because the session is new."""
        state = self._state
        if hello.version_max < codec.VERSION_MIN or hello.version_min > codec.VERSION_MAX:
            peer.hello = None
            state.counters["hellos_refused"] += 1
            peer_range, own_range = f"{hello.version_min} to {hello.version_max}", f"{codec.VERSION_MIN} to {codec.VERSION_MAX}"
            complaint = f"node {peer.name} supports protocol versions {peer_range}, but this node supports {own_range}"
            if peer.last_alarm != complaint:
                peer.last_alarm = complaint
                state.alarm(VERSION_MISMATCH, complaint)
            return None
        peer.last_alarm = ""
        is_new_session = peer.hello is None or peer.hello.boot_nonce != hello.boot_nonce
        peer.hello = hello
        if peer.up and hello.ask:
            state.send((peer.key,), self.hello(peer, now_ms))
        return peer.up and is_new_session

    def record_accepted_session(self, peer: Peer, session: bytes, now_ms: int) -> None:
        """Record which session of this node the peer accepts."""
        if session == self._state.identity.session:
            peer.other_session_since_ms, peer.reports_clone = None, False
        elif session:
            peer.vouched = False
            if not peer.up:
                return  # the peer cannot have received this process's hello yet
            if peer.other_session_since_ms is None:
                peer.other_session_since_ms = now_ms
            peer.reports_clone = now_ms - peer.other_session_since_ms >= CLONE_CONFIRM_MS
            self.resend_hello(peer, now_ms)

    @property
    def clone_reporters(self) -> list[str]:
        """The peers that report accepting another process with this node's identity instead of this one."""
        return [peer.name for peer in self.peers.values() if peer.reports_clone]

    @property
    def cloned(self) -> bool:
        """Whether this process is a clone whose edits no peer would accept. This needs proof, or reports from all peers and at
        least two.
        """
        return self._state.has_duplicate_dot or (len(accusers := self.clone_reporters) > 1 and self.view.peers <= set(accusers))

    # -- connection state -----------------------------------------------------------------------------------------------

    def on_up(self, peer: Peer, now_ms: int) -> None:
        """Mark the outgoing connection as established, and send a hello."""
        peer.up, peer.up_ms = True, now_ms
        peer.owes_hello = False
        self._state.send((peer.key,), self.hello(peer, now_ms))

    def on_down(self, peer: Peer) -> None:
        """Mark the outgoing connection as lost. The peer must vouch again, because anything can happen while it is disconnected."""
        peer.up, peer.vouched, peer.other_session_since_ms, peer.reports_clone = False, False, None, False

    def penalize(self, peer: Peer, counter: str, description: str, now_ms: int) -> None:
        """Count a bad message against its sender. After too many, the peer is ignored for a while."""
        state = self._state
        state.counters[counter] += 1
        peer.bad_messages += 1
        if peer.bad_messages == 1 or peer.bad_messages == limit("bad_messages"):
            state.alarm(BAD_PEER, f"node {peer.name} sent {description}")
        if peer.bad_messages >= limit("bad_messages"):
            state.counters["peers_expelled"] += 1
            peer.bad_messages, peer.up, peer.expelled_ms, peer.sessions = 0, False, now_ms, PeerSessions()
            peer.end_session()
            self._forget(peer.key)
            state.effects.append(Reconnect(peer.key))

    def _has_departed(self, peer: Peer, now_ms: int) -> bool:
        """Return whether the peer has left the cluster and its grace period is over. The first call after it left starts that period."""
        member = self._state.replica.registry.by_key.get(peer.key)
        if member is None or member.state is not MemberState.LEFT:
            return False
        if peer.left_ms is None:
            peer.left_ms = now_ms
        return now_ms - peer.left_ms >= DEPARTURE_GRACE_MS

    def _disconnect_after_grace(self, now_ms: int) -> None:
        """Close all connections once the grace period after this node's retirement is over."""
        if self._retired_ms is None:
            self._retired_ms = now_ms
        if now_ms - self._retired_ms >= RETIRED_GRACE_MS:
            self.shut_out = True
            for key in sorted(self.peers):
                self._remove(key)
            self._reindex()

    def tick(self, now_ms: int) -> None:
        """Reopen connections that delivered no hello, drop idle guests, and contact a member outside the view."""
        me = self._state.member
        if not self.shut_out and me is not None and me.state is MemberState.RETIRED:
            self._disconnect_after_grace(now_ms)
        elif not self.shut_out:
            self._retired_ms = None
        elif self._state.replica.registers.level >= TRUST_LEVEL and now_ms - (self._retired_ms or 0) >= RETIRED_RETRY_MS:
            self.shut_out, self._retired_ms = False, None
            self.update_peers()
        for peer in list(self.peers.values()):
            if self._has_departed(peer, now_ms) or (peer.guest and now_ms - max(peer.received_ms, peer.up_ms) >= GUEST_IDLE_MS):
                self._remove(peer.key)
                self._reindex()
            elif peer.up and peer.hello is None and now_ms - peer.up_ms >= HELLO_TIMEOUT_MS:
                peer.up = False
                self._state.effects.append(Reconnect(peer.key))
            elif peer.other_session_since_ms is not None:
                self.resend_hello(peer, now_ms)  # its hello may have been lost
        if not self.view.full_mesh and now_ms >= self._random_contact_due:
            self._random_contact_due = now_ms + RANDOM_CONTACT_INTERVAL_MS
            outside = sorted(self.other_members - self.by_name.keys())
            member = self._state.replica.registry.by_name.get(self._state.random.choice(outside)) if outside else None
            if member is not None:
                self.add_guest(member.curve_key, now_ms)
