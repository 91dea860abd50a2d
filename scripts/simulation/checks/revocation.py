"""Which edits fall with their authors, from the rules as users are told them and from who had seen what. Sets of edits are bit masks.

An edit falls if it has seen an ending of its author, if an eviction of its author has not seen it, or if the edit that let its author in
falls. Only endings that have seen the third level do that, and only if they do not fall themselves. Of evictions that would fell each other
that of the member with the older standing holds.

A change of keys ends the old actor, and fells what it has not seen of it, but for another such change, and what that has seen if no
ending is against it. A member keeps its standing through all its keys, and who retires one of its actors retires all.
"""

from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from scripts.simulation.checks.tracked_edit import Known, Made

FALLS_FROM = 3


class End(NamedTuple):
    """An edit that ends an actor, and lets edits fall."""

    made: Made
    actor: bytes
    evicts: bool
    retires: bool

    @property
    def cuts(self) -> bool:
        """Whether it takes back what it has not seen."""
        return self.evicts or self.made.succession

    def fells(self, made: Made) -> bool:
        """Whether an edit of the ended member falls by it."""
        unseen = not self.made.past & made.bit and not (self.made.succession and made.succession)
        return made is not self.made and bool(made.past & self.made.bit or (self.cuts and unseen))


class Endings:
    """Who let whom in, and who ended whom."""

    def __init__(self) -> None:
        self.strict: Known = 0
        """The endings that let edits fall."""
        self._ends: list[End] = []
        self._admissions: dict[bytes, list[Made]] = {}
        self._ended: dict[bytes, Known] = {}
        self._first: dict[bytes, bytes] = {}
        """For an actor that came by a change of keys, the one that its member began with."""
        self.admins: set[bytes] = set()

    def note(self, made: Made, level: int) -> None:
        """Take a new edit, which has seen this level."""
        for key, value in made.changes.items():
            if not key.startswith("member/") or value is None or "actor" not in value:
                continue
            actor = bytes.fromhex(value["actor"])
            admissions = self._admissions.setdefault(actor, [])
            if not any(made.past & other.bit for other in admissions):
                admissions.append(made)
                if value["role"] == "admin":
                    self.admins.add(actor)
            if made.succession:
                self._first[actor] = self._line(made.owner)
                self._end(End(made, made.owner, evicts=False, retires=False), level)
            elif value["state"] != "joined":
                self._end(End(made, actor, "evicted" in value, value["state"] == "retired"), level)

    def _end(self, end: End, level: int) -> None:
        self._ended[end.actor] = self._ended.get(end.actor, 0) | end.made.bit
        if level >= FALLS_FROM:
            self._ends.append(end)
            self.strict |= end.made.bit

    def _line(self, actor: bytes) -> bytes:
        return self._first.get(actor, actor)

    def _against(self, actor: bytes) -> list[End]:
        line = self._line(actor)
        return [end for end in self._ends if end.actor == actor or (end.retires and self._line(end.actor) == line)]

    def out(self, actor: bytes, known: Known, fallen: Known) -> bool:
        """Whether an ending of the actor counts, or all that let it in fell."""
        admitted = known & sum(made.bit for made in self._admissions.get(actor, ()))
        ended = self._ended.get(actor, 0) | sum({end.made.bit for end in self._against(actor)})
        return bool(ended & known & ~fallen or (admitted and not admitted & ~fallen))

    def felling(self, made: Made, among: Known, known: Known) -> list[End]:
        """Those of these endings by which the edit falls if they hold."""
        return [
            end
            for link in (self._chain(made) if among else ())
            for end in self._against(link.owner)
            if among & end.made.bit and end.fells(link) and not self._kept(link, end, known)
        ]

    def _kept(self, made: Made, end: End, known: Known) -> bool:
        if not end.made.succession or made.past & end.made.bit:
            return False
        here = [other for other in self._against(made.owner) if known & other.made.bit]
        return any(one.made.succession and one.made.past & made.bit and not any(two.fells(one.made) for two in here) for one in here)

    def holding(self, known: Known) -> Known:
        """The endings in a set that let edits fall, and do not fall."""
        ends = sorted((end.made for end in self._ends if known & end.made.bit), key=lambda m: (self._standing(m), not m.succession))
        foes = {made: {end.made for end in self.felling(made, known, known)} for made in ends}
        held, lost = 0, set[Made]()
        while foes := {made: found - lost for made, found in foes.items() if made not in lost}:
            reach = {made: _reached(made, foes) for made in foes}
            first = next(made for made in foes if all(made in reach[other] for other in reach[made]))
            held |= first.bit
            lost = {first, *foes[first], *(made for made, found in foes.items() if first in found)}
        return held

    def _chain(self, made: Made) -> Iterator[Made]:
        """The edit, the one that let its author in, and so on up to the founding."""
        yield made
        seen = [other for other in self._admissions.get(made.owner, ()) if made.past & other.bit]
        if seen:
            yield from self._chain(seen[0] if len(seen) == 1 else min(seen, key=self._standing))

    def _standing(self, made: Made) -> list[tuple[int, bytes, bytes]]:
        """How old the standing of its author is; the smaller, the older. Of those let in by one edit the smaller actor is the older."""
        chain = list(self._chain(made))[::-1]
        return [(*by.rank, of.owner) for by, of in pairwise(chain[1:]) if not by.succession]


def _reached(start: Made, foes: dict[Made, set[Made]]) -> set[Made]:
    found = {start}
    while more := {foe for made in found for foe in foes[made]} - found:
        found |= more
    return found
