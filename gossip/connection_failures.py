"""The last reason why the connection to each peer has failed. It is only shown and logged, and the engine never reads it.

    any state ──an attempt fails──> the transport's reason ──a handshake succeeds──> none
    none ──connected, but an expected message is overdue──> silent ──a message arrives──> none
    none, silent ──the third silence or stalled connection in a series──> repeated-silence ──30 s without another──> none, silent

A path that drops large packets causes such a series: each handshake passes, and the first large message blocks the connection.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from gossip.peers.failure_detector import PROCESS_PAUSE_MS, PeerStatus
from gossip.peers.peer import Peer
from gossip.wire.failures import Connected, ConnectionFailure, FailureReason, LinkReport

logger = logging.getLogger(__name__)

OVERDUE_MS = 3_000
"""How long a connected peer may be quiet if it owes a hello, or if the failure detector misses it too."""
MAX_QUIET_MS = 25_000
"""How long any other peer may be quiet. The failure detector has pinged it several times by then."""
SERIES_LENGTH = 3
"""One short outage can count twice, as a silence and as a stalled connection."""
SERIES_GAP_MS = 30_000
REJECTION_GRACE_MS = 5_000
"""How long a rejection must last to count. A starting agent rejects all peers between binding its port and starting its engine."""


@dataclass(slots=True)
class _History:
    failed_attempt: ConnectionFailure | None = None
    failed_since_ms: int = 0
    last_up_ms: int = 0
    connection: Connected | None = None
    silent_since_ms: int | None = None
    silences: int = 0
    last_silence_ms: int = 0
    logged: tuple[FailureReason, bool] | None = None
    """The reason in the last line of the log, and whether the lookup had failed."""

    def count_silence(self, now_ms: int) -> None:
        self.silences += 1
        self.last_silence_ms = now_ms

    def observe(self, peer: Peer, status: PeerStatus, now_ms: int) -> ConnectionFailure | None:
        """Advance the state, and return the peer's current failure."""
        if peer.up:
            self.last_up_ms = now_ms
        # A silence outlasts a quick reconnection, but does not explain why there is no connection.
        if self.failed_attempt is not None or now_ms - self.last_up_ms > OVERDUE_MS:
            self.silent_since_ms = None
            self.silences = 0
            is_rejected = self.failed_attempt is not None and self.failed_attempt.reason is FailureReason.HANDSHAKE_REJECTED
            may_be_starting = is_rejected and now_ms - self.failed_since_ms < REJECTION_GRACE_MS
            return None if may_be_starting else self.failed_attempt
        if now_ms - self.last_silence_ms > SERIES_GAP_MS:
            self.silences = 0
        if self.silent_since_ms is None and _is_silent(peer, status, now_ms):
            self.silent_since_ms = now_ms
            self.count_silence(now_ms)
        elif self.silent_since_ms is not None and peer.received_ms >= self.silent_since_ms:
            self.silent_since_ms = None
        is_repeated = self.silences >= SERIES_LENGTH
        if self.connection is None or (self.silent_since_ms is None and not is_repeated):
            return None
        reason = FailureReason.REPEATED_SILENCE if is_repeated else FailureReason.SILENT
        return ConnectionFailure(reason, self.connection.endpoint, self.connection.address, lookup_error=self.connection.lookup_error)


def _is_silent(peer: Peer, status: PeerStatus, now_ms: int) -> bool:
    if not peer.up or peer.last_alarm:  # a peer with another protocol version has its own problem
        return False
    is_expected = status is not PeerStatus.ONLINE or peer.hello is None
    return now_ms - max(peer.received_ms, peer.up_ms) >= (OVERDUE_MS if is_expected else MAX_QUIET_MS)


class ConnectionFailures:
    """The failures of this node's connections. Each change of a reason is logged once."""

    def __init__(self) -> None:
        self.by_node: Mapping[str, ConnectionFailure] = {}
        """The result of the last `update`. It is replaced and never modified, so a worker thread may read it."""
        self._histories: dict[str, _History] = {}
        self._updated_ms = 0

    def record(self, key: str, report: LinkReport, now_ms: int) -> None:
        """Record a report of the transport."""
        history = self._histories.setdefault(key, _History())
        if not isinstance(report, Connected):
            history.failed_attempt = report
            history.failed_since_ms = now_ms
            return
        history.failed_attempt = None
        history.connection = report
        if report.follows_stall:
            history.count_silence(now_ms)

    def update(self, peers: Mapping[str, Peer], status_of: Callable[[str], PeerStatus], now_ms: int) -> None:
        """Examine the peers, which are given by key. Call this after each tick of the engine."""
        was_paused = now_ms - self._updated_ms > PROCESS_PAUSE_MS
        self._updated_ms = now_ms
        if was_paused:
            return  # the peers' messages may be waiting to be read
        self._histories = {key: self._histories.get(key) or _History() for key in peers}
        failures = {}
        for key, peer in peers.items():
            if peer.contested or peer.guest:
                continue
            history = self._histories[key]
            failure = history.observe(peer, status_of(peer.name), now_ms)
            _log_change(history, peer, failure)
            if failure is not None:
                failures[peer.name] = failure
        self.by_node = failures


def _log_change(history: _History, peer: Peer, failure: ConnectionFailure | None) -> None:
    if failure is not None:
        state = (failure.reason, bool(failure.lookup_error))
        if state != history.logged:
            history.logged = state
            details = {name: str(value) for name, value in failure._asdict().items() if value}
            logger.info("connection failed", extra={"fields": {"node": peer.name, **details}})
    elif history.logged is not None and peer.open and peer.received_ms >= peer.up_ms:
        history.logged = None
        logger.info("connection restored", extra={"fields": {"node": peer.name}})
