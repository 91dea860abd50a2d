"""The value of a key before an edit, which is either correct or unknown, whichever part of the history is missing."""

from collections.abc import Iterable, Mapping
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.history.previous_values import CheckpointState, DotRanges, KeyHistory, PreviousValue, edit_sort_key
from store.replica.clocks import Dot, covers, dominates, join_clocks, meet_clocks
from store.replica.edits import CHANGE, LATE, RESOLVE, Edit, SignedEdit
from store.replica.registers import RegisterMap
from store.replica.replica import Replica
from tests.support.edits import Scribe

NAMES = ("n0", "n1", "n2")
KEYS = ("defaults", "wwid/a", "wwid/b")


def dots_of(edits: Iterable[Edit]) -> DotRanges:
    return DotRanges(edit.dot for edit in edits)


# -- dot ranges --------------------------------------------------------------------------------------------------------


@given(st.sets(st.integers(1, 30)), st.integers(1, 35))
def test_dot_ranges_find_the_greatest_missing_counter(known: set[int], up_to: int) -> None:
    actor = b"a" * 16
    found = DotRanges(Dot(actor, n) for n in sorted(known, reverse=True)).highest_missing(actor, up_to)
    assert found == max((n for n in range(1, up_to + 1) if n not in known), default=0)
    assert DotRanges(()).highest_missing(actor, up_to) == up_to


# -- small explicit histories ------------------------------------------------------------------------------------------


def make_edit(author: str, value: str | None, context: Mapping[bytes, int], key: str = "wwid/a", **more: Any) -> Edit:
    edit: Edit = Scribe.edit(author, {key: None if value is None else {"alias": value}}, context, **more).edit
    return edit


def test_the_previous_value_follows_causality_and_not_the_wall_clock() -> None:
    first = make_edit("n0", "one", {}, wall=900.0)
    beside = make_edit("n1", "two", {}, wall=950.0)
    second = make_edit("n0", "three", {Scribe.actor("n0"): 1}, wall=1.0)
    past = KeyHistory((first, beside, second), dots_of((first, beside, second)))
    assert past.value_before(first, "wwid/a") == past.value_before(beside, "wwid/a") == PreviousValue(True, None)
    assert past.value_before(second, "wwid/a") == PreviousValue(True, {"alias": "one"})
    assert past.newest_unseen(first, "wwid/a") in (beside, second) and past.newest_unseen(second, "wwid/a") == beside
    assert past.value_before(second, "wwid/b") == PreviousValue(True, None) and past.edits_of("wwid/b") == ()


def test_the_winner_against_a_concurrent_removal_depends_on_the_feature_level_at_the_time() -> None:
    lesser, greater = sorted(("n1", "n2"), key=Scribe.actor)
    value = Scribe.edit(lesser, {"wwid/a": {"alias": "one"}}, {}).edit
    removal = Scribe.edit(greater, {"wwid/a": None}, {}).edit
    solved = Scribe.edit("n3", {"wwid/a": {"alias": "solved"}}, {value.actor: 1, removal.actor: 1}).edit
    edits = (value, removal, solved)
    for level, expected in ((1, None), (2, {"alias": "one"})):
        past = KeyHistory(edits, dots_of(edits), None, lambda clock, level=level: level if clock == solved.context else 1)
        assert past.value_before(solved, "wwid/a") == PreviousValue(True, expected)


def test_the_previous_value_of_concurrent_siblings_is_the_winner() -> None:
    a, b = Scribe.actor("n0"), Scribe.actor("n1")
    left, right = make_edit("n0", "left", {}), make_edit("n1", "right", {})
    solved = make_edit("n0", "both", {a: 1, b: 1}, kind=RESOLVE, covers={"wwid/a": [left.dot, right.dot]})
    past = KeyHistory((left, right, solved), dots_of((left, right, solved)))
    winner = max((left, right), key=lambda e: (e.lamport, e.actor))
    assert past.value_before(solved, "wwid/a") == PreviousValue(True, winner.changes["wwid/a"])


def test_the_intersection_of_two_contexts_is_a_valid_state() -> None:
    a, b = Scribe.actor("n0"), Scribe.actor("n1")
    first = make_edit("n0", "one", {})
    second = make_edit("n1", "two", {a: 1})
    left = make_edit("n0", "left", {a: 1, b: 1})
    right = make_edit("n1", "right", {a: 1, b: 1})
    late = make_edit("n2", "late", {a: 1})
    edits = (first, second, left, right, late)
    past = KeyHistory(edits, dots_of(edits))
    assert past.value_at(meet_clocks(left.context, right.context), "wwid/a") == PreviousValue(True, {"alias": "two"})
    assert past.value_at(meet_clocks(left.context, late.context), "wwid/a") == PreviousValue(True, {"alias": "one"})
    assert past.value_at({}, "wwid/a") == PreviousValue(True, None)
    assert KeyHistory(edits[1:], dots_of(edits[1:])).value_at({a: 1}, "wwid/a") == PreviousValue(False)


def test_a_missing_edit_matters_only_if_it_may_not_have_been_overwritten() -> None:
    actor = Scribe.actor("n0")
    lost = make_edit("n0", "lost", {})
    kept = make_edit("n0", "kept", {actor: 1})
    last = make_edit("n0", "last", {actor: 2})
    known = (kept, last)
    past = KeyHistory(known, dots_of(known))
    assert past.value_before(last, "wwid/a") == PreviousValue(True, {"alias": "kept"})
    assert past.value_before(kept, "wwid/a") == PreviousValue(False)
    only = KeyHistory((last,), dots_of((last,)))
    assert only.value_before(last, "wwid/a") == PreviousValue(False)
    assert past.complete_since(kept, {actor: 3}) and not only.complete_since(lost, {actor: 3})


def test_the_checkpoint_vouches_for_a_later_edit() -> None:
    actor = Scribe.actor("n0")
    other = make_edit("n0", "x", {}, key="defaults")
    kept = make_edit("n0", "kept", {actor: 1}, key="wwid/b")
    last = make_edit("n0", "last", {actor: 2})
    base = CheckpointState({actor: 2}, {actor: 2}, {"wwid/b": (kept.dot,)})
    past = KeyHistory((kept, last), dots_of((kept, last)), base)
    assert past.value_before(last, "wwid/a") == PreviousValue(True, None), "it was not live at the checkpoint"
    assert KeyHistory((last,), dots_of((last,))).value_before(last, "wwid/a") == PreviousValue(False)
    again = make_edit("n0", "again", {actor: 2}, key="wwid/b")
    assert KeyHistory((kept, again), dots_of((kept, again)), base).value_before(again, "wwid/b") == PreviousValue(True, {"alias": "kept"})
    assert KeyHistory((again,), dots_of((again,)), base).value_before(again, "wwid/b") == PreviousValue(False), (
        "a live value that is not known"
    )
    assert other.dot == Dot(actor, 1)


# -- generated histories -----------------------------------------------------------------------------------------------


class SimulatedCluster:
    """Simulated members that write and synchronize on command. The first member also compacts its log."""

    def __init__(self) -> None:
        founding = Scribe.founding("n0")
        self.log: dict[Dot, SignedEdit] = {founding.dot: founding}
        self.replica: Replica = Scribe.replica(founding)
        clock = {Scribe.actor("n0"): 1}
        for name in NAMES[1:]:
            joined = Scribe.registration("n0", Scribe.member(name), clock)
            self.log[joined.dot] = joined
            self.replica.commit(joined)
            clock = dict(self.replica.registers.clock)
        self.clocks: dict[str, dict[bytes, int]] = {name: dict(clock) for name in NAMES}
        self.reported_clocks = {name: dict(clock) for name in NAMES}
        """The clock that each member last reported to the first member, whose own clock covers all of them."""
        self.archive: list[SignedEdit] = []

    def in_order(self, clock: Mapping[bytes, int]) -> list[SignedEdit]:
        return sorted((s for dot, s in self.log.items() if covers(clock, dot)), key=lambda s: edit_sort_key(s.edit))

    def registers(self, clock: Mapping[bytes, int]) -> RegisterMap:
        """Apply all edits that the clock covers, including those that the first member has compacted."""
        register_map = RegisterMap()
        for signed in self.in_order(clock):
            register_map.apply(signed.edit)
        return register_map

    def write(self, name: str, keys: list[str], value: str | None, kind: str, some: int) -> None:
        clock = self.clocks[name]
        register_map = self.registers(clock)
        named = {}
        if kind != CHANGE:
            named = {key: [s.dot for s in register_map.siblings(key)][: some + 1] for key in keys}
        changes = {key: None if value is None else {"alias": value} for key in keys}
        signed = Scribe.edit(name, changes, clock, lamport=register_map.lamport + 1, kind=kind, covers=named)
        self.log[signed.dot] = signed
        self.receive(name, {**clock, signed.dot.actor: signed.dot.counter})

    def sync_from(self, name: str, other: str) -> None:
        self.receive(name, self.clocks[other])
        if name == NAMES[0]:
            self.reported_clocks[other] = dict(self.clocks[other])

    def receive(self, name: str, clock: Mapping[bytes, int]) -> None:
        before = self.clocks[name]
        self.clocks[name] = join_clocks(before, clock)
        if name == NAMES[0]:
            for signed in self.in_order(self.clocks[name]):
                if not covers(before, signed.dot):
                    self.replica.commit(signed)

    def compact(self, remembers: bool) -> None:
        stable: Mapping[bytes, int] = self.clocks[NAMES[0]]
        for clock in (self.reported_clocks[name] for name in NAMES[1:]):
            stable = meet_clocks(stable, clock)
        compaction = self.replica.plan_compaction(stable)
        if compaction is not None:
            gone = [self.log[dot] for dot in compaction.removed]
            self.archive = [*self.archive, *gone] if remembers else self.archive
            self.replica.apply_compaction(compaction)


STEPS = st.lists(
    st.one_of(
        st.tuples(
            st.just("write"),
            st.sampled_from(NAMES),
            st.lists(st.sampled_from(KEYS), min_size=1, max_size=3, unique=True),
            st.one_of(st.none(), st.sampled_from("xyz")),
            st.sampled_from((CHANGE, CHANGE, CHANGE, RESOLVE, LATE)),
            st.integers(0, 2),
        ),
        st.tuples(st.just("hear"), st.sampled_from(NAMES), st.sampled_from(NAMES)),
        st.tuples(st.just("all")),
        st.tuples(st.just("collect"), st.booleans()),
    ),
    max_size=25,
)


@given(STEPS)
def test_reported_previous_values_are_correct(steps: list[tuple[Any, ...]]) -> None:
    world = SimulatedCluster()
    for what, *arguments in steps:
        if what == "write":
            world.write(*arguments)
        elif what == "hear":
            world.sync_from(*arguments)
        elif what == "all":
            for name in (*NAMES, *NAMES):
                for other in NAMES:
                    world.sync_from(name, other)
        else:
            world.compact(arguments[0])
    replica = world.replica
    known = [*replica.edits(), *world.archive]
    assert len({s.dot for s in known}) == len(known)
    held = replica.checkpoint
    base = CheckpointState(held.clock, held.floor, held.siblings) if held is not None else None
    past = KeyHistory([s.edit for s in known if not replica.is_void(s)], DotRanges(s.dot for s in known), base)
    everything = len(known) == sum(replica.registers.clock.values())
    for signed in known:
        edit = signed.edit
        true = world.registers(edit.context)
        for key in edit.changes:
            reported_clocks = past.value_before(edit, key)
            assert reported_clocks.known or not everything, "nothing is missing"
            if reported_clocks.known:
                assert reported_clocks.value == true.value(key), (key, edit.dot)
        if past.complete_since(edit, replica.registers.clock):
            unseen = [
                dot for dot in world.log if covers(replica.registers.clock, dot) and not covers(edit.context, dot) and dot != edit.dot
            ]
            assert {s.dot for s in known} >= set(unseen)
    for signed in known:  # an edit that had seen everything at the last compaction has no unknown previous value
        if base is None or dominates(signed.edit.context, base.clock):
            assert all(past.value_before(signed.edit, key).known for key in signed.edit.changes)


@pytest.mark.parametrize("remembers", [True, False])
def test_after_compaction_only_a_node_with_an_archive_knows_previous_values(remembers: bool) -> None:
    world = SimulatedCluster()
    for value in ("one", "two"):
        world.write("n0", ["wwid/a"], value, CHANGE, 0)
    for name in NAMES[1:]:
        world.sync_from(name, "n0")
        world.sync_from("n0", name)
    world.compact(remembers)
    world.write("n0", ["wwid/a"], "three", CHANGE, 0)
    known = [*world.replica.edits(), *world.archive]
    base = world.replica.checkpoint
    assert base is not None and world.replica.signed(Dot(Scribe.actor("n0"), 4)) is None, "the first value is compacted"
    past = KeyHistory([s.edit for s in known], DotRanges(s.dot for s in known), CheckpointState(base.clock, base.floor, base.siblings))
    two, three = (world.log[Dot(Scribe.actor("n0"), n)].edit for n in (5, 6))
    assert past.value_before(three, "wwid/a") == PreviousValue(True, {"alias": "two"})
    assert past.value_before(two, "wwid/a") == (PreviousValue(True, {"alias": "one"}) if remembers else PreviousValue(False))
