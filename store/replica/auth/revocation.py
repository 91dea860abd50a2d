"""Which edits fall because their author was ended, and which endings hold. Pure.

Theory of operation. Whether an edit may be *kept* follows from its own past (`store.replica.auth.authorization`) and never
changes. Whether it
*counts* follows from all endings that are here, so it may change when an eviction arrives. An edit falls

1. if it has seen an ending of its author;
2. if an eviction of its author, or the change of its key, has not seen it;
3. if the edit that let its author in falls.

Only endings that hold do that, and only those that have seen the level `TRUST`. An ending is an edit too, and holds unless it falls. Where
evictions would fell each other in a circle, that of the member with the oldest standing holds. All of it is a function of the set of
edits, and needs only those that admit and end members, which are kept for ever.

A member that changes its keys goes on as another actor (`store.replica.auth.key_rotation`). Its actors are one *line*: they have
one standing,
and who retires one of them retires all. Two changes of one key do not fell each other: nothing tells the owner's from a thief's, so they
stand as a conflict, and what either has seen stays.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from store.replica.auth.members import Member, MemberState
from store.replica.clocks import Actor, Dot, Vector, covers

Seniority = tuple[tuple[int, Dot, Actor], ...]
"""The admissions from the founder down to a member; the smaller is the older. Nobody can make its own older, nor one above its own."""


class Deed(NamedTuple):
    """An edit, as far as it matters here. `under` is the admission of its author; None for the edit that founds the cluster."""

    dot: Dot
    context: Vector
    under: "Entrance | None"
    succession: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Entrance:
    """One admission of an actor."""

    member: Member
    deed: Deed = field(repr=False)
    line: Actor
    seniority: Seniority


@dataclass(frozen=True, slots=True, eq=False)
class End:
    """One ending of an actor. Only a `strict` one, which has seen the level `TRUST`, lets edits fall."""

    of: Entrance
    deed: Deed
    state: MemberState
    strict: bool
    evicts: bool

    @property
    def cuts(self) -> bool:
        """Whether what it has not seen falls too."""
        return self.evicts or self.deed.succession

    def concerns(self, entrance: Entrance) -> bool:
        """Whether it ends who was let in so."""
        return entrance.member.actor == self.of.member.actor or (self.state is MemberState.RETIRED and entrance.line == self.of.line)

    def fells(self, deed: Deed) -> bool:
        """Whether this edit of the ended member falls, if the ending holds."""
        if not self.strict or deed.dot == self.deed.dot:
            return False
        cuts = self.evicts or (self.cuts and not deed.succession)
        return covers(deed.context, self.deed.dot) or (cuts and not covers(self.deed.context, deed.dot))


class Trust:
    """All endings, and what follows from them."""

    def __init__(self, ends: Iterable[End] = ()) -> None:
        self.ends: list[End] = []
        self.strict = False
        """Whether anything can fall at all."""
        self._against: dict[Actor, list[End]] = {}
        """By the actor that they end, retirements by its line too."""
        self._decided: dict[Dot, End | None] | None = None
        """For each edit that ends somebody what it falls by; worked out when it is asked for."""
        for end in ends:
            self.add(end)

    def add(self, end: End) -> None:
        """Take an ending, after all that it has seen."""
        if end.cuts:
            self._decided = None
        elif self._decided is not None:  # nothing here has seen it, so it decides nothing about the others
            self._decided[end.deed.dot] = self.cause(end.deed)
        self.ends.append(end)
        self.strict |= end.strict
        for actor in {end.of.member.actor, end.of.line if end.state is MemberState.RETIRED else end.of.member.actor}:
            self._against.setdefault(actor, []).append(end)

    def at(self, clock: Vector) -> "Trust":
        """What follows from the endings that a clock has seen."""
        return Trust(end for end in self.ends if covers(clock, end.deed.dot))

    def cause(self, deed: Deed) -> End | None:
        """The ending by which the edit falls, an eviction before others; None if it counts."""
        if not self.strict:
            return None
        if self._decided is None:
            self._decided = self._decide()
        if deed.dot in self._decided:
            return self._decided[deed.dot]
        return min((end for end in self._threats(deed) if self._decided[end.deed.dot] is None), key=_gravest_first, default=None)

    def holding(self) -> list[End]:
        """The endings that do not fall."""
        return [end for end in self.ends if self.cause(end.deed) is None]

    def ending(self, entrance: Entrance) -> End | None:
        """The gravest ending that holds of who was let in so."""
        return min((end for end in self.against(entrance) if self.cause(end.deed) is None), key=_gravest_first, default=None)

    def against(self, entrance: Entrance) -> Iterator[End]:
        """All endings of who was let in so, whether they hold or not."""
        for actor in dict.fromkeys((entrance.member.actor, entrance.line)):
            yield from (end for end in self._against.get(actor, ()) if end.concerns(entrance))

    def _threats(self, deed: Deed) -> Iterator[End]:
        """The endings by which the edit falls if they hold."""
        while deed.under is not None:
            yield from (end for end in self.against(deed.under) if end.fells(deed) and not self._spared(deed, end))
            deed = deed.under.deed

    def _spared(self, deed: Deed, end: End) -> bool:
        """Whether `end` changes a key beside the edit, and another change of that key, which no ending threatens, has seen the edit."""
        if not end.deed.succession or covers(deed.context, end.deed.dot):
            return False
        ends = list(self.against(end.of))
        seen_by = (other.deed for other in ends if other.deed.succession and covers(other.deed.context, deed.dot))
        return any(not any(other.fells(change) for other in ends) for change in seen_by)

    def _decide(self) -> dict[Dot, End | None]:
        ends = {end.deed.dot: end for end in sorted(self.ends, key=_gravest_first, reverse=True)}
        threats = {dot: {other.deed.dot for other in self._threats(end.deed)} for dot, end in ends.items()}
        decided: dict[Dot, End | None] = {dot: ends[dot] for dot in ends if dot in threats[dot]}  # it fells its own author
        while undecided := {dot: found - decided.keys() for dot, found in threats.items() if dot not in decided}:
            held = {dot for dot, found in undecided.items() if not found}
            if not held:
                oldest = next(dot for dot in sorted(undecided, key=lambda dot: _oldest_first(ends[dot])) if _circles(dot, undecided))
                decided.update(dict.fromkeys(undecided[oldest], ends[oldest]))
                held = {oldest}
            for dot, found in undecided.items():
                if by := found & held:
                    decided[dot] = min((ends[other] for other in by), key=_gravest_first)
            decided.update(dict.fromkeys(held))
        return decided


def _gravest_first(end: End) -> tuple[bool, bool, Dot]:
    return (not end.evicts, end.state is not MemberState.RETIRED, end.deed.dot)


def _oldest_first(end: End) -> tuple[Seniority, bool, Dot]:
    return (end.deed.under.seniority if end.deed.under is not None else (), not end.deed.succession, end.deed.dot)


def _circles(dot: Dot, threats: Mapping[Dot, set[Dot]]) -> bool:
    """Whether all that the fate of this ending hangs on hangs on it too."""
    above = _reached(dot, threats)
    threatened: dict[Dot, set[Dot]] = {other: set() for other in above}
    for other in above:
        for threat in threats[other]:
            threatened[threat].add(other)
    return _reached(dot, threatened) == above


def _reached(start: Dot, steps: Mapping[Dot, set[Dot]]) -> set[Dot]:
    found, todo = {start}, [start]
    while todo:
        new = steps[todo.pop()] - found
        found |= new
        todo += new
    return found
