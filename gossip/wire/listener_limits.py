"""Resource limits for the shared mesh listener, enforced so that only the peer that exceeds them loses connections.

libzmq reports the key and address of a handshake, but not its connection. Each admitted handshake therefore gets a *ticket*, which
is recorded on all connections from that address that are awaiting a reply. A connection that is then sent READY, and whose tickets
all have one key, belongs to that key. Every message carries its ticket. That resolves the remaining cases, and distinguishes a
closed connection from a new one with the same descriptor.

A connection that has sent nothing has no known key if several keys completed a handshake from its address at the same moment, or on
Linux before 4.19. Until its first message it counts as an unknown client's, and those are closed first when the port is full.
"""

import asyncio
import itertools
import os
import select
import socket
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

import zmq

from gossip.wire.sockets import (
    CONNECTION_EVENTS,
    GUARD_INTERVAL_SECONDS,
    Monitor,
    borrow_socket,
    descriptor_byte_counts,
    shut_connection,
    tcp_byte_counts,
)
from store.limits import limit

POLL_ABOVE_BYTES = 16 * 1024
"""A connection with more unread bytes than this is polled. Others are only checked when the kernel reports incoming data."""
IMMEDIATE_CHECKS = 16
"""This many arrivals per interval are checked immediately, which is cheaper than a later wakeup."""
SWEEP_SECONDS = 5.0
"""Interval for checking all connections. The kernel may not report one whose send buffer is full of replies to ZMTP PINGs."""
SPARE_TURNS = 256
"""Allowance in messages for libzmq's fair queueing, which notices new data on a connection only every 100 frames."""

_KEY_CHARS = 40
_UNTIL_HELLO_BYTES = 64 + 202  # a client's greeting and HELLO (ZeroMQ RFC 23, 26)
_UNTIL_READY_BYTES = 64 + 170 + 32  # a server's greeting, WELCOME and the shortest READY; ERROR is shorter


@dataclass(slots=True, eq=False)
class InboundConnection:
    """An accepted connection, tracked until it is closed and none of its messages are queued."""

    descriptor: int
    address: str = ""
    key: str = ""
    """The peer's key, or empty until it is known for certain."""
    tickets: set[str] = field(default_factory=set)
    """The tickets of the handshakes that may belong to this connection."""
    duplicate: socket.socket | None = None
    """A duplicate descriptor, held from the handshake on, because libzmq closes its own before the byte count can be read."""
    received_bytes: int = 0
    """Bytes received as of the last check."""
    read_bytes: int = 0
    """Bytes of the messages that were read from this connection."""
    turn: int = 0
    """The listener's total message count when this connection was last read or was closed."""
    authenticated: bool = False
    shut: bool = False
    forfeited: bool = False
    """Whether its queued messages must be discarded. Shutting down the connection does not free them."""

    @property
    def unread(self) -> int:
        return max(0, self.received_bytes - self.read_bytes)


class ListenerLimits:
    """Limits a listener's connections and their unread data, whether in the kernel, in libzmq's queue or in unfinished messages.

    - A key may have `key_connections` connections. A further one shuts down its oldest, which may have died unnoticed.
    - Beyond `max_connections()`, the oldest unidentified connection is shut down.
    - Beyond `all_unread_bytes` in open and closed connections, the key with the most unread data forfeits its fullest connection.
      All unidentified connections count as one key.

    `on_shut` is called for each of these. `on_closed` is called when the socket should be read to drain a closed connection.
    """

    def __init__(
        self,
        listener: zmq.Socket[bytes],
        port: int,
        *,
        max_connections: Callable[[], int],
        on_shut: Callable[[], None],
        on_closed: Callable[[], None],
    ) -> None:
        self._port = port
        self._max_connections = max_connections
        self._on_shut = on_shut
        self._on_closed = on_closed
        self._loop = asyncio.get_running_loop()
        self._open: dict[int, InboundConnection] = {}
        """Open connections by libzmq's descriptor, oldest first."""
        self._closed: list[InboundConnection] = []
        """Closed connections that may still have queued messages."""
        self._by_ticket: dict[str, InboundConnection] = {}
        self._ticket_numbers = itertools.count()
        self._turn = 0
        self._due: set[int] = set()
        self._interval_end = 0.0
        self._checks = 0
        self._timer: asyncio.TimerHandle | None = None
        self._sweeper = self._loop.call_later(SWEEP_SECONDS, self._sweep)
        self._arrivals = select.epoll()
        self._loop.add_reader(self._arrivals.fileno(), self._on_arrival)
        self._monitor = Monitor(listener, CONNECTION_EVENTS, self._on_event)

    @property
    def connections(self) -> int:
        return len(self._open)

    def admit(self, key: str, address: str) -> str | None:
        """Return a ticket for a member's handshake, or None while its earlier connections have too much queued."""
        self._monitor.read_all()
        earlier = [conn for conn in self._closed if conn.key == key]
        if len(earlier) > limit("key_connections") or any(conn.forfeited for conn in earlier):
            self._on_shut()
            return None
        ticket, address = f"{key}{next(self._ticket_numbers)}", address.partition("%")[0]
        for conn in [conn for conn in self._open.values() if conn.address == address and not conn.authenticated]:
            self._measure(conn)
            if not conn.authenticated and not 0 < conn.received_bytes <= _UNTIL_HELLO_BYTES:
                self._add_ticket(conn, ticket)
        self._schedule_check()
        return ticket

    def source(self, frame: zmq.Frame) -> InboundConnection:
        """Return the connection that a message arrived on. Call this once per message, and add its size to `read_bytes`."""
        ticket = str(frame.get("User-Id"))
        connection = self._by_ticket.get(ticket) or self._resolve_ticket(ticket, int(frame.get(zmq.SRCFD)))
        connection.turn = self._turn = self._turn + 1
        return connection

    def drained(self) -> None:
        """Forget all closed connections, because the socket has no more queued messages."""
        while self._closed:
            self._forget(self._closed.pop())

    def shut(self, connection: InboundConnection) -> bool:
        """Shut down the connection, and return whether it was open. It stays in the table until libzmq reports that it is closed."""
        was_shut, connection.shut = connection.shut, True
        return not was_shut and shut_connection(
            connection.duplicate.fileno() if connection.duplicate else connection.descriptor, self._port
        )

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._sweeper.cancel()
        self._loop.remove_reader(self._arrivals.fileno())
        self._arrivals.close()
        self._monitor.close()
        for connection in self._open.values():
            if connection.duplicate is not None:
                connection.duplicate.close()

    # -- tracking connections and their keys --------------------------------------------------------------------------

    def _on_event(self, event: int, descriptor: int) -> None:
        if (ended := self._open.pop(descriptor, None)) is not None:
            self._end(ended)
        if event != zmq.EVENT_ACCEPTED:
            return
        connection = self._open[descriptor] = InboundConnection(descriptor)
        try:
            with borrow_socket(descriptor, self._port) as accepted, suppress(FileExistsError):
                connection.address = accepted.getpeername()[0].partition("%")[0]
                # epoll drops an arrival that libzmq has already read, unless the socket is otherwise ready. EPOLLOUT ensures that.
                self._arrivals.register(descriptor, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
        except OSError:
            self._evict(connection)
        if len(self._open) > self._max_connections() and sum(not conn.shut for conn in self._open.values()) > self._max_connections():
            for oldest in self._connections_of("")[:1]:
                self._evict(oldest)

    def _end(self, connection: InboundConnection) -> None:
        connection.shut = True
        if connection.duplicate is not None:
            self._measure(connection)
            connection.duplicate.close()
            connection.duplicate = None
        if connection.tickets:
            connection.turn = self._turn
            self._closed.append(connection)
            self._schedule_check()
            self._on_closed()

    def _forget(self, connection: InboundConnection) -> None:
        for ticket in connection.tickets:
            if self._by_ticket.get(ticket) is connection:
                del self._by_ticket[ticket]

    def _add_ticket(self, connection: InboundConnection, ticket: str) -> None:
        connection.tickets.add(ticket)
        self._due.add(connection.descriptor)
        if connection.duplicate is None:
            try:
                with borrow_socket(connection.descriptor, self._port) as accepted:
                    connection.duplicate = socket.socket(fileno=os.dup(accepted.fileno()))  # socket.dup() would make both blocking
            except OSError:
                self._evict(connection)

    def _resolve_ticket(self, ticket: str, descriptor: int) -> InboundConnection:
        for connection in (self._open.get(descriptor), *self._closed):
            if connection is not None and connection.descriptor == descriptor and ticket in connection.tickets:
                connection.tickets, connection.authenticated = {ticket}, True
                self._by_ticket[ticket] = connection
                self._assign(connection, ticket[:_KEY_CHARS])
                return connection
        return InboundConnection(descriptor, key=ticket[:_KEY_CHARS])  # accepted before the monitor was there, or just forgotten

    def _assign(self, connection: InboundConnection, key: str) -> None:
        connection.key = key
        for old in self._connections_of(key)[: -limit("key_connections")]:
            self._evict(old)

    def _connections_of(self, key: str) -> list[InboundConnection]:
        """Return the key's open connections, oldest first."""
        return [connection for connection in self._open.values() if connection.key == key and not connection.shut]

    def _evict(self, connection: InboundConnection) -> None:
        if self.shut(connection):
            self._on_shut()

    # -- limiting unread data -----------------------------------------------------------------------------------------

    def _on_arrival(self) -> None:
        if (now := self._loop.time()) >= self._interval_end:
            self._interval_end, self._checks = now + GUARD_INTERVAL_SECONDS, 0
        self._checks += 1
        if self._checks > IMMEDIATE_CHECKS:
            self._schedule_check()
        else:
            self._check()

    def _schedule_check(self) -> None:
        if self._timer is None:
            self._loop.remove_reader(self._arrivals.fileno())
            self._timer = self._loop.call_later(GUARD_INTERVAL_SECONDS, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self._loop.add_reader(self._arrivals.fileno(), self._on_arrival)
        self._check()

    def _sweep(self) -> None:
        self._sweeper = self._loop.call_later(SWEEP_SECONDS, self._sweep)
        self._due.update(self._open)
        self._check()

    def _check(self) -> None:
        due, self._due = self._due, set()
        due.update(descriptor for descriptor, _ in self._arrivals.poll(0, len(self._open) + 1))
        for descriptor in due:
            if (connection := self._open.get(descriptor)) is not None:
                self._measure(connection)
                if connection.unread > POLL_ABOVE_BYTES or (connection.tickets and not connection.authenticated):
                    self._due.add(descriptor)
                    if connection.unread > limit("unread_bytes"):
                        self._evict(connection)
        if self._due or self._closed:
            self._forget_drained()
            self._enforce_total_limit()
            self._schedule_check()

    def _measure(self, connection: InboundConnection) -> None:
        connection.received_bytes, sent = (
            tcp_byte_counts(connection.duplicate) if connection.duplicate else descriptor_byte_counts(connection.descriptor, self._port)
        )
        if not connection.authenticated and connection.tickets and sent >= _UNTIL_READY_BYTES:
            connection.authenticated = True
            keys = {ticket[:_KEY_CHARS] for ticket in connection.tickets}
            if len(keys) == 1:
                self._assign(connection, keys.pop())

    def _forget_drained(self) -> None:
        """Forget closed connections that have missed their fair-queueing turns, and so are empty. Needed if the socket is never drained."""
        since = self._turn - 2 * (len(self._open) + len(self._closed)) - SPARE_TURNS
        for connection in self._closed:
            if connection.turn < since:
                self._forget(connection)
        self._closed = [connection for connection in self._closed if connection.turn >= since]

    def _enforce_total_limit(self) -> None:
        counted = [conn for conn in (*self._open.values(), *self._closed) if not conn.forfeited]
        unread: Counter[str] = Counter()
        for conn in counted:
            unread[conn.key] += conn.unread
        while unread.total() > limit("all_unread_bytes"):
            [(key, _)] = unread.most_common(1)
            fullest = max((conn for conn in counted if conn.key == key and not conn.forfeited), key=lambda conn: conn.unread)
            unread[key] -= fullest.unread
            fullest.forfeited = True
            self.shut(fullest)
            self._on_shut()
