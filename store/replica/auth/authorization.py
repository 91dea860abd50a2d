"""Who may author edits: what every actor was admitted with, who has left for good, and at which level the cluster was.

Pure. Everything is judged from an edit's own past, so every node judges alike, in whatever order edits come: an author is what the first
admission (by `(lamport, actor)`) among those that this very edit has seen says. So two sponsors that let one actor in at the same time,
with different roles, make no two nodes disagree. Actors here are always the *owners* of edits: the ones that members were admitted with.

Whether an edit that its author had a right to still counts is a question of all endings: `store.replica.auth.revocation`.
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
    """What an actor was admitted with, and by which edit."""

    name: str
    signing_key: bytes
    role: Role
    lamport: int
    by: Dot
    curve_key: str


class Authors:
    """All actors that were ever admitted.

    `known` has the admissions of each actor that had seen no other of it: later ones can never be the first that an edit has seen.
    `endings` has the first ending of each, whether it holds or not. `beyond` has the edits by which each went beyond its rights. `since` is
    the lamport number with which each was first let in. `levels` has the edits that raised the cluster's level.
    A base stores the first three; the rest is read again from the witnesses.
    """

    __slots__ = ("_entrances", "_gone", "beyond", "endings", "known", "levels", "since", "trust")

    def __init__(
        self,
        known: Mapping[Actor, Iterable[Author]] | None = None,
        endings: Mapping[Actor, Ending] | None = None,
        beyond: Mapping[Actor, Iterable[Dot]] | None = None,
    ) -> None:
        self.known: dict[Actor, tuple[Author, ...]] = {actor: tuple(found) for actor, found in (known or {}).items()}
        self.endings: dict[Actor, Ending] = dict(endings or {})
        self.beyond: dict[Actor, tuple[Dot, ...]] = {actor: tuple(dots) for actor, dots in (beyond or {}).items()}
        self.since = {actor: min(a.lamport for a in found) for actor, found in self.known.items()}
        self.levels: tuple[tuple[int, Deed], ...] = ()
        self.trust = Trust()
        self._entrances: dict[tuple[Actor, Dot], Entrance] = {}
        self._gone: dict[Actor, Ending] | None = None

    def copy(self) -> "Authors":
        """Another table with the same content."""
        copy = Authors(self.known, self.endings, self.beyond)
        copy.levels, copy.trust, copy._entrances = self.levels, Trust(self.trust.ends), dict(self._entrances)
        return copy

    def of(self, edit: Edit) -> Author | None:
        """What the edit's owner is, as far as the edit has seen; None if it has seen no admission of it."""
        return self._seen(edit.owner, edit)

    def _seen(self, actor: Actor, edit: Edit) -> Author | None:
        admitted = self.known.get(actor, ())
        if len(admitted) == 1 and covers(edit.context, admitted[0].by):
            return admitted[0]
        found = [a for a in admitted if covers(edit.context, a.by) or a.by == edit.dot]
        if len(found) > 1 and self.level(edit) >= TRUST:
            # A lamport number is its author's word: by that an evicted admin could have given anybody another key, for good.
            trust, entrances = self.trust.at(edit.context), {a: self._entrances[actor, a.by] for a in found}
            return min(found, key=lambda a: (trust.cause(entrances[a].deed) is not None, entrances[a].seniority, a.by))
        return min(found, key=lambda a: (a.lamport, a.by.actor), default=None)

    def _entrance(self, actor: Actor, edit: Edit) -> Entrance | None:
        author = self._seen(actor, edit)
        return None if author is None else self._entrances.get((actor, author.by))

    def deed(self, edit: Edit) -> Deed:
        """The edit as `store.replica.auth.revocation` takes it."""
        return Deed(edit.dot, edit.context, self._entrance(edit.owner, edit), self.successor(edit) is not None)

    def may(self, edit: Edit) -> bool:
        """Whether the edit is within its owner's rights: by its role, or because it changes only its own registration."""
        author = self.of(edit)
        if author is None or may_author(author.role, edit.changes):
            return author is not None
        follows = self.successor(edit)
        if follows is None:
            return _serves_itself(author, edit) and (self.level(edit) < TRUST or _fits(edit))
        if follows.role is author.role:
            return _fits(edit)
        return follows.role is Role.ADMIN and _fits(edit, 2 * VOTE_BYTES * len(self.members_at(edit.context)))

    def plain(self, edit: Edit) -> bool:
        """Whether the edit is within its owner's rights, whatever else it has seen beside the admission of that."""
        found = self.known.get(edit.owner, ())
        if len(found) != 1 or successor(found[0].name, edit) is not None:
            return False
        return may_author(found[0].role, edit.changes) or (_serves_itself(found[0], edit) and _fits(edit))

    def successor(self, edit: Edit) -> Member | None:
        """As whom the edit's owner goes on, if it is a succession."""
        if len(edit.changes) != 1 or not next(iter(edit.changes)).startswith(MEMBER_PREFIX):
            return None
        author = self.of(edit)
        member = successor(author.name, edit) if author is not None else None
        if member is None or self.level(edit) < TRUST or any(covers(edit.context, a.by) for a in self.known.get(member.actor, ())):
            return None
        return member

    def proves(self, edit: Edit, verify: Verify) -> bool:
        """Whether the signatures inside the edit are good: those of a succession."""
        if (member := self.successor(edit)) is None or (author := self.of(edit)) is None:
            return True
        if member.role is not author.role:
            members, votes = self.members_at(edit.context), votes_in(edit.changes[MEMBER_PREFIX + member.name] or {})
            if len(voters(edit.owner, votes, members, verify)) < majority(members):
                return False
        return possesses(member, edit, verify)

    def members_at(self, clock: Vector) -> dict[Actor, Member]:
        """Who takes part in the state of a clock, as each was let in."""
        trust = self.trust.at(clock)
        seen = sorted((e for e in self._entrances.values() if covers(clock, e.deed.dot)), key=lambda e: (e.seniority, e.deed.dot))
        return {e.member.actor: e.member for e in reversed(seen) if trust.cause(e.deed) is None and trust.ending(e) is None}

    def fell(self, edit: Edit) -> End | None:
        """The ending by which the edit falls, as things stand; None if there is none."""
        return self.trust.cause(self.deed(edit)) if self.trust.strict else None

    @property
    def gone(self) -> Mapping[Actor, Ending]:
        """The actors that take no part any more: by an ending that holds, or because their admission fell."""
        if not self.trust.strict:
            return self.endings
        if self._gone is None:
            self._gone = {member.actor: Ending(member.state, end.deed.dot) for member, end in self.fallen()}
            for (actor, _), entrance in self._entrances.items():
                if (end := self.trust.ending(entrance)) is not None and self.trust.cause(entrance.deed) is None:
                    self._gone[actor] = Ending(end.state, end.deed.dot)
        return self._gone

    def fallen(self) -> list[tuple[Member, End]]:
        """The members of which every admission fell, as retired ones and in the order of their actors, each with what it fell by."""
        found = []
        for actor, admitted in sorted(self.known.items()) if self.trust.strict else ():
            entrances = [self._entrances[actor, by] for by in sorted(a.by for a in admitted)]
            causes = [end for entrance in entrances if (end := self.trust.cause(entrance.deed)) is not None]
            if len(causes) == len(entrances):
                found.append((msgspec.structs.replace(entrances[0].member, state=MemberState.RETIRED), causes[0]))
        return found

    def level(self, edit: Edit) -> int:
        """The greatest level that the edit has seen, be it in an edit that fell: the rules that it is judged by never change."""
        return max((level for level, by in self.levels if covers(edit.context, by.dot)), default=FIRST)

    def level_at(self, clock: Vector) -> int:
        """The cluster's level in the state of a clock: the greatest, for it is never taken back."""
        return max((level for level, by in self.levels if covers(clock, by.dot) and self.trust.cause(by) is None), default=FIRST)

    def kind(self, edit: Edit) -> KindIs:
        """What the edit's kind is to this version."""
        return KindIs.KNOWN if KIND_LEVELS.get(edit.kind) == FIRST else judge_kind(edit.kind, self.level_at(edit.context))

    def excess(self, edit: Edit) -> int:
        """How many edits beyond its rights its owner had written in the edit's past."""
        return sum(covers(edit.context, dot) for dot in self.beyond.get(edit.owner, ()))

    def went_beyond(self, edit: Edit) -> None:
        """Note an edit that is beyond its owner's rights."""
        self.beyond[edit.owner] = (*self.beyond.get(edit.owner, ()), edit.dot)

    def learn(self, edit: Edit) -> list[Member]:
        """Take what an edit within its owner's rights says of members and of the level; returns the members that it registers."""
        members = registered(edit.changes)
        for member in members:
            ending = self.endings.get(member.actor)
            if member.state is MemberState.RETIRED and (ending is None or ending.state is MemberState.LEFT):
                self.endings[member.actor] = Ending(MemberState.RETIRED, edit.dot)
            elif member.state is MemberState.LEFT and ending is None:
                self.endings[member.actor] = Ending(MemberState.LEFT, edit.dot)
            found = self.known.get(member.actor, ())
            if not any(covers(edit.context, a.by) or a.by == edit.dot for a in found):
                self._admit(member.actor, (*found, _author(member, edit)))
        if members or LEVEL_KEY in edit.changes:
            self.recall(edit)
        return members

    def recall(self, edit: Edit) -> None:
        """Take of such an edit what no base stores: what it does to level and trust."""
        level = read_level(edit.changes.get(LEVEL_KEY))
        if level > FIRST:
            self.levels = (*self.levels, (level, self.deed(edit)))
        members = registered(edit.changes)
        if not members:
            return
        deed, strict = self.deed(edit), self.level(edit) >= TRUST
        for member in members:
            if any(a.by == edit.dot for a in self.known.get(member.actor, ())):
                self._entrances.setdefault((member.actor, edit.dot), _entered(member, deed, edit.lamport))
                self._gone = None
        admin = deed.under is not None and deed.under.member.role is Role.ADMIN
        for member in members:
            value = edit.changes[MEMBER_PREFIX + member.name] or {}
            evicts = strict and admin and EVICTED in value
            if deed.succession:
                self._end(deed.under, deed, MemberState.LEFT, strict, False)
            elif not member.active:
                self._end(self._entrance(member.actor, edit), deed, member.state, strict, evicts and member.state is MemberState.RETIRED)
            elif evicts:
                self._end(self._entrance(predecessor(value), edit), deed, MemberState.RETIRED, strict, True)
            if strict and not deed.succession and (member.state is MemberState.RETIRED or (evicts and member.active)):
                for other in self._namesakes(member, deed):
                    self._end(other, deed, MemberState.RETIRED, strict, evicts)

    def _namesakes(self, member: Member, deed: Deed) -> Iterable[Entrance]:
        """One of each other line under the member's name that an edit has seen: an admin may have put a decoy in its own place."""
        lines = {
            e.line: e
            for e in self._entrances.values()
            if e.member.name == member.name and covers(deed.context, e.deed.dot) and e.line == e.member.actor
        }
        return [e for line, e in sorted(lines.items()) if line not in (member.actor, deed.under.line if deed.under else b"")]

    def _end(self, of: Entrance | None, deed: Deed, state: MemberState, strict: bool, evicts: bool) -> None:
        if of is None:
            return
        own = (end for end in self.trust.against(of) if end.deed.under is of is deed.under and end.strict >= strict)
        if not any(covers(deed.context, end.deed.dot) for end in own):  # else who has left could add witnesses without end
            self.trust.add(End(of, deed, state, strict, evicts))
            self._gone = None

    def _admit(self, actor: Actor, found: tuple[Author, ...]) -> None:
        self.known[actor] = found
        self.since[actor] = min(a.lamport for a in found)

    def found(self, author: Author, edit: Edit) -> None:
        """Take the author of a cluster's first edit."""
        self._admit(edit.owner, (author,))

    @property
    def witnesses(self) -> set[Dot]:
        """The edits that prove all this. They are kept for ever, so that whoever gets the log can check who may write."""
        admissions = {a.by for found in self.known.values() for a in found}
        endings = {ending.by for ending in self.endings.values()} | {end.deed.dot for end in self.trust.ends}
        return admissions | endings | {by.dot for _, by in self.levels}

    @property
    def witnessed(self) -> bool:
        """Whether the edit of every admission was read."""
        return all((actor, a.by) in self._entrances for actor, found in self.known.items() for a in found)

    def ended(self, actor: Actor) -> list[End]:
        """All endings of the actor, whether they hold or not."""
        return [end for a in self.known.get(actor, ()) for end in self.trust.against(self._entrances[actor, a.by])]


def proven_end(table: Authors, edits: Iterable[SignedEdit], actor: Actor, verify: Verify) -> Ending | None:
    """How an actor ended, as far as these edits prove it together with the table, which is changed; None if they don't.

    Causes come before effects. Each edit that its author, as far as it has seen, had a right to and signed counts, whether or not all that
    it has seen is here: as for an edit that is committed, nothing else decides what it is worth.
    """
    read: set[Dot] = set()
    for signed in edits:
        author = table.of(signed.edit)
        if author is None or signed.dot in read:
            continue
        read.add(signed.dot)
        if not verify(author.signing_key, signed.body, signed.signature) or table.kind(signed.edit) is not KindIs.KNOWN:
            continue
        if table.may(signed.edit) and table.proves(signed.edit, verify):
            table.learn(signed.edit)
        elif table.successor(signed.edit) is not None:
            break  # counting votes takes time, and no honest member sends wrong ones
    return table.gone.get(actor)


def founder(edit: Edit, cluster_id: str) -> Author | None:
    """The author of a cluster's very first edit, which introduces itself and names the cluster; None if this is not one."""
    if edit.counter != 1 or edit.context or edit.identity:
        return None
    identity = edit.changes.get(CLUSTER_KEY)
    own = edit.changes.get(MEMBER_PREFIX + edit.author)
    if identity is None or identity.get("id") != cluster_id or own is None:
        return None
    member = read_member(edit.author, own)
    return _author(member, edit) if member is not None and member.actor == edit.actor else None


def _entered(member: Member, deed: Deed, lamport: int) -> Entrance:
    if deed.under is None:
        return Entrance(member, deed, member.actor, ())
    if deed.succession:
        return Entrance(member, deed, deed.under.line, deed.under.seniority)
    return Entrance(member, deed, member.actor, (*deed.under.seniority, (lamport, deed.dot, member.actor)))


def _fits(edit: Edit, more: int = 0) -> bool:
    return all(value_size(value or {}) <= limit("registration_bytes") + more for value in edit.changes.values())


def _serves_itself(author: Author, edit: Edit) -> bool:
    """Whether a member changes its own registration alone, and in it nothing but its endpoint and whether it takes part."""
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
