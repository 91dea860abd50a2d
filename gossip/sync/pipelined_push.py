"""An edit that leaves while its author commits it, so that all disks flush at the same time (docs/protocol.md, "Early edits").

Until somebody has committed it, it is in nobody's clock, and nothing waits for it. So who takes it must stand where its author stood: with
exactly its context, and a disk that is free. Anybody else declines, and gets it after the commit like any other edit.
"""

from collections import deque
from collections.abc import Callable, Iterable

from gossip.peers.connections import EARLY_EDITS, Mesh
from gossip.peers.peer import Handlers, Peer
from gossip.state import State
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.holdback_queue import Intake
from gossip.wire.messages import Declined, Early
from store.document import DEFAULTS, WWID_PREFIX
from store.limits import limit
from store.replica.edits import EditError, SignedEdit, decode_edit

CALM_MS = 250
"""So long after a commit no edit leaves early: peers may still be at that one, and would decline."""
LIVES = 16
"""Of each peer."""


def may_be_early(keys: Iterable[str]) -> bool:
    """Whether nothing hangs on knowing that an edit of these keys was not made: not members, keys, the level, or logins to storages."""
    return all(key.startswith(WWID_PREFIX) or key == DEFAULTS for key in keys)


class EarlyEdits:
    """Both sides of it."""

    def __init__(self, state: State, mesh: Mesh, intake: Intake, pull: AntiEntropy) -> None:
        self.sent: SignedEdit | None = None
        """The last edit that left early."""
        self.handlers: Handlers = {Declined: self._declined}
        self._state = state
        self._mesh = mesh
        self._intake = intake
        self._pull = pull
        self._takers: set[str] = set()
        """Who was sent it and has not declined."""
        self._calm_from = 0
        self._lives: dict[bytes, deque[bytes]] = {}
        """The sessions of each peer, in the order of their first hellos."""

    # -- the author ---------------------------------------------------------------------------------------------------

    def send(self, signed: SignedEdit, now_ms: int) -> None:
        """This node's edit has just gone to the disk, alone, and all members vouch for this node."""
        large = len(signed.raw) > limit("message_bytes") // 2
        if now_ms < self._calm_from or large or self._pull.silent or not self._mesh.view.full_mesh or not may_be_early(signed.edit.changes):
            return
        peers = {peer.key: peer.sessions.current for peer in self._mesh.open if peer.hello and EARLY_EDITS in peer.hello.features}
        if peers:
            self.sent, self._takers = signed, set(peers)
            self._state.counters["edits_early"] += 1
            self._state.send(peers, Early(signed.raw, tuple(peers.values())))

    def committed(self, batch: tuple[SignedEdit, ...], now_ms: int) -> set[str]:
        """A batch is durable; returns the peers that need no push of it."""
        self._calm_from = now_ms + CALM_MS
        return self._takers if batch[0] == self.sent else set()

    def failed(self) -> None:
        """Its commit failed: who has it passes it on."""
        self.sent, self._takers = None, set()

    def _declined(self, peer: Peer, declined: Declined, _: int) -> None:
        if self.sent is not None and self.sent.signature == declined.signature and peer.key in self._takers:
            self._takers.remove(peer.key)
            if self._state.replica.has(self.sent.dot):
                self._pull.push((self.sent.raw,), (peer.key,))

    # -- the others ---------------------------------------------------------------------------------------------------

    def greeted(self, peer: Peer) -> None:
        """A hello of the peer was taken."""
        if self._mesh.view.full_mesh:
            lives = self._lives.setdefault(peer.actor, deque(maxlen=LIVES))
            if peer.sessions.current not in lives:
                lives.append(peer.sessions.current)

    def take(self, peer: Peer, early: Early, lets: Callable[[SignedEdit], bool], now_ms: int) -> bool:
        """Put the edit in flight if this node can stand in for its author, and `lets` lets it in; whether it did. It is never held back."""
        try:
            signed = decode_edit(early.edit)
        except EditError:
            signed = None
        signer = self._state.replica.signer(signed) if signed is not None and signed.edit.owner == peer.actor else None
        if signed is None or signer is None:
            self._mesh.misbehaved(peer, "messages_bad", "a damaged or forged early edit", now_ms)
            return False
        fits = may_be_early(signed.edit.changes) and self._is_present(peer, early) and self._has_seen_all(signed)
        return fits and self._intake.take_early(signed, signer, lets)

    def _is_present(self, peer: Peer, early: Early) -> bool:
        """Whether neither side has started anew since: this node may have vouched for a life that gives the number to another edit."""
        lives = self._lives.get(peer.actor)
        return lives is not None and lives[-1] == peer.sessions.current and self._state.identity.session in early.sessions

    def _has_seen_all(self, signed: SignedEdit) -> bool:
        """Whether it has seen all that this node ever told of, and so whatever anybody may have collected."""
        return signed.edit.context == self._state.clocks.own
