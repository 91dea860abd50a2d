"""The ZeroMQ transport: one receive-only listener and one send-only DEALER per peer, all secured with CURVE.

A sender is identified by the key that its CURVE handshake proved (`User-Id`), never by the routing ID, which the client chooses.
Plain sockets are registered with the event loop's selector, because the futures of `zmq.asyncio` cost several times as much as the
message itself.
"""

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import zmq

from gossip.wire.addresses import parse_endpoint
from gossip.wire.failures import LinkReport
from gossip.wire.keys import NodeKeys
from gossip.wire.link import MESH_ZAP_DOMAIN, PeerLink, set_mesh_options
from gossip.wire.listener_limits import ListenerLimits
from gossip.wire.sockets import Authenticator, bind_curve_server, make_context, wire_bytes
from gossip.wire.transport import Frames, MessageReceived, Sink
from store.limits import limit

RECEIVE_SECONDS = limit("receive_ms") / 1000
_READABLE = int(zmq.POLLIN)
SPARE_CONNECTIONS = 256
"""Inbound connections allowed for joining nodes, unknown clients and port scans.

Each peer adds two more, because its old connection may linger while the new one is established."""


@dataclass(slots=True)
class TransportCounters:
    """Cumulative transport statistics. The field names are published as counter names."""

    received: int = 0
    """Messages given to the sink."""
    sent: int = 0
    refused: int = 0
    """Handshakes refused, and messages dropped, because their key is not allowed."""
    dropped_bad_frames: int = 0
    """Messages that were not exactly two frames."""
    connections_shut: int = 0
    """Connections shut down for exceeding a connection limit or for having too much unread data."""
    bytes_sent: int = 0
    bytes_received: int = 0


class ZeroMQTransport:
    """The production `Transport`. Create and use it on the event loop's thread.

    `listen` is `tcp://HOST:PORT`. Port 0 selects a free port, and `endpoint` holds the actual address. `allowed(key)` is called for
    each handshake and each message, and `on_refused(key)` for each refusal. `on_failure(key, report)` gets the reports of each link's
    `Attempts`. Raises UnavailableError (such as `address-in-use`) or UsageError (`bad-endpoint`).
    """

    def __init__(
        self,
        keys: NodeKeys,
        listen: str,
        allowed: Callable[[str], bool],
        sink: Sink,
        *,
        on_refused: Callable[[str], None] | None = None,
        on_failure: Callable[[str, LinkReport], None] | None = None,
    ) -> None:
        self.counters = TransportCounters()
        self._keys = keys
        self._allowed = allowed
        self._sink = sink
        self._on_refused = on_refused
        self._on_failure = on_failure
        self._loop = asyncio.get_running_loop()
        self._links: dict[str, PeerLink] = {}
        self._removed: set[str] = set()
        self._read_scheduled = False
        self._closed = False
        self._context = make_context()
        self._authenticator = Authenticator(self._context, MESH_ZAP_DOMAIN, self._may_connect)
        # Not a ROUTER, which would neither read nor free the messages of a connection with a duplicate routing ID.
        self._listener = self._context.socket(zmq.DEALER)
        try:
            set_mesh_options(self._listener)
            self.endpoint = bind_curve_server(
                self._listener, listen, public=keys.mesh_public, secret=keys.mesh_secret, domain=MESH_ZAP_DOMAIN, setting="gossip.listen"
            )
        except BaseException:
            self._authenticator.close()
            self._context.destroy(linger=0)
            raise
        self._guard = ListenerLimits(
            self._listener,
            parse_endpoint(self.endpoint, listening=True).port,
            max_connections=lambda: 2 * len(self._links) + SPARE_CONNECTIONS,
            on_closed=self._schedule_read,
            on_shut=self._count_shut,
        )
        self._descriptor: int = self._listener.FD
        self._loop.add_reader(self._descriptor, self._on_readable)

    def add_peer(self, key: str, endpoint: str) -> None:
        """See `Transport`. A malformed key or endpoint, which can only come from another node, leaves the peer down and is logged."""
        self._removed.discard(key)
        link = self._links.get(key)
        if link is None:
            on_failure = partial(self._on_failure, key) if self._on_failure is not None else None
            self._links[key] = link = PeerLink(self._context, self._keys, key, endpoint, self._sink, on_failure)
            link.open()
        elif link.endpoint != endpoint:
            link.endpoint = endpoint
            link.reconnect()

    def remove_peer(self, key: str) -> None:
        """See `Transport`. Further messages from the peer are dropped, and the next one shuts down its inbound connection."""
        self._removed.add(key)
        link = self._links.pop(key, None)
        if link is not None:
            link.close(flush=True)

    def reconnect(self, key: str) -> None:
        """Reconnect to a peer that is connected but unresponsive. Unknown keys are ignored."""
        link = self._links.get(key)
        if link is not None:
            link.reconnect()

    def send(self, key: str, frames: Frames) -> bool:
        """See `Transport`. A frame larger than the limit `frame_bytes` is a bug and raises ValueError."""
        link = self._links.get(key)
        if link is None or not link.up or not link.send(frames):
            return False
        self.counters.sent += 1
        self.counters.bytes_sent += len(frames[0]) + len(frames[1])
        return True

    @property
    def connections(self) -> int:
        """The number of open inbound connections, including unauthenticated ones."""
        return self._guard.connections

    def close(self) -> None:
        """See `Transport`."""
        if self._closed:
            return
        self._closed = True
        self._loop.remove_reader(self._descriptor)
        for link in self._links.values():
            link.close()
        self._links.clear()
        self._guard.close()
        self._authenticator.close()
        self._context.destroy(linger=0)

    def _may_connect(self, key: str, address: str) -> str | None:
        return self._guard.admit(key, address) if self._admits(key) else None

    def _admits(self, key: str) -> bool:
        if key not in self._removed and self._allowed(key):
            return True
        self.counters.refused += 1
        if self._on_refused is not None:
            self._on_refused(key)
        return False

    def _count_shut(self) -> None:
        self.counters.connections_shut += 1

    def _on_readable(self) -> None:
        # The descriptor does not fire again for messages that remain after the batch's time limit or an error in the sink.
        unfinished = True
        try:
            unfinished = self._receive_batch()
        finally:
            if unfinished:
                self._schedule_read()

    def _schedule_read(self) -> None:
        if not self._read_scheduled:
            self._read_scheduled = True
            self._loop.call_soon(self._resume_reading)

    def _resume_reading(self) -> None:
        self._read_scheduled = False
        self._on_readable()

    def _receive_batch(self) -> bool:
        """Deliver messages for at most `RECEIVE_SECONDS`, and return whether more may be waiting."""
        receive = self._listener.recv
        counters = self.counters
        deadline, is_first = time.monotonic() + RECEIVE_SECONDS, True
        while time.monotonic() < deadline:
            if self._closed:
                return False
            if not is_first and not int(self._listener.get(zmq.EVENTS)) & _READABLE:  # cheaper than raising zmq.Again
                self._guard.drained()
                return False
            is_first = False
            try:
                header = receive(zmq.NOBLOCK, False, False)
            except zmq.Again:
                continue
            connection = self._guard.source(header)
            key = connection.key
            if not header.more:
                counters.dropped_bad_frames += 1
                continue
            # Multipart messages arrive atomically, so this cannot block.
            body = receive(zmq.NOBLOCK, False, False)
            if body.more:
                self._skip_message()
                continue
            if connection.forfeited or not self._admits(key):
                self._guard.shut(connection)
                continue
            message = MessageReceived(key, header.bytes, body.bytes)
            connection.read_bytes += wire_bytes(len(message.header)) + wire_bytes(len(message.body))
            counters.received += 1
            counters.bytes_received += len(message.header) + len(message.body)
            link = self._links.get(key)
            if link is not None and not link.up:
                link.retry_now()
            self._sink(message)
        return True

    def _skip_message(self) -> None:
        while self._listener.recv(zmq.NOBLOCK, False, False).more:
            pass
        self.counters.dropped_bad_frames += 1
