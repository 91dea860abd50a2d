"""Under which actor this node writes, so that no dot is ever used for two edits.

An actor's counter must never be taken up again by a process that does not know how far it got: after a database or a whole machine was
restored from an older copy, or in a clone of it. No local evidence can prove that, because all of it may have been restored together. So a
node writes as its identity actor only while all other members vouch for it in this process's life: they listen to this process and know of
no edit of that actor which is not here. Else, and from then on, it writes as a *session actor*, which this process has made and no other
can know (see `store.replica.edits.session_actor`).
"""

from collections import Counter
from collections.abc import Collection, Mapping
from enum import StrEnum

from gossip.events import LocalEdit
from gossip.peers.connections import Mesh
from gossip.state import State
from gossip.sync.holdback_queue import Intake
from gossip.sync.quotas import crowded, fill, of_members, share
from store.codes.cluster import CONFIG_BEHIND, JOINING, LEFT, NAME_TAKEN, RETIRED
from store.codes.files import CLONED, RESTORED
from store.codes.host import STOPPING
from store.codes.revocation import EDITS_DAMAGED
from store.document import Options, in_document
from store.limits import limit
from store.replica.audit_user import body_with
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MemberState, Role
from store.replica.clocks import ACTOR_BYTES, Actor, Dot, Vector
from store.replica.edits import CHANGE, LATE, RESOLVE, Edit, SignedEdit, frozen_changes, seal, session_actor
from store.replica.replica import Replica


class Continuity(StrEnum):
    """Whether this process certainly goes on where the last one of this node stopped."""

    SURE = "sure"
    """Every other member vouches for that."""
    UNPROVEN = "unproven"
    """Not all have yet. Nothing is wrong: writes go under an actor of this process."""
    RESTORED = "restored"
    """This node was further on once: its database, or all of it, was brought back from an older copy."""
    CLONED = "cloned"
    """Another process runs with the same keys, and the others listen to that one. This one writes nothing."""


class Authoring:
    """Makes this node's edits."""

    def __init__(self, state: State, mesh: Mesh, intake: Intake) -> None:
        self.restored = state.identity.restored
        self._state = state
        self._mesh = mesh
        self._intake = intake
        self._doubted = False
        self._nonce = b""
        """What the session actor is made from; empty while this node writes as its identity actor."""
        identity = state.identity.actor
        former = {identity, *(s.edit.actor for s in state.replica.edits() if s.edit.owner == identity)}
        self._former = {actor: state.replica.fold.clock.get(actor, 0) + 1 for actor in former}
        """The actors under which this node certainly wrote before, each with the number of an edit that may have left early."""
        self._unheard = {member.actor for member in state.replica.registry.active} - {identity}
        """Who may have taken such an edit, and has not vouched since."""

    def continuity(self, *, caught_up: bool) -> Continuity:
        """What is known now."""
        if self._mesh.cloned:
            return Continuity.CLONED
        if self.restored:
            return Continuity.RESTORED
        others = self._mesh.watched
        by_name = self._mesh.by_name
        vouched = bool(others) and caught_up and all((peer := by_name.get(n)) is not None and peer.vouched for n in others)
        return Continuity.SURE if vouched else Continuity.UNPROVEN

    def note(self, key: str, hears: bytes, clock: Vector, now_ms: int) -> bool:
        """A peer showed its clock, and to which session it listens; whether it has edits that this node has lost."""
        peer, state = self._mesh.peers[key], self._state
        self._mesh.heard_as(peer, hears, now_ms)
        further = []
        if clock:
            here, pending = state.replica.fold.clock, self._intake.own_pending
            further = [actor for actor in (self.actor, *self._former) if clock.get(actor, 0) > here.get(actor, 0) + pending[actor]]
        if hears or further:
            peer.vouched = hears == state.identity.session and not further
        if peer.vouched:
            self._unheard.discard(peer.actor)
        return any(clock[actor] > self._former.get(actor, 0) for actor in further)

    def gave_away(self, dot: Dot) -> None:
        """The edit left early and was not committed: its number is spent, and who has it is not further on than this node ever was."""
        self._former[dot.actor] = dot.counter
        self.renew()

    @property
    def actor(self) -> Actor:
        """Under which actor the next edit goes."""
        return self._actor(self._nonce)

    def _actor(self, nonce: bytes) -> Actor:
        return session_actor(self._state.identity.actor, nonce) if nonce else self._state.identity.actor

    def doubt(self) -> None:
        """Something has happened after which even this process may not be what it was: its machine may have been set back while it ran."""
        self._doubted = True

    def was_restored(self, why: str) -> None:
        """This node was further on once: `why` says by what that shows."""
        self.doubt()
        if self.restored:
            return
        self.restored = True
        self._state.counters["restored"] += 1
        self._state.alarm(RESTORED, f"{why}: its database is an older copy; it goes on under a new actor and fetches what it lacks")

    def renew(self) -> None:
        """Never write under the present actor again."""
        self._nonce = self._state.random.randbytes(16)
        self._state.counters["session_actors"] += 1

    def refusal(self, event: LocalEdit, continuity: Continuity, behind: int = 0) -> tuple[str, str] | None:
        """Why this edit cannot be made now, `behind` so many others: a stable code and one line."""
        state = self._state
        registry, name = state.replica.registry, state.identity.name
        found = registry.by_name.get(name)
        if state.damaged:
            return EDITS_DAMAGED, "edits are damaged on this node's disk: it is read-only until it has fetched them again"
        if found is None and not founds(event.changes, state.replica):
            return JOINING, "this node has not received its own membership yet: try again shortly"
        if found is not None and found.actor != state.identity.actor:
            if any(end.deed.succession for end in state.replica.authors_copy().ended(state.identity.actor)):
                return STOPPING, "this node's keys were changed, and it does not use the new ones yet: try again"
            return NAME_TAKEN, f"another node holds the name {name!r}: this one is read-only"
        if found is not None and found.state is MemberState.RETIRED:
            return RETIRED, "this node was retired from the cluster: it is read-only"
        if found is not None and found.state is MemberState.LEFT:
            return LEFT, "this node has left the cluster: it is read-only"
        if continuity is Continuity.CLONED:
            return CLONED, "another process runs with this node's keys, and the cluster listens to that one: this one is read-only"
        if self._intake.own_count + behind >= limit("pending_local_edits"):
            return "busy", "too many edits wait for the disk: try again"
        if state.replica.unknown_kinds and event.kind != RESOLVE and any(in_document(key) for key in event.changes):
            # Its context would cover what it does not know: it would replace that unseen, and nobody would hear of a conflict.
            return CONFIG_BEHIND, "a newer version wrote edits that this one does not know: upgrade it, or write on a node that does"
        allowed = share(found.role if found is not None else Role.ADMIN, event.kind, members_only=of_members(event.changes))
        if crowded(state.replica, allowed) and self.actor not in state.replica.fold.clock:
            return "too-many-actors", f"{len(state.replica.fold.clock):,} actors have written to this cluster: no other can begin"
        if fill(state.replica) >= allowed:
            return "log-full", "the log of edits is full: some member has not received them; see `pathmesh doctor`"
        return None

    def make(self, event: LocalEdit, continuity: Continuity) -> SignedEdit:
        """The edit, on what is committed here and what waits for the disk. EditError beyond the limits of one."""
        begins = self._begins(event, continuity)
        self._doubted = False
        if begins:
            self.renew()
        return self._made(event, self._intake.own_pending, self._nonce)

    def tried(self, event: LocalEdit, continuity: Continuity, behind: int) -> SignedEdit:
        """What `make` would make now, `behind` so many others; nothing changes here. EditError as there.

        An actor that would begin is a stand-in: the edit has the same size, and nobody may ever see it.
        """
        nonce = bytes(ACTOR_BYTES) if self._begins(event, continuity) else self._nonce
        pending = self._intake.own_pending
        pending[self._actor(nonce)] += behind
        return self._made(event, +pending, nonce)

    def _begins(self, event: LocalEdit, continuity: Continuity) -> bool:
        """Whether the edit is the first under another actor."""
        unproven = (self._doubted or not self._nonce) and continuity is not Continuity.SURE
        unproven |= not self._nonce and bool(self._unheard)
        return unproven and not founds(event.changes, self._state.replica)

    def _made(self, event: LocalEdit, pending: Counter[Actor], nonce: bytes) -> SignedEdit:
        covers = {key: [(d.actor, d.counter) for d in dots] for key, dots in event.covers.items()} if event.kind == RESOLVE else {}
        return self.seal(
            self._state.replica, event.changes, event.wall, event.reason, event.kind, covers, pending, nonce=nonce, person=event.person
        )

    def seal(
        self,
        replica: Replica,
        changes: Mapping[str, Options | None],
        wall: float,
        reason: str,
        kind: str = CHANGE,
        covers: Mapping[str, Collection[tuple[Actor, int]]] | None = None,
        pending: Mapping[Actor, int] | None = None,
        lamport: int = 0,
        nonce: bytes | None = None,
        person: str = "",
    ) -> SignedEdit:
        """A signed edit that follows all that the replica has, and this node's `pending` ones by actor. EditError beyond the limits.

        A given `lamport` number ranks it as if it had been made then. `nonce` is that of the actor, without one the present one's.
        """
        nonce = self._nonce if nonce is None else nonce
        fold, actor, waiting = replica.fold, self._actor(nonce), pending or {}
        context = dict(fold.clock)
        for each, count in waiting.items():
            context[each] = context.get(each, 0) + count
        next_lamport = max(fold.lamport, self._intake.own_lamport if waiting else 0) + 1
        edit = Edit(
            actor=actor,
            counter=context.get(actor, 0) + 1,
            context=dict(sorted(context.items())),  # one form of the same clock, whatever the order in which it was learnt
            lamport=min(lamport, sum(context.values()) + 1) or next_lamport,
            author=self._state.identity.name,
            wall=wall,
            changes=frozen_changes(changes),
            reason=reason,
            kind=kind,
            covers={key: list(dots) for key, dots in (covers or {}).items()} if kind in (RESOLVE, LATE) else {},
            identity=self._state.identity.actor if nonce else b"",
            nonce=nonce,
        )
        body = body_with(edit, person)
        return seal(edit, body, self._state.identity.sign(body))


def founds(changes: Mapping[str, Options | None], replica: Replica) -> bool:
    """Whether these changes begin a cluster."""
    return CLUSTER_KEY in changes and not replica.fold.clock
