"""The three-way merge of a conflict's sides, option by option. It runs only on request, and its result is an ordinary resolution."""

from collections.abc import Sequence
from functools import reduce
from typing import NamedTuple

from agent.cluster.view.history.previous_values import KeyHistory
from store.document import Options, is_config_key
from store.errors import abbreviate_list
from store.replica.clocks import Dot, Vector, join_clocks, meet_clocks
from store.replica.edits import LATE, Edit

ANCESTOR_GONE = "this node no longer knows the common version"
ANCESTORS_DIFFER = "the sides did not all start from the same version"
ANCESTOR_IN_CONFLICT = "the common version was itself a conflict"
_MAX_LISTED = 5


class Ancestor(NamedTuple):
    """The version that all sides started from. `value` is None if the key did not exist. `doubt` says why there is no such version."""

    value: Options | None = None
    doubt: str = ""


class Merge(NamedTuple):
    """The merged options. If there is a `refusal`, they are only a draft for an admin, with the winner's value wherever in doubt."""

    value: Options | None
    refusal: str = ""


def common_ancestor(past: KeyHistory, key: str, dots: Sequence[Dot]) -> Ancestor:
    """Return the common version of the key's siblings `dots`, of which there are at least two. It is never guessed."""
    sides = [edit for edit in past.edits_of(key) if edit.dot in dots]
    if len(sides) != len(dots):
        return Ancestor(doubt=ANCESTOR_GONE)
    # The common past of each pair lies between these two clocks. If both give the same version, so does every pair.
    oldest = past.siblings_at(reduce(meet_clocks, (side.context for side in sides)), key)
    newest = past.siblings_at(_seen_twice(sides), key)
    if oldest is None or newest is None:
        return Ancestor(doubt=ANCESTOR_GONE)
    if oldest != newest:
        return Ancestor(doubt=ANCESTORS_DIFFER)
    if any(sibling.value != oldest[0].value for sibling in oldest):
        return Ancestor(doubt=ANCESTOR_IN_CONFLICT)
    # The context of a late edit or of a partial resolution also covers versions that the edit does not build on.
    if not oldest:
        is_certain = all(edit.kind != LATE for edit in past.edits_of(key))
        return Ancestor() if is_certain else Ancestor(doubt=ANCESTOR_GONE)
    if not any(past.successors(sibling.dot, key).issuperset(dots) for sibling in oldest):
        return Ancestor(doubt=ANCESTOR_GONE)
    return Ancestor(oldest[0].value)


def merge_sides(key: str, ancestor: Ancestor, sides: Sequence[Options | None], winner: Options | None) -> Merge:
    """Apply the changes of all sides to their ancestor. Unless it is refused, the result depends on neither the order nor the winner."""
    if not is_config_key(key):
        return Merge(None, f"{key} is not a section of options")
    present = [side for side in sides if side is not None]
    preferred = winner if winner is not None else present[0]
    if ancestor.doubt:
        return Merge(preferred, ancestor.doubt)
    base = ancestor.value or {}
    merged = {}
    clashes = []
    for option in sorted(set(base).union(*present)):
        outcomes = {side.get(option) for side in present} - {base.get(option)}
        if len(outcomes) > 1:
            clashes.append(option)
            outcome = preferred.get(option)
        else:
            outcome = outcomes.pop() if outcomes else base[option]
        if outcome is not None:
            merged[option] = outcome
    if len(present) < len(sides):
        return Merge(merged, "one side has removed the section")
    if clashes:
        return Merge(merged, f"the sides have changed {abbreviate_list(clashes, _MAX_LISTED)} in different ways")
    return Merge(merged)


def _seen_twice(sides: Sequence[Edit]) -> Vector:
    """Return the clock of the edits that at least two sides had seen."""
    once: Vector = {}
    twice: Vector = {}
    for side in sides:
        twice = join_clocks(twice, meet_clocks(once, side.context))
        once = join_clocks(once, side.context)
    return twice
