"""Pipelined push: sending an edit while its author is still committing it, so that all disks flush in parallel.

Until some node has committed an early edit, it is in no vector clock and nothing depends on it. A receiver must therefore be in the
same position as the author: its clock must equal the edit's context, and its disk must be idle. Any other receiver declines, and
gets the edit through the normal push after the commit. See "Early edits" in docs/internals/protocol.md.
"""

from collections import deque
from collections.abc import Callable, Iterable

from gossip.peers.connections import Mesh
from gossip.peers.peer import MessageHandlers, Peer
from gossip.state import EngineState
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.wire.messages import Declined, Early
from store.document import DEFAULTS, WWID_PREFIX
from store.limits import limit
from store.replica.edits import EditError, SignedEdit, decode_edit

EARLY_COOLDOWN_MS = 250
"""No edit is sent early for this long after a commit, because peers may still be committing that batch and would decline."""
MAX_INCARNATIONS = 16
"""How many past sessions are remembered per peer."""


def may_be_early(keys: Iterable[str]) -> bool:
    """Return whether an edit of these keys can tolerate an unknown outcome. Members, node keys, the feature level and storage
    logins cannot.
    """
    return all(key.startswith(WWID_PREFIX) or key == DEFAULTS for key in keys)


class EarlyEdits:
    """Sends and receives early edits."""

    def __init__(self, state: EngineState, mesh: Mesh, holdback: HoldbackQueue, anti_entropy: AntiEntropy) -> None:
        self.sent: SignedEdit | None = None
        """The last edit that was sent early."""
        self.handlers: MessageHandlers = {Declined: self._on_declined}
        self._state = state
        self._mesh = mesh
        self._holdback = holdback
        self._anti_entropy = anti_entropy
        self._recipients: set[str] = set()
        """The peers that were sent that edit and have not declined it."""
        self._cooldown_until = 0
        self._sessions: dict[bytes, deque[bytes]] = {}
        """The sessions of each peer, in the order of their first hellos."""

    # -- sending ------------------------------------------------------------------------------------------------------

    def send(self, signed: SignedEdit, now_ms: int) -> None:
        """Send an edit early if it qualifies. The caller ensures that it is the whole batch in flight and that all members vouch."""
        qualifies = len(signed.raw) <= limit("message_bytes") // 2 and may_be_early(signed.edit.changes)
        if not qualifies or now_ms < self._cooldown_until or self._anti_entropy.suspended or not self._mesh.view.full_mesh:
            return
        peers = {peer.key: peer.sessions.current for peer in self._mesh.open_peers}
        if peers:
            self.sent, self._recipients = signed, set(peers)
            self._state.counters["edits_early"] += 1
            self._state.send(peers, Early(signed.raw, tuple(peers.values())))

    def on_committed(self, batch: tuple[SignedEdit, ...], now_ms: int) -> set[str]:
        """Record that a batch is durable, and return the peers that need no push of it."""
        self._cooldown_until = now_ms + EARLY_COOLDOWN_MS
        return self._recipients if batch[0] == self.sent else set()

    def on_failed(self) -> None:
        """Forget the early edit after its commit failed. Any peer that accepted it will spread it."""
        self.sent, self._recipients = None, set()

    def _on_declined(self, peer: Peer, declined: Declined, _: int) -> None:
        if self.sent is not None and self.sent.signature == declined.signature and peer.key in self._recipients:
            self._recipients.remove(peer.key)
            if self._state.replica.has(self.sent.dot):
                self._anti_entropy.push((self.sent.raw,), (peer.key,))

    # -- receiving ----------------------------------------------------------------------------------------------------

    def on_hello(self, peer: Peer) -> None:
        """Record the session of a peer whose hello was accepted."""
        if self._mesh.view.full_mesh:
            sessions = self._sessions.setdefault(peer.actor, deque(maxlen=MAX_INCARNATIONS))
            if peer.sessions.current not in sessions:
                sessions.append(peer.sessions.current)

    def accept(self, peer: Peer, early: Early, within_quota: Callable[[SignedEdit], bool], now_ms: int) -> bool:
        """Put an early edit in flight if it qualifies and is within quota, and return whether it did. It is never held back."""
        try:
            signed = decode_edit(early.edit)
        except EditError:
            signed = None
        signer = self._state.replica.signer(signed) if signed is not None and signed.edit.owner == peer.actor else None
        if signed is None or signer is None:
            self._mesh.penalize(peer, "messages_bad", "a damaged or forged uncommitted change", now_ms)
            return False
        qualifies = may_be_early(signed.edit.changes) and self._sessions_are_current(peer, early) and self._context_matches(signed)
        return qualifies and self._holdback.accept_early(signed, signer, within_quota)

    def _sessions_are_current(self, peer: Peer, early: Early) -> bool:
        """Return whether neither side has restarted since the edit was sent.

        Otherwise this node may have vouched for an incarnation that uses the same dot for another edit.
        """
        sessions = self._sessions.get(peer.actor)
        return sessions is not None and sessions[-1] == peer.sessions.current and self._state.identity.session in early.sessions

    def _context_matches(self, signed: SignedEdit) -> bool:
        """Return whether the edit follows every edit that this node has advertised, and thus all that any node may have compacted."""
        return signed.edit.context == self._state.clocks.own
