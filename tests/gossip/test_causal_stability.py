"""The stable clock, checked against an oracle that sees every member's clock."""

from hypothesis import given
from hypothesis import strategies as st

from gossip.causal_stability import MemberClocks, clock_hash
from store.limits import limit
from store.replica.clocks import Dot, dominates

A, B = b"a" * 16, b"b" * 16
NAMED = {"n2": b"n2", "n3": b"n3"}


def test_nothing_is_stable_before_every_member_has_reported_its_clock() -> None:
    clocks = MemberClocks({A: 5, B: 3})
    clocks.record_clock(b"n2", {A: 5, B: 2})
    assert clocks.stability(NAMED, {}, {}) == ({}, ("n2", "n3"))
    clocks.record_clock(b"n3", {A: 4})
    assert clocks.stability(NAMED, {}, {}) == ({A: 4}, ("n2", "n3"))
    clocks.record_same_clock(b"n2")
    clocks.record_same_clock(b"n3")
    assert clocks.stability(NAMED, {}, {}) == ({A: 5, B: 3}, ())


def test_the_stable_clock_does_not_advance_while_a_member_is_ahead_of_this_node() -> None:
    clocks = MemberClocks({A: 5})
    clocks.record_clock(b"n2", {A: 5, B: 1})
    assert clocks.stability({"n2": b"n2"}, {}, {A: 2}) == ({A: 2}, ())


def test_the_stable_clock_never_decreases() -> None:
    clocks = MemberClocks({A: 5})
    clocks.record_clock(b"n2", {A: 1})
    assert clocks.stability({"n2": b"n2"}, {}, {A: 4}).stable_clock == {A: 4}


def test_a_heartbeat_tag_identifies_a_former_clock_of_this_node() -> None:
    clocks = MemberClocks({A: 1})
    first = clocks.tag
    clocks.advance({A: 2})
    clocks.record_tag(b"n2", first)
    assert clocks.clock_of(b"n2") == {A: 1}
    clocks.record_tag(b"n2", clocks.tag)
    assert clocks.clock_of(b"n2") == {A: 2}
    clocks.record_tag(b"n2", clock_hash({A: 9})[:8])
    assert clocks.clock_of(b"n2") == {A: 2}, "an unknown tag is ignored"
    for counter in range(3, 4 + limit("past_clocks")):
        clocks.advance({A: counter})
    clocks.record_tag(b"n3", first)
    assert clocks.clock_of(b"n3") is None, "too long ago"


def test_a_departed_member_counts_until_all_others_know_of_it() -> None:
    clocks = MemberClocks({A: 5})
    clocks.record_clock(b"n2", {A: 3})
    clocks.record_clock(b"gone", {A: 1})
    assert clocks.stability({"n2": b"n2"}, {b"gone": Dot(A, 4)}, {}).stable_clock == {A: 1}
    clocks.record_clock(b"n2", {A: 4})
    assert clocks.stability({"n2": b"n2"}, {b"gone": Dot(A, 4)}, {}).stable_clock == {A: 4}
    clocks.record_clock(b"n2", {A: 3})
    clocks.retain([b"n2"])
    assert clocks.stability({"n2": b"n2"}, {b"gone": Dot(A, 4)}, {}).stable_clock == {}


def test_the_hash_does_not_depend_on_the_order() -> None:
    assert clock_hash({A: 1, B: 2}) == clock_hash({B: 2, A: 1}) != clock_hash({A: 2, B: 1})


_clock = st.dictionaries(st.sampled_from([b"%016d" % n for n in range(4)]), st.integers(1, 4), max_size=4)


@given(_clock, st.lists(_clock, max_size=4), _clock)
def test_the_stable_clock_is_below_every_members_clock(
    own: dict[bytes, int], others: list[dict[bytes, int]], floor: dict[bytes, int]
) -> None:
    clocks = MemberClocks(own)
    for number, clock in enumerate(others):
        clocks.record_clock(b"n%d" % number, clock)
    found = clocks.stability({f"n{number}": b"n%d" % number for number in range(len(others))}, {}, floor).stable_clock
    if dict(found) != floor:
        assert all(dominates(clock, found) for clock in (own, *others))
        assert dominates(found, floor)
        assert all(any(found.get(a, 0) == clock.get(a, 0) for clock in (own, *others)) for a in own), "the greatest such clock"
