"""Path baselines, which grow automatically and shrink only on an admin's instruction."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from apply.health.baseline import (
    Acceptance,
    Baseline,
    PeerComparison,
    adopt_paths,
    apply_acceptance,
    compare_path_counts,
    decode_baseline,
    drop_unconfigured,
    encode_baseline,
    expire_acceptance,
    forget_absent_paths,
    learn_paths,
    record_agreement,
)

HOUR = 3600.0
A, B, C = "fc:a>x", "fc:b>x", "fc:c>x"


def test_paths_are_learned_immediately_without_a_learn_window() -> None:
    baseline = learn_paths(Baseline(), {A, B}, 1000.0, 0)
    assert (baseline.identities, baseline.source) == ((A, B), "learned")


def test_learning_requires_an_uninterrupted_window() -> None:
    baseline = learn_paths(Baseline(), {A, B}, 1000.0, 600)
    assert (baseline.identities, baseline.source) == ((), "none")
    baseline = learn_paths(baseline, {A}, 1300.0, 600)
    baseline = learn_paths(baseline, {A, B}, 1400.0, 600)
    baseline = learn_paths(baseline, {A, B}, 1600.0, 600)
    assert baseline.identities == (A,)
    baseline = learn_paths(baseline, {A, B}, 2000.0, 600)
    assert baseline.identities == (A, B)


def test_a_clock_set_back_restarts_the_window() -> None:
    baseline = learn_paths(Baseline(), {A}, 10_000.0, 600)
    baseline = learn_paths(baseline, {A}, 1000.0, 600)
    assert not baseline.identities
    baseline = learn_paths(baseline, {A}, 1600.0, 600)
    assert baseline.identities == (A,)


def test_no_path_is_removed_automatically() -> None:
    baseline = learn_paths(Baseline(), {A, B}, 0.0, 0)
    assert learn_paths(baseline, set(), 1e9, 0).identities == (A, B)


def test_acceptance_shrinks_once() -> None:
    baseline = learn_paths(Baseline(), {A, B}, 0.0, 0)
    word = Acceptance("dot1", (A,))
    accepted = apply_acceptance(baseline, word, 10.0)
    assert (accepted.identities, accepted.source) == ((A,), "accepted")
    grown = learn_paths(accepted, {A, C}, 20.0, 0)
    assert (grown.identities, grown.source) == ((A, C), "learned")
    assert apply_acceptance(grown, word, 30.0) == grown
    assert apply_acceptance(grown, Acceptance("dot2", (C,)), 30.0).identities == (C,)


def test_an_expired_acceptance_restores_the_previous_baseline() -> None:
    baseline = learn_paths(Baseline(), {A, B}, 0.0, 0)
    accepted = apply_acceptance(baseline, Acceptance("dot1", (A,), expires=100.0), 10.0)
    assert expire_acceptance(accepted, 99.0).identities == (A,)
    back = expire_acceptance(learn_paths(accepted, {A, C}, 50.0, 0), 100.0)
    assert (back.identities, back.source) == ((A, B, C), "learned")
    assert apply_acceptance(back, Acceptance("dot1", (A,), expires=100.0), 101.0) == back


def test_an_acceptance_that_comes_too_late_changes_nothing() -> None:
    baseline = learn_paths(Baseline(), {A, B}, 0.0, 0)
    late = apply_acceptance(baseline, Acceptance("dot1", (A,), expires=100.0), 100.0)
    assert late.identities == (A, B)
    assert late.applied == "dot1"


def test_a_second_temporary_acceptance_remembers_the_paths_of_the_first() -> None:
    baseline = learn_paths(Baseline(), {A, B, C}, 0.0, 0)
    first = apply_acceptance(baseline, Acceptance("dot1", (A, B), expires=100.0), 10.0)
    second = apply_acceptance(first, Acceptance("dot2", (A,), expires=200.0), 20.0)
    assert expire_acceptance(second, 200.0).identities == (A, B, C)


def test_the_baseline_from_peers_is_adopted_unless_an_acceptance_exists() -> None:
    assert adopt_paths(Baseline((A,)), (B,)).identities == (A, B)
    accepted = apply_acceptance(Baseline((A, B)), Acceptance("dot1", (A,)), 0.0)
    assert adopt_paths(accepted, (B,)) == accepted


@pytest.mark.parametrize(
    ("size", "agreed", "peers", "found"),
    [
        (1, 0, [2, 2, 4], PeerComparison.FEWER),
        (2, 0, [2, 2, 4], PeerComparison.ALIKE),
        (2, 0, [2, 4], PeerComparison.ALIKE),
        (4, 0, [2, 2, 4], PeerComparison.UNLIKE),
        (4, 0, [2, 2], PeerComparison.MORE),
        (4, 0, [4, 4, 2], PeerComparison.ALIKE),
        (1, 0, [], PeerComparison.ALIKE),
        (2, 0, [4], PeerComparison.UNLIKE),
        (4, 0, [2], PeerComparison.UNLIKE),
        (4, 2, [2], PeerComparison.MORE),
        (2, 4, [4], PeerComparison.FEWER),
        (2, 2, [4], PeerComparison.ALIKE),
        (4, 0, [4, 2, 2], PeerComparison.UNLIKE),
        (4, 2, [4, 2, 2], PeerComparison.MORE),
    ],
)
def test_comparison_with_peers(size: int, agreed: int, peers: list[int], found: PeerComparison) -> None:
    assert compare_path_counts(size, agreed, peers) is found


@given(st.integers(1, 4), st.integers(1, 5))
def test_of_nodes_that_agreed_only_the_one_that_changed_is_named(size: int, peers: int) -> None:
    assert (compare_path_counts(size, 2, [2] * peers) is PeerComparison.ALIKE) == (size == 2)
    assert compare_path_counts(2, 2, [size, *[2] * (peers - 1)]) is PeerComparison.ALIKE


def test_a_node_remembers_that_it_agreed_with_all_peers() -> None:
    two = Baseline((A, B))
    assert record_agreement(two, [2, 2]).agreed == 2
    assert record_agreement(two, [2, 4]) is record_agreement(two, []) is two


# -- forgetting -------------------------------------------------------------------------------------------------------

PAIR = Baseline((A, B))


def after_polls(baseline: Baseline, present: set[str], hours: list[float], days: int = 1) -> Baseline:
    for hour in hours:
        baseline = forget_absent_paths(baseline, present, hour * HOUR, days)
    return baseline


def test_a_path_that_does_not_come_back_is_forgotten_after_so_many_days() -> None:
    almost = after_polls(PAIR, {A}, [1000.0 + n for n in range(24)])
    assert (almost.identities, almost.absent) == ((A, B), {B: (23, 1023)})
    gone = after_polls(almost, {A}, [1024.0])
    assert (gone.identities, gone.absent, gone.source) == ((A,), {}, "learned")
    assert learn_paths(gone, {A, B}, 1e9, 0).identities == (A, B), "it may come back as any other"


def test_within_an_hour_nothing_is_counted_and_nothing_has_to_be_stored() -> None:
    once = after_polls(PAIR, {A}, [1000.0])
    assert after_polls(once, {A}, [1000.1, 1000.5, 1000.9]) is once


def test_the_absence_count_restarts_when_a_path_returns() -> None:
    back = after_polls(after_polls(PAIR, {A}, [1000.0 + n for n in range(24)]), {A, B}, [1024.0])
    assert back == PAIR
    assert after_polls(back, {A}, [1025.0 + n for n in range(24)]).identities == (A, B)


def test_paths_are_never_forgotten_if_forgetting_is_disabled() -> None:
    assert after_polls(PAIR, {A}, [1000.0 + n for n in range(10_000)], days=0) is PAIR
    assert after_polls(after_polls(PAIR, {A}, [1000.0, 1001.0]), {A}, [1002.0], days=0) == PAIR, "disabling resets the count"


@pytest.mark.parametrize("leap", [-5000.0, 90_000.0])
def test_hours_without_polls_do_not_count_despite_clock_jumps(leap: float) -> None:
    before = after_polls(PAIR, {A}, [1000.0 + n for n in range(12)])
    after = after_polls(before, {A}, [1011.0 + leap])
    assert (after.identities, after.absent) == ((A, B), {B: (12, int(1011 + leap))})


def test_a_lun_with_no_paths_left_keeps_its_baseline() -> None:
    assert after_polls(PAIR, set(), [1000.0 + n for n in range(100)]) is PAIR
    assert after_polls(PAIR, {C}, [1000.0 + n for n in range(100)]) is PAIR, "others stand in its place: a person has to say so"


def test_an_expired_acceptance_restarts_the_absence_count() -> None:
    accepted = apply_acceptance(PAIR, Acceptance("dot1", (A,), expires=100.0), 10.0)
    back = expire_acceptance(after_polls(accepted, {A}, [0.0]), 100.0)
    assert back.identities == (A, B) and after_polls(back, {A}, [float(n) for n in range(24)]).identities == (A, B)
    assert after_polls(back, {A}, [float(n) for n in range(25)]).identities == (A,)


NAMES = st.frozensets(st.text(max_size=5), max_size=4)


@given(NAMES, st.dictionaries(st.text(max_size=5), st.floats(0, 1e9), max_size=3), NAMES, st.text(max_size=4))
def test_storing_loses_nothing(names: frozenset[str], candidates: dict[str, float], before: frozenset[str], dot: str) -> None:
    absent = dict.fromkeys(names, (7, 480000))
    baseline = Baseline(tuple(sorted(names)), candidates, Acceptance(dot, tuple(names), 5.0, "r", "b"), tuple(before), dot, absent)
    assert decode_baseline(encode_baseline(baseline)) == baseline


@given(st.binary(max_size=40))
def test_any_other_record_is_none_or_a_whole_baseline(data: bytes) -> None:
    assert isinstance(decode_baseline(data), Baseline | None)


@given(st.lists(st.tuples(NAMES, st.floats(0, 100)), max_size=6), st.floats(0, 50))
def test_observing_only_ever_grows(polls: list[tuple[frozenset[str], float]], window: float) -> None:
    baseline = Baseline()
    for usable, now in polls:
        after = learn_paths(baseline, usable, now, window)
        assert set(baseline.identities) <= set(after.identities) <= set(baseline.identities) | usable
        assert not set(after.candidates) & set(after.identities)
        baseline = after


@given(NAMES, st.lists(st.tuples(NAMES, st.floats(0, 1e6), st.integers(0, 3)), max_size=12))
def test_forgetting_only_ever_shrinks_and_never_to_nothing(names: frozenset[str], polls: list[tuple[frozenset[str], float, int]]) -> None:
    baseline = Baseline(tuple(sorted(names)))
    for present, now, days in polls:
        after = forget_absent_paths(baseline, present, now, days)
        assert set(after.identities) <= set(baseline.identities)
        assert set(baseline.identities) & present <= set(after.identities)
        assert bool(after.identities) == bool(baseline.identities)
        assert set(after.absent) <= set(after.identities)
        baseline = after


def test_a_record_of_an_earlier_version_is_read() -> None:
    old = msgspec.msgpack.encode({"identities": ["x"], "candidates": {}, "accepted": None, "before": [], "applied": ""})
    assert decode_baseline(old) == Baseline(("x",))


# -- LUNs that were removed from the configuration ----------------------------------------------------------------------


def while_unconfigured(baseline: Baseline, hours: list[float], accepted: frozenset[str] = frozenset()) -> dict[str, Baseline]:
    known = {"361": baseline}
    for hour in hours:
        known = drop_unconfigured(known, (), accepted, hour * HOUR)
    return known


def test_a_baseline_outlives_its_lun_for_a_week() -> None:
    almost = while_unconfigured(PAIR, [1000.0 + n for n in range(168)])
    assert almost["361"].identities == (A, B)
    assert drop_unconfigured(almost, ["361"], (), 1170 * HOUR) == {"361": PAIR}, "the old baseline applies again"
    assert while_unconfigured(PAIR, [1000.0 + n for n in range(170)]) == {}
    assert while_unconfigured(PAIR, [1000.0, 9000.0, 1.0])["361"].identities == (A, B), "a clock that was set, or a node that was down"
    once = while_unconfigured(PAIR, [1000.0])["361"]
    assert while_unconfigured(once, [1000.1, 1000.9])["361"] is once, "nothing has to be stored"


def test_an_acceptance_from_before_the_lun_was_removed_is_not_applied_again() -> None:
    acceptance = Acceptance("dot1", (A,))
    gone = while_unconfigured(apply_acceptance(PAIR, acceptance, 0.0), [1000.0 + n for n in range(175)], frozenset({"361"}))
    assert gone["361"].identities == ()
    back = drop_unconfigured(gone, ["361"], ["361"], 1200 * HOUR)["361"]
    assert apply_acceptance(back, acceptance, 1200 * HOUR).source == "none"
    assert drop_unconfigured(gone, (), (), 1200 * HOUR) == {}, "the acceptance no longer exists"


def test_the_end_of_an_acceptance_moves_with_a_clock_that_is_set() -> None:
    accepted = apply_acceptance(PAIR, Acceptance("dot1", (A,), expires=100.0), 10.0)
    moved = apply_acceptance(accepted, Acceptance("dot1", (A,), expires=5100.0), 5020.0)
    assert expire_acceptance(moved, 5099.0).identities == (A,) and expire_acceptance(moved, 5100.0).identities == PAIR.identities


@given(st.lists(st.tuples(st.sets(st.sampled_from([A, B])), st.sampled_from([0.0, 300.0, 600.0, 900.0]))))
def test_a_candidate_that_went_changes_nothing_for_the_others(polls: list[tuple[set[str], float]]) -> None:
    """The extra candidate forces a full recomputation."""
    baseline = Baseline()
    for usable, now in polls:
        rebuilt = learn_paths(msgspec.structs.replace(baseline, candidates={**baseline.candidates, C: 0.0}), usable, now, 600)
        baseline = learn_paths(baseline, usable, now, 600)
        assert baseline == rebuilt


def learned_within_a_minute(baseline: Baseline, usable: set[str]) -> set[str]:
    waiting = learn_paths(learn_paths(baseline, usable, 1000.0, 600), usable, 1059.0, 600)
    assert waiting.identities == baseline.identities
    return set(learn_paths(waiting, usable, 1060.0, 600).identities) - set(baseline.identities)


@pytest.mark.parametrize("expires", [0.0, 9000.0])
def test_only_a_path_that_was_given_up_is_learned_within_a_minute(expires: float) -> None:
    baseline = apply_acceptance(Baseline((A, B)), Acceptance("1", (A,), expires), 0.0)
    assert learned_within_a_minute(baseline, {A, B, C}) == {B}
    assert learned_within_a_minute(apply_acceptance(baseline, Acceptance("2", (A,)), 0.0), {A, B, C}) == {B}
    assert learn_paths(baseline, {A, B}, 1000.0, 0).identities == (A, B)


def test_a_node_that_does_not_know_which_paths_it_gave_up_learns_all_within_a_minute() -> None:
    acceptance = Acceptance("1", (A,))
    for baseline in (Baseline((A,), accepted=acceptance, applied="1"), apply_acceptance(Baseline(), acceptance, 0.0)):
        assert learned_within_a_minute(baseline, {A, B}) == {B}
    temporary = Baseline((A,), accepted=Acceptance("1", (A,), 9000.0), before=(A, B))
    assert learned_within_a_minute(temporary, {A, B, C}) == {B}
