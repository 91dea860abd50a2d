"""The merge of a conflict: it keeps every side's changes or refuses, and never guesses the common version."""

from itertools import combinations
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from agent.cluster.view.history.previous_values import DotRanges, KeyHistory, edit_sort_key
from agent.edits.history.discarded import find_lost_sections
from agent.edits.merge import ANCESTOR_GONE, ANCESTOR_IN_CONFLICT, ANCESTORS_DIFFER, Ancestor, Merge, common_ancestor, merge_sides
from store.replica.clocks import Dot
from store.replica.edits import CHANGE, LATE, RESOLVE, Edit
from store.replica.registers import RegisterMap

KEY = "wwid/a"
OPTIONS = "abcdef"
VALUE = st.sampled_from("123")
SECTION = st.dictionaries(st.sampled_from(OPTIONS), VALUE)
SETTING = st.tuples(st.sampled_from(OPTIONS), st.none() | VALUE)
THOROUGH = settings(max_examples=5 * settings().max_examples)


class Side:
    """The registers and the history of one node."""

    def __init__(self, number: int) -> None:
        self.actor = bytes([number]) * 16
        self.registers = RegisterMap()
        self.edits: dict[Dot, Edit] = {}

    @property
    def dots(self) -> list[Dot]:
        return [sibling.dot for sibling in self.registers.siblings(KEY)]

    def write(self, value: Any, kind: str = CHANGE, replaced: Any = None) -> Edit:
        clock = dict(self.registers.clock)
        covers = {} if kind == CHANGE else {KEY: self.dots if replaced is None else replaced}
        edit = Edit(self.actor, clock.get(self.actor, 0) + 1, clock, self.registers.lamport + 1, "n", 0.0, {KEY: value}, "", kind, covers)
        self.learn([edit])
        return edit

    def set(self, option: str, value: str | None) -> Edit:
        return self.write(updated(self.registers.value(KEY), {option: value}))

    def learn(self, edits: Any) -> None:
        for edit in sorted(edits, key=edit_sort_key):
            self.registers.apply(edit)
            self.edits[edit.dot] = edit

    def past(self) -> KeyHistory:
        return KeyHistory(self.edits.values(), DotRanges(self.edits))

    def merge(self) -> Merge:
        values = [sibling.value for sibling in self.registers.siblings(KEY)]
        return merge_sides(KEY, common_ancestor(self.past(), KEY, self.dots), values, self.registers.value(KEY))


def updated(section: Any, changes: dict[str, str | None]) -> dict[str, str]:
    return {option: value for option, value in {**(section or {}), **changes}.items() if value is not None}


def gossip(*sides: Side) -> None:
    edits = [edit for side in sides for edit in side.edits.values()]
    for side in sides:
        side.learn(edits)


def starting_from(base: Any, count: int) -> list[Side]:
    sides = [Side(number) for number in range(count)]
    if base is not None:
        sides[0].write(base)
    gossip(*sides)
    return sides


@THOROUGH
@given(st.none() | SECTION, st.lists(st.lists(SETTING, min_size=1, max_size=4), min_size=2, max_size=4))
@example({"a": "1"}, [[("a", "2")], [("a", None)]])
@example({"a": "1"}, [[("a", "2"), ("a", "1"), ("b", "1")], [("a", "3")]])
def test_two_nodes_that_merge_at_once_keep_every_change_or_both_refuse(base: Any, scripts: Any) -> None:
    sides = starting_from(base, len(scripts))
    wishes = set()
    for side, script in zip(sides, scripts, strict=True):
        for option, value in script:
            side.set(option, value)
        wishes |= {(option, value) for option, value in dict(script).items() if value != (base or {}).get(option)}
    versions = [side.registers.value(KEY) for side in sides]
    gossip(*sides)
    if len(dict(wishes)) < len(wishes):
        assert all("different ways" in side.merge().refusal for side in sides)
        return
    expected = updated(base, dict(wishes))
    for side in sides[:2]:
        assert side.merge() == Merge(expected)
        side.write(side.merge().value, RESOLVE)
    gossip(*sides)
    first, second = sides[:2]
    assert all(not side.registers.conflicts and side.registers.value(KEY) == expected for side in sides)
    if expected not in versions:
        assert not any(find_lost_sections(edit, first.past(), first.registers) for edit in first.edits.values())
    # The two equal resolutions are one common version for the next conflict.
    first.set("x", "1")
    second.set("y", "1")
    gossip(first, second)
    assert first.merge() == Merge(expected | {"x": "1", "y": "1"})


@THOROUGH
@given(st.lists(st.tuples(st.integers(0, 2), SETTING | st.integers(0, 2)), min_size=4, max_size=16), st.sets(st.integers(0, 16)))
def test_the_ancestor_is_that_of_every_pair_or_is_in_doubt(steps: Any, forgotten: set[int]) -> None:
    sides = starting_from({"a": "1"}, 3)
    for number, step in steps:
        side = sides[number]
        if isinstance(step, int):
            side.learn(sides[step].edits.values())
        elif side.registers.conflicts:
            side.write(side.merge().value, RESOLVE)
        else:
            side.set(*step)
    versions = []
    for left, right in combinations(sides, 2):
        shared = Side(9)
        shared.learn(edit for dot, edit in left.edits.items() if dot in right.edits)
        versions.append(shared.registers)
    for number, side in enumerate(sides):
        side.write({"last": str(number)}, RESOLVE)
    gossip(*sides)
    viewer = sides[0]
    ancestor = common_ancestor(viewer.past(), KEY, viewer.dots)
    if all(version.siblings(KEY) == versions[0].siblings(KEY) and not version.conflicts for version in versions):
        assert ancestor == Ancestor(versions[0].value(KEY))
    else:
        assert ancestor.doubt
    viewer.edits = {dot: edit for number, (dot, edit) in enumerate(viewer.edits.items()) if number not in forgotten}
    assert common_ancestor(viewer.past(), KEY, viewer.dots) in (ancestor, Ancestor(doubt=ANCESTOR_GONE))


def test_an_undo_is_not_lost_to_an_older_ancestor() -> None:
    first, second, third = starting_from({"a": "1"}, 3)
    second.learn([first.set("a", "2")])
    first.set("a", "1")
    second.set("b", "1")
    third.set("c", "1")
    gossip(first, second, third)
    assert first.merge().refusal == ANCESTORS_DIFFER


def test_opposite_resolutions_are_not_merged() -> None:
    first, second = starting_from({}, 2)
    first.set("a", "1")
    second.set("b", "1")
    gossip(first, second)
    first.write({"a": "1"}, RESOLVE)
    second.write({"b": "1"}, RESOLVE)
    gossip(first, second)
    assert first.merge().refusal == ANCESTOR_IN_CONFLICT


@pytest.mark.parametrize(("base", "options", "refusal"), [({}, "a", ""), ({}, "ab", ANCESTOR_GONE), (None, "a", ANCESTOR_GONE)])
def test_a_late_edit_does_not_build_on_its_whole_context(base: Any, options: str, refusal: str) -> None:
    present, returning = starting_from(base, 2)
    seen = returning.dots
    returning.learn([present.set(option, "1") for option in options])
    returning.write({"c": "1"}, LATE, seen)
    assert returning.merge().refusal == refusal


def test_a_forgotten_ancestor_is_not_taken_for_a_new_section() -> None:
    first, second = starting_from({"a": "1"}, 2)
    del first.edits[first.dots[0]]
    first.set("a", None)
    first.learn([second.set("b", "1")])
    assert first.merge().refusal == ANCESTOR_GONE


@pytest.mark.parametrize(("key", "other"), [(KEY, None), ("overrides", {}), ("trial", {}), ("member/n1", {})])
def test_removals_and_other_keys_are_not_merged(key: str, other: Any) -> None:
    assert merge_sides(key, Ancestor({}), [{"text": "1"}, other], other).refusal


def test_the_draft_of_a_refused_merge_has_the_winner_only_where_the_sides_clash() -> None:
    sides = [{"a": "2", "b": "1"}, {"a": "3"}]
    assert merge_sides(KEY, Ancestor({"a": "1"}), sides, sides[1]).value == {"a": "3", "b": "1"}
