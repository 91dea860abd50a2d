"""What this node knows of each peer connection, what it is still owed, and which peer to ask next."""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Any

from gossip.health_streams import Cursor
from gossip.wire.messages import Hello, Message
from store.limits import limit
from store.replica.clocks import Vector

LEFTOVER_MS = 2_000
"""How long messages of a replaced session may still be on their way."""
LATELY_MS = 5_000
SILENT_MS = 15_000
"""After so long without the older of two sessions the newer one is listened to."""


class Heard(Enum):
    """What to do with a message."""

    TAKEN = "it is of the session that is listened to"
    NEW = "so it is from now on: forget what was agreed with the one before"
    UNKNOWN = "a session that has not said hello: ask for one"
    DROPPED = "a session that is not listened to (any more)"
    CLONE = "the older of two that run: it is listened to again, the newer no longer"


@dataclass(slots=True)
class PeerSessions:
    """Which life of a peer's process is listened to, and when one identity runs twice.

    Every message names the session that it was sent in (the beginning of the sender's boot nonce). A hello of a new session replaces the
    old one at once: that is a restart. If the old one is heard again a while later, both run: the node was cloned. Then the older one
    stays, and the newer is not listened to until the older has been silent for long, or is retired.

    Invariant: `current` is in neither `_former` nor `_refused`.
    """

    current: bytes = b""
    _heard_ms: int = 0
    _replaced_ms: int = 0
    _former: bytes = b""
    _refused: OrderedDict[bytes, None] = field(default_factory=OrderedDict)

    def hear(self, session: bytes, hello: bool, now_ms: int) -> Heard:
        """Judge a message of this session; `hello` says whether it is one."""
        if session == self.current:
            self._heard_ms = now_ms
            return Heard.TAKEN
        if session == self._former:
            if now_ms - self._replaced_ms < LEFTOVER_MS:
                return Heard.DROPPED
            self._refused[self.current] = None
            while len(self._refused) > limit("refused_sessions"):
                self._refused.popitem(last=False)
            self.current, self._former, self._heard_ms = session, b"", now_ms
            return Heard.CLONE
        if session in self._refused and now_ms - self._heard_ms < SILENT_MS:
            return Heard.DROPPED
        if not hello:
            return Heard.UNKNOWN
        self._refused.pop(session, None)
        self._former, self._replaced_ms = self.current, now_ms
        self.current, self._heard_ms = session, now_ms
        return Heard.NEW

    def alive(self, now_ms: int) -> bytes:
        """The session that is listened to, if it was heard lately; else nothing: what is not heard proves nothing."""
        return self.current if now_ms - self._heard_ms < LATELY_MS else b""

    def refuses(self, session: bytes) -> bool:
        """Whether this session is the newer one of two that run."""
        return session in self._refused


if TYPE_CHECKING:
    from random import Random


@dataclass(slots=True)
class Peer:
    """One connection, both ways: ours to it (`up`), and what came from it (`hello`).

    A `contested` peer was let in under a name that another one keeps. It is told what happens, so that it learns of it, and its edits are
    taken; it is no member, and its `name` here is one that no member has.
    """

    key: str
    name: str
    endpoint: str
    registered: str
    """The name in its hello."""
    actor: bytes
    contested: bool = False
    guest: bool = False
    """Not in this node's view: connected only for as long as it talks with this node."""
    left_ms: int | None = None
    """When this node heard that the peer has left the cluster: it stays a moment, to hear that this is known."""
    heard_ms: int = -(10**9)
    up: bool = False
    up_ms: int = 0
    hello: Hello | None = None
    sessions: PeerSessions = field(default_factory=PeerSessions)
    floor: Vector | None = None
    """What may be gone from the peer's log; None until it has shown that in this session. Nothing of ours is pushed to it before."""
    distrusted_until: int = -(10**9)
    """Until when no snapshot is fetched from it: the last one led to nothing."""
    was: Vector | None = None
    """A clock that it once had and has no more."""
    vouched: bool = False
    """It listens to this session, and knows of no more edits of this node's actor than the node itself."""
    misheard_ms: int | None = None
    """When it first said that it listens to another session of this node's identity, and not to this one since."""
    cloned: bool = False
    """It said so again, much later: another process runs with this node's keys."""
    behind: bool = False
    """The peer is known to have what we lack."""
    asked_ms: int = -(10**9)
    reminded_ms: int = -(10**9)
    """When it was last asked for its hello, or told to whom this node listens."""
    answered_ms: int = -(10**9)
    cut_at: bytes | None = None
    """The hash of its clock when it was last answered, if it lacked more edits than fitted."""
    bad: int = 0
    expelled_ms: int = -(10**9)
    complaint: str = ""
    """What was last reported of it, so that the same is not reported over and over."""
    cursor: Cursor | None = None
    """Where the last answer to its digest was cut."""
    owes_hello: bool = False
    owes_digest: bool = False
    """The socket refused messages. One digest stands for all of them: the peer asks for what it missed. So nothing queues per peer."""
    unasked: bool = False
    """A ping was among them, and with it a question: that digest asks at once for all that is lacking here."""

    @property
    def open(self) -> bool:
        """Whether both directions stand and the versions fit."""
        return self.up and self.hello is not None

    def end_session(self) -> None:
        """Forget what belongs to one life of the peer's process."""
        self.hello, self.floor, self.vouched, self.behind, self.cursor = None, None, False, False, None


Handlers = dict[type[Message], Callable[[Peer, Any, int], None]]
"""The classes of messages that a part of the engine takes, and how: it is given the sender, the message and the time."""


class Rotation:
    """Whom to pull from: every peer once per round, each round in a new random order."""

    def __init__(self, random: "Random") -> None:
        self._random = random
        self._queue: list[str] = []

    def next(self, candidates: Iterable[str]) -> str | None:
        """The next key among the candidates; None if there are none."""
        present = set(candidates)
        if not present:
            return None
        while True:
            while self._queue:
                key = self._queue.pop()
                if key in present:
                    return key
            self._queue = sorted(present)
            self._random.shuffle(self._queue)
