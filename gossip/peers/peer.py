"""Per-peer connection state, session tracking with clone detection, and the order in which peers are pulled from."""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum
from typing import Any

from gossip.events import RandomSource
from gossip.health_streams import ReplyCursor
from gossip.wire.messages import Hello, WireMessage
from store.limits import limit
from store.replica.clocks import Vector

SESSION_DRAIN_MS = 2_000
"""How long messages of a replaced session may still be in transit."""
SESSION_ACTIVE_MS = 5_000
SESSION_TAKEOVER_MS = 15_000
"""After the older of two concurrent sessions has been silent for this long, the newer one is accepted."""
COPY_SESSION = b"readonly"
"""The session in which a read-only copy pings its peers. It has no hello, so no version accepts it in place of the original's."""


class SessionVerdict(Enum):
    """The outcome of checking a message's session."""

    TAKEN = "the message belongs to the current session"
    NEW = "the session becomes the current one: discard the state of the previous session"
    UNKNOWN = "the session has not sent a hello: request one"
    DROPPED = "the session is not accepted, or no longer accepted"
    CLONE = "the older of two concurrent sessions: accept it again and refuse the newer one"


@dataclass(slots=True)
class PeerSessions:
    """Tracks which incarnation of a peer is accepted, and detects two processes with one identity.

    Every message carries its sender's session ID, a prefix of the boot nonce. A hello from a new session is treated as a restart
    and replaces the old session immediately. If the old session sends again some time later, both are running and the node was
    cloned. The older session then wins. The newer one is refused until the older has been silent for a long time or is retired.

    Invariant: `current` is in neither `_former` nor `_refused`.
    """

    current: bytes = b""
    _received_ms: int = 0
    _replaced_ms: int = 0
    _former: bytes = b""
    _refused_ms: int = 0
    _both_ran_ms: int | None = None
    _refused: OrderedDict[bytes, None] = field(default_factory=OrderedDict)

    def classify(self, session: bytes, hello: bool, now_ms: int) -> SessionVerdict:
        """Classify a message from this session and update the state. `hello` is true if the message is a hello."""
        if session == self.current:
            self._received_ms = now_ms
            return SessionVerdict.TAKEN
        if session == self._former:
            if now_ms - self._replaced_ms < SESSION_DRAIN_MS:
                return SessionVerdict.DROPPED
            self._refused[self.current] = None
            self._refused_ms = now_ms
            while len(self._refused) > limit("refused_sessions"):
                self._refused.popitem(last=False)
            self.current, self._former, self._received_ms = session, b"", now_ms
            return SessionVerdict.CLONE
        if session in self._refused and now_ms - self._received_ms < SESSION_TAKEOVER_MS:
            # Late messages of a process that has exited can cause a refusal too, but they do not keep coming.
            has_outlived_refusal = self._received_ms - self._refused_ms >= SESSION_ACTIVE_MS
            if has_outlived_refusal and self.active_session(now_ms):
                self._both_ran_ms = now_ms
            return SessionVerdict.DROPPED
        if not hello:
            return SessionVerdict.UNKNOWN
        self._refused.pop(session, None)
        self._former, self._replaced_ms = self.current, now_ms
        self.current, self._received_ms = session, now_ms
        return SessionVerdict.NEW

    def active_session(self, now_ms: int) -> bytes:
        """Return the accepted session if it was active recently. Otherwise return empty bytes, as a silent session proves nothing."""
        return self.current if now_ms - self._received_ms < SESSION_ACTIVE_MS else b""

    def runs_twice(self, now_ms: int) -> bool:
        """Return whether the accepted session and a refused one or a copy keep sending. This outlasts a restart of either process."""
        return self._both_ran_ms is not None and now_ms - self._both_ran_ms < SESSION_TAKEOVER_MS

    def record_copy(self, now_ms: int) -> bool:
        """Record a message from a read-only copy. Return whether it is news that the copy runs beside its original."""
        if not self.active_session(now_ms):
            return False
        is_news = not self.runs_twice(now_ms)
        self._both_ran_ms = now_ms
        return is_news

    def refuses(self, session: bytes) -> bool:
        """Return whether this session was refused as the newer of two concurrent ones."""
        return session in self._refused


@dataclass(slots=True)
class Peer:
    """The state of both directions of a connection: outgoing (`up`) and incoming (`hello`).

    A `contested` peer was admitted under a name that another node holds. It receives edits, so that it learns of the conflict, and
    its own edits are accepted. It is not a member, and its `name` is a label that no member can have.
    """

    key: str
    name: str
    endpoint: str
    registered_name: str
    """The name in its hello."""
    actor: bytes
    contested: bool = False
    guest: bool = False
    """Whether the peer is outside this node's view, and is connected only while it is active."""
    left_ms: int | None = None
    """When this node learned that the peer left the cluster. It stays connected briefly, to learn that its departure was received."""
    received_ms: int = -(10**9)
    up: bool = False
    up_ms: int = 0
    hello: Hello | None = None
    sessions: PeerSessions = field(default_factory=PeerSessions)
    stable_clock: Vector | None = None
    """The peer's stable clock, up to which its log may be compacted. None until reported in this session, and no edits are pushed
    before.
    """
    distrusted_until: int = -(10**9)
    """No snapshot is fetched from the peer before this time, because the last attempt achieved nothing."""
    lost_clock: Vector | None = None
    """A clock that the peer reported earlier and that is ahead of its current clock."""
    vouched: bool = False
    """Whether the peer accepts this session and knows of no edits by this node's actor that are missing here."""
    other_session_since_ms: int | None = None
    """Since when the peer has been reporting that it accepts a different session of this node."""
    reports_clone: bool = False
    """Whether that report persisted, which means that another process runs with this node's keys."""
    has_more_edits: bool = False
    """Whether the peer has announced further edits that this node has yet to request."""
    asked_ms: int = -(10**9)
    hello_resent_ms: int = -(10**9)
    """When the hello was last resent, to request the peer's hello or to report the accepted session."""
    answered_ms: int = -(10**9)
    truncated_at: bytes | None = None
    """The hash of the peer's clock at the last reply, if its missing edits did not all fit."""
    bad_messages: int = 0
    expelled_ms: int = -(10**9)
    last_alarm: str = ""
    """The last alarm about this peer, to suppress duplicates."""
    cursor: ReplyCursor | None = None
    """The point at which the last health reply was truncated."""
    owes_hello: bool = False
    owes_digest: bool = False
    """Whether the socket refused messages. One digest replaces them all, as the peer requests what it missed, so no queue is needed."""
    ping_refused: bool = False
    """Whether a ping for the pull barrier was among them. The digest then bypasses the barrier."""

    @property
    def open(self) -> bool:
        """Whether both directions are established and the protocol versions are compatible."""
        return self.up and self.hello is not None

    def end_session(self) -> None:
        """Reset the state that belongs to one incarnation of the peer."""
        self.hello, self.stable_clock, self.vouched, self.has_more_edits, self.cursor = None, None, False, False, None


MessageHandlers = dict[type[WireMessage], Callable[[Peer, Any, int], None]]
"""A component's handlers by message class. Each is called with the sender, the message and the time."""


class RandomRoundRobin:
    """Randomized round-robin selection: each peer is chosen once per round, and each round has a new order."""

    def __init__(self, random: RandomSource) -> None:
        self._random = random
        self._queue: list[str] = []

    def next(self, candidates: Iterable[str]) -> str | None:
        """Return the next key among the candidates, or None if there are none."""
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
