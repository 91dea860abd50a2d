"""Flap damping of events: only the start of flapping, its end, and a new worst state are reported."""

from agent.cluster.events.flap_damping import FLAP_CHANGES, FLAP_WINDOW_SECONDS, FlapDamper, FlapDecision

KEY = ("multipath.map", "361", "n1")
HEALTHY, BAD, WORSE = 1, 5, 7


def test_the_first_changes_are_reported_and_then_flapping_once() -> None:
    damper = FlapDamper()
    moves = [damper.record(KEY, BAD if n % 2 == 0 else HEALTHY, n * 10.0) for n in range(20)]
    assert moves[: FLAP_CHANGES - 1] == [FlapDecision(True)] * (FLAP_CHANGES - 1)
    assert moves[FLAP_CHANGES - 1] == FlapDecision(False, starts_flapping=True) and set(moves[FLAP_CHANGES:]) == {FlapDecision(False)}
    assert damper.is_flapping([KEY]) and not damper.is_flapping([("multipath.map", "362", "n1")])


def test_a_new_worst_state_is_reported_during_flapping() -> None:
    damper = FlapDamper()
    for n in range(FLAP_CHANGES):
        damper.record(KEY, BAD if n % 2 == 0 else HEALTHY, float(n))
    assert [damper.record(KEY, severity, 10.0).report for severity in (HEALTHY, WORSE, BAD, WORSE)] == [False, True, False, False]


def test_the_change_that_starts_flapping_is_reported_if_it_is_the_worst() -> None:
    damper = FlapDamper()
    moves = [damper.record(KEY, severity, 0.0) for severity in [BAD] * (FLAP_CHANGES - 1) + [WORSE]]
    assert moves[-1] == FlapDecision(True, starts_flapping=True)


def test_flapping_ends_after_a_quiet_period() -> None:
    damper = FlapDamper()
    for n in range(FLAP_CHANGES):
        damper.record(KEY, BAD, float(n))
    damper.record(("multipath.map", "362", "n1"), BAD, 0.0)
    last = FLAP_CHANGES - 1.0
    assert damper.pop_settled(last + FLAP_WINDOW_SECONDS - 1) == []
    assert damper.pop_settled(last + FLAP_WINDOW_SECONDS) == [KEY] and damper.pop_settled(last + FLAP_WINDOW_SECONDS) == [], (
        "each flapping key is returned once, and no other key"
    )
    assert damper.record(KEY, BAD, last + FLAP_WINDOW_SECONDS) == FlapDecision(True), "counting starts again"


def test_changes_far_apart_are_not_flapping() -> None:
    damper = FlapDamper()
    assert all(damper.record(KEY, BAD, n * (FLAP_WINDOW_SECONDS + 1) / (FLAP_CHANGES - 1)) == FlapDecision(True) for n in range(20))


def test_a_key_that_keeps_flapping_does_not_delay_the_settling_of_others() -> None:
    damper, other = FlapDamper(), ("multipath.map", "362", "n1")
    for key in [other, KEY] * FLAP_CHANGES:
        damper.record(key, BAD, 0.0)
    damper.record(other, BAD, 1.0)
    assert [damper.pop_settled(FLAP_WINDOW_SECONDS), damper.pop_settled(FLAP_WINDOW_SECONDS + 1)] == [[KEY], [other]]
