"""ZeroMQ helpers for the mesh and join sockets: contexts, binding, CURVE authentication, monitors and connection limits.

Everything is driven by `loop.add_reader` on the sockets' descriptors. These are edge-triggered and only signal that the state may
have changed, so each callback must drain its socket until it would block.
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

from gossip.wire.addresses import TcpEndpoint, parse_endpoint
from store.codes.node_lifecycle import ADDRESS_IN_USE, ADDRESS_NOT_ALLOWED, ADDRESS_NOT_AVAILABLE, FILE_LIMIT
from store.errors import UnavailableError, UsageError
from store.limits import limit, max_web_connections

SOCKETS_PER_PEER = 3  # the DEALER and both ends of its monitor
DESCRIPTORS_PER_PEER = 6  # one per socket, one TCP connection in each direction, and the guard's duplicate of the inbound one
OTHER_DESCRIPTORS = 192 + 3 * limit("api_clients") + limit("api_refused") + max_web_connections()
"""Descriptors for the database, sysfs reads, libzmq itself, the local socket's three classes of users and the web page."""

CURVE_OVERHEAD_BYTES = 33
"""libzmq limits a frame's encrypted size, which adds the command name, nonce, authenticator and flags (ZeroMQ RFC 26)."""
TCP_USER_TIMEOUT_MS = 6000
"""How long data may be unacknowledged, or blocked by a full peer, before the kernel drops the connection (TCP_USER_TIMEOUT, tcp(7))."""
KEEPALIVE_IDLE_SECONDS = 5
KEEPALIVE_INTERVAL_SECONDS = 2
KEEPALIVE_COUNT = 3

GUARD_INTERVAL_SECONDS = 0.1
HANDSHAKE_FAILURES = zmq.EVENT_HANDSHAKE_FAILED_AUTH | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL
CLIENT_EVENTS = zmq.EVENT_CONNECTED | zmq.EVENT_DISCONNECTED | zmq.EVENT_HANDSHAKE_SUCCEEDED | HANDSHAKE_FAILURES
"""The monitor events that describe the progress of an outgoing connection."""
CONNECTION_EVENTS = zmq.EVENT_ACCEPTED | zmq.EVENT_DISCONNECTED | zmq.EVENT_CLOSED
_TCP_INFO = struct.Struct("=128xQ64xQQ")  # linux/tcp.h: tcpi_bytes_received (since 4.1), tcpi_bytes_sent and _retrans (since 4.19)

_monitor_numbers = itertools.count()


def make_context() -> zmq.Context[zmq.Socket[bytes]]:
    """Create a context with enough sockets for the largest cluster (libzmq's default is 1,023)."""
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    context.set(zmq.MAX_SOCKETS, limit("members") * SOCKETS_PER_PEER + 64)
    return context


def check_file_limit(members: int) -> None:
    """Make sure that this process may open enough files for a cluster of `members`, raising the soft limit to the hard one if need be.

    Raises UnavailableError (`file-limit`) if even the hard limit is too low.
    """
    wanted = members * DESCRIPTORS_PER_PEER + OTHER_DESCRIPTORS
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= wanted:
        return
    if hard != resource.RLIM_INFINITY and hard < wanted:
        raise UnavailableError(
            f"a cluster of {members} nodes needs {wanted} open files, but this process is limited to {hard}",
            code=FILE_LIMIT,
            hint=f"Set LimitNOFILE={wanted} or more in the systemd unit, or raise `ulimit -Hn`",
        )
    resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def set_dead_peer_options(socket: zmq.Socket[bytes]) -> None:
    """Configure the kernel, rather than libzmq, to detect dead connections.

    libzmq 4.3.5 has ZMTP heartbeats, but it aborts the process if it must send or answer one on a connection that was lost while
    its queue was full. They are therefore never enabled, and no listening socket has a queue that can fill up.
    """
    socket.set(zmq.TCP_MAXRT, TCP_USER_TIMEOUT_MS)
    socket.set(zmq.TCP_KEEPALIVE, 1)
    socket.set(zmq.TCP_KEEPALIVE_IDLE, KEEPALIVE_IDLE_SECONDS)
    socket.set(zmq.TCP_KEEPALIVE_INTVL, KEEPALIVE_INTERVAL_SECONDS)
    socket.set(zmq.TCP_KEEPALIVE_CNT, KEEPALIVE_COUNT)


def set_curve_client(dealer: zmq.Socket[bytes], target: TcpEndpoint, server_key: str, keypair: tuple[bytes, bytes], domain: str) -> None:
    """Prepare a socket to connect to a CURVE server. It queues no messages until the connection is established."""
    dealer.curve_serverkey = server_key.encode()
    dealer.curve_publickey, dealer.curve_secretkey = keypair
    dealer.zap_domain = domain.encode()
    dealer.set(zmq.IMMEDIATE, 1)
    dealer.set(zmq.IPV6, 1 if target.is_ipv6 else 0)


def bind_curve_server(router: zmq.Socket[bytes], listen: str, *, public: str, secret: str, domain: str, setting: str) -> str:
    """Bind `router` as a CURVE server and return the actual endpoint. Its queue is unbounded, so the caller must add a guard.

    Raises UnavailableError (`address-in-use`, `address-not-available` or `address-not-allowed`) with a message that includes `setting`.
    """
    wanted = parse_endpoint(listen, listening=True)
    router.linger = 0
    # A full queue stops the input, and a peer's ZMTP PING would then abort the process. The guard limits queued data instead.
    router.rcvhwm = 0
    set_dead_peer_options(router)
    router.curve_publickey = public.encode()
    router.curve_secretkey = secret.encode()
    router.curve_server = True
    router.zap_domain = domain.encode()
    # Without this, libzmq admits every client while no authenticator is running.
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
            hint=f"Find the other process with `ss -ltnp` and stop it, or set another port in {setting}",
        )
    if error.errno in (errno.EADDRNOTAVAIL, errno.ENODEV):
        return UnavailableError(
            f"{setting} = {listen}: this host has no such address",
            code=ADDRESS_NOT_AVAILABLE,
            hint=f"Set {setting} to an address of this host, or to tcp://0.0.0.0:PORT for all addresses",
        )
    if error.errno == errno.EACCES:
        return UnavailableError(f"{setting} = {listen}: no permission to listen on this address", code=ADDRESS_NOT_ALLOWED)
    return UsageError(f"{setting} = {listen}: {error.strerror}", code="bad-endpoint")


class Authenticator:
    """A ZAP handler (ZeroMQ RFC 27), which decides for each handshake whether the client's key may connect.

    `admit(key, address)` returns the `User-Id` for the connection's messages, or None to refuse it.

    pyzmq's authenticator is not used, because its task stops permanently at the first error, it uses `zmq.asyncio`, and it logs
    every unknown client. This one replies directly from the event loop's callback.
    """

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], domain: str, admit: Callable[[str, str], str | None]) -> None:
        self._domain = domain.encode()
        self._admit = admit
        self._loop = asyncio.get_running_loop()
        # ROUTER instead of REP, so that a request that cannot be answered does not block later ones.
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
    """Reports the connection events of one socket to `on_event(event, value)`, on the event loop and without polling."""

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
        # libzmq only signals a reader after a read has found the queue empty.
        self._loop.call_soon(self.read_all)

    def close(self) -> None:
        """Stop monitoring. Call this before closing the watched socket. It may be called from `on_event`."""
        if not self._closed:
            self._closed = True
            self._loop.remove_reader(self._descriptor)
            self._watched.disable_monitor()
            self._socket.close()

    def read_all(self) -> None:
        """Deliver all pending events now."""
        while not self._closed:
            try:
                event, _endpoint = self._socket.recv_multipart(zmq.NOBLOCK)
            except zmq.Again:
                return
            self._on_event(*struct.unpack("=Hi", event))


class ConnectionGuard:
    """Limits the short-lived connections on a public listening socket, before and after their handshake.

    A connection is shut down if it exceeds `max_connections()`, is older than `seconds`, or has received more than `max_bytes`.
    """

    def __init__(self, router: zmq.Socket[bytes], port: int, *, max_connections: Callable[[], int], seconds: float, max_bytes: int) -> None:
        self._port = port
        self._max_connections = max_connections
        self._seconds = seconds
        self._max_bytes = max_bytes
        self._loop = asyncio.get_running_loop()
        self._accepted: dict[int, float] = {}
        """The accept time of each connection, by libzmq's descriptor. An entry remains until libzmq reports the close."""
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
        if len(self._accepted) >= self._max_connections():
            shut_connection(descriptor, self._port)
        self._accepted[descriptor] = self._loop.time()
        if self._timer is None:
            self._timer = self._loop.call_later(GUARD_INTERVAL_SECONDS, self._inspect)

    def _inspect(self) -> None:
        now = self._loop.time()
        for descriptor, since in self._accepted.items():
            if now - since > self._seconds or descriptor_byte_counts(descriptor, self._port)[0] > self._max_bytes:
                shut_connection(descriptor, self._port)
        self._timer = self._loop.call_later(GUARD_INTERVAL_SECONDS, self._inspect) if self._accepted else None


def wire_bytes(frame: int) -> int:
    """Return the wire size of a frame: a CURVE message (ZeroMQ RFC 26) in a short or long ZMTP frame (RFC 23)."""
    encrypted = frame + CURVE_OVERHEAD_BYTES
    return encrypted + (2 if encrypted <= 255 else 9)


@contextmanager
def borrow_socket(descriptor: int, port: int) -> Iterator[socket.socket]:
    """Yield a socket object for libzmq's descriptor without taking ownership. Raises OSError if the connection is gone.

    The descriptor may have been reused, so only a TCP socket with the local port `port` is accepted. At worst, that is another
    connection to the same listener.
    """
    connection = socket.socket(fileno=descriptor)
    try:
        if connection.family not in (socket.AF_INET, socket.AF_INET6) or connection.getsockname()[1:2] != (port,):
            raise OSError(errno.ENOTCONN, "no connection of this listener")
        yield connection
    finally:
        connection.detach()


def shut_connection(descriptor: int, port: int) -> bool:
    """Shut down the connection behind the descriptor, which libzmq sees as a disconnect. Return False if it was already gone."""
    try:
        # Use a duplicate and check it again, because libzmq's thread may reuse the descriptor at any moment.
        with borrow_socket(descriptor, port):
            copy = os.dup(descriptor)
        try:
            with borrow_socket(copy, port) as connection:
                connection.shutdown(socket.SHUT_RDWR)
        finally:
            os.close(copy)
    except OSError:
        return False
    return True


def tcp_byte_counts(connection: socket.socket) -> tuple[int, int]:
    """Return the bytes received and sent on a TCP connection. A value that the kernel does not report is 0."""
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    except OSError:
        return 0, 0
    received, sent, retransmitted = _TCP_INFO.unpack(info.ljust(_TCP_INFO.size, b"\0"))
    return received, sent - retransmitted


def descriptor_byte_counts(descriptor: int, port: int) -> tuple[int, int]:
    """Return `tcp_byte_counts` for libzmq's descriptor, or zeros if the connection is gone."""
    try:
        with borrow_socket(descriptor, port) as connection:
            return tcp_byte_counts(connection)
    except OSError:
        return 0, 0
