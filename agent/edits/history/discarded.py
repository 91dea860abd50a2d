"""Edits that a conflict has put out of effect, although the hosts' applied clocks cover them.

A resolution does not record how its value was chosen, so the values decide. An edit has lost an option if its own side of the
conflict still had the edit's value for it, and the result has another side's. This also finds the earlier edits of a side.
"""

from collections.abc import Sequence
from typing import NamedTuple

from agent.cluster.view.history.previous_values import KeyHistory
from agent.edits.merge import Merge, common_ancestor, merge_sides
from store.document import Options, in_document
from store.replica.clocks import Dot, covers
from store.replica.edits import CHANGE, RESOLVE, Edit
from store.replica.registers import RegisterMap, replaces


class LostSection(NamedTuple):
    """A section in which an edit is out of effect. `resolution` has discarded the edit, and is None while the conflict is open."""

    key: str
    resolution: Dot | None


def find_lost_sections(edit: Edit, past: KeyHistory, registers: RegisterMap) -> list[LostSection]:
    """Return the sections in which the known history shows that the edit has lost a conflict."""
    lost = []
    for key in filter(in_document, edit.changes):
        if resolution := _discarding_resolution(edit, key, past):
            lost.append(LostSection(key, resolution.dot))
        elif registers.in_conflict(key):
            live = {sibling.dot for sibling in registers.siblings(key)}
            sides = [side for side in past.edits_of(key) if side.dot in live]
            if _loses(edit, key, past, sides, registers.value(key)):
                lost.append(LostSection(key, None))
    return lost


def _discarding_resolution(edit: Edit, key: str, past: KeyHistory) -> Edit | None:
    discarding = None
    for later in past.edits_of(key):
        if later.kind != RESOLVE or key not in later.covers or not covers(later.context, edit.dot):
            continue
        sides = [side for side in past.edits_of(key) if replaces(later, key, side.dot)]
        result = later.changes[key]
        if discarding is None:
            if _loses(edit, key, past, sides, result) and not _is_merge(key, past, sides, result):
                discarding = later
        elif covers(later.context, discarding.dot):
            # Two nodes can resolve one conflict differently. The resolution of that new conflict has the last word.
            keepers = past.successors(edit.dot, key) - past.successors(discarding.dot, key)
            if any(side.dot in keepers for side in sides) and _keeps(edit, key, past, result):
                discarding = None
    return discarding


def _loses(edit: Edit, key: str, past: KeyHistory, sides: Sequence[Edit], result: Options | None) -> bool:
    """Return whether the result of a conflict between `sides` prefers another side to something that the edit has changed."""
    successors = past.successors(edit.dot, key)
    own = [side.changes[key] for side in sides if side.dot in successors]
    rivals = [side.changes[key] for side in sides if side.dot not in successors]
    for option in _changed_options(edit, key, past):
        wanted = _part(edit.changes[key], option)
        was_replaced = not own or any(_part(value, option) != wanted for value in own)
        outcome = _part(result, option)
        if not was_replaced and outcome != wanted and any(_part(value, option) == outcome for value in rivals):
            return True
    return False


def _keeps(edit: Edit, key: str, past: KeyHistory, result: Options | None) -> bool:
    return all(_part(result, option) == _part(edit.changes[key], option) for option in _changed_options(edit, key, past))


def _changed_options(edit: Edit, key: str, past: KeyHistory) -> list[str | None]:
    """Return the options that the edit has changed. None means the whole section, if the individual options are unknown."""
    before = past.value_before(edit, key)
    after = edit.changes[key]
    if after is None or not before.known or edit.kind != CHANGE:
        return [None]
    old = before.value or {}
    return [option for option in {*old, *after} if old.get(option) != after.get(option)]


def _part(value: Options | None, option: str | None) -> Options | str | None:
    """Return an option's value, which is empty if the option is unset, and None if the section is removed."""
    if value is None or option is None:
        return value
    return value.get(option, "")


def _is_merge(key: str, past: KeyHistory, sides: Sequence[Edit], result: Options | None) -> bool:
    """Return whether the result combines all sides. It may lack the value of an edit that only returned to the common version."""
    values = [side.changes[key] for side in sides]
    if len(sides) < 2 or result is None or result in values:
        return False
    ancestor = common_ancestor(past, key, [side.dot for side in sides])
    return merge_sides(key, ancestor, values, result) == Merge(result)
