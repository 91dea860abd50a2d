"""Creation of local edits, and the choice of their actor (author ID), so that no dot (actor and counter) identifies two edits.

A process must never continue an actor's counter unless it knows the last value used. It may not know that value in a clone, or
after the database or the whole machine was restored. Local evidence proves nothing, because it may have been restored too.

A node therefore writes as its identity actor only while all other members *vouch* for this incarnation: they accept this process's
session, and know of no edit by that actor which is missing here. Otherwise it switches to a *session actor* and does not switch
back. A session actor is created by this process, so no other process can have used it (see `store.replica.edits.session_actor`).

The watermark file cannot replace this rule: it detects a database that is older than the file, but not a restore that included the file.
Every node can verify the owner of a session actor from the edit, so it needs no registration. Rotating the registered actor instead would
require an edit that every role may write. It would also reset the health stream, and let a clone take over a node's name.

Each session actor adds an entry to the vector clock, which takes about 20 bytes in full digests and in every later edit. Entries are
never removed, and the limit `actors` bounds their number.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from enum import StrEnum

from gossip.events import LocalEdit
from gossip.peers.connections import Mesh
from gossip.state import EngineState
from gossip.sync.holdback_queue import HoldbackQueue
from gossip.sync.quotas import clock_is_full, log_quota, log_usage
from store.codes.cluster import CONFIG_BEHIND, JOINING, LEFT, NAME_TAKEN, RETIRED
from store.codes.host import STOPPING
from store.codes.node_lifecycle import CLONED, RESTORED
from store.codes.revocation import EDITS_DAMAGED
from store.document import Options, in_document
from store.limits import limit
from store.replica.audit_user import encode_body_with_user
from store.replica.auth.authorization import CLUSTER_KEY
from store.replica.auth.members import MemberState, Role
from store.replica.clocks import ACTOR_BYTES, Actor, Dot, Vector
from store.replica.edits import CHANGE, LATE, RESOLVE, Edit, SignedEdit, seal, session_actor, sorted_changes
from store.replica.replica import Replica


class Continuity(StrEnum):
    """Whether this process is proven to continue where the node's previous process stopped."""

    SURE = "sure"
    """Every other member vouches for this process."""
    UNPROVEN = "unproven"
    """Some members have not vouched yet. This is harmless, because writes use a session actor."""
    RESTORED = "restored"
    """The database or the whole machine was restored from an older copy."""
    CLONED = "cloned"
    """Another process runs with the same keys, and the peers accept that one. This process is read-only."""


class EditAuthor:
    """Creates and signs this node's edits."""

    def __init__(self, state: EngineState, mesh: Mesh, holdback: HoldbackQueue) -> None:
        self.restored = state.identity.restored
        self._state = state
        self._mesh = mesh
        self._holdback = holdback
        self._needs_proof = False
        self._nonce = b""
        """The nonce that the session actor is derived from. Empty while this node writes as its identity actor."""
        identity = state.identity.actor
        former = {identity, *(s.edit.actor for s in state.replica.edits() if s.edit.owner == identity)}
        self._former_actors = {actor: state.replica.registers.clock.get(actor, 0) + 1 for actor in former}
        """The actors that this node is known to have used, each with the counter of an edit that may have been sent before its commit."""
        self._not_vouched = {member.actor for member in state.replica.registry.active} - {identity}
        """The members that may have accepted such an edit and have not vouched since."""

    def continuity(self, *, caught_up: bool) -> Continuity:
        """Return the continuity that the current evidence supports."""
        if self._mesh.cloned:
            return Continuity.CLONED
        if self.restored:
            return Continuity.RESTORED
        others = self._mesh.other_members
        by_name = self._mesh.by_name
        vouched = bool(others) and caught_up and all((peer := by_name.get(n)) is not None and peer.vouched for n in others)
        return Continuity.SURE if vouched else Continuity.UNPROVEN

    def update_vouching(self, key: str, accepted_session: bytes, clock: Vector, now_ms: int) -> bool:
        """Update whether a peer vouches, from its clock and the session it accepts. Return whether it has edits that this node lost."""
        peer, state = self._mesh.peers[key], self._state
        self._mesh.record_accepted_session(peer, accepted_session, now_ms)
        ahead = []
        if clock:
            own_clock, pending = state.replica.registers.clock, self._holdback.own_pending
            ahead = [
                actor for actor in (self.actor, *self._former_actors) if clock.get(actor, 0) > own_clock.get(actor, 0) + pending[actor]
            ]
        if accepted_session or ahead:
            peer.vouched = accepted_session == state.identity.session and not ahead
        if peer.vouched:
            self._not_vouched.discard(peer.actor)
        return any(clock[actor] > self._former_actors.get(actor, 0) for actor in ahead)

    def abandon_dot(self, dot: Dot) -> None:
        """Abandon the actor of an edit that was sent early but not committed. A peer that has this edit is no evidence of a restore."""
        self._former_actors[dot.actor] = dot.counter
        self.new_session_actor()

    @property
    def actor(self) -> Actor:
        """The actor of the next edit."""
        return self._actor(self._nonce)

    def _actor(self, nonce: bytes) -> Actor:
        return session_actor(self._state.identity.actor, nonce) if nonce else self._state.identity.actor

    def require_proof(self) -> None:
        """Require new proof of continuity, because the machine may have been rolled back while this process was running."""
        self._needs_proof = True

    def mark_restored(self, why: str) -> None:
        """Record that this node was restored from an older copy. `why` describes the evidence."""
        self.require_proof()
        if self.restored:
            return
        self.restored = True
        self._state.counters["restored"] += 1
        self._state.alarm(RESTORED, f"this node's database is out of date ({why}), so the node is fetching the missing changes")

    def new_session_actor(self) -> None:
        """Switch to a new session actor. The current actor is never used again."""
        self._nonce = self._state.random.randbytes(16)
        self._state.counters["session_actors"] += 1

    def refusal(self, event: LocalEdit, continuity: Continuity, preceding: int = 0) -> tuple[str, str] | None:
        """Return the error code and message that reject this edit if `preceding` other edits come first, or None."""
        # A node that may not write at all says so first, because waiting for room would not help.
        return self._identity_refusal(event, continuity) or self._log_refusal(event, preceding)

    def _identity_refusal(self, event: LocalEdit, continuity: Continuity) -> tuple[str, str] | None:
        """Return why this node may not be the author of an edit, or None."""
        state = self._state
        registry, name = state.replica.registry, state.identity.name
        member = registry.by_name.get(name)
        if state.damaged:
            return EDITS_DAMAGED, "this node is read-only until it has fetched the changes that are damaged on its disk"
        if member is None and not creates_cluster(event.changes, state.replica):
            return JOINING, "this node has not finished joining the cluster (try again shortly)"
        if member is not None and member.actor != state.identity.actor:
            if any(revocation.edit.is_rotation for revocation in state.replica.authors_copy().revocations_of(state.identity.actor)):
                return STOPPING, "this node is still switching to its new keys (try again shortly)"
            return NAME_TAKEN, f"this node is read-only because another node has the name {name!r}"
        if member is not None and member.state is MemberState.RETIRED:
            return RETIRED, "this node is read-only because it was retired from the cluster"
        if member is not None and member.state is MemberState.LEFT:
            return LEFT, "this node is read-only because it has left the cluster"
        if continuity is Continuity.CLONED:
            return CLONED, "this agent is read-only because the cluster is connected to another process with this node's keys"
        return None

    def _log_refusal(self, event: LocalEdit, preceding: int) -> tuple[str, str] | None:
        """Return why the log cannot accept this edit now, or None."""
        state = self._state
        if state.is_replacing_log:
            return "busy", "this node is storing the state that it has received from another node (try again shortly)"
        if self._holdback.own_count + preceding >= limit("pending_local_edits"):
            return "busy", "too many changes are waiting to be written to disk (try again shortly)"
        if state.replica.unknown_kinds and event.kind != RESOLVE and any(in_document(key) for key in event.changes):
            # The edit's context would cover the unknown edits, so it would overwrite them without reporting a conflict.
            return CONFIG_BEHIND, "this node cannot read changes from a newer version of Pathmesh (upgrade it, or use an upgraded node)"
        member = state.replica.registry.by_name.get(state.identity.name)
        allowed = log_quota(member.role if member is not None else Role.ADMIN, event.kind, event.changes)
        if clock_is_full(state.replica, allowed) and self.actor not in state.replica.registers.clock:
            return "too-many-actors", f"the cluster has reached its limit of {len(state.replica.registers.clock):,} author IDs"
        if log_usage(state.replica) >= allowed:
            if state.replica.hold is not None:
                return "log-full", "the change log is full because it is not compacted during a trial (see `pathmesh config rollout`)"
            return "log-full", "the change log is full because a node has not received the changes (see `pathmesh doctor`)"
        return None

    def create(self, event: LocalEdit, continuity: Continuity) -> SignedEdit:
        """Create the edit on top of all committed and pending edits. Raises EditError if it exceeds the limits."""
        needs_new_actor = self._needs_new_actor(event, continuity)
        self._needs_proof = False
        if needs_new_actor:
            self.new_session_actor()
        return self._build(event, self._holdback.own_pending, self._nonce)

    def preview(self, event: LocalEdit, continuity: Continuity, preceding: int) -> SignedEdit:
        """Return what `create` would return after `preceding` other edits, without side effects. Raises EditError as `create` does.

        If a new actor is needed, a placeholder of the same size is used. The result must never be sent or stored.
        """
        nonce = bytes(ACTOR_BYTES) if self._needs_new_actor(event, continuity) else self._nonce
        pending = self._holdback.own_pending
        pending[self._actor(nonce)] += preceding
        return self._build(event, +pending, nonce)

    def _needs_new_actor(self, event: LocalEdit, continuity: Continuity) -> bool:
        """Return whether this edit needs a new session actor."""
        unproven = (self._needs_proof or not self._nonce) and continuity is not Continuity.SURE
        unproven |= not self._nonce and bool(self._not_vouched)
        return unproven and not creates_cluster(event.changes, self._state.replica)

    def _build(self, event: LocalEdit, pending: Counter[Actor], nonce: bytes) -> SignedEdit:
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
        """Sign an edit that causally follows the replica's edits and the `pending` local ones, which are counted by actor.

        A nonzero `lamport` orders the edit as if it had been made at that logical time. `nonce` selects the actor and defaults to
        the current one. Raises EditError if the edit exceeds the limits.
        """
        nonce = self._nonce if nonce is None else nonce
        registers, actor, waiting = replica.registers, self._actor(nonce), pending or {}
        context = dict(registers.clock)
        for pending_actor, count in waiting.items():
            context[pending_actor] = context.get(pending_actor, 0) + count
        next_lamport = max(registers.lamport, self._holdback.own_lamport if waiting else 0) + 1
        edit = Edit(
            actor=actor,
            counter=context.get(actor, 0) + 1,
            context=dict(sorted(context.items())),  # canonical order, so that equal clocks have equal encodings
            lamport=min(lamport, sum(context.values()) + 1) or next_lamport,
            author=self._state.identity.name,
            wall=wall,
            changes=sorted_changes(changes),
            reason=reason,
            kind=kind,
            covers={key: list(dots) for key, dots in (covers or {}).items()} if kind in (RESOLVE, LATE) else {},
            identity=self._state.identity.actor if nonce else b"",
            nonce=nonce,
        )
        body = encode_body_with_user(edit, person)
        return seal(edit, body, self._state.identity.sign(body))


def creates_cluster(changes: Mapping[str, Options | None], replica: Replica) -> bool:
    """Return whether these changes create a new cluster."""
    return CLUSTER_KEY in changes and not replica.registers.clock
