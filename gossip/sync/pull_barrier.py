"""When a peer is asked for health: once what is on its way already has been read.

A digest makes its receiver send all health that this node lacks. On a slow machine much of that was sent before and waits in the sockets of
one side or the other, and whoever is asked sends it once more. So while health moves, a peer is pinged first, and asked when its pong is
here: connections keep the order of messages, so a pong comes after all that was sent before it, however long that takes to be read.

The first peer to answer is asked. A ping goes right behind that digest as well; until its pong is here, any other peer has to answer twice.
No clock plays a part: a peer that is dead or cut off holds up nobody, and a slow one is not taken for dead.
"""

from typing import NamedTuple

from gossip.health_streams import Span
from gossip.state import State
from gossip.wire.messages import Ping


class Question(NamedTuple):
    """What a peer is to be asked, once it has answered this ping or a later one."""

    ping: int
    answer: bool
    span: Span


class Turns:
    """The peers that wait to be asked, and the one that was asked last."""

    def __init__(self, state: State) -> None:
        self.moving = False
        """Whether health went out, came, or was heard of since a peer was last asked: more of it may be on its way."""
        self._state = state
        self._waiting: dict[str, Question] = {}
        self._asked: tuple[str, int] | None = None
        """The peer whose answer is on its way, and the ping behind the digest."""

    def wait(self, key: str, answer: bool, span: Span) -> None:
        """Put the question off until what the peer has sent so far is read."""
        ping = self._ping(key)
        before = self._waiting.get(key)
        self._waiting[key] = Question(ping if before is None else before.ping, answer, span)

    def pong(self, key: str, nonce: int) -> Question | None:
        """The peer has answered a ping; returns what it is to be asked now. The others have to be heard of anew."""
        if self._asked is not None and self._asked[0] == key and nonce >= self._asked[1]:
            self._asked = None
        question = self._waiting.get(key)
        if question is None or nonce < question.ping:
            return None
        if self._asked is not None:
            self._asked = None
            self._waiting[key] = question._replace(ping=self._ping(key))
            return None
        self._waiting.clear()
        self.moving = False
        return question

    def asked(self, key: str) -> None:
        """The digest is on its way."""
        self._asked = (key, self._ping(key))

    def forget(self, key: str) -> None:
        """The connection to the peer, or its session, has ended."""
        self._waiting.pop(key, None)
        if self._asked is not None and self._asked[0] == key:
            self._asked = None

    def _ping(self, key: str) -> int:
        nonce = next(self._state.nonces)
        self._state.send((key,), Ping(nonce))
        return nonce
