"""The guard of the socket that members share: whoever takes too much of it loses connections, and nobody else.

libzmq tells a handshake's key and address, but not its connection. So each handshake that is let in gets a ticket, which is noted at all
connections that wait for an answer at that address. One that then gets READY, and whose tickets are all of one key, is that key's.
Every message names its ticket, which decides the rest, and tells a closed connection from the next one with its descriptor.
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

from gossip.wire.sockets import CONNECTION_EVENTS, GUARD_INTERVAL_SECONDS, Monitor, borrowed, shut_connection, traffic, traffic_of
from store.limits import limit

QUIET_BYTES = 16 * 1024
"""A connection with more unread than this is looked at again and again, any other only when the kernel tells that something came."""
PROMPT_LOOKS = 16
"""So many arrivals in one interval are looked at at once: that costs less than waking up for them later."""
SWEEP_SECONDS = 5.0
"""All are looked at so often: the kernel may not tell of one whose send buffer is full, of answers to ZMTP PINGs."""
SPARE_TURNS = 256
"""libzmq reads connections in turn, but notices only every 100 frames that one has something again."""

_KEY_LETTERS = 40
_UNTIL_HELLO_BYTES = 64 + 202  # a client's greeting and HELLO (ZeroMQ RFC 23, 26)
_UNTIL_READY_BYTES = 64 + 170 + 32  # a server's greeting, WELCOME and the shortest READY; ERROR is shorter


@dataclass(slots=True, eq=False)
class Connection:
    """An accepted connection, until it is closed and nothing of it waits any more."""

    descriptor: int
    address: str = ""
    key: str = ""
    """Whose it is; empty while that is not certain."""
    tickets: set[str] = field(default_factory=set)
    """The handshakes that may be its own."""
    kept: socket.socket | None = None
    """A descriptor of our own, from its handshake on: libzmq closes its one before anybody could ask how much came."""
    received: int = 0
    """Bytes that had come through it at the last look."""
    taken: int = 0
    """Bytes of the messages that were read from it."""
    turn: int = 0
    """How many messages had been read, of all, when it was last read or when it ended."""
    passed: bool = False
    shut: bool = False
    forfeited: bool = False
    """Its messages are to be thrown away: shutting alone frees none of them."""

    @property
    def unread(self) -> int:
        return max(0, self.received - self.taken)


class MeshGuard:
    """Bounds the connections of a listening socket, and what is unread of them: in the kernel, in libzmq's queue, in endless messages.

    A key has `key_connections`; a further one shuts its oldest, which may be dead without anybody knowing. Beyond `most()`, the oldest
    goes that is nobody's. Beyond `all_unread_bytes`, of open and closed ones, the key with the most forfeits its fullest; all that are
    nobody's count as one key there. `on_shut` is called for each, `on_left` when the socket is to be read for what a closed one left.
    """

    def __init__(
        self, listener: zmq.Socket[bytes], port: int, *, most: Callable[[], int], on_shut: Callable[[], None], on_left: Callable[[], None]
    ) -> None:
        self._port = port
        self._most = most
        self._on_shut = on_shut
        self._on_left = on_left
        self._loop = asyncio.get_running_loop()
        self._open: dict[int, Connection] = {}
        """By libzmq's descriptor, the oldest first."""
        self._left: list[Connection] = []
        """Closed ones of which messages may wait."""
        self._by_ticket: dict[str, Connection] = {}
        self._numbers = itertools.count()
        self._turn = 0
        self._due: set[int] = set()
        self._interval_end = 0.0
        self._looks = 0
        self._timer: asyncio.TimerHandle | None = None
        self._sweeper = self._loop.call_later(SWEEP_SECONDS, self._sweep)
        self._arrivals = select.epoll()
        self._loop.add_reader(self._arrivals.fileno(), self._on_arrival)
        self._monitor = Monitor(listener, CONNECTION_EVENTS, self._on_event)

    @property
    def connections(self) -> int:
        return len(self._open)

    def admit(self, key: str, address: str) -> str | None:
        """The ticket for a member's handshake; None while too much waits of its earlier connections."""
        self._monitor.read_all()
        earlier = [each for each in self._left if each.key == key]
        if len(earlier) > limit("key_connections") or any(each.forfeited for each in earlier):
            self._on_shut()
            return None
        ticket, address = f"{key}{next(self._numbers)}", address.partition("%")[0]
        for each in [each for each in self._open.values() if each.address == address and not each.passed]:
            self._measure(each)
            if not each.passed and not 0 < each.received <= _UNTIL_HELLO_BYTES:
                self._note(each, ticket)
        self._look_later()
        return ticket

    def source(self, frame: zmq.Frame) -> Connection:
        """The connection that a message came through; to be asked once for each. The reader adds to its `taken`."""
        ticket = str(frame.get("User-Id"))
        connection = self._by_ticket.get(ticket) or self._first_heard(ticket, int(frame.get(zmq.SRCFD)))
        connection.turn = self._turn = self._turn + 1
        return connection

    def drained(self) -> None:
        """The socket has no message, so closed connections have none either."""
        while self._left:
            self._forget(self._left.pop())

    def shut(self, connection: Connection) -> bool:
        """End the connection; whether it was open. It stays in the table until libzmq reports its end."""
        was_shut, connection.shut = connection.shut, True
        return not was_shut and shut_connection(connection.kept.fileno() if connection.kept else connection.descriptor, self._port)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._sweeper.cancel()
        self._loop.remove_reader(self._arrivals.fileno())
        self._arrivals.close()
        self._monitor.close()
        for each in self._open.values():
            if each.kept is not None:
                each.kept.close()

    # -- which there are, and whose -----------------------------------------------------------------------------------

    def _on_event(self, event: int, descriptor: int) -> None:
        if (ended := self._open.pop(descriptor, None)) is not None:
            self._end(ended)
        if event != zmq.EVENT_ACCEPTED:
            return
        connection = self._open[descriptor] = Connection(descriptor)
        try:
            with borrowed(descriptor, self._port) as accepted, suppress(FileExistsError):
                connection.address = accepted.getpeername()[0].partition("%")[0]
                # epoll forgets an arrival that libzmq has read meanwhile, unless the socket is ready otherwise: hence EPOLLOUT.
                self._arrivals.register(descriptor, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
        except OSError:
            self._cut(connection)
        if len(self._open) > self._most() and sum(not each.shut for each in self._open.values()) > self._most():
            for oldest in self._of("")[:1]:
                self._cut(oldest)

    def _end(self, connection: Connection) -> None:
        connection.shut = True
        if connection.kept is not None:
            self._measure(connection)
            connection.kept.close()
            connection.kept = None
        if connection.tickets:
            connection.turn = self._turn
            self._left.append(connection)
            self._look_later()
            self._on_left()

    def _forget(self, connection: Connection) -> None:
        for ticket in connection.tickets:
            if self._by_ticket.get(ticket) is connection:
                del self._by_ticket[ticket]

    def _note(self, connection: Connection, ticket: str) -> None:
        connection.tickets.add(ticket)
        self._due.add(connection.descriptor)
        if connection.kept is None:
            try:
                with borrowed(connection.descriptor, self._port) as accepted:
                    connection.kept = socket.socket(fileno=os.dup(accepted.fileno()))  # its own dup() would make both blocking
            except OSError:
                self._cut(connection)

    def _first_heard(self, ticket: str, descriptor: int) -> Connection:
        for each in (self._open.get(descriptor), *self._left):
            if each is not None and each.descriptor == descriptor and ticket in each.tickets:
                each.tickets, each.passed = {ticket}, True
                self._by_ticket[ticket] = each
                self._assign(each, ticket[:_KEY_LETTERS])
                return each
        return Connection(descriptor, key=ticket[:_KEY_LETTERS])  # accepted before the monitor was there, or just forgotten

    def _assign(self, connection: Connection, key: str) -> None:
        connection.key = key
        for old in self._of(key)[: -limit("key_connections")]:
            self._cut(old)

    def _of(self, key: str) -> list[Connection]:
        """The key's open connections, the oldest first."""
        return [each for each in self._open.values() if each.key == key and not each.shut]

    def _cut(self, connection: Connection) -> None:
        if self.shut(connection):
            self._on_shut()

    # -- what is unread -----------------------------------------------------------------------------------------------

    def _on_arrival(self) -> None:
        if (now := self._loop.time()) >= self._interval_end:
            self._interval_end, self._looks = now + GUARD_INTERVAL_SECONDS, 0
        self._looks += 1
        if self._looks > PROMPT_LOOKS:
            self._look_later()
        else:
            self._look()

    def _look_later(self) -> None:
        if self._timer is None:
            self._loop.remove_reader(self._arrivals.fileno())
            self._timer = self._loop.call_later(GUARD_INTERVAL_SECONDS, self._on_time)

    def _on_time(self) -> None:
        self._timer = None
        self._loop.add_reader(self._arrivals.fileno(), self._on_arrival)
        self._look()

    def _sweep(self) -> None:
        self._sweeper = self._loop.call_later(SWEEP_SECONDS, self._sweep)
        self._due.update(self._open)
        self._look()

    def _look(self) -> None:
        due, self._due = self._due, set()
        for descriptor, _ in self._arrivals.poll(0, len(self._open) + 1):
            due.add(descriptor)
        for descriptor in due:
            if (connection := self._open.get(descriptor)) is not None:
                self._measure(connection)
                if connection.unread > QUIET_BYTES or (connection.tickets and not connection.passed):
                    self._due.add(descriptor)
                    if connection.unread > limit("unread_bytes"):
                        self._cut(connection)
        if self._due or self._left:
            self._forget_the_empty()
            self._bound_all()
            self._look_later()

    def _measure(self, connection: Connection) -> None:
        connection.received, sent = traffic(connection.kept) if connection.kept else traffic_of(connection.descriptor, self._port)
        if not connection.passed and connection.tickets and sent >= _UNTIL_READY_BYTES:
            connection.passed = True
            keys = {ticket[:_KEY_LETTERS] for ticket in connection.tickets}
            if len(keys) == 1:
                self._assign(connection, keys.pop())

    def _forget_the_empty(self) -> None:
        """Where the socket is never drained: a closed connection that let its turns pass has nothing more."""
        since = self._turn - 2 * (len(self._open) + len(self._left)) - SPARE_TURNS
        for each in self._left:
            if each.turn < since:
                self._forget(each)
        self._left = [each for each in self._left if each.turn >= since]

    def _bound_all(self) -> None:
        counted = [each for each in (*self._open.values(), *self._left) if not each.forfeited]
        unread: Counter[str] = Counter()
        for each in counted:
            unread[each.key] += each.unread
        while unread.total() > limit("all_unread_bytes"):
            [(key, _)] = unread.most_common(1)
            fullest = max((each for each in counted if each.key == key and not each.forfeited), key=lambda each: each.unread)
            unread[key] -= fullest.unread
            fullest.forfeited = True
            self.shut(fullest)
            self._on_shut()
