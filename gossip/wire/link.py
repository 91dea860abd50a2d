"""The outgoing connection to one peer (a DEALER socket, its monitor and reconnection), and one-off sends with a replaced key.

    connecting ──connected──> handshaking ──succeeded──> up ──disconnected──> connecting   (the DEALER reconnects automatically)
                                    └──refused, failed, or 5 s──> waiting ──0.2 → 5 s──> connecting   (with a new DEALER)

A DEALER that was refused once never retries (libzmq 4.3.5), even if its key is allowed later, so it must be replaced. This happens
routinely when a node that has just joined contacts peers that do not know it yet.

A message from a disconnected peer shows that the peer is reachable, so the next attempt skips the backoff. Otherwise a peer that
returns after a long outage would have to wait for the longest delay.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence
from functools import partial

import zmq

from gossip.wire.addresses import TcpEndpoint, is_curve_key, parse_endpoint
from gossip.wire.attempts import NO_ANSWER_SECONDS, Attempts, FailureSink
from gossip.wire.failures import FailureReason
from gossip.wire.keys import NodeKeys
from gossip.wire.resolver import Resolver
from gossip.wire.sockets import CLIENT_EVENTS, CURVE_OVERHEAD_BYTES, Monitor, make_context, set_curve_client, set_dead_peer_options
from gossip.wire.transport import Frames, PeerDown, PeerUp, Sink, TransportEvent
from store.errors import UsageError
from store.limits import limit
from store.replica.auth.members import Member

logger = logging.getLogger(__name__)

MESH_ZAP_DOMAIN = "pathmesh"
DEALER_QUEUE_MESSAGES = 16
"""The length of a DEALER's queue. It is short because the engine can replace any backlog with one digest, and this queue cannot."""
CLOSE_LINGER_MS = 500
MESH_HANDSHAKE_SECONDS = 5.0
CONNECT_TIMEOUT_MS = 5000
"""Without this timeout, TCP retries up to a minute apart, and a healed partition would persist for that long."""
LOOKUP_SECONDS = 2.0
"""How long an attempt waits for the name server before it uses the last address that worked."""
RECONNECT_MS = 100
RECONNECT_MAX_MS = 5000
REOPEN_SECONDS = 0.2
REOPEN_MAX_SECONDS = 5.0
MIN_ATTEMPT_SECONDS = 0.2
"""Minimum age of an attempt before `retry_now` may replace it. Doubles each time, up to `REOPEN_MAX_SECONDS`."""

_LINK_EVENTS = CLIENT_EVENTS | zmq.EVENT_CONNECT_DELAYED | zmq.EVENT_CLOSED
_FRAME_BYTES = limit("frame_bytes")
# Plain integers, because enum flags would be combined in Python on every send.
_FIRST, _LAST = int(zmq.NOBLOCK | zmq.SNDMORE), int(zmq.NOBLOCK)


def set_mesh_options(socket: zmq.Socket[bytes]) -> None:
    """Set the options common to all mesh sockets, including the listener."""
    socket.linger = 0
    socket.set(zmq.MAXMSGSIZE, _FRAME_BYTES + CURVE_OVERHEAD_BYTES)
    socket.set(zmq.HANDSHAKE_IVL, int(MESH_HANDSHAKE_SECONDS * 1000))
    set_dead_peer_options(socket)


def _try_send(dealer: zmq.Socket[bytes], header: bytes, body: bytes) -> bool:
    try:
        dealer.send(header, _FIRST)
        dealer.send(body, _LAST)
    except zmq.Again:
        return False
    return True


def _failure_reason(event: int, seconds: float) -> FailureReason | None:
    """Return the reason for a monitor event that has ended a TCP attempt or a handshake after `seconds`, if the event shows it."""
    if event == zmq.EVENT_CLOSED:
        return FailureReason.NO_ANSWER if seconds >= NO_ANSWER_SECONDS else None
    if event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
        return FailureReason.HANDSHAKE_REJECTED
    # libzmq's own timeout has no event of its own, and starts before this thread learns of the connection.
    return FailureReason.HANDSHAKE_TIMEOUT if seconds >= MESH_HANDSHAKE_SECONDS / 2 else FailureReason.HANDSHAKE_FAILED


class PeerLink:
    """The outgoing connection to one peer."""

    def __init__(
        self,
        context: zmq.Context[zmq.Socket[bytes]],
        keys: NodeKeys,
        key: str,
        endpoint: str,
        sink: Sink,
        on_failure: FailureSink | None = None,
    ) -> None:
        self.endpoint = endpoint
        self.up = False
        self._context = context
        self._keys = keys
        self._key = key
        self._sink = sink
        self._loop = asyncio.get_running_loop()
        self._dealer: zmq.Socket[bytes] | None = None
        self._monitor: Monitor | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._resolving: asyncio.Task[None] | None = None
        self._backoff = REOPEN_SECONDS
        self._resolver: Resolver | None = None
        self._attempts = Attempts(on_failure)
        self._stage_began: float | None = None
        """When the current TCP attempt, handshake or established connection began."""
        self._untried: list[TcpEndpoint] = []
        """The addresses of the name that remain to be tried before the next lookup."""
        self._down_reported = False
        self._handshaking = False
        self._opened = self._loop.time()
        self._min_attempt_seconds = MIN_ATTEMPT_SECONDS

    def open(self) -> None:
        """Create the DEALER and connect it."""
        self._timer = None
        self._opened = self._loop.time()
        try:
            endpoint = parse_endpoint(self.endpoint)
            if not is_curve_key(self._key):
                raise UsageError(f"node key {self._key[:40]!r} is not a CURVE public key")
        except UsageError as error:
            logger.warning("cannot connect to node: %s", error.message)
            return
        if self._resolver is None or self._resolver.endpoint != endpoint:
            self._resolver = Resolver(endpoint)
            self._untried = []
            self._attempts.reset()
        if endpoint.is_numeric:
            self._connect(self._resolver, endpoint)
        else:
            self._resolving = self._loop.create_task(self._resolve_and_connect(self._resolver))

    def send(self, frames: Frames) -> bool:
        header, body = frames
        if len(header) > _FRAME_BYTES or len(body) > _FRAME_BYTES:
            raise ValueError("a frame is longer than any peer accepts")
        dealer = self._dealer
        if dealer is None:
            return False
        if _try_send(dealer, header, body):
            return True
        # libzmq checks for free space or a new connection at most once a millisecond. Reading EVENTS forces a check.
        return bool(int(dealer.getsockopt(zmq.EVENTS)) & zmq.POLLOUT) and _try_send(dealer, header, body)

    def reconnect(self) -> None:
        """Reconnect immediately. `PeerDown` is reported after the caller has returned, so the sink is never re-entered."""
        self._drop()
        self._loop.call_soon(self._report_down)  # must precede the new handshake, or the peer would stay down permanently
        self.open()

    def retry_now(self) -> None:
        """Skip the backoff if there is no connection, because a message from the peer shows that it is reachable."""
        if self.up or self._handshaking or self._resolving is not None or self._loop.time() - self._opened < self._min_attempt_seconds:
            return
        self._min_attempt_seconds = min(self._min_attempt_seconds * 2, REOPEN_MAX_SECONDS)
        self._drop()
        self.open()

    def close(self, *, flush: bool = False) -> None:
        """Close the connection without reporting `PeerDown`.

        With `flush`, queued messages get a moment to be sent. That is how a member learns of its removal from the cluster.
        """
        self._drop(linger_ms=CLOSE_LINGER_MS if flush else 0)
        self._attempts.reset()
        self._down_reported = True

    async def _resolve_and_connect(self, resolver: Resolver) -> None:
        self._untried = self._untried or await resolver.addresses(LOOKUP_SECONDS)
        if self._untried:
            self._connect(resolver, self._untried.pop(0))
        else:
            self._retry(resolver)

    def _connect(self, resolver: Resolver, target: TcpEndpoint) -> None:
        dealer = self._context.socket(zmq.DEALER)
        set_mesh_options(dealer)
        set_curve_client(dealer, target, self._key, (self._keys.mesh_public.encode(), self._keys.mesh_secret.encode()), MESH_ZAP_DOMAIN)
        dealer.set(zmq.CONNECT_TIMEOUT, CONNECT_TIMEOUT_MS)
        dealer.set(zmq.RECONNECT_IVL, RECONNECT_MS)
        dealer.set(zmq.RECONNECT_IVL_MAX, RECONNECT_MAX_MS)
        dealer.sndhwm = DEALER_QUEUE_MESSAGES
        # This socket is never read, so a peer that sends to it fills one slot and then only its own buffers. The input then stays
        # stopped permanently, and a stopped input answers no ZMTP PING (see `set_dead_peer_options`).
        dealer.rcvhwm = 1
        self._dealer = dealer
        self._stage_began = None
        self._monitor = Monitor(dealer, _LINK_EVENTS, partial(self._on_event, resolver, target))
        dealer.connect(str(target))

    def _on_event(self, resolver: Resolver, target: TcpEndpoint, event: int, _value: int) -> None:
        now = self._loop.time()
        seconds = 0.0 if self._stage_began is None else now - self._stage_began
        self._stage_began = None if event in (zmq.EVENT_CLOSED, zmq.EVENT_DISCONNECTED) else now
        if event == zmq.EVENT_CONNECTED:
            self._handshaking = True
            self._set_timer(MESH_HANDSHAKE_SECONDS, partial(self._on_failed, resolver, target, FailureReason.HANDSHAKE_TIMEOUT))
        elif event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
            resolver.last_working = target
            self._attempts.succeeded(resolver, target)
            self._on_up()
        elif event == zmq.EVENT_DISCONNECTED and not self._handshaking:
            self.up = False
            self._attempts.lost(seconds)
            self._report_down()
        elif event != zmq.EVENT_CONNECT_DELAYED:
            self._on_failed(resolver, target, _failure_reason(event, seconds))

    def _on_up(self) -> None:
        self._cancel_timer()
        self._backoff = REOPEN_SECONDS
        self._min_attempt_seconds = MIN_ATTEMPT_SECONDS
        self._handshaking = False
        self._untried = []
        self.up = True
        self._down_reported = False
        self._sink(PeerUp(self._key))

    def _on_failed(self, resolver: Resolver, target: TcpEndpoint, reason: FailureReason | None) -> None:
        self._attempts.failed(target, reason)
        # The DEALER repeats a failed TCP attempt automatically, but a name may resolve differently next time.
        if resolver.endpoint.is_numeric and reason in (None, FailureReason.NO_ANSWER):
            self._attempts.end_round(resolver)
        else:
            self._retry(resolver)

    def _retry(self, resolver: Resolver) -> None:
        self._drop()
        if self._untried:
            self.open()
            return
        self._attempts.end_round(resolver)
        self._set_timer(self._backoff, self.open)
        self._backoff = min(self._backoff * 2, REOPEN_MAX_SECONDS)
        self._report_down()

    def _report_down(self) -> None:
        if not self._down_reported and not self.up:
            self._down_reported = True
            self._sink(PeerDown(self._key))

    def _drop(self, *, linger_ms: int = 0) -> None:
        self.up = False
        self._handshaking = False
        self._cancel_timer()
        if self._resolving is not None:
            if self._resolving is not asyncio.current_task(self._loop):
                self._resolving.cancel()
            self._resolving = None
        if self._monitor is not None:
            self._monitor.close()
            self._monitor = None
        if self._dealer is not None:
            self._dealer.close(linger=linger_ms)
            self._dealer = None

    def _set_timer(self, seconds: float, action: Callable[[], None]) -> None:
        self._cancel_timer()
        self._timer = self._loop.call_later(seconds, action)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


async def send_with_old_key(
    old: NodeKeys, members: Iterable[Member], messages: Sequence[Frames], seconds: float, *, repeat: bool = False
) -> None:
    """Connect to the members for `seconds`, and send the messages to each that accepts the connection. Nothing is received.

    This announces a node's new keys, which is the only remaining use of its old key. A member that was down during the key rotation
    accepts only the old key. It usually learns the new one from a third member. This function covers the case in which it cannot
    reach any. With `repeat`, the messages are sent again every `seconds`, until the call is cancelled.
    """

    def on_event(event: TransportEvent) -> None:
        for frames in messages if isinstance(event, PeerUp) else ():
            links[event.key].send(frames)

    context = make_context()
    links = {member.curve_key: PeerLink(context, old, member.curve_key, member.endpoint, on_event) for member in members}
    try:
        for link in links.values():
            link.open()
        await asyncio.sleep(seconds)
        while repeat:
            for link in links.values():
                for frames in messages:
                    link.send(frames)
            await asyncio.sleep(seconds)
    finally:
        for link in links.values():
            link.close()
        context.destroy(linger=0)
