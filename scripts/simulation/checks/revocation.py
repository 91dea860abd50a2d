"""A reference model of revocation, derived from the documented rules and from causality. Sets of edits are bit masks.

An edit is revoked in any of these cases:

- It has seen a removal of its author.
- An eviction of its author has not seen it.
- The edit that admitted its author is revoked.

A removal only revokes edits if it has seen feature level 3 and is not revoked itself. If evictions would revoke each other, the
eviction by the more senior member applies.

A key rotation removes the old actor, and revokes those of its edits that the rotation has not seen. Another rotation is exempt, and
so are the edits which that rotation has seen, provided that no removal revokes it. A member keeps its seniority across rotations.
Retiring one of a member's actors retires all of them.
"""

from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from scripts.simulation.checks.tracked_edit import Known, Made

FALLS_FROM = 3


class End(NamedTuple):
    """An edit that removes an actor and can revoke its edits."""

    made: Made
    actor: bytes
    evicts: bool
    retires: bool

    @property
    def cuts(self) -> bool:
        """Whether the removal also revokes the edits that it has not seen."""
        return self.evicts or self.made.succession

    def fells(self, made: Made) -> bool:
        """Return whether this removal revokes the given edit of the removed member."""
        unseen = not self.made.past & made.bit and not (self.made.succession and made.succession)
        return made is not self.made and bool(made.past & self.made.bit or (self.cuts and unseen))


class Endings:
    """The history of admissions and removals, which determines the revoked edits."""

    def __init__(self) -> None:
        self.strict: Known = 0
        """The set of removals that can revoke edits."""
        self._ends: list[End] = []
        self._admissions: dict[bytes, list[Made]] = {}
        self._ended: dict[bytes, Known] = {}
        self._first: dict[bytes, bytes] = {}
        """Maps each actor that was created by a key rotation to the member's original actor."""
        self.admins: set[bytes] = set()

    def note(self, made: Made, level: int) -> None:
        """Record the admissions and removals in a new edit, which has seen the feature level `level`."""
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
        original = self._line(actor)
        return [removal for removal in self._ends if removal.actor == actor or (removal.retires and self._line(removal.actor) == original)]

    def out(self, actor: bytes, known: Known, revoked: Known) -> bool:
        """Return whether the actor has a removal that is not revoked, or all of its admissions are revoked."""
        admitted = known & sum(edit.bit for edit in self._admissions.get(actor, ()))
        removals = self._ended.get(actor, 0) | sum({removal.made.bit for removal in self._against(actor)})
        return bool(removals & known & ~revoked or (admitted and not admitted & ~revoked))

    def felling(self, made: Made, among: Known, known: Known) -> list[End]:
        """Return the removals in `among` that revoke the edit, assuming that they apply."""
        return [
            removal
            for link in (self._chain(made) if among else ())
            for removal in self._against(link.owner)
            if among & removal.made.bit and removal.fells(link) and not self._kept(link, removal, known)
        ]

    def _kept(self, made: Made, end: End, known: Known) -> bool:
        """Return whether an edit survives a key rotation, because another rotation that is not revoked has seen it."""
        if not end.made.succession or made.past & end.made.bit:
            return False
        present = [other for other in self._against(made.owner) if known & other.made.bit]
        return any(
            first.made.succession and first.made.past & made.bit and not any(second.fells(first.made) for second in present)
            for first in present
        )

    def holding(self, known: Known) -> Known:
        """Return the removals in a set that can revoke edits and are not revoked themselves."""
        removals = sorted(
            (removal.made for removal in self._ends if known & removal.made.bit), key=lambda m: (self._standing(m), not m.succession)
        )
        revokers = {edit: {removal.made for removal in self.felling(edit, known, known)} for edit in removals}
        effective, decided = 0, set[Made]()
        while revokers := {edit: against - decided for edit, against in revokers.items() if edit not in decided}:
            reach = {edit: _reached(edit, revokers) for edit in revokers}
            first = next(edit for edit in revokers if all(edit in reach[other] for other in reach[edit]))
            effective |= first.bit
            decided = {first, *revokers[first], *(edit for edit, against in revokers.items() if first in against)}
        return effective

    def _chain(self, made: Made) -> Iterator[Made]:
        """Yield the edit, then the edit that admitted its author, and so on back to the founding of the cluster."""
        yield made
        admissions = [other for other in self._admissions.get(made.owner, ()) if made.past & other.bit]
        if admissions:
            yield from self._chain(admissions[0] if len(admissions) == 1 else min(admissions, key=self._standing))

    def _standing(self, made: Made) -> list[tuple[int, bytes, bytes]]:
        """Return a sort key for the author's seniority: smaller is more senior. Members admitted by one edit are ordered by actor."""
        chain = list(self._chain(made))[::-1]
        return [(*admission.rank, admitted.owner) for admission, admitted in pairwise(chain[1:]) if not admission.succession]


def _reached(start: Made, revokers: dict[Made, set[Made]]) -> set[Made]:
    reached = {start}
    while more := {revoker for edit in reached for revoker in revokers[edit]} - reached:
        reached |= more
    return reached
