"""The join client: sends the request to the sponsor (the member that issued the token) and classifies failures."""

import asyncio
from enum import Enum

import msgspec
import zmq

from gossip.join.messages import JOIN_HANDSHAKE_SECONDS, JOIN_ZAP_DOMAIN, JoinCode, JoinReply, JoinRequest, decode_reply
from gossip.join.token_text import NEW_TOKEN_HINT, TokenCode
from gossip.join.tokens import JoinToken
from gossip.wire.addresses import TcpEndpoint, parse_endpoint
from gossip.wire.codec import VERSION_MAX, VERSION_MIN
from gossip.wire.keys import NodeKeys
from gossip.wire.resolver import Resolver
from gossip.wire.sockets import CLIENT_EVENTS, Monitor, make_context, set_curve_client, set_dead_peer_options
from store.codes.node_lifecycle import JOIN_BUSY, JOIN_FAILED, JOIN_TIMEOUT, JOIN_UNREACHABLE
from store.errors import PathmeshError, UnavailableError, UsageError
from store.limits import limit
from store.replica.feature_level import MAX_LEVEL
from store.text_decoding import blank_unprintable

BAD_KEY = "join-bad-key"

_HINTS: dict[str, str] = {
    TokenCode.EXPIRED: NEW_TOKEN_HINT,
    TokenCode.USED: NEW_TOKEN_HINT,
    TokenCode.REVOKED: NEW_TOKEN_HINT,
    TokenCode.UNKNOWN: f"A token is stored only on the node that created it, and is deleted one day after it expires. {NEW_TOKEN_HINT}",
    JoinCode.NAME_TAKEN: (
        "If this host was reinstalled, run `pathmesh node retire NODE` on an admin node and join again. Otherwise use --name"
    ),
    JoinCode.CLUSTER_FULL: "Run `pathmesh node ls` on an admin node, and retire the nodes that no longer exist",
    JoinCode.VERSION_MISMATCH: "Install the same version of Pathmesh on both nodes",
}


class _Stage(Enum):
    """The progress of an attempt. Each value is the error text for a failure at that stage."""

    CONNECTING = "no connection was established"
    HANDSHAKING = "connected, but the handshake was not answered"
    SENT = "the join request was sent but not answered"


class _NotSentError(Exception):
    """The request could not be sent to this endpoint, so the next endpoint may be tried."""

    def __init__(self, code: str, why: str) -> None:
        super().__init__(why)
        self.code = code


class _Attempt:
    """One request over one connection.

    `sent` resolves to None once the request is sent, or to the error that prevented it. `answer` resolves to the reply, or to None
    if the connection is lost first.
    """

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], target: TcpEndpoint, join_key: str, payload: bytes) -> None:
        self._payload = payload
        self._loop = asyncio.get_running_loop()
        self.stage = _Stage.CONNECTING
        self.sent: asyncio.Future[_NotSentError | None] = self._loop.create_future()
        self.answer: asyncio.Future[bytes | None] = self._loop.create_future()
        dealer = self._dealer = context.socket(zmq.DEALER)
        dealer.linger = 0
        dealer.set(zmq.MAXMSGSIZE, limit("frame_bytes"))
        set_dead_peer_options(dealer)
        dealer.set(zmq.RECONNECT_IVL, -1)
        dealer.set(zmq.HANDSHAKE_IVL, int(JOIN_HANDSHAKE_SECONDS * 1000))
        set_curve_client(dealer, target, join_key, zmq.curve_keypair(), JOIN_ZAP_DOMAIN)
        self._monitor = Monitor(dealer, CLIENT_EVENTS | zmq.EVENT_CLOSED, self._on_event)
        self._descriptor: int = dealer.FD
        self._loop.add_reader(self._descriptor, self._on_readable)
        dealer.connect(str(target))

    def close(self) -> None:
        self._loop.remove_reader(self._descriptor)
        self._monitor.close()
        self._dealer.close()

    def _on_event(self, event: int, _value: int) -> None:
        if event == zmq.EVENT_CONNECTED:
            self.stage = _Stage.HANDSHAKING
        elif event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
            self._send_request()
        elif event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
            self._fail(_NotSentError(JoinCode.BUSY, "too many unauthenticated connections to the join port"))
        elif event in (zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL, zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL):
            self._fail(_NotSentError(BAD_KEY, "the handshake failed"))
        else:
            lost = "connection refused" if self.stage is _Stage.CONNECTING else "connection lost"
            self._fail(_NotSentError(JOIN_UNREACHABLE, lost))

    def _send_request(self) -> None:
        # Reading EVENTS makes libzmq notice the connection that its monitor has just reported.
        if int(self._dealer.getsockopt(zmq.EVENTS)) & zmq.POLLOUT:
            self._dealer.send(self._payload, zmq.NOBLOCK)
            self.stage = _Stage.SENT
            if not self.sent.done():
                self.sent.set_result(None)
            # Sending may have consumed the descriptor's signal.
            self._on_readable()

    def _on_readable(self) -> None:
        try:
            frames = self._dealer.recv_multipart(zmq.NOBLOCK)
        except zmq.Again:
            return
        if not self.answer.done():
            self.answer.set_result(frames[0])

    def _fail(self, failure: _NotSentError) -> None:
        if not self.sent.done():
            self.sent.set_result(failure)
        elif not self.answer.done():
            self.answer.set_result(None)


def build_join_request(token: JoinToken, name: str, actor: bytes, keys: NodeKeys, endpoint: str) -> JoinRequest:
    """Build the request to join under this name, with `endpoint` as the address for peers to connect to."""
    return JoinRequest(
        version_min=VERSION_MIN,
        version_max=VERSION_MAX,
        token_id=token.id,
        secret=token.secret,
        name=name,
        actor=actor,
        curve_key=keys.mesh_public,
        signing_key=keys.signing_public,
        endpoint=endpoint,
        level=MAX_LEVEL,
    )


async def request_join(token: JoinToken, request: JoinRequest, timeout: float) -> JoinReply:  # noqa: ASYNC109 (a budget for several attempts)
    """Ask the token's sponsor to admit this node, trying each address of its endpoints within a total of `timeout` seconds.

    Returns only a successful reply. Once the request has been sent to one endpoint, no other is tried. Repeating the same request is safe.

    Raises UsageError for a refusal (such as a `TokenCode`, `name-taken`, `cluster-full` or `version-mismatch`), or if the wrong
    node answers (`join-bad-key`). Raises UnavailableError if no endpoint is reachable (`join-unreachable`), no reply arrives
    (`join-timeout`), or the sponsor cannot decide (`join-busy`, `join-failed`).
    """
    payload = msgspec.msgpack.encode(request)
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout
    failures: dict[str, _NotSentError] = {}
    context = make_context()
    try:
        for position, endpoint in enumerate(token.endpoints):
            endpoint_deadline = _share_of(deadline, len(token.endpoints) - position)
            resolver = Resolver(parse_endpoint(endpoint))
            targets = await resolver.addresses(endpoint_deadline - loop.time())
            if not targets:
                failures[endpoint] = _NotSentError(JOIN_UNREACHABLE, f"the host name cannot be resolved ({resolver.error})")
            for tried, target in enumerate(targets):
                place = endpoint if resolver.endpoint.is_numeric else f"{endpoint} at {target.host}"
                attempt = _Attempt(context, target, token.join_key, payload)
                try:
                    answer = await _await_answer(attempt, place, _share_of(endpoint_deadline, len(targets) - tried), deadline)
                except _NotSentError as failure:
                    failures[place] = failure
                else:
                    return check_join_reply(endpoint, answer)
    finally:
        context.destroy(linger=0)
    raise _all_failed_error(failures)


def _share_of(deadline: float, attempts: int) -> float:
    """Return the deadline for the first of several attempts that share the remaining time equally."""
    now = asyncio.get_running_loop().time()
    return now + max(0.0, deadline - now) / attempts


async def _await_answer(attempt: _Attempt, endpoint: str, attempt_deadline: float, deadline: float) -> bytes:
    """Return the reply and close the attempt. The request must be sent by `attempt_deadline`, and answered by `deadline`."""
    answer: bytes | None = None
    try:
        async with asyncio.timeout_at(attempt_deadline):
            failure = await attempt.sent
        if failure is not None:
            raise failure
        async with asyncio.timeout_at(deadline):
            answer = await attempt.answer
    except TimeoutError:
        if attempt.stage is not _Stage.SENT:
            raise _NotSentError(JOIN_UNREACHABLE, f"{attempt.stage.value} in time") from None
    finally:
        attempt.close()
    if answer is None:
        raise UnavailableError(f"node at {endpoint}: {_Stage.SENT.value}", code=JOIN_TIMEOUT)
    return answer


def check_join_reply(endpoint: str, answer: bytes) -> JoinReply:
    """Decode the sponsor's reply and return it if this node was admitted. Otherwise raise the refusal as an error."""
    reply = decode_reply(answer)
    if reply.ok:
        return reply
    message = f"node at {endpoint}: {blank_unprintable(reply.message or reply.code)}"
    hint = blank_unprintable(reply.hint) or _HINTS.get(reply.code, "")
    if reply.code in (JoinCode.BUSY, JoinCode.FAILED):
        raise UnavailableError(message, code=JOIN_BUSY if reply.code == JoinCode.BUSY else JOIN_FAILED, hint=hint)
    raise UsageError(message, code=reply.code, hint=hint)


def _all_failed_error(failures: dict[str, _NotSentError]) -> PathmeshError:
    details = "; ".join(f"{endpoint}: {failure}" for endpoint, failure in failures.items())
    codes = {failure.code for failure in failures.values()}
    if BAD_KEY in codes:
        return UsageError(
            f"the node at the token's address did not create this token, or is now in another cluster ({details})",
            code=BAD_KEY,
            hint=(
                "Check that the address leads to that node's join port. If it does, "
                "run `pathmesh token create` on an admin node to get a new token"
            ),
        )
    if JoinCode.BUSY in codes:
        return UnavailableError(f"the node that created the token is busy ({details})", code=JOIN_BUSY)
    return UnavailableError(f"the node that created the token is unreachable ({details})", code=JOIN_UNREACHABLE)
