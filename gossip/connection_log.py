"""Debug lines about the outgoing connections to peers."""

import logging
import time
from collections.abc import Mapping

from gossip.peers.peer import Peer
from gossip.wire.transport import PeerDown, PeerUp

logger = logging.getLogger(__name__)


class ConnectionLog:
    """A log of each connection's states. A line names the new state, and how long the state before it lasted, but not the peer's key."""

    def __init__(self) -> None:
        self._states: dict[str, tuple[str, str, float]] = {}
        """By key: the peer's name, its address, and the monotonic time of the last change."""

    def opening(self, key: str, endpoint: str, peers: Mapping[str, Peer]) -> None:
        """Log that this node begins to connect."""
        self._states[key] = (peers[key].name if key in peers else "", endpoint, time.monotonic())
        self._log(key, "connecting")

    def changed(self, event: PeerUp | PeerDown) -> None:
        """Log that a connection was established, or has failed."""
        self._log(event.key, "up" if isinstance(event, PeerUp) else "down")

    def closed(self, key: str) -> None:
        """Log that this node no longer needs the connection."""
        self._log(key, "closed")
        self._states.pop(key, None)

    def _log(self, key: str, status: str) -> None:
        if key not in self._states:
            return
        node, address, since = self._states[key]
        now = time.monotonic()
        self._states[key] = (node, address, now)
        logger.debug("connection", extra={"fields": {"node": node, "address": address, "status": status, "seconds": round(now - since, 3)}})
