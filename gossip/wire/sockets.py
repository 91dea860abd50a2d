"""What the mesh and the join socket share: contexts, binding, the CURVE authenticator, socket monitors, and connection limits.

All of it is driven by `loop.add_reader` on the sockets' descriptors. Such a descriptor is edge-triggered: it says "look again", not
"there is something", so whoever is called drains its socket until it would block.
"""

import asyncio
import errno
import itertools
import os
import resource
import socket
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import zmq
from zmq.utils import z85

from gossip.wire.addresses import Endpoint, parse_endpoint
from store.codes.files import ADDRESS_IN_USE, ADDRESS_NOT_ALLOWED, ADDRESS_NOT_AVAILABLE, FILE_LIMIT
from store.errors import UnavailableError, UsageError
from store.limits import limit, web_connections

SOCKETS_PER_PEER = 3  # the DEALER and both ends of its monitor
DESCRIPTORS_PER_PEER = 6  # one for each of those, the TCP connections in both directions, and the guard's of the inbound one
DESCRIPTORS_ELSEWHERE = 192 + 3 * limit("api_clients") + limit("api_refused") + web_connections()
"""Database, sysfs reads, libzmq's own; the local socket's three ranks of users; the web page."""

CURVE_OVERHEAD_BYTES = 33
"""libzmq compares a frame's size as encrypted: with command name, nonce, authenticator and flags (ZeroMQ RFC 26)."""
DEAD_AFTER_MS = 6000
"""How long sent data may stay unacknowledged, or a full peer take nothing, until the kernel ends it all (tcp(7): TCP_USER_TIMEOUT)."""
KEEPALIVE_IDLE_SECONDS = 5
KEEPALIVE_INTERVAL_SECONDS = 2
KEEPALIVE_COUNT = 3

GUARD_INTERVAL_SECONDS = 0.1
CONNECTION_EVENTS = zmq.EVENT_ACCEPTED | zmq.EVENT_DISCONNECTED | zmq.EVENT_CLOSED
_TCP_INFO = struct.Struct("=128xQ64xQQ")  # linux/tcp.h: tcpi_bytes_received (since 4.1), tcpi_bytes_sent and _retrans (since 4.19)

_monitor_numbers = itertools.count()


def make_context() -> zmq.Context[zmq.Socket[bytes]]:
    """A context with room for the largest cluster (libzmq's default is 1,023 sockets)."""
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    context.set(zmq.MAX_SOCKETS, limit("members") * SOCKETS_PER_PEER + 64)
    return context


def check_file_limit(members: int) -> None:
    """Make sure that this process may open enough files for a cluster of `members`, raising the soft limit to the hard one if need be.

    Raises UnavailableError (`file-limit`) if even the hard limit is too low.
    """
    wanted = members * DESCRIPTORS_PER_PEER + DESCRIPTORS_ELSEWHERE
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= wanted:
        return
    if hard != resource.RLIM_INFINITY and hard < wanted:
        raise UnavailableError(
            f"{members} members need {wanted} open files, but this process may have {hard}",
            code=FILE_LIMIT,
            hint=f"set LimitNOFILE={wanted} or more in the systemd unit (or raise 'ulimit -Hn')",
        )
    resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def set_dead_peer_options(socket: zmq.Socket[bytes]) -> None:
    """Let the kernel find dead connections, not libzmq.

    libzmq 4.3.5 can do it too (ZMTP heartbeats), but aborts the process if one is due, or one of the peer's is to be answered, on a
    connection that was lost while its queue was full. So none is ever asked for, and no listening socket has a queue that gets full.
    """
    socket.set(zmq.TCP_MAXRT, DEAD_AFTER_MS)
    socket.set(zmq.TCP_KEEPALIVE, 1)
    socket.set(zmq.TCP_KEEPALIVE_IDLE, KEEPALIVE_IDLE_SECONDS)
    socket.set(zmq.TCP_KEEPALIVE_INTVL, KEEPALIVE_INTERVAL_SECONDS)
    socket.set(zmq.TCP_KEEPALIVE_CNT, KEEPALIVE_COUNT)


async def resolve(endpoint: Endpoint, attempt: int = 0) -> Endpoint:
    """The endpoint with an address for its name; `attempt` counts through the addresses of a name that has several. Raises OSError.

    libzmq is never given a name: it would look it up in its I/O thread and stop all its traffic for a slow resolver.
    """
    if endpoint.is_numeric:
        return endpoint
    loop = asyncio.get_running_loop()
    found = await loop.getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
    return Endpoint(str(found[attempt % len(found)][4][0]), endpoint.port)


def bind_curve_server(router: zmq.Socket[bytes], listen: str, *, public: str, secret: str, domain: str, setting: str) -> str:
    """Make `router` a CURVE server at `listen` and return the endpoint it really has. It needs a guard: its queue has no mark.

    `setting` is named in the error: UnavailableError `address-in-use`, `address-not-available` or `address-not-allowed`.
    """
    wanted = parse_endpoint(listen, listening=True)
    router.linger = 0
    # Never full, for only then is input stopped, where a peer's ZMTP PING is deadly. The guard bounds what waits instead.
    router.rcvhwm = 0
    set_dead_peer_options(router)
    router.curve_publickey = public.encode()
    router.curve_secretkey = secret.encode()
    router.curve_server = True
    router.zap_domain = domain.encode()
    # Without this, libzmq lets everybody in whenever no authenticator is there.
    router.set(zmq.ZAP_ENFORCE_DOMAIN, 1)
    router.set(zmq.IPV6, 1 if wanted.is_ipv6 else 0)
    try:
        router.bind(str(wanted))
    except zmq.ZMQError as error:
        raise _bind_error(listen, setting, error) from None
    return router.get_string(zmq.LAST_ENDPOINT)


def _bind_error(listen: str, setting: str, error: zmq.ZMQError) -> UnavailableError | UsageError:
    if error.errno == errno.EADDRINUSE:
        return UnavailableError(
            f"{setting} = {listen}: the port is in use by another process",
            code=ADDRESS_IN_USE,
            hint=f"stop the other process ('ss -ltnp' names it) or choose another port in {setting}",
        )
    if error.errno in (errno.EADDRNOTAVAIL, errno.ENODEV):
        return UnavailableError(
            f"{setting} = {listen}: this host has no such address",
            code=ADDRESS_NOT_AVAILABLE,
            hint=f"give an address of this host in {setting}, or tcp://0.0.0.0:PORT for all of them",
        )
    if error.errno == errno.EACCES:
        return UnavailableError(f"{setting} = {listen}: not allowed to listen there", code=ADDRESS_NOT_ALLOWED)
    return UsageError(f"{setting} = {listen}: {error.strerror}", code="bad-endpoint")


class Authenticator:
    """Answers libzmq's question, once a handshake, whether a client's key may connect (ZAP, ZeroMQ RFC 27).

    pyzmq's own authenticator is not used: it answers from a task that ends for good at the first error, goes through `zmq.asyncio`,
    and logs for every stranger. This one answers on the spot, in the loop's callback.
    `admit(key, address)` gives the `User-Id` of the connection's messages, or None to refuse it.
    """

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], domain: str, admit: Callable[[str, str], str | None]) -> None:
        self._domain = domain.encode()
        self._admit = admit
        self._loop = asyncio.get_running_loop()
        # ROUTER, not REP: a request that could not be answered must not block the ones behind it.
        self._socket = context.socket(zmq.ROUTER)
        self._socket.linger = 0
        self._socket.bind("inproc://zeromq.zap.01")
        self._descriptor: int = self._socket.FD
        self._loop.add_reader(self._descriptor, self._answer_all)

    def close(self) -> None:
        self._loop.remove_reader(self._descriptor)
        self._socket.close()

    def _answer_all(self) -> None:
        while True:
            try:
                request = self._socket.recv_multipart(zmq.NOBLOCK)
            except zmq.Again:
                return
            self._answer(request)

    def _answer(self, request: list[bytes]) -> None:
        # Frames: our return address, empty, version, request id, domain, address, routing id, mechanism, credentials.
        if len(request) < 4:
            return
        user = self._admitted(request)
        status, text = (b"200", b"OK") if user else (b"400", b"not allowed")
        self._socket.send_multipart([request[0], b"", b"1.0", request[3], status, text, user or b"", b""], zmq.NOBLOCK)

    def _admitted(self, request: list[bytes]) -> bytes | None:
        if len(request) != 9 or request[4] != self._domain or request[7] != b"CURVE" or len(request[8]) != 32:
            return None
        user = self._admit(z85.encode(request[8]).decode(), request[5].decode(errors="replace"))
        return user.encode() if user else None


class Monitor:
    """Tells `on_event(event, value)` what happens to the connections of one socket, on the loop, without polling."""

    def __init__(self, watched: zmq.Socket[bytes], events: int, on_event: Callable[[int, int], None]) -> None:
        self._watched = watched
        self._on_event = on_event
        self._loop = asyncio.get_running_loop()
        self._closed = False
        address = f"inproc://monitor-{next(_monitor_numbers)}"
        watched.monitor(address, events)
        self._socket = watched.context.socket(zmq.PAIR)
        self._socket.linger = 0
        # No high-water mark: libzmq's I/O thread blocks on a full monitor, and with it every other connection.
        self._socket.rcvhwm = 0
        self._socket.connect(address)
        self._descriptor: int = self._socket.FD
        self._loop.add_reader(self._descriptor, self.read_all)
        # libzmq signals only a reader that has once found nothing.
        self._loop.call_soon(self.read_all)

    def close(self) -> None:
        """Stop; to be called before the watched socket is closed. May be called from within `on_event`."""
        if not self._closed:
            self._closed = True
            self._loop.remove_reader(self._descriptor)
            self._watched.disable_monitor()
            self._socket.close()

    def read_all(self) -> None:
        """Tell now what has happened so far."""
        while not self._closed:
            try:
                event, _endpoint = self._socket.recv_multipart(zmq.NOBLOCK)
            except zmq.Again:
                return
            self._on_event(*struct.unpack("=Hi", event))


class ConnectionGuard:
    """Keeps the short connections that anybody can open on a listening socket within bounds, before and after their handshake.

    More than `most()` at a time are shut, and each at the age of `seconds`, or once it carried more than `bytes_each`.
    """

    def __init__(self, router: zmq.Socket[bytes], port: int, *, most: Callable[[], int], seconds: float, bytes_each: int) -> None:
        self._port = port
        self._most = most
        self._seconds = seconds
        self._bytes_each = bytes_each
        self._loop = asyncio.get_running_loop()
        self._accepted: dict[int, float] = {}
        """When each came, by libzmq's descriptor. One that is shut counts until libzmq reports its end."""
        self._timer: asyncio.TimerHandle | None = None
        self._monitor = Monitor(router, CONNECTION_EVENTS, self._on_event)

    @property
    def connections(self) -> int:
        return len(self._accepted)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._monitor.close()

    def _on_event(self, event: int, descriptor: int) -> None:
        if event != zmq.EVENT_ACCEPTED:
            self._accepted.pop(descriptor, None)
            return
        if len(self._accepted) >= self._most():
            shut_connection(descriptor, self._port)
        self._accepted[descriptor] = self._loop.time()
        if self._timer is None:
            self._timer = self._loop.call_later(GUARD_INTERVAL_SECONDS, self._inspect)

    def _inspect(self) -> None:
        now = self._loop.time()
        for descriptor, since in self._accepted.items():
            if now - since > self._seconds or traffic_of(descriptor, self._port)[0] > self._bytes_each:
                shut_connection(descriptor, self._port)
        self._timer = self._loop.call_later(GUARD_INTERVAL_SECONDS, self._inspect) if self._accepted else None


def wire_bytes(frame: int) -> int:
    """What a frame of so many bytes takes on the wire: as a CURVE message (ZeroMQ RFC 26) in a short or long ZMTP frame (RFC 23)."""
    encrypted = frame + CURVE_OVERHEAD_BYTES
    return encrypted + (2 if encrypted <= 255 else 9)


@contextmanager
def borrowed(descriptor: int, port: int) -> Iterator[socket.socket]:
    """The accepted TCP connection behind libzmq's descriptor, which stays open. Raises OSError if it is gone.

    The number may have been given to something else meanwhile, so only a TCP socket whose own port is `port` is given: at worst
    that of another peer of this listener.
    """
    found = socket.socket(fileno=descriptor)
    try:
        if found.family not in (socket.AF_INET, socket.AF_INET6) or found.getsockname()[1:2] != (port,):
            raise OSError(errno.ENOTCONN, "no connection of this listener")
        yield found
    finally:
        found.detach()


def shut_connection(descriptor: int, port: int) -> bool:
    """Shut the connection behind the descriptor; libzmq then sees it end. False if it was gone already."""
    try:
        # Through a copy, which is checked again: libzmq's thread may give the number to another socket at any moment.
        with borrowed(descriptor, port):
            copy = os.dup(descriptor)
        try:
            with borrowed(copy, port) as connection:
                connection.shutdown(socket.SHUT_RDWR)
        finally:
            os.close(copy)
    except OSError:
        return False
    return True


def traffic(connection: socket.socket) -> tuple[int, int]:
    """The bytes that a TCP connection has received and sent; 0 for what the kernel does not tell."""
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    except OSError:
        return 0, 0
    received, sent, repeated = _TCP_INFO.unpack(info.ljust(_TCP_INFO.size, b"\0"))
    return received, sent - repeated


def traffic_of(descriptor: int, port: int) -> tuple[int, int]:
    """The `traffic` of the connection behind libzmq's descriptor; none if it is gone."""
    try:
        with borrowed(descriptor, port) as connection:
            return traffic(connection)
    except OSError:
        return 0, 0
