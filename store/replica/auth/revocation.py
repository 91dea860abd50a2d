"""Revocation: which edits lose their effect because their author was removed. This module does no I/O.

Whether an edit may be *stored* depends only on its causal past and never changes (see `store.replica.auth.authorization`). Whether
it *has an effect* depends on all known removals, so it can change when an eviction arrives. An edit is revoked in any of these
cases:

1. A removal of its author is in the edit's causal past.
2. Its author was evicted or rotated its key, and the edit is not in the causal past of that eviction or rotation.
3. The edit that admitted its author is revoked.

A removal revokes edits only if it is *effective* and has `TRUST_LEVEL` in its causal past. A removal is itself an edit, and it
is effective unless it is revoked. If evictions would revoke each other in a cycle, the one by the most senior member is effective.
The result depends only on the set of edits. It needs only the edits that admit and remove members, which are never compacted.

A member that rotates its keys continues as a new actor (see `store.replica.auth.key_rotation`). Its actors form a *lineage*. They
share one seniority, and retiring one of them retires all. Two concurrent rotations of one key do not revoke each other, because the
owner's rotation cannot be distinguished from a thief's. They remain as a conflict, and the edits in the causal past of either stay
effective.

A node ignores any member that it knows to be evicted. Otherwise the founder could answer its eviction with a backdated one. Two admins
that evict each other can therefore split the cluster, unless a third node delivers the other edit. An eviction that is backdated to
before the last compaction can leave nodes `frozen`. Colluding nodes can also relay each other's edits without being throttled.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from store.replica.auth.members import Member, MemberState
from store.replica.clocks import Actor, Dot, Vector, covers

Seniority = tuple[tuple[int, Dot, Actor], ...]
"""The chain of admissions from the founder to a member. A smaller chain is more senior. No member can raise its own seniority, or
give another member a higher one than its own.
"""


class EditRef(NamedTuple):
    """The parts of an edit that revocation needs. `enrolment` admitted its author, and is None for the cluster's first edit."""

    dot: Dot
    context: Vector
    enrolment: "Enrolment | None"
    is_rotation: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Enrolment:
    """One admission of an actor. `lineage` is the member's first actor, before any key rotation."""

    member: Member
    edit: EditRef = field(repr=False)
    lineage: Actor
    seniority: Seniority


@dataclass(frozen=True, slots=True, eq=False)
class Revocation:
    """One removal of an actor. It revokes edits only if it is `strict`, which means that it has `TRUST_LEVEL` in its past."""

    target: Enrolment
    edit: EditRef
    state: MemberState
    strict: bool
    evicts: bool

    @property
    def revokes_concurrent(self) -> bool:
        """Whether edits that are concurrent with this removal are revoked too."""
        return self.evicts or self.edit.is_rotation

    def applies_to(self, enrolment: Enrolment) -> bool:
        """Return whether this removal applies to the enrolled actor."""
        return enrolment.member.actor == self.target.member.actor or (
            self.state is MemberState.RETIRED and enrolment.lineage == self.target.lineage
        )

    def revokes(self, edit: EditRef) -> bool:
        """Return whether this removal, if effective, revokes the given edit of the removed member."""
        if not self.strict or edit.dot == self.edit.dot:
            return False
        revokes_unseen = self.evicts or (self.revokes_concurrent and not edit.is_rotation)
        return covers(edit.context, self.edit.dot) or (revokes_unseen and not covers(self.edit.context, edit.dot))


class Revocations:
    """All known revocations, and the decision on which of them are effective."""

    def __init__(self, revocations: Iterable[Revocation] = ()) -> None:
        self.entries: list[Revocation] = []
        self.strict = False
        """Whether any revocation is strict. If not, no edit can be revoked."""
        self._by_target: dict[Actor, list[Revocation]] = {}
        """The revocations by target actor. Retirements are also indexed by lineage."""
        self._cached_verdicts: dict[Dot, Revocation | None] | None = None
        """For each removal edit, the revocation that revokes it, or None if it is effective. Computed on demand."""
        for revocation in revocations:
            self.add(revocation)

    def add(self, removal: Revocation) -> None:
        """Add a revocation. Those in its causal past must have been added before."""
        if removal.revokes_concurrent:
            self._cached_verdicts = None
        elif self._cached_verdicts is not None:  # no known removal has it in its past, so it cannot affect the others
            self._cached_verdicts[removal.edit.dot] = self.revoked_by(removal.edit)
        self.entries.append(removal)
        self.strict |= removal.strict
        for actor in {
            removal.target.member.actor,
            removal.target.lineage if removal.state is MemberState.RETIRED else removal.target.member.actor,
        }:
            self._by_target.setdefault(actor, []).append(removal)

    def at(self, clock: Vector) -> "Revocations":
        """Return the revocations that `clock` covers."""
        return Revocations(revocation for revocation in self.entries if covers(clock, revocation.edit.dot))

    def revoked_by(self, edit: EditRef) -> Revocation | None:
        """Return the revocation that revokes the edit, preferring evictions, or None if the edit is effective."""
        if not self.strict:
            return None
        if self._cached_verdicts is None:
            self._cached_verdicts = self._decide()
        if edit.dot in self._cached_verdicts:
            return self._cached_verdicts[edit.dot]
        effective = (threat for threat in self._threats(edit) if self._cached_verdicts[threat.edit.dot] is None)
        return min(effective, key=_most_severe_first, default=None)

    def effective(self) -> list[Revocation]:
        """Return the revocations that are not themselves revoked."""
        return [revocation for revocation in self.entries if self.revoked_by(revocation.edit) is None]

    def removal_of(self, enrolment: Enrolment) -> Revocation | None:
        """Return the most severe effective revocation of the enrolled actor, or None."""
        effective = (removal for removal in self.against(enrolment) if self.revoked_by(removal.edit) is None)
        return min(effective, key=_most_severe_first, default=None)

    def against(self, enrolment: Enrolment) -> Iterator[Revocation]:
        """Yield all revocations of the enrolled actor, whether or not they are effective."""
        for actor in dict.fromkeys((enrolment.member.actor, enrolment.lineage)):
            yield from (revocation for revocation in self._by_target.get(actor, ()) if revocation.applies_to(enrolment))

    def _threats(self, edit: EditRef) -> Iterator[Revocation]:
        """Yield the revocations that would revoke the edit, or an admission that it depends on, if they were effective."""
        while edit.enrolment is not None:
            yield from (threat for threat in self.against(edit.enrolment) if threat.revokes(edit) and not self._is_spared(edit, threat))
            edit = edit.enrolment.edit

    def _is_spared(self, edit: EditRef, revocation: Revocation) -> bool:
        """Return whether a competing key rotation protects the edit from `revocation`.

        That is the case if `revocation` is a rotation concurrent with the edit, and another, unthreatened rotation of the same key
        has the edit in its causal past.
        """
        if not revocation.edit.is_rotation or covers(edit.context, revocation.edit.dot):
            return False
        removals = list(self.against(revocation.target))
        rotations = (other.edit for other in removals if other.edit.is_rotation and covers(other.edit.context, edit.dot))
        return any(not any(other.revokes(rotation) for other in removals) for rotation in rotations)

    def _decide(self) -> dict[Dot, Revocation | None]:
        """Decide for each removal edit whether it is effective (None) or which revocation revokes it.

        Each round accepts the removals that no undecided removal threatens, and revokes those that they threaten. If there is no
        such removal, the most senior one in a cycle is accepted.
        """
        removals = {removal.edit.dot: removal for removal in sorted(self.entries, key=_most_severe_first, reverse=True)}
        threats = {dot: {other.edit.dot for other in self._threats(removal.edit)} for dot, removal in removals.items()}
        decided: dict[Dot, Revocation | None] = {dot: removals[dot] for dot in removals if dot in threats[dot]}  # it revokes its own author
        while undecided := {dot: pending - decided.keys() for dot, pending in threats.items() if dot not in decided}:
            accepted = {dot for dot, pending in undecided.items() if not pending}
            if not accepted:
                by_seniority = sorted(undecided, key=lambda dot: _most_senior_first(removals[dot]))
                most_senior = next(dot for dot in by_seniority if _is_in_closed_cycle(dot, undecided))
                decided.update(dict.fromkeys(undecided[most_senior], removals[most_senior]))
                accepted = {most_senior}
            for dot, pending in undecided.items():
                if revokers := pending & accepted:
                    decided[dot] = min((removals[other] for other in revokers), key=_most_severe_first)
            decided.update(dict.fromkeys(accepted))
        return decided


def _most_severe_first(revocation: Revocation) -> tuple[bool, bool, Dot]:
    return (not revocation.evicts, revocation.state is not MemberState.RETIRED, revocation.edit.dot)


def _most_senior_first(removal: Revocation) -> tuple[Seniority, bool, Dot]:
    return (removal.edit.enrolment.seniority if removal.edit.enrolment is not None else (), not removal.edit.is_rotation, removal.edit.dot)


def _is_in_closed_cycle(dot: Dot, threats: Mapping[Dot, set[Dot]]) -> bool:
    """Return whether every removal that this one transitively depends on also depends on it."""
    dependencies = _reachable(dot, threats)
    threatened: dict[Dot, set[Dot]] = {other: set() for other in dependencies}
    for other in dependencies:
        for threat in threats[other]:
            threatened[threat].add(other)
    return _reachable(dot, threatened) == dependencies


def _reachable(start: Dot, edges: Mapping[Dot, set[Dot]]) -> set[Dot]:
    reached, todo = {start}, [start]
    while todo:
        new = edges[todo.pop()] - reached
        reached |= new
        todo += new
    return reached
