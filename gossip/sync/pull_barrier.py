"""A ping-pong barrier that delays a health request until the data already in transit has been read.

A digest makes its receiver send all the health that this node is missing. On a slow machine, much of that has already been sent and
is waiting in socket buffers, so it would be sent twice. While health is changing, a peer is therefore pinged first, and asked only
when its pong arrives. Connections preserve order, so the pong follows everything that was sent before it.

The first peer to reply is asked. Another ping follows that digest, and until its pong arrives, any other peer must answer two
pings. The barrier uses no timeouts: a dead or unreachable peer blocks no other, and a slow peer is not mistaken for a dead one.
"""

from typing import NamedTuple

from gossip.health_streams import NameRange
from gossip.state import EngineState
from gossip.wire.messages import Ping


class DeferredRequest(NamedTuple):
    """A health request to send once the peer has answered the ping with this nonce, or a later one."""

    ping: int
    answer: bool
    span: NameRange


class PullBarrier:
    """Tracks the deferred health requests, and the request that was sent last."""

    def __init__(self, state: EngineState) -> None:
        self.health_changing = False
        """Whether health was sent, received or announced since the last request, so that more may be in transit."""
        self._state = state
        self._waiting: dict[str, DeferredRequest] = {}
        self._outstanding: tuple[str, int] | None = None
        """The peer whose reply is outstanding, and the nonce of the ping that followed the digest."""

    def defer(self, key: str, answer: bool, span: NameRange) -> None:
        """Defer a request until everything that the peer has sent so far has been read."""
        ping = self._ping(key)
        before = self._waiting.get(key)
        self._waiting[key] = DeferredRequest(ping if before is None else before.ping, answer, span)

    def on_pong(self, key: str, nonce: int) -> DeferredRequest | None:
        """Process a pong, and return the request to send now, if any. Releasing one request discards all others."""
        if self._outstanding is not None and self._outstanding[0] == key and nonce >= self._outstanding[1]:
            self._outstanding = None
        request = self._waiting.get(key)
        if request is None or nonce < request.ping:
            return None
        if self._outstanding is not None:
            self._outstanding = None
            self._waiting[key] = request._replace(ping=self._ping(key))
            return None
        self._waiting.clear()
        self.health_changing = False
        return request

    def mark_sent(self, key: str) -> None:
        """Record that the digest was sent, and follow it with a ping."""
        self._outstanding = (key, self._ping(key))

    def forget(self, key: str) -> None:
        """Discard the peer's state after its connection or session has ended."""
        self._waiting.pop(key, None)
        if self._outstanding is not None and self._outstanding[0] == key:
            self._outstanding = None

    def _ping(self, key: str) -> int:
        nonce = next(self._state.nonces)
        self._state.send((key,), Ping(nonce))
        return nonce
