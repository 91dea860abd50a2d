"""The state of an edit follows the options that it has set or removed."""

from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.history.edit_states import key_state, overall_state
from agent.cluster.view.history.previous_values import DotRanges, KeyHistory, edit_sort_key
from store.replica.edits import CHANGE, RESOLVE, Edit
from store.replica.registers import RegisterMap

KEY = "wwid/a"


class Writer:
    """One node's registers and edits of a single key."""

    def __init__(self, number: int = 1, key: str = KEY) -> None:
        self.actor = bytes([number]) * 16
        self.key = key
        self.registers = RegisterMap()
        self.edits: list[Edit] = []

    def write(self, value: dict[str, str] | None, kind: str = CHANGE) -> Edit:
        clock = dict(self.registers.clock)
        covers = {} if kind == CHANGE else {self.key: [sibling.dot for sibling in self.registers.siblings(self.key)]}
        counter = clock.get(self.actor, 0) + 1
        edit = Edit(self.actor, counter, clock, self.registers.lamport + 1, "n", 0.0, {self.key: value}, "", kind, covers)
        self.learn([edit])
        return edit

    def set(self, **changes: str | None) -> Edit:
        options = {**(self.registers.value(self.key) or {}), **changes}
        return self.write({name: value for name, value in options.items() if value is not None})

    def learn(self, edits: Iterable[Edit]) -> None:
        for edit in sorted(edits, key=edit_sort_key):
            if edit not in self.edits:
                self.registers.apply(edit)
                self.edits.append(edit)

    def fork(self) -> "Writer":
        other = Writer(2, self.key)
        other.learn(self.edits)
        return other

    def states(self, *edits: Edit, without: Edit | None = None) -> list[str]:
        known = [edit for edit in self.edits if edit != without]
        past = KeyHistory(known, DotRanges(edit.dot for edit in known))
        return [key_state(self.registers, past, edit, self.key) for edit in edits]


@given(st.lists(st.dictionaries(st.sampled_from("abc"), st.sampled_from("12")), min_size=1, max_size=8))
def test_each_option_belongs_to_the_last_edit_that_changed_it(versions):
    node = Writer()
    previous = {"alias": "x"}
    node.write(previous)
    changed = []
    for version in ({"alias": "x", **version} for version in versions):
        if version != previous:
            changed.append((node.write(version), {name for name in "abc" if version.get(name) != previous.get(name)}))
        previous = version
    changed_later = set()
    for edit, options in reversed(changed):
        expected = "superseded" if options <= changed_later else "partial" if options & changed_later else "applied"
        assert node.states(edit) == [expected]
        changed_later |= options


def test_a_value_that_is_set_again_belongs_to_the_later_edit():
    node = Writer()
    edits = [node.set(retry="47"), node.set(retry="48"), node.set(retry="47"), node.set(comment="x")]
    assert node.states(*edits) == ["superseded", "superseded", "applied", "applied"]


def test_the_removal_of_a_section_supersedes_even_a_removed_option():
    node = Writer()
    edits = [node.set(), node.set(retry="47"), node.set(retry=None)]
    assert node.states(*edits) == ["applied", "superseded", "applied"]
    edits += [node.write(None), node.set()]
    assert node.states(*edits) == ["superseded"] * 4 + ["applied"]


def test_a_merge_keeps_its_sides_and_their_earlier_edits():
    node = Writer()
    base = node.set(alias="a", old="1")
    other = node.fork()
    edits = [node.set(retry="47"), node.set(old=None), other.set(comment="x"), other.set(selector="rr")]
    node.learn(other.edits)
    merge = node.write({"alias": "a", "retry": "47", "comment": "x", "selector": "rr"}, RESOLVE)
    node.set(unrelated="1")
    assert node.states(base, *edits, merge) == ["partial"] + ["applied"] * 5


def test_a_value_that_one_side_has_set_again_belongs_to_that_side_after_a_merge():
    node = Writer()
    base = node.set(retry="47")
    other = node.fork()
    other.set(comment="x")
    node.set(retry="48")
    again = node.set(retry="47")
    node.learn(other.edits)
    node.write({"retry": "47", "comment": "x"}, RESOLVE)
    assert node.states(base, again) == ["superseded", "applied"]


@pytest.mark.parametrize("takes_own", [True, False])
def test_a_resolution_supersedes_only_the_side_that_it_discards(takes_own):
    node = Writer()
    base = node.set(retry="47")
    other = node.fork()
    own = node.set(retry="48")
    rival = other.set(comment="x")
    node.learn(other.edits)
    resolution = node.write((own if takes_own else rival).changes[KEY], RESOLVE)
    node.set(unrelated="1")
    expected = ["superseded", "applied", "superseded"] if takes_own else ["applied", "superseded", "applied"]
    assert node.states(base, own, rival, resolution) == [*expected, "applied"]


def test_an_open_conflict_is_judged_by_the_version_that_the_nodes_use():
    node = Writer()
    base = node.set(alias="a")
    other = node.fork()
    replaced, losing, loser = other.set(comment="x"), other.set(comment="y"), other.set(selector="rr")
    winning, *_, winner = [node.set(**{name: "1"}) for name in "abcd"]
    node.learn(other.edits)
    assert node.registers.winner(KEY).dot == winner.dot
    assert node.states(base, winning, winner) == ["applied", "applied", "conflict"]
    assert node.states(replaced, losing, loser) == ["superseded", "conflict", "conflict"]
    assert node.states(base, without=winner) == ["superseded"], "a side is unknown"


def test_an_edit_is_superseded_if_the_past_is_unknown():
    node = Writer()
    added, first, other, again = node.set(alias="a"), node.set(retry="47"), node.set(retry="48"), node.set(retry="47")
    last = node.set(comment="x")
    assert node.states(again, without=added) == ["applied"]
    assert node.states(again, without=other) == ["superseded"], "its own changes are unknown"
    assert node.states(first, without=other) == ["superseded"], "a missing edit may have changed the value"
    assert node.states(again, without=last) == ["superseded"]


@pytest.mark.parametrize(("key", "state"), [("san/label/fc:1", "applied"), ("task/1", "superseded"), ("member/n1", "superseded")])
def test_records_are_judged_as_a_whole(key, state):
    node = Writer(key=key)
    first = node.set(name="a")
    node.set(state="ended")
    assert node.states(first) == [state]


def test_the_end_of_a_trial_does_not_supersede_the_tried_change():
    assert overall_state({KEY: "applied", "trial": "superseded"}) == "applied"
    assert overall_state({KEY: "applied", "trial": "conflict"}) == "conflict"
    assert overall_state({KEY: "applied", "defaults": "superseded"}) == "partial"
    assert overall_state({"trial": "superseded"}) == "superseded"
