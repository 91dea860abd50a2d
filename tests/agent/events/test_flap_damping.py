"""What comes and goes: told once when it begins, once when it has settled, and whatever is worse meanwhile."""

from agent.events.flap_damping import FLAP_CHANGES, FLAP_WINDOW_SECONDS, FlapDamper, FlapDecision

KEY = ("multipath.map", "361", "n1")
WELL, BAD, WORSE = 1, 5, 7


def test_a_few_changes_are_told_and_then_the_unrest_once() -> None:
    unrest = FlapDamper()
    moves = [unrest.record(KEY, BAD if n % 2 == 0 else WELL, n * 10.0) for n in range(20)]
    assert moves[: FLAP_CHANGES - 1] == [FlapDecision(True)] * (FLAP_CHANGES - 1)
    assert moves[FLAP_CHANGES - 1] == FlapDecision(False, starts_flapping=True) and set(moves[FLAP_CHANGES:]) == {FlapDecision(False)}
    assert unrest.is_flapping([KEY]) and not unrest.is_flapping([("multipath.map", "362", "n1")])


def test_what_is_worse_than_all_before_is_told_meanwhile() -> None:
    unrest = FlapDamper()
    for n in range(FLAP_CHANGES):
        unrest.record(KEY, BAD if n % 2 == 0 else WELL, float(n))
    assert [unrest.record(KEY, severity, 10.0).report for severity in (WELL, WORSE, BAD, WORSE)] == [False, True, False, False]


def test_the_change_that_begins_it_is_told_if_it_is_the_worst() -> None:
    unrest = FlapDamper()
    moves = [unrest.record(KEY, severity, 0.0) for severity in [BAD] * (FLAP_CHANGES - 1) + [WORSE]]
    assert moves[-1] == FlapDecision(True, starts_flapping=True)


def test_it_has_settled_once_it_was_quiet_for_long() -> None:
    unrest = FlapDamper()
    for n in range(FLAP_CHANGES):
        unrest.record(KEY, BAD, float(n))
    unrest.record(("multipath.map", "362", "n1"), BAD, 0.0)
    last = FLAP_CHANGES - 1.0
    assert unrest.pop_settled(last + FLAP_WINDOW_SECONDS - 1) == []
    assert unrest.pop_settled(last + FLAP_WINDOW_SECONDS) == [KEY] and unrest.pop_settled(last + FLAP_WINDOW_SECONDS) == [], (
        "told once, and only of what came and went"
    )
    assert unrest.record(KEY, BAD, last + FLAP_WINDOW_SECONDS) == FlapDecision(True), "it begins anew"


def test_changes_far_apart_are_no_unrest() -> None:
    unrest = FlapDamper()
    assert all(unrest.record(KEY, BAD, n * (FLAP_WINDOW_SECONDS + 1) / (FLAP_CHANGES - 1)) == FlapDecision(True) for n in range(20))


def test_what_began_earlier_and_goes_on_keeps_nothing_from_settling() -> None:
    unrest, other = FlapDamper(), ("multipath.map", "362", "n1")
    for key in [other, KEY] * FLAP_CHANGES:
        unrest.record(key, BAD, 0.0)
    unrest.record(other, BAD, 1.0)
    assert [unrest.pop_settled(FLAP_WINDOW_SECONDS), unrest.pop_settled(FLAP_WINDOW_SECONDS + 1)] == [[KEY], [other]]
