"""The shared state of one engine, for tests of a single component."""

from collections import Counter
from collections.abc import Iterable
from random import Random
from typing import Any

from gossip.causal_stability import MemberClocks
from gossip.events import EngineEffect, Send
from gossip.health_streams import HealthStreams
from gossip.peers.connections import Mesh
from gossip.peers.heartbeats import Heartbeats
from gossip.peers.peer import Peer
from gossip.repair.checkpoint_writer import CheckpointWriter
from gossip.repair.compactor import Compactor
from gossip.repair.divergence_monitor import DivergenceMonitor
from gossip.repair.snapshot_install import SnapshotInstaller
from gossip.state import EngineIdentity, EngineState
from gossip.sync.actor_choice import EditAuthor
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.commits import CommitPipeline
from gossip.sync.health_push import HealthPush
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.wire.messages import Digest, Hello
from store.health.streams import OwnStream
from store.replica.auth.members import Member
from store.replica.edits import SignedEdit
from store.replica.replica import Replica
from tests.support.edits import Scribe


class Parts:
    """The components of one engine, wired as in `Engine`, for tests that call them directly. `sent` returns their messages."""

    def __init__(self, *members: Member, log: Iterable[SignedEdit] = (), restored: bool = False, now: int = 1_000_000) -> None:
        """Create node n1, which has founded the cluster, admitted `members` and committed `log`."""
        self.now = now
        edits = [Scribe.founding("n1")]
        for count, member in enumerate(members, 1):
            edits.append(Scribe.registration("n1", member, {Scribe.actor("n1"): count}))
        self.clock = {Scribe.actor("n1"): len(edits)}
        self.members = {member.name: member for member in members}
        key = Scribe.signing_key("n1")
        replica = Replica(Scribe.cluster, Scribe.verify, [*edits, *log])
        identity = EngineIdentity(
            "n1", Scribe.actor("n1"), 1, b"boot-nonce-of-n1", lambda body: Scribe.sign_with(key, body), Scribe.verify, (), restored
        )
        counters: Counter[str] = Counter()
        own = OwnStream("n1", identity.actor, 1, identity.sign, now)
        health_streams = HealthStreams(own, {}, Scribe.verify, counters)
        self.state = EngineState(identity, replica, MemberClocks(replica.registers.clock), health_streams, counters, Random(1))
        self.forgotten: list[str] = []
        self.mesh = Mesh(self.state, self.forgotten.append, now)
        self.heartbeats = Heartbeats(self.state, self.mesh, now)
        self.holdback = HoldbackQueue(replica, counters)
        self.pull = AntiEntropy(self.state, self.mesh, self.holdback)
        self.authoring = EditAuthor(self.state, self.mesh, self.holdback)
        self.commits = CommitPipeline(self.state, self.mesh, self.holdback, self.pull, self.authoring)
        self.health_push = HealthPush(self.state, self.mesh, self.pull, self.heartbeats, lambda: self.mesh.cloned, now)
        self.checkpoints = CheckpointWriter(self.state, self.holdback)
        self.compactor = Compactor(self.state, self.pull, self.checkpoints, 1, now)
        self.snapshots = SnapshotInstaller(self.state, self.mesh, self.pull, self.authoring, self.checkpoints)
        self.divergence = DivergenceMonitor(self.state, self.checkpoints, now)
        self.mesh.update_peers()
        self.heartbeats.on_members_changed(now)
        self.state.effects.clear()

    def open(self, name: str, *, met: bool = True) -> Peer:
        """Connect to a member and receive its hello. If `met` is true, it also reports the same clock as this node."""
        peer = self.mesh.by_name[name]
        nonce = name.encode().ljust(16, b".")
        self.mesh.on_up(peer, self.now)
        self.heartbeats.failure_detector.link_up(name)
        assert self.mesh.accept_session(peer, nonce[:8], True, self.now)
        self.mesh.on_hello(peer, Hello(Scribe.cluster, name, peer.actor, 1, 1, nonce), self.now)
        if met:
            self.pull.record_digest(peer, Digest(self.state.clocks.hash, self.state.replica.registers.state_hash))
        self.heartbeats.record_alive(name, self.now, direct=True)
        self.state.effects.clear()
        return peer

    def commit(self, *edits: SignedEdit) -> None:
        """Apply these edits as if their commit had finished."""
        self.state.replica.commit(*edits)
        self.state.clocks.advance(self.state.replica.registers.clock)

    def effects(self) -> list[EngineEffect]:
        """Return and clear the pending effects."""
        effects, self.state.effects = self.state.effects, []
        return effects

    def sent(self, kind: type[Any]) -> list[tuple[tuple[str, ...], Any]]:
        """Return the pending messages of one type with their recipients' names, and discard all other effects."""
        names = {peer.key: peer.name for peer in self.mesh.peers.values()}
        sends = [effect for effect in self.effects() if isinstance(effect, Send)]
        return [(tuple(names[key] for key in effect.keys), effect.message) for effect in sends if isinstance(effect.message, kind)]
