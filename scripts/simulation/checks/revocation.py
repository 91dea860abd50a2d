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

from scripts.simulation.checks.tracked_edit import EditSet, TrackedEdit

REVOCATION_LEVEL = 3


class ModelRemoval(NamedTuple):
    """An edit that removes an actor and can revoke its edits."""

    edit: TrackedEdit
    actor: bytes
    evicts: bool
    retires: bool

    @property
    def is_retroactive(self) -> bool:
        """Whether the removal also revokes the edits that it has not seen."""
        return self.evicts or self.edit.rotates_keys

    def revokes(self, edit: TrackedEdit) -> bool:
        """Return whether this removal revokes the given edit of the removed member."""
        unseen = not self.edit.past & edit.bit and not (self.edit.rotates_keys and edit.rotates_keys)
        return edit is not self.edit and bool(edit.past & self.edit.bit or (self.is_retroactive and unseen))


class RevocationModel:
    """The history of admissions and removals, which determines the revoked edits."""

    def __init__(self) -> None:
        self.revoking: EditSet = 0
        """The set of removals that can revoke edits."""
        self._removals: list[ModelRemoval] = []
        self._admissions: dict[bytes, list[TrackedEdit]] = {}
        self._removed_by: dict[bytes, EditSet] = {}
        self._original_actors: dict[bytes, bytes] = {}
        """Maps each actor that was created by a key rotation to the member's original actor."""
        self.admins: set[bytes] = set()

    def record(self, edit: TrackedEdit, level: int) -> None:
        """Record the admissions and removals in a new edit, which has seen the feature level `level`."""
        for key, value in edit.changes.items():
            if not key.startswith("member/") or value is None or "actor" not in value:
                continue
            actor = bytes.fromhex(value["actor"])
            admissions = self._admissions.setdefault(actor, [])
            if not any(edit.past & other.bit for other in admissions):
                admissions.append(edit)
                if value["role"] == "admin":
                    self.admins.add(actor)
            if edit.rotates_keys:
                self._original_actors[actor] = self._original_actor(edit.owner)
                self._add_removal(ModelRemoval(edit, edit.owner, evicts=False, retires=False), level)
            elif value["state"] != "joined":
                self._add_removal(ModelRemoval(edit, actor, "evicted" in value, value["state"] == "retired"), level)

    def _add_removal(self, removal: ModelRemoval, level: int) -> None:
        self._removed_by[removal.actor] = self._removed_by.get(removal.actor, 0) | removal.edit.bit
        if level >= REVOCATION_LEVEL:
            self._removals.append(removal)
            self.revoking |= removal.edit.bit

    def _original_actor(self, actor: bytes) -> bytes:
        return self._original_actors.get(actor, actor)

    def _removals_of(self, actor: bytes) -> list[ModelRemoval]:
        original = self._original_actor(actor)
        return [
            removal
            for removal in self._removals
            if removal.actor == actor or (removal.retires and self._original_actor(removal.actor) == original)
        ]

    def is_removed(self, actor: bytes, edits: EditSet, revoked: EditSet) -> bool:
        """Return whether the actor has a removal that is not revoked, or all of its admissions are revoked."""
        admitted = edits & sum(edit.bit for edit in self._admissions.get(actor, ()))
        removals = self._removed_by.get(actor, 0) | sum({removal.edit.bit for removal in self._removals_of(actor)})
        return bool(removals & edits & ~revoked or (admitted and not admitted & ~revoked))

    def revokers(self, edit: TrackedEdit, among: EditSet, edits: EditSet) -> list[ModelRemoval]:
        """Return the removals in `among` that revoke the edit, assuming that they apply."""
        return [
            removal
            for link in (self._admission_chain(edit) if among else ())
            for removal in self._removals_of(link.owner)
            if among & removal.edit.bit and removal.revokes(link) and not self._survives_rotation(link, removal, edits)
        ]

    def _survives_rotation(self, edit: TrackedEdit, removal: ModelRemoval, edits: EditSet) -> bool:
        """Return whether an edit survives a key rotation, because another rotation that is not revoked has seen it."""
        if not removal.edit.rotates_keys or edit.past & removal.edit.bit:
            return False
        present = [other for other in self._removals_of(edit.owner) if edits & other.edit.bit]
        return any(
            first.edit.rotates_keys and first.edit.past & edit.bit and not any(second.revokes(first.edit) for second in present)
            for first in present
        )

    def effective_removals(self, edits: EditSet) -> EditSet:
        """Return the removals in a set that can revoke edits and are not revoked themselves."""
        removals = sorted(
            (removal.edit for removal in self._removals if edits & removal.edit.bit), key=lambda m: (self._seniority(m), not m.rotates_keys)
        )
        revokers = {edit: {removal.edit for removal in self.revokers(edit, edits, edits)} for edit in removals}
        effective, decided = 0, set[TrackedEdit]()
        while revokers := {edit: against - decided for edit, against in revokers.items() if edit not in decided}:
            reach = {edit: _reachable_from(edit, revokers) for edit in revokers}
            first = next(edit for edit in revokers if all(edit in reach[other] for other in reach[edit]))
            effective |= first.bit
            decided = {first, *revokers[first], *(edit for edit, against in revokers.items() if first in against)}
        return effective

    def _admission_chain(self, edit: TrackedEdit) -> Iterator[TrackedEdit]:
        """Yield the edit, then the edit that admitted its author, and so on back to the founding of the cluster."""
        yield edit
        admissions = [other for other in self._admissions.get(edit.owner, ()) if edit.past & other.bit]
        if admissions:
            yield from self._admission_chain(admissions[0] if len(admissions) == 1 else min(admissions, key=self._seniority))

    def _seniority(self, edit: TrackedEdit) -> list[tuple[int, bytes, bytes]]:
        """Return a sort key for the author's seniority: smaller is more senior. Members admitted by one edit are ordered by actor."""
        chain = list(self._admission_chain(edit))[::-1]
        return [(*admission.rank, admitted.owner) for admission, admitted in pairwise(chain[1:]) if not admission.rotates_keys]


def _reachable_from(start: TrackedEdit, revokers: dict[TrackedEdit, set[TrackedEdit]]) -> set[TrackedEdit]:
    reached = {start}
    while more := {revoker for edit in reached for revoker in revokers[edit]} - reached:
        reached |= more
    return reached
