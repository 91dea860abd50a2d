"""The engine's handling of transport events: connections that open or close, refused sends, and incoming messages.

A message reaches its handler only if it decodes, and if its sender is a peer that has sent a hello in its current session.

A message that a full socket refuses is dropped. The node records that it *owes* the peer a digest, or a hello if the refused message was
one, and sends it at the next tick at which the peer is connected. The peer then requests the missing data through anti-entropy, which
also repairs message loss, partitions and restarts, and is therefore exercised constantly. A coalescing queue per peer would save one
round trip after congestion, but would need much more error-prone state than these flags.
"""

from gossip.events import SendRefused
from gossip.peers.connections import Mesh
from gossip.peers.heartbeats import Heartbeats
from gossip.peers.peer import MessageHandlers, Peer
from gossip.peers.retirement_notice import RetirementNotices
from gossip.replication import Replication
from gossip.state import EngineState
from gossip.wire import codec
from gossip.wire.messages import Hello, Ping, Pong
from gossip.wire.transport import MessageReceived
from store.limits import limit


class Dispatcher:
    """Checks incoming messages and passes each to the component that handles its class."""

    def __init__(
        self, state: EngineState, mesh: Mesh, heartbeats: Heartbeats, retirement: RetirementNotices, replication: Replication
    ) -> None:
        self._state = state
        self._mesh = mesh
        self._heartbeats = heartbeats
        self._retirement = retirement
        self._replication = replication
        self.handlers: MessageHandlers = {Pong: self._on_pong}
        """The handler of each message class except `Hello`. The engine adds those of its components."""

    def on_peer_up(self, key: str, now_ms: int) -> None:
        """Greet a peer whose outgoing connection is established."""
        peer = self._mesh.peers.get(key)
        if peer is None:
            self._retirement.on_up(key, now_ms)
            return
        self._heartbeats.failure_detector.link_up(peer.name)
        self._mesh.on_up(peer, now_ms)
        if peer.hello is not None:
            self._replication.anti_entropy.request(peer, now_ms)

    def on_peer_down(self, key: str, now_ms: int) -> None:
        """Record that the outgoing connection to a peer was lost."""
        peer = self._mesh.peers.get(key)
        if peer is None or not peer.up:
            return
        self._mesh.on_down(peer)
        self._replication.anti_entropy.forget(key)
        if not any(self._mesh.open_peers):
            self._replication.author.require_proof()
        self._heartbeats.failure_detector.link_down(peer.name, now_ms)

    def on_send_refused(self, event: SendRefused) -> None:
        """Record that a send was refused. One digest, sent when the socket has room again, makes the peer request all that it missed."""
        peer = self._mesh.peers.get(event.key)
        if peer is None:
            return
        self._state.counters["sends_refused"] += 1
        if isinstance(event.message, Hello):
            peer.owes_hello = True
        else:
            peer.owes_digest = True
            peer.ping_refused |= peer.up and isinstance(event.message, Ping)

    def resend_refused(self, now_ms: int) -> None:
        """Send each connected peer the hello or the digest that it is owed."""
        for peer in self._mesh.peers.values():
            if peer.up and peer.owes_hello:
                peer.owes_hello = False
                self._state.send((peer.key,), self._mesh.hello(peer, now_ms))
            elif peer.up and peer.owes_digest:
                immediately, peer.owes_digest, peer.ping_refused = peer.ping_refused, False, False
                self._replication.anti_entropy.request(peer, now_ms, immediately=immediately)

    def on_message(self, event: MessageReceived, now_ms: int) -> None:
        """Decode and check a message, and pass it to its handler."""
        peer = self._mesh.peers.get(event.key)
        if peer is not None and now_ms - peer.expelled_ms < limit("expulsion_ms"):
            self._state.counters["messages_expelled"] += 1
            return
        try:
            message = codec.decode_message(event.header, event.body)
        except codec.UnknownClass:
            self._state.counters["messages_unknown"] += 1
            return
        except codec.BadMessage as error:
            if peer is not None:
                self._mesh.penalize(peer, "messages_oversized" if error.oversized else "messages_bad", str(error), now_ms)
            return
        if peer is None:
            peer = self._mesh.add_guest(event.key, now_ms)
        if peer is None and self._retirement.expects_reply(event.key):
            self._retirement.on_reply(event.key, message, now_ms)
            return
        if peer is None:
            self._state.counters["messages_from_strangers"] += 1
            self._retirement.on_key_refused(event.key, now_ms)
            return
        session = codec.session_of(event.header)
        if isinstance(message, Hello):
            self._on_hello(peer, message, session, now_ms)
            return
        if not self._mesh.accept_session(peer, session, False, now_ms):
            return
        if peer.hello is None:
            self._state.counters["messages_before_hello"] += 1
            self._mesh.resend_hello(peer, now_ms)
            return
        peer.received_ms = now_ms
        self._state.counters["messages_received"] += 1
        self._heartbeats.record_alive(peer.name, now_ms, direct=True)
        self.handlers[type(message)](peer, message, now_ms)

    def _on_hello(self, peer: Peer, hello: Hello, session: bytes, now_ms: int) -> None:
        wrong_identity = hello.cluster != self._state.replica.cluster_id or hello.name != peer.registered_name
        if wrong_identity or not hello.boot_nonce.startswith(session):
            self._mesh.penalize(
                peer, "hellos_refused", f"a handshake that identifies it as node {hello.name!r} of cluster {hello.cluster!r}", now_ms
            )
            return
        if not self._mesh.accept_session(peer, session, True, now_ms):
            return
        is_new_session = self._mesh.on_hello(peer, hello, now_ms)
        if is_new_session is None:
            return
        peer.received_ms = now_ms
        self._replication.commits.early.on_hello(peer)
        self._mesh.record_accepted_session(peer, hello.hears, now_ms)
        self._heartbeats.record_alive(peer.name, now_ms, direct=True)
        if is_new_session:
            self._replication.anti_entropy.request_initial(peer, now_ms)

    def _on_pong(self, peer: Peer, pong: Pong, now_ms: int) -> None:
        self._heartbeats.on_pong(peer, pong, now_ms)
        self._replication.anti_entropy.on_pong(peer, pong.nonce, now_ms)
