"""What changes the base that the configuration stands on: collecting stable edits, catching up by a snapshot, repairing a divergence.

Each of them works out a new base in memory, asks for it to be made durable in one transaction, and takes effect when that is done; nothing
else is written meanwhile. If it fails, nothing has happened, and it is tried again when there is reason to.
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
"""After a transfer that led to nothing the same peer is not asked for another so soon."""
CHECK_PAUSE_MS = 30_000
CHECK_PAUSE_MAX_MS = 3_600_000
"""Between two checks of all stored signatures. For the peer that caused one which found nothing, the pause doubles."""


class Upkeep:
    """One rebase at a time, never beside a commit."""

    def __init__(
        self, state: State, mesh: Mesh, intake: Intake, pull: AntiEntropy, authoring: Authoring, now_ms: int, *, collect_edits: int
    ) -> None:
        self.frozen: frozenset[str] = frozenset()
        """Keys in which this node and a peer differ, and which nothing here may decide."""
        self.diverged: set[str] = set()
        """The peers that have the same edits and another state."""
        self.busy = False
        """Whether a rebase is under way."""
        self.replaced: set[str] = set()
        """The keys that a finished rebase may have changed; taken by the engine."""
        self.late: list[SignedEdit] = []
        """This node's late edits that a finished rebase made; taken by the engine."""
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
        """The peers that began to differ since the stored signatures were last checked."""
        self._vain_checks: dict[str, tuple[int, int]] = {}
        """By peer: when it last caused a check that found nothing, and the pause after that."""
        self._agreed: set[str] = set()
        """The peers that have shown this node's state at its present clock. While there are any, who differs is the odd one out."""
        self._agreed_clock = b""
        self._arrived: bytes | None = None
        self._readmit: Mapping[str, SignedEdit] = {}
        self._collect_edits = collect_edits
        self._look_due = now_ms + LOOK_EVERY_MS
        self._kept = (0, 0)
        """How many edits, and bytes of them, the last look left."""
        self.handlers: Handlers = {Fetch: self.fetch, Chunk: self.chunk, Ranges: self.ranges}
        self._find_damage()

    # -- the pipeline -------------------------------------------------------------------------------------------------

    def advance(self) -> None:
        """Begin what waits for the disk, if that is free."""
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
                return  # an edit that came meanwhile has decided it; if not, the next comparison finds it again
            self._replace(replica, "divergences_repaired")

    def _begin(self, effect: Rebase, finish: Callable[[], None]) -> None:
        self.busy, self._finish = True, finish
        self._state.effects.append(effect)

    def rebased(self) -> None:
        """What was asked for is durable."""
        assert self._finish is not None
        finish, self._finish, self.busy = self._finish, None, False
        finish()

    def failed(self) -> None:
        """None of it is."""
        self._finish, self.busy = None, False
        self._pull.silent = self._client.peer is not None

    def _replace(self, replica: Replica, counter: str) -> None:
        """Stand on another replica from the moment on when it is durable."""
        base = replica.base
        assert base is not None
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

        self._begin(Rebase(encode_base(base), (), tuple(signed.raw for signed in replica.edits())), finish)

    # -- collecting ---------------------------------------------------------------------------------------------------

    def stability(self) -> Stability:
        """What all members have, and who is behind."""
        state = self._state
        replica, own = state.replica, state.identity.name
        departed = {actor: ending.by for actor, ending in replica.endings.items()}
        active = {member.name: member.actor for member in replica.registry.active if member.name != own}
        return state.clocks.stability(active, departed, replica.floor)

    def look(self, now_ms: int) -> None:
        """Collect what is stable, if there is enough of it to be worth a transaction."""
        if now_ms < self._look_due or self.busy or self._intake.in_flight or self._pull.silent or self._state.damaged:
            return
        self._look_due = now_ms + LOOK_EVERY_MS
        replica = self._state.replica
        edits, size = self._kept
        few = len(replica) - edits < self._collect_edits and replica.log_bytes - size < limit("collect_bytes")
        if few and len(replica) < limit("unstable_edits") // 10 and replica.log_bytes < limit("unstable_bytes") // 10:
            return
        stable = self.stability().floor
        if dict(stable) == dict(replica.floor):
            return
        collection = replica.collect(stable)
        if collection is None:
            return

        def finish() -> None:
            replica.collected(collection)
            self._kept = (len(replica), replica.log_bytes)
            self._state.counters["collections"] += 1
            self._state.counters["edits_collected"] += len(collection.gone)

        self._begin(Rebase(encode_base(collection.base), collection.gone), finish)

    # -- catching up by a snapshot ------------------------------------------------------------------------------------

    @property
    def source(self) -> str | None:
        """The name of the peer that a snapshot is being fetched from."""
        key = self._client.peer
        peer = self._mesh.peers.get(key) if key is not None else None
        return peer.name if peer is not None else None

    @property
    def progress(self) -> tuple[int, int]:
        """How many bytes of the snapshot are here, of how many."""
        return self._client.progress

    def check_floor(self, peer: Peer, now_ms: int) -> bool:
        """Fetch a snapshot from the peer if edits that are lacking here may be gone from its log; whether that is so."""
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
        """Whether another member confirms that so much may be collected: what is, all have, so its clock must cover it.

        Who is connected to nobody else, or is no member yet, has nobody to ask and little to lose. A node whose own guard says that it was
        restored needs no other word for it that it is behind: all who could confirm it may have been restored too, or be gone.
        """
        others = [p for p in self._mesh.open if p is not source and not p.contested]
        if not others or self._state.member is None or self._state.identity.restored:
            return True
        return any((clock := self._state.clocks.of(p.actor)) is not None and dominates(clock, floor) for p in others)

    def fetch(self, peer: Peer, fetch: Fetch, now_ms: int) -> None:
        """A peer wants a piece of this node's snapshot."""
        if not self._pull.silent and not peer.contested and not self._state.damaged:
            self._state.send((peer.key,), self._server.answer(peer.key, fetch, now_ms))

    def chunk(self, peer: Peer, chunk: Chunk, now_ms: int) -> None:
        """A piece of a peer's snapshot."""
        found = self._client.take(peer.key, chunk, now_ms)
        if isinstance(found, bytes):
            self._arrived = found
            peer.distrusted_until = now_ms + DISTRUST_MS  # if this one is not taken, the next is not asked for at once
            self.advance()
        else:
            for fetch in found:
                self._state.send((peer.key,), fetch)

    def tick(self, now_ms: int) -> None:
        """Ask again for what did not come; give up a peer that is gone."""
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
        except SnapshotError as fault:
            state.counters["snapshots_refused"] += 1
            state.alarm(SNAPSHOT_REFUSED, f"a snapshot that a peer sent is not taken: {fault}")
            return
        if not self._believed(snapshot.base.floor, None) or snapshot.base.lamport > sum(snapshot.base.clock.values()) + 1:
            state.counters["snapshots_refused"] += 1
            state.alarm(SNAPSHOT_REFUSED, "a snapshot that a peer sent leaves out more than any other member confirms")
            return
        if state.damaged and state.replica.behind(snapshot.base.clock):
            return  # its sender was set back meanwhile
        lacking = [dot for dot in state.damaged if not covers(snapshot.base.clock, dot)]
        if any(covers(state.clocks.of(peer.actor) or {}, dot) for peer in self._mesh.peers.values() for dot in lacking):
            return  # it was made for an earlier asker: what it lacks is not lost
        if dominates(state.replica.fold.clock, snapshot.base.clock) and not state.damaged:
            return  # what it brings came otherwise meanwhile
        absorbed = absorb(state.replica, snapshot, state.damaged)
        if absorbed.dropped:
            state.counters["edits_dropped"] += absorbed.dropped
        if absorbed.late or self._goes_back(absorbed.replica):
            self._authoring.renew()
        self.late = self._again(absorbed.replica, absorbed.late)
        self._replace(absorbed.replica, "snapshots_taken")

    def _goes_back(self, replica: Replica) -> bool:
        """Whether the actor that this node writes under would be given numbers anew."""
        actor = self._authoring.actor
        return replica.fold.clock.get(actor, 0) < self._state.replica.fold.clock.get(actor, 0)

    def _again(self, replica: Replica, changes: Iterable[LateChange]) -> list[SignedEdit]:
        """Write the late changes anew, on top of what the snapshot brought. The caller made sure that nobody has seen the actor."""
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
                except EditError as fault:
                    self._state.alarm(LATE_EDIT_LOST, f"an edit of this node could not be written anew: {fault}")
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
        """Whether kept edits do not fit their signatures: then it is this node's copy that is wrong."""
        self._state.damaged = found = frozenset(self._state.replica.damaged())
        self._state.counters.update(["edits_damaged"] * len(found))
        return bool(found)

    def _check_for(self, name: str, now_ms: int) -> bool:
        """Look for damage because this peer differs, unless it is too soon; whether any was found."""
        last, pause = self._vain_checks.get(name, (now_ms, 0))
        if self.busy or now_ms < max(self._check_due, last + pause):
            return False
        self._check_due = now_ms + CHECK_PAUSE_MS
        self._unchecked.clear()
        if self._find_damage():
            self._vain_checks.clear()
            return True
        self._vain_checks[name] = (now_ms, min(2 * pause or CHECK_PAUSE_MS, CHECK_PAUSE_MAX_MS))
        self._vain_checks = {peer: vain for peer, vain in self._vain_checks.items() if now_ms - vain[0] < 2 * CHECK_PAUSE_MAX_MS}
        return False

    def _mend(self, now_ms: int) -> None:
        """Fetch the state of a peer that has the damaged edits; of any, once all have shown that none has them."""
        state = self._state
        clocks = [(p, clock) for p in self._mesh.open if (clock := state.clocks.of(p.actor)) and not state.replica.behind(clock)]
        have = [(sum(covers(clock, dot) for dot in state.damaged), peer) for peer, clock in clocks]
        most = max((count for count, _ in have), default=0) if self._mesh.all_met else len(state.damaged)
        source = next((peer for count, peer in have if count == most and now_ms >= peer.distrusted_until), None)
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
        """The peer has the same edits: it must have the same state."""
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
        """Whether a peer has the same edits and another state, and none is known to have this node's, which may then be the wrong one."""
        return bool(self.diverged) and not self._agreed - self.diverged

    def _refold(self) -> bool:
        """Work the state out anew from what is kept; whether it was wrong in memory."""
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
        """The next step of finding out where two states differ."""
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
        """Send a peer its own edits of these keys: if it has others under their numbers, that proves to it that it runs twice."""
        replica = self._state.replica
        dots = sorted({s.dot for key in keys for s in replica.fold.siblings(key)})[: limit("repair_ranges")]
        raws = [signed.raw for signed in map(replica.signed, dots) if signed is not None and signed.edit.owner == peer.actor]
        for portion in islice(portions(raws, limit("delta_bytes")), 1):
            self._state.send((peer.key,), Delta(edits=portion))

    def agree(self, name: str) -> None:
        """The peer has this node's state, or is no member any more."""
        self.diverged.discard(name)
        self._unchecked.discard(name)
        if not self.diverged:
            self.frozen = frozenset()
