"""Authorization of edits: the admission and removal of each actor (a node's author ID), and the feature level in effect.

This module does no I/O.

Every decision uses only the edit's own causal past, so all nodes agree regardless of the order in which edits arrive. An author's
key and role come from the first admission in that past, ordered by `(lamport, actor)`. Nodes therefore agree even if two sponsors
concurrently admit one actor with different roles.

In this module, an actor is always the *owner* of an edit: the actor that the member was admitted with.

An authorized edit can still be revoked. That depends on all removals, and is decided in `store.replica.auth.revocation`.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import msgspec

from store.limits import limit
from store.replica.auth.key_rotation import VOTE_BYTES, claimed_successor, majority, predecessor, proves_possession, voters, votes_in
from store.replica.auth.members import (
    EVICTED,
    MEMBER_PREFIX,
    Member,
    MemberState,
    RemovalRecord,
    Role,
    may_author,
    read_member,
    registered_members,
    value_size,
)
from store.replica.auth.revocation import EditRef, Enrolment, Revocation, Revocations
from store.replica.clocks import Actor, Dot, Vector, covers
from store.replica.edits import Edit, SignedEdit, Verify
from store.replica.feature_level import FIRST_LEVEL, KIND_LEVELS, LEVEL_KEY, TRUST_LEVEL, KindSupport, classify_kind, read_level

CLUSTER_KEY = "cluster/identity"


class Author(NamedTuple):
    """The name, keys and role that an actor was admitted with. `by` is the admitting edit."""

    name: str
    signing_key: bytes
    role: Role
    lamport: int
    by: Dot
    curve_key: str


class AuthorTable:
    """All actors that were ever admitted.

    - `admissions` has each actor's admissions that have no other admission of it in their past. A later one can never be the first.
    - `removals` has each actor's first removal, even if that removal is revoked.
    - `unauthorized` has each actor's unauthorized edits.
    - `admitted_at` has the Lamport timestamp of each actor's first admission.
    - `levels` has the edits that raised the feature level.

    A checkpoint stores the first three. Everything else is rebuilt from the witnesses.
    """

    __slots__ = ("_cached_removed", "_enrolments", "admissions", "admitted_at", "levels", "removals", "revocations", "unauthorized")

    def __init__(
        self,
        admissions: Mapping[Actor, Iterable[Author]] | None = None,
        removals: Mapping[Actor, RemovalRecord] | None = None,
        unauthorized: Mapping[Actor, Iterable[Dot]] | None = None,
    ) -> None:
        self.admissions: dict[Actor, tuple[Author, ...]] = {actor: tuple(authors) for actor, authors in (admissions or {}).items()}
        self.removals: dict[Actor, RemovalRecord] = dict(removals or {})
        self.unauthorized: dict[Actor, tuple[Dot, ...]] = {actor: tuple(dots) for actor, dots in (unauthorized or {}).items()}
        self.admitted_at = {actor: min(a.lamport for a in authors) for actor, authors in self.admissions.items()}
        self.levels: tuple[tuple[int, EditRef], ...] = ()
        self.revocations = Revocations()
        self._enrolments: dict[tuple[Actor, Dot], Enrolment] = {}
        self._cached_removed: dict[Actor, RemovalRecord] | None = None

    def copy(self) -> "AuthorTable":
        """Return an independent copy."""
        copy = AuthorTable(self.admissions, self.removals, self.unauthorized)
        copy.levels, copy.revocations, copy._enrolments = self.levels, Revocations(self.revocations.entries), dict(self._enrolments)
        return copy

    def author_of(self, edit: Edit) -> Author | None:
        """Return the admission of the edit's owner in the edit's causal past, or None if there is none."""
        return self._admission_of(edit.owner, edit)

    def _admission_of(self, actor: Actor, edit: Edit) -> Author | None:
        admitted = self.admissions.get(actor, ())
        if len(admitted) == 1 and covers(edit.context, admitted[0].by):
            return admitted[0]
        candidates = [a for a in admitted if covers(edit.context, a.by) or a.by == edit.dot]
        if len(candidates) > 1 and self.level(edit) >= TRUST_LEVEL:
            # Authors choose their own Lamport timestamps. Ordering by them would let an evicted admin permanently replace any member's key.
            revocations, enrolments = self.revocations.at(edit.context), {a: self._enrolments[actor, a.by] for a in candidates}
            return min(candidates, key=lambda a: (revocations.revoked_by(enrolments[a].edit) is not None, enrolments[a].seniority, a.by))
        return min(candidates, key=lambda a: (a.lamport, a.by.actor), default=None)

    def _enrolment_of(self, actor: Actor, edit: Edit) -> Enrolment | None:
        author = self._admission_of(actor, edit)
        return None if author is None else self._enrolments.get((actor, author.by))

    def edit_ref(self, edit: Edit) -> EditRef:
        """Return the reference to the edit that `store.replica.auth.revocation` works with."""
        return EditRef(edit.dot, edit.context, self._enrolment_of(edit.owner, edit), self.successor(edit) is not None)

    def is_authorized(self, edit: Edit) -> bool:
        """Return whether the owner may write the edit, either by its role or because the edit changes only its own registration."""
        author = self.author_of(edit)
        if author is None or may_author(author.role, edit.changes):
            return author is not None
        rotated = self.successor(edit)
        if rotated is None:
            return _is_self_update(author, edit) and (self.level(edit) < TRUST_LEVEL or _fits_size_limit(edit))
        if rotated.role is author.role:
            return _fits_size_limit(edit)
        return rotated.role is Role.ADMIN and _fits_size_limit(edit, 2 * VOTE_BYTES * len(self.members_at(edit.context)))

    def is_trivially_authorized(self, edit: Edit) -> bool:
        """Return whether the owner's admission alone authorizes the edit, regardless of the rest of its causal past."""
        admissions = self.admissions.get(edit.owner, ())
        if len(admissions) != 1 or claimed_successor(admissions[0].name, edit) is not None:
            return False
        return may_author(admissions[0].role, edit.changes) or (_is_self_update(admissions[0], edit) and _fits_size_limit(edit))

    def successor(self, edit: Edit) -> Member | None:
        """Return the owner's new registration if the edit is a key rotation, or None otherwise."""
        if len(edit.changes) != 1 or not next(iter(edit.changes)).startswith(MEMBER_PREFIX):
            return None
        author = self.author_of(edit)
        member = claimed_successor(author.name, edit) if author is not None else None
        if (
            member is None
            or self.level(edit) < TRUST_LEVEL
            or any(covers(edit.context, a.by) for a in self.admissions.get(member.actor, ()))
        ):
            return None
        return member

    def has_valid_proofs(self, edit: Edit, verify: Verify) -> bool:
        """Verify the signatures embedded in a key rotation. Return True for any other edit."""
        if (member := self.successor(edit)) is None or (author := self.author_of(edit)) is None:
            return True
        if member.role is not author.role:
            members, votes = self.members_at(edit.context), votes_in(edit.changes[MEMBER_PREFIX + member.name] or {})
            if len(voters(edit.owner, votes, members, verify)) < majority(members):
                return False
        return proves_possession(member, edit, verify)

    def members_at(self, clock: Vector) -> dict[Actor, Member]:
        """Return the members that are active at `clock`, each as it was admitted."""
        revocations = self.revocations.at(clock)
        enrolments = sorted((e for e in self._enrolments.values() if covers(clock, e.edit.dot)), key=lambda e: (e.seniority, e.edit.dot))
        return {
            e.member.actor: e.member
            for e in reversed(enrolments)
            if revocations.revoked_by(e.edit) is None and revocations.removal_of(e) is None
        }

    def revoked_by(self, edit: Edit) -> Revocation | None:
        """Return the revocation that currently revokes the edit, or None."""
        return self.revocations.revoked_by(self.edit_ref(edit)) if self.revocations.strict else None

    @property
    def removed(self) -> Mapping[Actor, RemovalRecord]:
        """The actors that are no longer members, because of an effective removal or because their admission is revoked."""
        if not self.revocations.strict:
            return self.removals
        if self._cached_removed is None:
            self._cached_removed = {
                member.actor: RemovalRecord(member.state, revocation.edit.dot) for member, revocation in self.revoked_members()
            }
            for (actor, _), enrolment in self._enrolments.items():
                revocation = self.revocations.removal_of(enrolment)
                if revocation is not None and self.revocations.revoked_by(enrolment.edit) is None:
                    self._cached_removed[actor] = RemovalRecord(revocation.state, revocation.edit.dot)
        return self._cached_removed

    def revoked_members(self) -> list[tuple[Member, Revocation]]:
        """Return the members whose admissions are all revoked, each with the cause. They are marked retired and sorted by actor."""
        members = []
        for actor, admitted in sorted(self.admissions.items()) if self.revocations.strict else ():
            enrolments = [self._enrolments[actor, by] for by in sorted(a.by for a in admitted)]
            causes = [revocation for enrolment in enrolments if (revocation := self.revocations.revoked_by(enrolment.edit)) is not None]
            if len(causes) == len(enrolments):
                members.append((msgspec.structs.replace(enrolments[0].member, state=MemberState.RETIRED), causes[0]))
        return members

    def level(self, edit: Edit) -> int:
        """Return the greatest level in the edit's causal past. Revoked edits count, so that the rules for an edit never change."""
        return max((level for level, by in self.levels if covers(edit.context, by.dot)), default=FIRST_LEVEL)

    def level_at(self, clock: Vector) -> int:
        """Return the feature level at `clock`. A level is never lowered, so this is the greatest one that is not revoked."""
        return max(
            (level for level, by in self.levels if covers(clock, by.dot) and self.revocations.revoked_by(by) is None), default=FIRST_LEVEL
        )

    def kind_support(self, edit: Edit) -> KindSupport:
        """Classify the edit's kind for this version."""
        return KindSupport.KNOWN if KIND_LEVELS.get(edit.kind) == FIRST_LEVEL else classify_kind(edit.kind, self.level_at(edit.context))

    def count_unauthorized(self, edit: Edit) -> int:
        """Return the number of the owner's unauthorized edits in this edit's causal past."""
        return sum(covers(edit.context, dot) for dot in self.unauthorized.get(edit.owner, ()))

    def record_unauthorized(self, edit: Edit) -> None:
        """Record an unauthorized edit."""
        self.unauthorized[edit.owner] = (*self.unauthorized.get(edit.owner, ()), edit.dot)

    def record(self, edit: Edit) -> list[Member]:
        """Record the membership and level changes of an authorized edit. Return the members that it registers."""
        members = registered_members(edit.changes)
        for member in members:
            removal = self.removals.get(member.actor)
            if member.state is MemberState.RETIRED and (removal is None or removal.state is MemberState.LEFT):
                self.removals[member.actor] = RemovalRecord(MemberState.RETIRED, edit.dot)
            elif member.state is MemberState.LEFT and removal is None:
                self.removals[member.actor] = RemovalRecord(MemberState.LEFT, edit.dot)
            admissions = self.admissions.get(member.actor, ())
            if not any(covers(edit.context, a.by) or a.by == edit.dot for a in admissions):
                self._admit(member.actor, (*admissions, _author(member, edit)))
        if members or LEVEL_KEY in edit.changes:
            self.record_derived(edit)
        return members

    def record_derived(self, edit: Edit) -> None:
        """Record the effects of an authorized edit that a checkpoint does not store: levels, enrolments and revocations."""
        level = read_level(edit.changes.get(LEVEL_KEY))
        if level > FIRST_LEVEL:
            self.levels = (*self.levels, (level, self.edit_ref(edit)))
        members = registered_members(edit.changes)
        if not members:
            return
        ref, strict = self.edit_ref(edit), self.level(edit) >= TRUST_LEVEL
        for member in members:
            if any(a.by == edit.dot for a in self.admissions.get(member.actor, ())):
                self._enrolments.setdefault((member.actor, edit.dot), _make_enrolment(member, ref, edit.lamport))
                self._cached_removed = None
        by_admin = ref.enrolment is not None and ref.enrolment.member.role is Role.ADMIN
        for member in members:
            value = edit.changes[MEMBER_PREFIX + member.name] or {}
            evicts = strict and by_admin and EVICTED in value
            if ref.is_rotation:
                self._add_revocation(ref.enrolment, ref, MemberState.LEFT, strict, False)
            elif not member.active:
                self._add_revocation(
                    self._enrolment_of(member.actor, edit), ref, member.state, strict, evicts and member.state is MemberState.RETIRED
                )
            elif evicts:
                self._add_revocation(self._enrolment_of(predecessor(value), edit), ref, MemberState.RETIRED, strict, True)
            if strict and not ref.is_rotation and (member.state is MemberState.RETIRED or (evicts and member.active)):
                for other in self._namesakes(member, ref):
                    self._add_revocation(other, ref, MemberState.RETIRED, strict, evicts)

    def _namesakes(self, member: Member, ref: EditRef) -> Iterable[Enrolment]:
        """Return one enrolment for each other lineage with the member's name in the edit's causal past.

        An admin who is being removed may have registered a decoy under its own name.
        """
        lineages = {
            e.lineage: e
            for e in self._enrolments.values()
            if e.member.name == member.name and covers(ref.context, e.edit.dot) and e.lineage == e.member.actor
        }
        return [
            e for lineage, e in sorted(lineages.items()) if lineage not in (member.actor, ref.enrolment.lineage if ref.enrolment else b"")
        ]

    def _add_revocation(self, target: Enrolment | None, ref: EditRef, state: MemberState, strict: bool, evicts: bool) -> None:
        if target is None:
            return
        self_removals = (
            prior
            for prior in self.revocations.against(target)
            if prior.edit.enrolment is target is ref.enrolment and prior.strict >= strict
        )
        # Without this check, a member that has left could add unlimited witnesses.
        if not any(covers(ref.context, prior.edit.dot) for prior in self_removals):
            self.revocations.add(Revocation(target, ref, state, strict, evicts))
            self._cached_removed = None

    def _admit(self, actor: Actor, admissions: tuple[Author, ...]) -> None:
        self.admissions[actor] = admissions
        self.admitted_at[actor] = min(a.lamport for a in admissions)

    def add_founder(self, author: Author, edit: Edit) -> None:
        """Admit the author of the cluster's first edit."""
        self._admit(edit.owner, (author,))

    @property
    def witnesses(self) -> set[Dot]:
        """The edits that prove this table. They are never compacted, so that any receiver of the log can verify who may write."""
        admitting = {a.by for authors in self.admissions.values() for a in authors}
        removing = {removal.by for removal in self.removals.values()} | {revocation.edit.dot for revocation in self.revocations.entries}
        return admitting | removing | {by.dot for _, by in self.levels}

    @property
    def has_all_witnesses(self) -> bool:
        """Whether the edit of every admission has been loaded."""
        return all((actor, a.by) in self._enrolments for actor, authors in self.admissions.items() for a in authors)

    def revocations_of(self, actor: Actor) -> list[Revocation]:
        """Return all revocations of the actor, whether or not they are effective."""
        return [
            revocation for a in self.admissions.get(actor, ()) for revocation in self.revocations.against(self._enrolments[actor, a.by])
        ]


def proven_removal(table: AuthorTable, edits: Iterable[SignedEdit], actor: Actor, verify: Verify) -> RemovalRecord | None:
    """Return the actor's removal if `edits` and `table` together prove it, or None. This modifies `table`.

    The edits must be in causal order. Each edit that is correctly signed and authorized in its own causal past counts, even if
    parts of that past are missing here. A committed edit is held to the same standard.
    """
    visited: set[Dot] = set()
    for signed in edits:
        author = table.author_of(signed.edit)
        if author is None or signed.dot in visited:
            continue
        visited.add(signed.dot)
        if not verify(author.signing_key, signed.body, signed.signature) or table.kind_support(signed.edit) is not KindSupport.KNOWN:
            continue
        if table.is_authorized(signed.edit) and table.has_valid_proofs(signed.edit, verify):
            table.record(signed.edit)
        elif table.successor(signed.edit) is not None:
            break  # verifying votes is expensive, and no honest member sends invalid ones
    return table.removed.get(actor)


def founder(edit: Edit, cluster_id: str) -> Author | None:
    """Return the author of the cluster's first edit, which registers its author and names the cluster. Return None for other edits."""
    if edit.counter != 1 or edit.context or edit.identity:
        return None
    identity = edit.changes.get(CLUSTER_KEY)
    own = edit.changes.get(MEMBER_PREFIX + edit.author)
    if identity is None or identity.get("id") != cluster_id or own is None:
        return None
    member = read_member(edit.author, own)
    return _author(member, edit) if member is not None and member.actor == edit.actor else None


def _make_enrolment(member: Member, ref: EditRef, lamport: int) -> Enrolment:
    if ref.enrolment is None:
        return Enrolment(member, ref, member.actor, ())
    if ref.is_rotation:
        return Enrolment(member, ref, ref.enrolment.lineage, ref.enrolment.seniority)
    return Enrolment(member, ref, member.actor, (*ref.enrolment.seniority, (lamport, ref.dot, member.actor)))


def _fits_size_limit(edit: Edit, extra_bytes: int = 0) -> bool:
    return all(value_size(value or {}) <= limit("registration_bytes") + extra_bytes for value in edit.changes.values())


def _is_self_update(author: Author, edit: Edit) -> bool:
    """Return whether the edit changes only its author's own registration, and only the endpoint or the joined or left state."""
    if len(edit.changes) != 1:
        return False
    value = edit.changes.get(MEMBER_PREFIX + author.name)
    own = read_member(author.name, value) if value is not None else None
    return (
        own is not None
        and own.state in (MemberState.JOINED, MemberState.LEFT)
        and (own.actor, own.signing_key, own.curve_key, own.role) == (edit.owner, author.signing_key, author.curve_key, author.role)
    )


def _author(member: Member, edit: Edit) -> Author:
    return Author(member.name, member.signing_key, member.role, edit.lamport, edit.dot, member.curve_key)
