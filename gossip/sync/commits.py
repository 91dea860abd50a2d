"""Edits on their last step to the disk: a user's write is made and queued, batches are asked for one at a time, and answered.

Nothing of an edit is advertised, acknowledged or folded before its batch is durable: `done` does all of that, in this order.
"""

from collections.abc import Callable, Sequence
from functools import partial

from gossip.events import Accepted, Commit, CommitFailed, LocalEdit, Rejected
from gossip.peers.connections import Mesh
from gossip.state import State
from gossip.sync.actor_choice import Authoring, Continuity
from gossip.sync.anti_entropy import AntiEntropy
from gossip.sync.holdback_queue import Intake
from gossip.sync.pipelined_push import EarlyEdits
from store.codes.cluster import EDITS_IMPOSSIBLE, EDITS_REFUSED, EDITS_VOID, OUTCOME_UNKNOWN, STORAGE_FAILED
from store.codes.revocation import ENDED_WRITES
from store.errors import listed
from store.limits import limit
from store.replica.edits import EditError, SignedEdit
from store.replica.feature_level import KindIs

SPARE_BYTES = 1024
"""Of an edit, for longer numbers in its context, and for which part of a whole it is in its reason."""


class Commits:
    """Who waits for which edit, and whether the disk takes any."""

    def __init__(self, state: State, mesh: Mesh, intake: Intake, pull: AntiEntropy, authoring: Authoring) -> None:
        self._state = state
        self._mesh = mesh
        self._intake = intake
        self._pull = pull
        self._authoring = authoring
        self.early = EarlyEdits(state, mesh, intake, pull)
        self.outcome_unknown = False
        """An edit left early and its commit failed; the engine ends this when it has caught up."""
        self._requests: dict[bytes, int] = {}
        """The requests that are not answered yet, by the edit that was made for each."""
        self._disk_failed = False

    def refusal(self, edits: Sequence[LocalEdit], continuity: Continuity) -> tuple[str, str] | None:
        """Why not all of these edits would be made now, one behind the other: a stable code and one line. Nothing happens."""
        for behind, event in enumerate(edits):
            reason = self._authoring.refusal(event, continuity, behind)
            made = reason or self._made(partial(self._authoring.tried, event, continuity, behind))
            if not isinstance(made, SignedEdit):
                return made
        return None

    def room(self, event: LocalEdit, continuity: Continuity) -> int:
        """How many bytes of changes fit into an edit that has none yet; some are kept for what grows in the ones behind it."""
        try:
            return limit("edit_bytes") - len(self._authoring.tried(event, continuity, 0).raw) - SPARE_BYTES
        except EditError:  # it is refused for that
            return limit("edit_bytes")

    def write(self, event: LocalEdit, continuity: Continuity) -> bool:
        """Make the edit and queue it, or answer why not; whether it was queued."""
        made = self._authoring.refusal(event, continuity) or self._made(partial(self._authoring.make, event, continuity))
        if isinstance(made, SignedEdit):
            self._requests[_request(made)] = event.request
            self._intake.add_own(made)
            return True
        self._state.counters["writes_refused"] += 1
        self._state.effects.append(Rejected(event.request, *made))
        return False

    def _made(self, make: Callable[[], SignedEdit]) -> SignedEdit | tuple[str, str]:
        """The edit, or why nobody would take it."""
        replica = self._state.replica
        try:
            signed = make()
        except EditError as fault:
            return "edit-too-large", str(fault)
        if replica.fold.clock and replica.is_void(signed):
            author = replica.author(signed)
            return "forbidden", f"this node's role{f', {author.role},' if author else ''} does not allow this change"
        if not replica.proves(signed):  # members came or went since the votes were counted
            return "forbidden", "the votes in this edit are no majority of the present members"
        return signed

    def begin(self) -> bool:
        """Ask for the next batch; False if there is none, or one is still on its way."""
        batch, refused = self._intake.next_batch()
        if refused:
            self._state.counters["edits_refused"] += refused
            self._state.alarm(EDITS_REFUSED, f"{refused} edits were dropped: unknown author, no right to write, or wrong signature")
        if batch:
            self._state.effects.append(Commit(batch))
        return bool(batch)

    def hurry(self, event: LocalEdit, continuity: Continuity, now_ms: int) -> None:
        """Let the edit that was just written leave early, if it is the batch in flight and all is well."""
        batch = self._intake.in_flight
        alone = len(batch) == 1 and self._requests.get(_request(batch[0])) == event.request
        if alone and event.reserved and continuity is Continuity.SURE and not self._disk_failed:
            self.early.send(batch[0], now_ms)

    def done(self, batch: tuple[SignedEdit, ...], now_ms: int) -> set[str]:
        """The batch is durable: fold it, push what is this node's own, answer its users. Returns the keys that it changed."""
        state = self._state
        voided, joined = state.replica.voided, state.member is not None
        keys = state.replica.commit(*batch)
        self.disk_works()
        state.clocks.advance(state.replica.fold.clock)
        self._pull.committed()
        if state.replica.voided > voided:
            self._note_void(batch)
        fell = sorted({state.replica.signed_by(signed.edit) for signed in batch if signed.dot in state.replica.fallen})
        if fell and joined:
            state.alarm(ENDED_WRITES, f"edits came that {listed(fell, 5)} wrote without being a member: they change nothing")
        self._intake.landed()
        own = [signed for signed in batch if signed.edit.owner == state.identity.actor and _request(signed) in self._requests]
        served = self.early.committed(batch, now_ms)
        if own:
            if not served.issuperset(self._mesh.peers):
                self._pull.push((signed.raw for signed in own), [key for key in self._mesh.eager_keys() if key not in served])
            self._pull.announce(own[-1].raw, now_ms)
        for signed in own:
            state.effects.append(Accepted(self._requests.pop(_request(signed)), signed.dot))
        return keys

    def failed(self, event: CommitFailed) -> None:
        """Nothing of the batch is durable: it is lost, and so is what this node made on top of it."""
        self._state.counters["commits_failed"] += 1
        if (sent := self.early.sent) is not None and event.batch[0] == sent and _request(sent) in self._requests:
            self.early.failed()
            self.outcome_unknown = True
            self._authoring.gave_away(sent.dot)
            self._pull.lost()
            why = f"{event.why}; the outcome is unknown: other nodes were sent the edit, and if one has it, it counts"
            self._state.effects.append(Rejected(self._requests.pop(_request(sent)), OUTCOME_UNKNOWN, why))
        if self._intake.lacks:
            self._pull.lost()
        for signed in (*event.batch, *self._intake.failed()):
            request = self._requests.pop(_request(signed), None)
            if request is not None:
                self._state.effects.append(Rejected(request, STORAGE_FAILED, event.why))
        self.disk_fails(event.why)

    def disk_fails(self, why: str) -> None:
        """A transaction failed, of edits or of a new base: an operator hears of the first one in a row."""
        if not self._disk_failed:
            self._disk_failed = True
            self._state.alarm(STORAGE_FAILED, why)

    def disk_works(self) -> None:
        """A transaction is durable."""
        self._disk_failed = False

    def _note_void(self, batch: tuple[SignedEdit, ...]) -> None:
        """Of edits that change nothing in any version somebody has to know: an honest node writes none."""
        state = self._state
        void = [signed for signed in batch if state.replica.is_void(signed) and signed.dot not in state.replica.fallen]
        impossible = [signed for signed in void if state.replica.kind(signed) is KindIs.IMPOSSIBLE]
        beyond = sum(state.replica.kind(signed) is KindIs.KNOWN for signed in void)
        if beyond:
            state.counters["edits_void"] += beyond
            state.alarm(EDITS_VOID, "edits beyond their author's rights change nothing here")
        if impossible:
            state.counters["edits_impossible"] += len(impossible)
            author, kind = state.replica.author(impossible[0]), impossible[0].edit.kind
            name = author.name if author is not None else "a node"
            what = f"{name} wrote an edit of the kind {kind!r}, which the cluster's level does not allow: it changes nothing"
            state.alarm(EDITS_IMPOSSIBLE, what)


def _request(signed: SignedEdit) -> bytes:
    """What a local edit is known by until it is committed."""
    return b"%s:%d" % (signed.edit.actor, signed.edit.counter)
