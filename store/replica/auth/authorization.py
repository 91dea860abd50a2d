"""Authorization of edits: each actor's admission, its removal, and the feature level in effect. This module does no I/O.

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
from store.replica.auth.key_rotation import VOTE_BYTES, majority, possesses, predecessor, successor, voters, votes_in
from store.replica.auth.members import (
    EVICTED,
    MEMBER_PREFIX,
    Ending,
    Member,
    MemberState,
    Role,
    may_author,
    read_member,
    registered,
    value_size,
)
from store.replica.auth.revocation import Deed, End, Entrance, Trust
from store.replica.clocks import Actor, Dot, Vector, covers
from store.replica.edits import Edit, SignedEdit, Verify
from store.replica.feature_level import FIRST, KIND_LEVELS, LEVEL_KEY, TRUST, KindIs, judge_kind, read_level

CLUSTER_KEY = "cluster/identity"


class Author(NamedTuple):
    """The name, keys and role that an actor was admitted with. `by` is the admitting edit."""

    name: str
    signing_key: bytes
    role: Role
    lamport: int
    by: Dot
    curve_key: str


class Authors:
    """All actors that were ever admitted.

    - `admissions` has each actor's admissions that have no other admission of it in their past. A later one can never be the first.
    - `removals` has each actor's first removal, even if that removal is revoked.
    - `unauthorized` has each actor's unauthorized edits.
    - `admitted_at` has the Lamport timestamp of each actor's first admission.
    - `levels` has the edits that raised the feature level.

    A checkpoint stores the first three. Everything else is rebuilt from the witnesses.
    """

    __slots__ = ("_entrances", "_gone", "beyond", "endings", "known", "levels", "since", "trust")

    def __init__(
        self,
        known: Mapping[Actor, Iterable[Author]] | None = None,
        endings: Mapping[Actor, Ending] | None = None,
        beyond: Mapping[Actor, Iterable[Dot]] | None = None,
    ) -> None:
        self.known: dict[Actor, tuple[Author, ...]] = {actor: tuple(authors) for actor, authors in (known or {}).items()}
        self.endings: dict[Actor, Ending] = dict(endings or {})
        self.beyond: dict[Actor, tuple[Dot, ...]] = {actor: tuple(dots) for actor, dots in (beyond or {}).items()}
        self.since = {actor: min(a.lamport for a in authors) for actor, authors in self.known.items()}
        self.levels: tuple[tuple[int, Deed], ...] = ()
        self.trust = Trust()
        self._entrances: dict[tuple[Actor, Dot], Entrance] = {}
        self._gone: dict[Actor, Ending] | None = None

    def copy(self) -> "Authors":
        """Return an independent copy."""
        copy = Authors(self.known, self.endings, self.beyond)
        copy.levels, copy.trust, copy._entrances = self.levels, Trust(self.trust.ends), dict(self._entrances)
        return copy

    def of(self, edit: Edit) -> Author | None:
        """Return the admission of the edit's owner in the edit's causal past, or None if there is none."""
        return self._seen(edit.owner, edit)

    def _seen(self, actor: Actor, edit: Edit) -> Author | None:
        admitted = self.known.get(actor, ())
        if len(admitted) == 1 and covers(edit.context, admitted[0].by):
            return admitted[0]
        candidates = [a for a in admitted if covers(edit.context, a.by) or a.by == edit.dot]
        if len(candidates) > 1 and self.level(edit) >= TRUST:
            # Authors choose their own Lamport timestamps. Ordering by them would let an evicted admin permanently replace any member's key.
            revocations, enrolments = self.trust.at(edit.context), {a: self._entrances[actor, a.by] for a in candidates}
            return min(candidates, key=lambda a: (revocations.cause(enrolments[a].deed) is not None, enrolments[a].seniority, a.by))
        return min(candidates, key=lambda a: (a.lamport, a.by.actor), default=None)

    def _entrance(self, actor: Actor, edit: Edit) -> Entrance | None:
        author = self._seen(actor, edit)
        return None if author is None else self._entrances.get((actor, author.by))

    def deed(self, edit: Edit) -> Deed:
        """Return the reference to the edit that `store.replica.auth.revocation` works with."""
        return Deed(edit.dot, edit.context, self._entrance(edit.owner, edit), self.successor(edit) is not None)

    def may(self, edit: Edit) -> bool:
        """Return whether the owner may write the edit, either by its role or because the edit changes only its own registration."""
        author = self.of(edit)
        if author is None or may_author(author.role, edit.changes):
            return author is not None
        rotated = self.successor(edit)
        if rotated is None:
            return _serves_itself(author, edit) and (self.level(edit) < TRUST or _fits(edit))
        if rotated.role is author.role:
            return _fits(edit)
        return rotated.role is Role.ADMIN and _fits(edit, 2 * VOTE_BYTES * len(self.members_at(edit.context)))

    def plain(self, edit: Edit) -> bool:
        """Return whether the owner's admission alone authorizes the edit, regardless of the rest of its causal past."""
        admissions = self.known.get(edit.owner, ())
        if len(admissions) != 1 or successor(admissions[0].name, edit) is not None:
            return False
        return may_author(admissions[0].role, edit.changes) or (_serves_itself(admissions[0], edit) and _fits(edit))

    def successor(self, edit: Edit) -> Member | None:
        """Return the owner's new registration if the edit is a key rotation, or None otherwise."""
        if len(edit.changes) != 1 or not next(iter(edit.changes)).startswith(MEMBER_PREFIX):
            return None
        author = self.of(edit)
        member = successor(author.name, edit) if author is not None else None
        if member is None or self.level(edit) < TRUST or any(covers(edit.context, a.by) for a in self.known.get(member.actor, ())):
            return None
        return member

    def proves(self, edit: Edit, verify: Verify) -> bool:
        """Verify the signatures embedded in a key rotation. Return True for any other edit."""
        if (member := self.successor(edit)) is None or (author := self.of(edit)) is None:
            return True
        if member.role is not author.role:
            members, votes = self.members_at(edit.context), votes_in(edit.changes[MEMBER_PREFIX + member.name] or {})
            if len(voters(edit.owner, votes, members, verify)) < majority(members):
                return False
        return possesses(member, edit, verify)

    def members_at(self, clock: Vector) -> dict[Actor, Member]:
        """Return the members that are active at `clock`, each as it was admitted."""
        revocations = self.trust.at(clock)
        enrolments = sorted((e for e in self._entrances.values() if covers(clock, e.deed.dot)), key=lambda e: (e.seniority, e.deed.dot))
        return {
            e.member.actor: e.member for e in reversed(enrolments) if revocations.cause(e.deed) is None and revocations.ending(e) is None
        }

    def fell(self, edit: Edit) -> End | None:
        """Return the revocation that currently revokes the edit, or None."""
        return self.trust.cause(self.deed(edit)) if self.trust.strict else None

    @property
    def gone(self) -> Mapping[Actor, Ending]:
        """The actors that are no longer members, because of an effective removal or because their admission is revoked."""
        if not self.trust.strict:
            return self.endings
        if self._gone is None:
            self._gone = {member.actor: Ending(member.state, revocation.deed.dot) for member, revocation in self.fallen()}
            for (actor, _), enrolment in self._entrances.items():
                if (revocation := self.trust.ending(enrolment)) is not None and self.trust.cause(enrolment.deed) is None:
                    self._gone[actor] = Ending(revocation.state, revocation.deed.dot)
        return self._gone

    def fallen(self) -> list[tuple[Member, End]]:
        """Return the members whose admissions are all revoked, each with the cause. They are marked retired and sorted by actor."""
        members = []
        for actor, admitted in sorted(self.known.items()) if self.trust.strict else ():
            enrolments = [self._entrances[actor, by] for by in sorted(a.by for a in admitted)]
            causes = [revocation for enrolment in enrolments if (revocation := self.trust.cause(enrolment.deed)) is not None]
            if len(causes) == len(enrolments):
                members.append((msgspec.structs.replace(enrolments[0].member, state=MemberState.RETIRED), causes[0]))
        return members

    def level(self, edit: Edit) -> int:
        """Return the greatest level in the edit's causal past. Revoked edits count, so that the rules for an edit never change."""
        return max((level for level, by in self.levels if covers(edit.context, by.dot)), default=FIRST)

    def level_at(self, clock: Vector) -> int:
        """Return the feature level at `clock`. A level is never lowered, so this is the greatest one that is not revoked."""
        return max((level for level, by in self.levels if covers(clock, by.dot) and self.trust.cause(by) is None), default=FIRST)

    def kind(self, edit: Edit) -> KindIs:
        """Classify the edit's kind for this version."""
        return KindIs.KNOWN if KIND_LEVELS.get(edit.kind) == FIRST else judge_kind(edit.kind, self.level_at(edit.context))

    def excess(self, edit: Edit) -> int:
        """Return the number of the owner's unauthorized edits in this edit's causal past."""
        return sum(covers(edit.context, dot) for dot in self.beyond.get(edit.owner, ()))

    def went_beyond(self, edit: Edit) -> None:
        """Record an unauthorized edit."""
        self.beyond[edit.owner] = (*self.beyond.get(edit.owner, ()), edit.dot)

    def learn(self, edit: Edit) -> list[Member]:
        """Record the membership and level changes of an authorized edit. Return the members that it registers."""
        members = registered(edit.changes)
        for member in members:
            removal = self.endings.get(member.actor)
            if member.state is MemberState.RETIRED and (removal is None or removal.state is MemberState.LEFT):
                self.endings[member.actor] = Ending(MemberState.RETIRED, edit.dot)
            elif member.state is MemberState.LEFT and removal is None:
                self.endings[member.actor] = Ending(MemberState.LEFT, edit.dot)
            admissions = self.known.get(member.actor, ())
            if not any(covers(edit.context, a.by) or a.by == edit.dot for a in admissions):
                self._admit(member.actor, (*admissions, _author(member, edit)))
        if members or LEVEL_KEY in edit.changes:
            self.recall(edit)
        return members

    def recall(self, edit: Edit) -> None:
        """Record the effects of an authorized edit that a checkpoint does not store: levels, enrolments and revocations."""
        level = read_level(edit.changes.get(LEVEL_KEY))
        if level > FIRST:
            self.levels = (*self.levels, (level, self.deed(edit)))
        members = registered(edit.changes)
        if not members:
            return
        ref, strict = self.deed(edit), self.level(edit) >= TRUST
        for member in members:
            if any(a.by == edit.dot for a in self.known.get(member.actor, ())):
                self._entrances.setdefault((member.actor, edit.dot), _entered(member, ref, edit.lamport))
                self._gone = None
        by_admin = ref.under is not None and ref.under.member.role is Role.ADMIN
        for member in members:
            value = edit.changes[MEMBER_PREFIX + member.name] or {}
            evicts = strict and by_admin and EVICTED in value
            if ref.succession:
                self._end(ref.under, ref, MemberState.LEFT, strict, False)
            elif not member.active:
                self._end(self._entrance(member.actor, edit), ref, member.state, strict, evicts and member.state is MemberState.RETIRED)
            elif evicts:
                self._end(self._entrance(predecessor(value), edit), ref, MemberState.RETIRED, strict, True)
            if strict and not ref.succession and (member.state is MemberState.RETIRED or (evicts and member.active)):
                for other in self._namesakes(member, ref):
                    self._end(other, ref, MemberState.RETIRED, strict, evicts)

    def _namesakes(self, member: Member, ref: Deed) -> Iterable[Entrance]:
        """Return one enrolment for each other lineage with the member's name in the edit's causal past.

        An admin who is being removed may have registered a decoy under its own name.
        """
        lineages = {
            e.line: e
            for e in self._entrances.values()
            if e.member.name == member.name and covers(ref.context, e.deed.dot) and e.line == e.member.actor
        }
        return [e for lineage, e in sorted(lineages.items()) if lineage not in (member.actor, ref.under.line if ref.under else b"")]

    def _end(self, of: Entrance | None, ref: Deed, state: MemberState, strict: bool, evicts: bool) -> None:
        if of is None:
            return
        self_removals = (prior for prior in self.trust.against(of) if prior.deed.under is of is ref.under and prior.strict >= strict)
        # Without this check, a member that has left could add unlimited witnesses.
        if not any(covers(ref.context, prior.deed.dot) for prior in self_removals):
            self.trust.add(End(of, ref, state, strict, evicts))
            self._gone = None

    def _admit(self, actor: Actor, admissions: tuple[Author, ...]) -> None:
        self.known[actor] = admissions
        self.since[actor] = min(a.lamport for a in admissions)

    def found(self, author: Author, edit: Edit) -> None:
        """Admit the author of the cluster's first edit."""
        self._admit(edit.owner, (author,))

    @property
    def witnesses(self) -> set[Dot]:
        """The edits that prove this table. They are never compacted, so that any receiver of the log can verify who may write."""
        admitting = {a.by for authors in self.known.values() for a in authors}
        removing = {removal.by for removal in self.endings.values()} | {revocation.deed.dot for revocation in self.trust.ends}
        return admitting | removing | {by.dot for _, by in self.levels}

    @property
    def witnessed(self) -> bool:
        """Whether the edit of every admission has been loaded."""
        return all((actor, a.by) in self._entrances for actor, authors in self.known.items() for a in authors)

    def ended(self, actor: Actor) -> list[End]:
        """Return all revocations of the actor, whether or not they are effective."""
        return [revocation for a in self.known.get(actor, ()) for revocation in self.trust.against(self._entrances[actor, a.by])]


def proven_end(table: Authors, edits: Iterable[SignedEdit], actor: Actor, verify: Verify) -> Ending | None:
    """Return the actor's removal if `edits` and `table` together prove it, or None. This modifies `table`.

    The edits must be in causal order. Each edit that is correctly signed and authorized in its own causal past counts, even if
    parts of that past are missing here. A committed edit is held to the same standard.
    """
    visited: set[Dot] = set()
    for signed in edits:
        author = table.of(signed.edit)
        if author is None or signed.dot in visited:
            continue
        visited.add(signed.dot)
        if not verify(author.signing_key, signed.body, signed.signature) or table.kind(signed.edit) is not KindIs.KNOWN:
            continue
        if table.may(signed.edit) and table.proves(signed.edit, verify):
            table.learn(signed.edit)
        elif table.successor(signed.edit) is not None:
            break  # verifying votes is expensive, and no honest member sends invalid ones
    return table.gone.get(actor)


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


def _entered(member: Member, ref: Deed, lamport: int) -> Entrance:
    if ref.under is None:
        return Entrance(member, ref, member.actor, ())
    if ref.succession:
        return Entrance(member, ref, ref.under.line, ref.under.seniority)
    return Entrance(member, ref, member.actor, (*ref.under.seniority, (lamport, ref.dot, member.actor)))


def _fits(edit: Edit, more: int = 0) -> bool:
    return all(value_size(value or {}) <= limit("registration_bytes") + more for value in edit.changes.values())


def _serves_itself(author: Author, edit: Edit) -> bool:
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
