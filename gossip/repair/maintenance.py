"""Operations that replace the checkpoint: log compaction, catching up from a snapshot, and divergence repair.

Each operation computes a new checkpoint in memory and has it written in one transaction. It takes effect only once that is durable,
and nothing else is written meanwhile. A failed operation changes nothing, and is retried when its trigger occurs again.

Compaction removes causally stable edits from the log. A node fetches a snapshot if it needs edits that its peers have compacted, or
if its stored edits are damaged. Local changes that the snapshot's history never saw are then rewritten as *late edits*. Repair
starts when a peer reports the same clock but a different state hash.
"""

from collections.abc import Callable, Iterable, Mapping
from itertools import islice

from gossip.causal_stability import Stability
from gossip.events import Rebase
from gossip.peers.connections import Mesh
from gossip.peers.peer import Handlers, Peer
from gossip.repair.divergence import Repair
from gossip.repair.snapshot_transfer import BulkClient, BulkServer
from gossip.state import State
from gossip.sync.actor_choice import Authoring
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.holdback_queue import Intake
from gossip.wire.codec import portions
from gossip.wire.messages import Chunk, Delta, Fetch, Ranges
from store.codes.cluster import DIVERGED, FROZEN, LATE_EDIT_LOST, LATE_EDITS, SNAPSHOT_REFUSED
from store.codes.revocation import EDITS_MENDED
from store.errors import listed
from store.limits import limit
from store.replica.checkpoint import encode_base
from store.replica.clocks import Vector, covers, dominates
from store.replica.edits import CHANGE, LATE, EditError, SignedEdit
from store.replica.replica import Replica
from store.replica.snapshot import Snapshot, SnapshotError, make_snapshot, read_snapshot
from store.replica.snapshot_merge import LateChange, absorb

LOOK_EVERY_MS = 10_000
REPAIR_EVERY_MS = 10_000
DISTRUST_MS = 30_000
"""How long to wait before requesting another snapshot from a peer whose last transfer achieved nothing."""
CHECK_PAUSE_MS = 30_000
CHECK_PAUSE_MAX_MS = 3_600_000
"""Maximum interval between checks of all stored signatures for one peer. It doubles with each check that finds no damage."""


class Upkeep:
    """Schedules checkpoint changes. Only one runs at a time, and never concurrently with a commit."""

    def __init__(
        self, state: State, mesh: Mesh, intake: Intake, pull: AntiEntropy, authoring: Authoring, now_ms: int, *, collect_edits: int
    ) -> None:
        self.frozen: frozenset[str] = frozenset()
        """The keys whose divergence from a peer cannot be repaired automatically."""
        self.diverged: set[str] = set()
        """The names of the peers that have the same edits but a different state."""
        self.busy = False
        """Whether a checkpoint is being written."""
        self.replaced: set[str] = set()
        """The keys that the last operation may have changed. The engine consumes them."""
        self.late: list[SignedEdit] = []
        """The late edits that the last operation created. The engine consumes them."""
        self._state = state
        self._mesh = mesh
        self._intake = intake
        self._pull = pull
        self._authoring = authoring
        self._finish: Callable[[], None] | None = None
        self._client = BulkClient(state.counters)
        self._server = BulkServer(lambda: make_snapshot(state.replica), state.counters)
        self._repair = Repair(lambda: state.replica, state.counters)
        self._repair_due = self._check_due = now_ms
        self._unchecked: set[str] = set()
        """The peers that have diverged since the stored signatures were last checked."""
        self._vain_checks: dict[str, tuple[int, int]] = {}
        """For each peer, when it last triggered a check that found no damage, and the backoff since then."""
        self._agreed: set[str] = set()
        """The peers that confirmed this node's state at its current clock. While there are any, a differing peer is presumed wrong."""
        self._agreed_clock = b""
        self._arrived: bytes | None = None
        self._readmit: Mapping[str, SignedEdit] = {}
        self._collect_edits = collect_edits
        self._look_due = now_ms + LOOK_EVERY_MS
        self._kept = (0, 0)
        """The number and total size of the edits that remained after the last compaction."""
        self.handlers: Handlers = {Fetch: self.fetch, Chunk: self.chunk, Ranges: self.ranges}
        self._find_damage()

    # -- the pipeline -------------------------------------------------------------------------------------------------

    def advance(self) -> None:
        """Start a pending snapshot installation or repair, if no transaction is in flight."""
        if self.busy or self._intake.in_flight:
            return
        if self._arrived is not None:
            data, self._arrived = self._arrived, None
            self._install(data)
        elif self._readmit:
            deletions, self._readmit = self._readmit, {}
            try:
                replica = self._state.replica.readmitted(deletions)
            except ValueError:
                return  # a newer edit has resolved it, or else the next comparison will find it again
            self._replace(replica, "divergences_repaired")

    def _begin(self, effect: Rebase, finish: Callable[[], None]) -> None:
        self.busy, self._finish = True, finish
        self._state.effects.append(effect)

    def rebased(self) -> None:
        """Complete the operation whose checkpoint is now durable."""
        assert self._finish is not None
        finish, self._finish, self.busy = self._finish, None, False
        finish()

    def failed(self) -> None:
        """Abandon the operation whose checkpoint could not be written."""
        self._finish, self.busy = None, False
        self._pull.silent = self._client.peer is not None

    def _replace(self, replica: Replica, counter: str) -> None:
        """Write another replica to disk, and switch to it once it is durable."""
        checkpoint = replica.base
        assert checkpoint is not None
        before = self._state.replica

        def finish() -> None:
            self._state.counters[counter] += 1
            self.replaced = {*before.fold, *replica.fold}
            self._state.replica = replica
            self._intake.rebase(replica)
            self._state.clocks.advance(replica.fold.clock)
            self._kept = (0, 0)
            if counter == "snapshots_taken" and self._state.damaged:
                self._mended()

        self._begin(Rebase(encode_base(checkpoint), (), tuple(signed.raw for signed in replica.edits())), finish)

    # -- compaction ---------------------------------------------------------------------------------------------------

    def stability(self) -> Stability:
        """Return the stable clock and the members that lag behind this node."""
        state = self._state
        replica, own = state.replica, state.identity.name
        departed = {actor: removal.by for actor, removal in replica.endings.items()}
        active = {member.name: member.actor for member in replica.registry.active if member.name != own}
        return state.clocks.stability(active, departed, replica.floor)

    def look(self, now_ms: int) -> None:
        """Compact the stable edits, if there are enough to justify a transaction."""
        if now_ms < self._look_due or self.busy or self._intake.in_flight or self._pull.silent or self._state.damaged:
            return
        self._look_due = now_ms + LOOK_EVERY_MS
        replica = self._state.replica
        edits, size = self._kept
        little_growth = len(replica) - edits < self._collect_edits and replica.log_bytes - size < limit("collect_bytes")
        if little_growth and len(replica) < limit("unstable_edits") // 10 and replica.log_bytes < limit("unstable_bytes") // 10:
            return
        stable = self.stability().floor
        if dict(stable) == dict(replica.floor):
            return
        compaction = replica.collect(stable)
        if compaction is None:
            return

        def finish() -> None:
            replica.collected(compaction)
            self._kept = (len(replica), replica.log_bytes)
            self._state.counters["collections"] += 1
            self._state.counters["edits_collected"] += len(compaction.gone)

        self._begin(Rebase(encode_base(compaction.base), compaction.gone), finish)

    # -- catching up by a snapshot ------------------------------------------------------------------------------------

    @property
    def source(self) -> str | None:
        """The name of the peer that a snapshot is being fetched from."""
        key = self._client.peer
        peer = self._mesh.peers.get(key) if key is not None else None
        return peer.name if peer is not None else None

    @property
    def progress(self) -> tuple[int, int]:
        """The received and total size of the snapshot, in bytes."""
        return self._client.progress

    def check_floor(self, peer: Peer, now_ms: int) -> bool:
        """Return whether the peer may have compacted edits that are missing here. If so, fetch a snapshot from it."""
        if peer.floor is None or dominates(self._state.replica.fold.clock, peer.floor) or not self._believed(peer.floor, peer):
            return False
        if now_ms < peer.distrusted_until:
            return True
        self._begin_fetching(peer, now_ms)
        return True

    def _begin_fetching(self, peer: Peer, now_ms: int) -> None:
        self._pull.silent = True
        if self._client.peer is None and self._arrived is None and not self.busy:
            self._state.counters["snapshots_begun"] += 1
            self._state.send((peer.key,), self._client.start(peer.key, now_ms))

    def _believed(self, floor: Vector, source: Peer | None) -> bool:
        """Return whether another member confirms this stable clock. All members have the stable edits, so its clock must cover it.

        No confirmation is needed if this node has no other peer or is not a member yet, as it has no one to ask and little to lose.
        Nor is it needed if the watermark file shows a restore, because all other members may have been restored too, or be gone.
        """
        others = [p for p in self._mesh.open if p is not source and not p.contested]
        if not others or self._state.member is None or self._state.identity.restored:
            return True
        return any((clock := self._state.clocks.of(p.actor)) is not None and dominates(clock, floor) for p in others)

    def fetch(self, peer: Peer, fetch: Fetch, now_ms: int) -> None:
        """Serve a chunk of this node's snapshot."""
        if not self._pull.silent and not peer.contested and not self._state.damaged:
            self._state.send((peer.key,), self._server.answer(peer.key, fetch, now_ms))

    def chunk(self, peer: Peer, chunk: Chunk, now_ms: int) -> None:
        """Process a chunk of a peer's snapshot."""
        result = self._client.take(peer.key, chunk, now_ms)
        if isinstance(result, bytes):
            self._arrived = result
            peer.distrusted_until = now_ms + DISTRUST_MS  # delays the next request if this snapshot is rejected
            self.advance()
        else:
            for fetch in result:
                self._state.send((peer.key,), fetch)

    def tick(self, now_ms: int) -> None:
        """Drive the snapshot transfers, the recovery of damaged edits and compaction."""
        self._server.tick(now_ms)
        fetching = self._client.peer
        for key, fetch in self._client.tick(now_ms):
            self._state.send((key,), fetch)
        if fetching is not None and self._client.peer is None and (peer := self._mesh.peers.get(fetching)) is not None:
            peer.distrusted_until = now_ms + DISTRUST_MS
        if self._pull.silent and self._client.peer is None and self._arrived is None and not self.busy:
            self._pull.silent = False
        if self._state.damaged:
            self._mend(now_ms)
        self.look(now_ms)

    def _install(self, data: bytes) -> None:
        """Verify a received snapshot, merge it with the local replica, and start writing the result."""
        state = self._state
        trusted = {member.actor: member.signing_key for member in state.identity.bootstrap}
        trusted.update(
            {
                actor: admitted[0].signing_key
                for actor, admitted in state.replica.authors.items()
                if admitted and admitted[0].by not in state.damaged
            }
        )
        try:
            snapshot: Snapshot = read_snapshot(data, state.replica.cluster_id, state.identity.verify, trusted)
        except SnapshotError as error:
            state.counters["snapshots_refused"] += 1
            state.alarm(SNAPSHOT_REFUSED, f"a snapshot that a peer sent is not taken: {error}")
            return
        if not self._believed(snapshot.base.floor, None) or snapshot.base.lamport > sum(snapshot.base.clock.values()) + 1:
            state.counters["snapshots_refused"] += 1
            state.alarm(SNAPSHOT_REFUSED, "a snapshot that a peer sent leaves out more than any other member confirms")
            return
        if state.damaged and state.replica.behind(snapshot.base.clock):
            return  # the sender has been rolled back in the meantime
        missing = [dot for dot in state.damaged if not covers(snapshot.base.clock, dot)]
        if any(covers(state.clocks.of(peer.actor) or {}, dot) for peer in self._mesh.peers.values() for dot in missing):
            return  # the snapshot was made for an earlier request, and a peer has the edits that it lacks
        if dominates(state.replica.fold.clock, snapshot.base.clock) and not state.damaged:
            return  # its edits have already arrived by other means
        merged = absorb(state.replica, snapshot, state.damaged)
        if merged.dropped:
            state.counters["edits_dropped"] += merged.dropped
        if merged.late or self._goes_back(merged.replica):
            self._authoring.renew()
        self.late = self._again(merged.replica, merged.late)
        self._replace(merged.replica, "snapshots_taken")

    def _goes_back(self, replica: Replica) -> bool:
        """Return whether switching to this replica would make the current actor reuse counters."""
        actor = self._authoring.actor
        return replica.fold.clock.get(actor, 0) < self._state.replica.fold.clock.get(actor, 0)

    def _again(self, replica: Replica, changes: Iterable[LateChange]) -> list[SignedEdit]:
        """Rewrite the late changes on top of the merged snapshot. The caller must have switched to an unused actor."""
        written: list[SignedEdit] = []
        for late in changes:
            covers = {key: [(d.actor, d.counter) for d in dots] for key, dots in late.covers.items()}
            reason, person = late.told_by(self._state.identity.name)
            steps = [(late.changes, LATE, late.lamport)]
            if late.removed:
                steps.insert(0, (dict.fromkeys(late.removed), CHANGE, 0))
            for values, kind, lamport in steps:
                try:
                    signed = self._authoring.seal(replica, values, late.wall, reason[:4096], kind, covers, lamport=lamport, person=person)
                except EditError as error:
                    self._state.alarm(LATE_EDIT_LOST, f"an edit of this node could not be written anew: {error}")
                    break
                if replica.is_void(signed):
                    self._state.alarm(LATE_EDIT_LOST, "an edit of this node is beyond the rights that it has now")
                    break
                replica.commit(signed)
                written.append(signed)
        if written:
            self._state.counters["late_edits"] += len(written)
            self._state.alarm(LATE_EDITS, f"{len(written)} edits of this node came late: they stand beside the others' as conflicts")
        return written

    # -- damage on this node's disk -----------------------------------------------------------------------------------

    def _find_damage(self) -> bool:
        """Verify the stored edits, and return whether any is damaged. If so, this node's copy is the wrong one."""
        self._state.damaged = damaged = frozenset(self._state.replica.damaged())
        self._state.counters.update(["edits_damaged"] * len(damaged))
        return bool(damaged)

    def _check_for(self, name: str, now_ms: int) -> bool:
        """Check for damage because this peer has diverged, subject to backoff. Return whether any was found."""
        last, pause = self._vain_checks.get(name, (now_ms, 0))
        if self.busy or now_ms < max(self._check_due, last + pause):
            return False
        self._check_due = now_ms + CHECK_PAUSE_MS
        self._unchecked.clear()
        if self._find_damage():
            self._vain_checks.clear()
            return True
        self._vain_checks[name] = (now_ms, min(2 * pause or CHECK_PAUSE_MS, CHECK_PAUSE_MAX_MS))
        self._vain_checks = {peer: check for peer, check in self._vain_checks.items() if now_ms - check[0] < 2 * CHECK_PAUSE_MAX_MS}
        return False

    def _mend(self, now_ms: int) -> None:
        """Fetch a snapshot from a peer that has all damaged edits, or, once all peers have reported, from one that has the most."""
        state = self._state
        clocks = [(p, clock) for p in self._mesh.open if (clock := state.clocks.of(p.actor)) and not state.replica.behind(clock)]
        coverage = [(sum(covers(clock, dot) for dot in state.damaged), peer) for peer, clock in clocks]
        best = max((count for count, _ in coverage), default=0) if self._mesh.all_met else len(state.damaged)
        source = next((peer for count, peer in coverage if count == best and now_ms >= peer.distrusted_until), None)
        if source is not None:
            self._begin_fetching(source, now_ms)

    def _mended(self) -> None:
        state = self._state
        damaged, state.damaged = sorted(state.damaged), frozenset()
        lost = [str(dot) for dot in damaged if not state.replica.has(dot)]
        if fetched := [str(dot) for dot in damaged if state.replica.has(dot)]:
            state.alarm(EDITS_MENDED, f"damaged on this node's disk, and fetched again: the edit {listed(fetched, 3)}")
        if lost:
            state.alarm(LATE_EDIT_LOST, f"damaged on this node's disk, and no peer has a copy: the edit {listed(lost, 3)} is lost")

    # -- divergence ---------------------------------------------------------------------------------------------------

    def compare(self, peer: Peer, state_hash: bytes, now_ms: int) -> None:
        """Compare state hashes with a peer that has the same edits, and start a repair if they differ."""
        if self._agreed_clock != self._state.clocks.hash:
            self._agreed_clock = self._state.clocks.hash
            self._agreed.clear()
        if state_hash == self._state.replica.fold.state_hash:
            self._agreed.add(peer.name)
            self.agree(peer.name)
            return
        self._agreed.discard(peer.name)
        if peer.name not in self.diverged:
            self._unchecked.add(peer.name)
        if peer.name in self._unchecked and self._check_for(peer.name, now_ms):
            return
        if peer.name not in self.diverged:
            self.diverged.add(peer.name)
            self._state.counters["divergences"] += 1
            self._state.alarm(DIVERGED, f"this node and {peer.name} have the same edits and different states")
        if now_ms >= self._repair_due and not self.busy:
            self._repair_due = now_ms + REPAIR_EVERY_MS
            if not self._refold():
                self._state.send((peer.key,), self._repair.start(peer.key))

    @property
    def in_doubt(self) -> bool:
        """Whether a peer has diverged and no other confirms this node's state, which may therefore be the wrong one."""
        return bool(self.diverged) and not self._agreed - self.diverged

    def _refold(self) -> bool:
        """Rebuild the state from the checkpoint and the log, and return whether the state in memory was wrong."""
        replica = self._state.replica
        fresh = replica.anew(replica.edits(), replica.base)
        if fresh.fold.state_hash == replica.fold.state_hash:
            return False
        self._state.counters["states_refolded"] += 1
        self.replaced = {*replica.fold, *fresh.fold}
        self._state.replica = fresh
        self._intake.rebase(fresh)
        return True

    def ranges(self, peer: Peer, ranges: Ranges, now_ms: int) -> None:
        """Process a repair message, and act on the result."""
        step = self._repair.take(peer.key, ranges)
        for answer in step.send:
            self._state.send((peer.key,), answer)
        if step.frozen and step.frozen != self.frozen and self.in_doubt:
            self.frozen = step.frozen
            self._state.alarm(FROZEN, f"{len(step.frozen)} keys differ from {peer.name}'s beyond repair: nothing is applied here")
        if step.frozen:
            self._show_own_edits(peer, step.frozen)
        if step.readmit:
            self._readmit = step.readmit
            self.advance()

    def _show_own_edits(self, peer: Peer, keys: Iterable[str]) -> None:
        """Send a peer its own edits of these keys. If it has different edits with the same dots, that proves to it that it was cloned."""
        replica = self._state.replica
        dots = sorted({s.dot for key in keys for s in replica.fold.siblings(key)})[: limit("repair_ranges")]
        raws = [signed.raw for signed in map(replica.signed, dots) if signed is not None and signed.edit.owner == peer.actor]
        for portion in islice(portions(raws, limit("delta_bytes")), 1):
            self._state.send((peer.key,), Delta(edits=portion))

    def agree(self, name: str) -> None:
        """Clear the divergence of a peer that now has the same state or is no longer a member."""
        self.diverged.discard(name)
        self._unchecked.discard(name)
        if not self.diverged:
            self.frozen = frozenset()
