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


class Deed(NamedTuple):
    """The parts of an edit that revocation needs. `enrolment` admitted its author, and is None for the cluster's first edit."""

    dot: Dot
    context: Vector
    under: "Entrance | None"
    succession: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Entrance:
    """One admission of an actor. `lineage` is the member's first actor, before any key rotation."""

    member: Member
    deed: Deed = field(repr=False)
    line: Actor
    seniority: Seniority


@dataclass(frozen=True, slots=True, eq=False)
class End:
    """One removal of an actor. It revokes edits only if it is `strict`, which means that it has `TRUST_LEVEL` in its past."""

    of: Entrance
    deed: Deed
    state: MemberState
    strict: bool
    evicts: bool

    @property
    def cuts(self) -> bool:
        """Whether edits that are concurrent with this removal are revoked too."""
        return self.evicts or self.deed.succession

    def concerns(self, enrolment: Entrance) -> bool:
        """Return whether this removal applies to the enrolled actor."""
        return enrolment.member.actor == self.of.member.actor or (self.state is MemberState.RETIRED and enrolment.line == self.of.line)

    def fells(self, edit: Deed) -> bool:
        """Return whether this removal, if effective, revokes the given edit of the removed member."""
        if not self.strict or edit.dot == self.deed.dot:
            return False
        revokes_unseen = self.evicts or (self.cuts and not edit.succession)
        return covers(edit.context, self.deed.dot) or (revokes_unseen and not covers(self.deed.context, edit.dot))


class Trust:
    """All known revocations, and the decision on which of them are effective."""

    def __init__(self, revocations: Iterable[End] = ()) -> None:
        self.ends: list[End] = []
        self.strict = False
        """Whether any revocation is strict. If not, no edit can be revoked."""
        self._against: dict[Actor, list[End]] = {}
        """The revocations by target actor. Retirements are also indexed by lineage."""
        self._decided: dict[Dot, End | None] | None = None
        """For each removal edit, the revocation that revokes it, or None if it is effective. Computed on demand."""
        for revocation in revocations:
            self.add(revocation)

    def add(self, end: End) -> None:
        """Add a revocation. Those in its causal past must have been added before."""
        if end.cuts:
            self._decided = None
        elif self._decided is not None:  # no known removal has it in its past, so it cannot affect the others
            self._decided[end.deed.dot] = self.cause(end.deed)
        self.ends.append(end)
        self.strict |= end.strict
        for actor in {end.of.member.actor, end.of.line if end.state is MemberState.RETIRED else end.of.member.actor}:
            self._against.setdefault(actor, []).append(end)

    def at(self, clock: Vector) -> "Trust":
        """Return the revocations that `clock` covers."""
        return Trust(revocation for revocation in self.ends if covers(clock, revocation.deed.dot))

    def cause(self, edit: Deed) -> End | None:
        """Return the revocation that revokes the edit, preferring evictions, or None if the edit is effective."""
        if not self.strict:
            return None
        if self._decided is None:
            self._decided = self._decide()
        if edit.dot in self._decided:
            return self._decided[edit.dot]
        return min((threat for threat in self._threats(edit) if self._decided[threat.deed.dot] is None), key=_gravest_first, default=None)

    def holding(self) -> list[End]:
        """Return the revocations that are not themselves revoked."""
        return [revocation for revocation in self.ends if self.cause(revocation.deed) is None]

    def ending(self, enrolment: Entrance) -> End | None:
        """Return the most severe effective revocation of the enrolled actor, or None."""
        return min((removal for removal in self.against(enrolment) if self.cause(removal.deed) is None), key=_gravest_first, default=None)

    def against(self, enrolment: Entrance) -> Iterator[End]:
        """Yield all revocations of the enrolled actor, whether or not they are effective."""
        for actor in dict.fromkeys((enrolment.member.actor, enrolment.line)):
            yield from (revocation for revocation in self._against.get(actor, ()) if revocation.concerns(enrolment))

    def _threats(self, edit: Deed) -> Iterator[End]:
        """Yield the revocations that would revoke the edit, or an admission that it depends on, if they were effective."""
        while edit.under is not None:
            yield from (threat for threat in self.against(edit.under) if threat.fells(edit) and not self._spared(edit, threat))
            edit = edit.under.deed

    def _spared(self, edit: Deed, end: End) -> bool:
        """Return whether a competing key rotation protects the edit from `revocation`.

        That is the case if `revocation` is a rotation concurrent with the edit, and another, unthreatened rotation of the same key
        has the edit in its causal past.
        """
        if not end.deed.succession or covers(edit.context, end.deed.dot):
            return False
        removals = list(self.against(end.of))
        rotations = (other.deed for other in removals if other.deed.succession and covers(other.deed.context, edit.dot))
        return any(not any(other.fells(rotation) for other in removals) for rotation in rotations)

    def _decide(self) -> dict[Dot, End | None]:
        """Decide for each removal edit whether it is effective (None) or which revocation revokes it.

        Each round accepts the removals that no undecided removal threatens, and revokes those that they threaten. If there is no
        such removal, the most senior one in a cycle is accepted.
        """
        removals = {removal.deed.dot: removal for removal in sorted(self.ends, key=_gravest_first, reverse=True)}
        threats = {dot: {other.deed.dot for other in self._threats(removal.deed)} for dot, removal in removals.items()}
        decided: dict[Dot, End | None] = {dot: removals[dot] for dot in removals if dot in threats[dot]}  # it revokes its own author
        while undecided := {dot: pending - decided.keys() for dot, pending in threats.items() if dot not in decided}:
            accepted = {dot for dot, pending in undecided.items() if not pending}
            if not accepted:
                most_senior = next(
                    dot for dot in sorted(undecided, key=lambda dot: _oldest_first(removals[dot])) if _circles(dot, undecided)
                )
                decided.update(dict.fromkeys(undecided[most_senior], removals[most_senior]))
                accepted = {most_senior}
            for dot, pending in undecided.items():
                if revokers := pending & accepted:
                    decided[dot] = min((removals[other] for other in revokers), key=_gravest_first)
            decided.update(dict.fromkeys(accepted))
        return decided


def _gravest_first(end: End) -> tuple[bool, bool, Dot]:
    return (not end.evicts, end.state is not MemberState.RETIRED, end.deed.dot)


def _oldest_first(end: End) -> tuple[Seniority, bool, Dot]:
    return (end.deed.under.seniority if end.deed.under is not None else (), not end.deed.succession, end.deed.dot)


def _circles(dot: Dot, threats: Mapping[Dot, set[Dot]]) -> bool:
    """Return whether every removal that this one transitively depends on also depends on it."""
    dependencies = _reached(dot, threats)
    threatened: dict[Dot, set[Dot]] = {other: set() for other in dependencies}
    for other in dependencies:
        for threat in threats[other]:
            threatened[threat].add(other)
    return _reached(dot, threatened) == dependencies


def _reached(start: Dot, steps: Mapping[Dot, set[Dot]]) -> set[Dot]:
    reached, todo = {start}, [start]
    while todo:
        new = steps[todo.pop()] - reached
        reached |= new
        todo += new
    return reached
