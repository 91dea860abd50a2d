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
from gossip.peers.peer import MessageHandlers, Peer
from gossip.repair.divergence import DivergenceRepair
from gossip.repair.snapshot_transfer import SnapshotClient, SnapshotServer
from gossip.state import EngineState
from gossip.sync.actor_choice import EditAuthor
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.wire.codec import batch_by_size
from gossip.wire.messages import Chunk, Delta, Fetch, Ranges
from store.codes.cluster import DIVERGED, FROZEN, LATE_EDIT_LOST, LATE_EDITS, SNAPSHOT_REFUSED
from store.codes.revocation import EDITS_MENDED
from store.errors import abbreviate_list
from store.limits import limit
from store.replica.checkpoint import encode_checkpoint
from store.replica.clocks import Vector, covers, dominates
from store.replica.edits import CHANGE, LATE, EditError, SignedEdit
from store.replica.replica import Replica
from store.replica.snapshot import ReplicaSnapshot, SnapshotError, make_snapshot, read_snapshot
from store.replica.snapshot_merge import LateChange, merge_snapshot

COMPACTION_CHECK_MS = 10_000
REPAIR_EVERY_MS = 10_000
SNAPSHOT_BACKOFF_MS = 30_000
"""How long to wait before requesting another snapshot from a peer whose last transfer achieved nothing."""
DAMAGE_CHECK_MS = 30_000
DAMAGE_CHECK_MAX_MS = 3_600_000
"""Maximum interval between checks of all stored signatures for one peer. It doubles with each check that finds no damage."""


class LogMaintenance:
    """Schedules checkpoint changes. Only one runs at a time, and never concurrently with a commit."""

    def __init__(
        self,
        state: EngineState,
        mesh: Mesh,
        intake: HoldbackQueue,
        pull: AntiEntropy,
        authoring: EditAuthor,
        now_ms: int,
        *,
        compact_after_edits: int,
    ) -> None:
        self.frozen: frozenset[str] = frozenset()
        """The keys whose divergence from a peer cannot be repaired automatically."""
        self.diverged: set[str] = set()
        """The names of the peers that have the same edits but a different state."""
        self.busy = False
        """Whether a checkpoint is being written."""
        self.changed_keys: set[str] = set()
        """The keys that the last operation may have changed. The engine consumes them."""
        self.late_edits: list[SignedEdit] = []
        """The late edits that the last operation created. The engine consumes them."""
        self._state = state
        self._mesh = mesh
        self._holdback = intake
        self._anti_entropy = pull
        self._author = authoring
        self._finish: Callable[[], None] | None = None
        self._client = SnapshotClient(state.counters)
        self._server = SnapshotServer(lambda: make_snapshot(state.replica), state.counters)
        self._repair = DivergenceRepair(lambda: state.replica, state.counters)
        self._repair_due = self._check_due = now_ms
        self._unchecked: set[str] = set()
        """The peers that have diverged since the stored signatures were last checked."""
        self._clean_checks: dict[str, tuple[int, int]] = {}
        """For each peer, when it last triggered a check that found no damage, and the backoff since then."""
        self._agreed: set[str] = set()
        """The peers that confirmed this node's state at its current clock. While there are any, a differing peer is presumed wrong."""
        self._agreed_clock = b""
        self._received_snapshot: bytes | None = None
        self._readmit: Mapping[str, SignedEdit] = {}
        self._compact_after_edits = compact_after_edits
        self._compaction_due = now_ms + COMPACTION_CHECK_MS
        self._size_after_compaction = (0, 0)
        """The number and total size of the edits that remained after the last compaction."""
        self.handlers: MessageHandlers = {Fetch: self.on_fetch, Chunk: self.on_chunk, Ranges: self.on_ranges}
        self._find_damage()

    # -- the pipeline -------------------------------------------------------------------------------------------------

    def start_pending(self) -> None:
        """Start a pending snapshot installation or repair, if no transaction is in flight."""
        if self.busy or self._holdback.in_flight:
            return
        if self._received_snapshot is not None:
            data, self._received_snapshot = self._received_snapshot, None
            self._install(data)
        elif self._readmit:
            deletions, self._readmit = self._readmit, {}
            try:
                replica = self._state.replica.with_restored_deletions(deletions)
            except ValueError:
                return  # a newer edit has resolved it, or else the next comparison will find it again
            self._replace(replica, "divergences_repaired")

    def _begin(self, effect: Rebase, finish: Callable[[], None]) -> None:
        self.busy, self._finish = True, finish
        self._state.effects.append(effect)

    def on_installed(self) -> None:
        """Complete the operation whose checkpoint is now durable."""
        assert self._finish is not None
        finish, self._finish, self.busy = self._finish, None, False
        finish()

    def on_failed(self) -> None:
        """Abandon the operation whose checkpoint could not be written. Its late edits are not durable, and must never be pushed."""
        self._finish, self.busy, self.late_edits = None, False, []
        self._anti_entropy.suspended = self._client.peer is not None

    def _replace(self, replica: Replica, counter: str) -> None:
        """Write another replica to disk, and switch to it once it is durable."""
        checkpoint = replica.checkpoint
        assert checkpoint is not None
        before = self._state.replica

        def finish() -> None:
            self._state.counters[counter] += 1
            self.changed_keys = {*before.registers, *replica.registers}
            self._state.replica = replica
            self._holdback.switch_replica(replica)
            self._state.clocks.advance(replica.registers.clock)
            self._size_after_compaction = (0, 0)
            if counter == "snapshots_taken" and self._state.damaged:
                self._report_recovery()

        self._begin(Rebase(encode_checkpoint(checkpoint), (), tuple(signed.raw for signed in replica.edits())), finish)

    # -- compaction ---------------------------------------------------------------------------------------------------

    def stability(self) -> Stability:
        """Return the stable clock and the members that lag behind this node."""
        state = self._state
        replica, own = state.replica, state.identity.name
        departed = {actor: removal.by for actor, removal in replica.removals.items()}
        active = {member.name: member.actor for member in replica.registry.active if member.name != own}
        return state.clocks.stability(active, departed, replica.stable_clock)

    def maybe_compact(self, now_ms: int) -> None:
        """Compact the stable edits, if there are enough to justify a transaction."""
        if now_ms < self._compaction_due or self.busy or self._holdback.in_flight or self._anti_entropy.suspended or self._state.damaged:
            return
        self._compaction_due = now_ms + COMPACTION_CHECK_MS
        replica = self._state.replica
        edits, size = self._size_after_compaction
        little_growth = len(replica) - edits < self._compact_after_edits and replica.log_bytes - size < limit("collect_bytes")
        if little_growth and len(replica) < limit("unstable_edits") // 10 and replica.log_bytes < limit("unstable_bytes") // 10:
            return
        stable = self.stability().stable_clock
        if dict(stable) == dict(replica.stable_clock):
            return
        compaction = replica.plan_compaction(stable)
        if compaction is None:
            return

        def finish() -> None:
            replica.apply_compaction(compaction)
            self._size_after_compaction = (len(replica), replica.log_bytes)
            self._state.counters["collections"] += 1
            self._state.counters["edits_collected"] += len(compaction.removed)

        self._begin(Rebase(encode_checkpoint(compaction.checkpoint), compaction.removed), finish)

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

    def fetch_if_behind(self, peer: Peer, now_ms: int) -> bool:
        """Return whether the peer may have compacted edits that are missing here. If so, fetch a snapshot from it."""
        if (
            peer.stable_clock is None
            or dominates(self._state.replica.registers.clock, peer.stable_clock)
            or not self._is_confirmed(peer.stable_clock, peer)
        ):
            return False
        if now_ms < peer.distrusted_until:
            return True
        self._begin_fetching(peer, now_ms)
        return True

    def _begin_fetching(self, peer: Peer, now_ms: int) -> None:
        self._anti_entropy.suspended = True
        if self._client.peer is None and self._received_snapshot is None and not self.busy:
            self._state.counters["snapshots_begun"] += 1
            self._state.send((peer.key,), self._client.start(peer.key, now_ms))

    def _is_confirmed(self, stable_clock: Vector, source: Peer | None) -> bool:
        """Return whether another member confirms this stable clock. All members have the stable edits, so its clock must cover it.

        No confirmation is needed if this node has no other peer or is not a member yet, as it has no one to ask and little to lose.
        Nor is it needed if the watermark file shows a restore, because all other members may have been restored too, or be gone.
        """
        others = [p for p in self._mesh.open_peers if p is not source and not p.contested]
        if not others or self._state.member is None or self._state.identity.restored:
            return True
        return any((clock := self._state.clocks.clock_of(p.actor)) is not None and dominates(clock, stable_clock) for p in others)

    def on_fetch(self, peer: Peer, fetch: Fetch, now_ms: int) -> None:
        """Serve a chunk of this node's snapshot."""
        if not self._anti_entropy.suspended and not peer.contested and not self._state.damaged:
            self._state.send((peer.key,), self._server.answer(peer.key, fetch, now_ms))

    def on_chunk(self, peer: Peer, chunk: Chunk, now_ms: int) -> None:
        """Process a chunk of a peer's snapshot."""
        result = self._client.on_chunk(peer.key, chunk, now_ms)
        if isinstance(result, bytes):
            self._received_snapshot = result
            peer.distrusted_until = now_ms + SNAPSHOT_BACKOFF_MS  # delays the next request if this snapshot is rejected
            self.start_pending()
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
            peer.distrusted_until = now_ms + SNAPSHOT_BACKOFF_MS
        if self._anti_entropy.suspended and self._client.peer is None and self._received_snapshot is None and not self.busy:
            self._anti_entropy.suspended = False
        if self._state.damaged:
            self._recover_damaged(now_ms)
        self.maybe_compact(now_ms)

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
            snapshot: ReplicaSnapshot = read_snapshot(data, state.replica.cluster_id, state.identity.verify, trusted)
        except SnapshotError as error:
            state.counters["snapshots_refused"] += 1
            state.alarm(SNAPSHOT_REFUSED, f"a snapshot that a peer sent is not taken: {error}")
            return
        if (
            not self._is_confirmed(snapshot.checkpoint.floor, None)
            or snapshot.checkpoint.lamport > sum(snapshot.checkpoint.clock.values()) + 1
        ):
            state.counters["snapshots_refused"] += 1
            state.alarm(SNAPSHOT_REFUSED, "a snapshot that a peer sent leaves out more than any other member confirms")
            return
        if state.damaged and state.replica.needs_snapshot(snapshot.checkpoint.clock):
            return  # the sender has been rolled back in the meantime
        missing = [dot for dot in state.damaged if not covers(snapshot.checkpoint.clock, dot)]
        if any(covers(state.clocks.clock_of(peer.actor) or {}, dot) for peer in self._mesh.peers.values() for dot in missing):
            return  # the snapshot was made for an earlier request, and a peer has the edits that it lacks
        if dominates(state.replica.registers.clock, snapshot.checkpoint.clock) and not state.damaged:
            return  # its edits have already arrived by other means
        merged = merge_snapshot(state.replica, snapshot, state.damaged)
        if merged.dropped:
            state.counters["edits_dropped"] += merged.dropped
        if merged.late or self._reuses_counters(merged.replica):
            self._author.new_session_actor()
        self.late_edits = self._rewrite_late(merged.replica, merged.late)
        self._replace(merged.replica, "snapshots_taken")

    def _reuses_counters(self, replica: Replica) -> bool:
        """Return whether switching to this replica would make the current actor reuse counters."""
        actor = self._author.actor
        return replica.registers.clock.get(actor, 0) < self._state.replica.registers.clock.get(actor, 0)

    def _rewrite_late(self, replica: Replica, changes: Iterable[LateChange]) -> list[SignedEdit]:
        """Rewrite the late changes on top of the merged snapshot. The caller must have switched to an unused actor."""
        written: list[SignedEdit] = []
        for late in changes:
            covers = {key: [(d.actor, d.counter) for d in dots] for key, dots in late.covers.items()}
            reason, person = late.reason_and_user(self._state.identity.name)
            steps = [(late.changes, LATE, late.lamport)]
            if late.removed:
                steps.insert(0, (dict.fromkeys(late.removed), CHANGE, 0))
            for values, kind, lamport in steps:
                try:
                    signed = self._author.seal(replica, values, late.wall, reason[:4096], kind, covers, lamport=lamport, person=person)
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
        self._state.damaged = damaged = frozenset(self._state.replica.find_damaged_edits())
        self._state.counters.update(["edits_damaged"] * len(damaged))
        return bool(damaged)

    def _check_damage_for(self, name: str, now_ms: int) -> bool:
        """Check for damage because this peer has diverged, subject to backoff. Return whether any was found."""
        last, pause = self._clean_checks.get(name, (now_ms, 0))
        if self.busy or now_ms < max(self._check_due, last + pause):
            return False
        self._check_due = now_ms + DAMAGE_CHECK_MS
        self._unchecked.clear()
        if self._find_damage():
            self._clean_checks.clear()
            return True
        self._clean_checks[name] = (now_ms, min(2 * pause or DAMAGE_CHECK_MS, DAMAGE_CHECK_MAX_MS))
        self._clean_checks = {peer: check for peer, check in self._clean_checks.items() if now_ms - check[0] < 2 * DAMAGE_CHECK_MAX_MS}
        return False

    def _recover_damaged(self, now_ms: int) -> None:
        """Fetch a snapshot from a peer that has all damaged edits, or, once all peers have reported, from one that has the most."""
        state = self._state
        clocks = [
            (p, clock)
            for p in self._mesh.open_peers
            if (clock := state.clocks.clock_of(p.actor)) and not state.replica.needs_snapshot(clock)
        ]
        coverage = [(sum(covers(clock, dot) for dot in state.damaged), peer) for peer, clock in clocks]
        best = max((count for count, _ in coverage), default=0) if self._mesh.all_met else len(state.damaged)
        source = next((peer for count, peer in coverage if count == best and now_ms >= peer.distrusted_until), None)
        if source is not None:
            self._begin_fetching(source, now_ms)

    def _report_recovery(self) -> None:
        state = self._state
        damaged, state.damaged = sorted(state.damaged), frozenset()
        lost = [str(dot) for dot in damaged if not state.replica.has(dot)]
        if fetched := [str(dot) for dot in damaged if state.replica.has(dot)]:
            state.alarm(EDITS_MENDED, f"damaged on this node's disk, and fetched again: the edit {abbreviate_list(fetched, 3)}")
        if lost:
            state.alarm(LATE_EDIT_LOST, f"damaged on this node's disk, and no peer has a copy: the edit {abbreviate_list(lost, 3)} is lost")

    # -- divergence ---------------------------------------------------------------------------------------------------

    def compare(self, peer: Peer, state_hash: bytes, now_ms: int) -> None:
        """Compare state hashes with a peer that has the same edits, and start a repair if they differ."""
        if self._agreed_clock != self._state.clocks.hash:
            self._agreed_clock = self._state.clocks.hash
            self._agreed.clear()
        if state_hash == self._state.replica.registers.state_hash:
            self._agreed.add(peer.name)
            self.clear_divergence(peer.name)
            return
        self._agreed.discard(peer.name)
        if peer.name not in self.diverged:
            self._unchecked.add(peer.name)
        if peer.name in self._unchecked and self._check_damage_for(peer.name, now_ms):
            return
        if peer.name not in self.diverged:
            self.diverged.add(peer.name)
            self._state.counters["divergences"] += 1
            self._state.alarm(DIVERGED, f"this node and {peer.name} have the same edits and different states")
        if now_ms >= self._repair_due and not self.busy:
            self._repair_due = now_ms + REPAIR_EVERY_MS
            if not self._rebuild_state():
                self._state.send((peer.key,), self._repair.start(peer.key))

    @property
    def in_doubt(self) -> bool:
        """Whether a peer has diverged and no other confirms this node's state, which may therefore be the wrong one."""
        return bool(self.diverged) and not self._agreed - self.diverged

    def _rebuild_state(self) -> bool:
        """Rebuild the state from the checkpoint and the log, and return whether the state in memory was wrong."""
        replica = self._state.replica
        fresh = replica.rebuild(replica.edits(), replica.checkpoint)
        if fresh.registers.state_hash == replica.registers.state_hash:
            return False
        self._state.counters["states_refolded"] += 1
        self.changed_keys = {*replica.registers, *fresh.registers}
        self._state.replica = fresh
        self._holdback.switch_replica(fresh)
        return True

    def on_ranges(self, peer: Peer, ranges: Ranges, now_ms: int) -> None:
        """Process a repair message, and act on the result."""
        step = self._repair.on_message(peer.key, ranges)
        for answer in step.send:
            self._state.send((peer.key,), answer)
        if step.frozen and step.frozen != self.frozen and self.in_doubt:
            self.frozen = step.frozen
            self._state.alarm(FROZEN, f"{len(step.frozen)} keys differ from {peer.name}'s beyond repair: nothing is applied here")
        if step.frozen:
            self._send_peer_its_edits(peer, step.frozen)
        if step.readmit:
            self._readmit = step.readmit
            self.start_pending()

    def _send_peer_its_edits(self, peer: Peer, keys: Iterable[str]) -> None:
        """Send a peer its own edits of these keys. If it has different edits with the same dots, that proves to it that it was cloned."""
        replica = self._state.replica
        dots = sorted({s.dot for key in keys for s in replica.registers.siblings(key)})[: limit("repair_ranges")]
        raws = [signed.raw for signed in map(replica.signed, dots) if signed is not None and signed.edit.owner == peer.actor]
        for portion in islice(batch_by_size(raws, limit("delta_bytes")), 1):
            self._state.send((peer.key,), Delta(edits=portion))

    def clear_divergence(self, name: str) -> None:
        """Clear the divergence of a peer that now has the same state or is no longer a member."""
        self.diverged.discard(name)
        self._unchecked.discard(name)
        if not self.diverged:
            self.frozen = frozenset()
