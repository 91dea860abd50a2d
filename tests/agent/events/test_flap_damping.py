"""What comes and goes: told once when it begins, once when it has settled, and whatever is worse meanwhile."""

from agent.events.flap_damping import CHANGES, SECONDS, Moved, Unrest

KEY = ("multipath.map", "361", "n1")
WELL, BAD, WORSE = 1, 5, 7


def test_a_few_changes_are_told_and_then_the_unrest_once() -> None:
    unrest = Unrest()
    moves = [unrest.moved(KEY, BAD if n % 2 == 0 else WELL, n * 10.0) for n in range(20)]
    assert moves[: CHANGES - 1] == [Moved(True)] * (CHANGES - 1)
    assert moves[CHANGES - 1] == Moved(False, begins=True) and set(moves[CHANGES:]) == {Moved(False)}
    assert unrest.comes_and_goes([KEY]) and not unrest.comes_and_goes([("multipath.map", "362", "n1")])


def test_what_is_worse_than_all_before_is_told_meanwhile() -> None:
    unrest = Unrest()
    for n in range(CHANGES):
        unrest.moved(KEY, BAD if n % 2 == 0 else WELL, float(n))
    assert [unrest.moved(KEY, severity, 10.0).told for severity in (WELL, WORSE, BAD, WORSE)] == [False, True, False, False]


def test_the_change_that_begins_it_is_told_if_it_is_the_worst() -> None:
    unrest = Unrest()
    moves = [unrest.moved(KEY, severity, 0.0) for severity in [BAD] * (CHANGES - 1) + [WORSE]]
    assert moves[-1] == Moved(True, begins=True)


def test_it_has_settled_once_it_was_quiet_for_long() -> None:
    unrest = Unrest()
    for n in range(CHANGES):
        unrest.moved(KEY, BAD, float(n))
    unrest.moved(("multipath.map", "362", "n1"), BAD, 0.0)
    last = CHANGES - 1.0
    assert unrest.settled(last + SECONDS - 1) == []
    assert unrest.settled(last + SECONDS) == [KEY] and unrest.settled(last + SECONDS) == [], "told once, and only of what came and went"
    assert unrest.moved(KEY, BAD, last + SECONDS) == Moved(True), "it begins anew"


def test_changes_far_apart_are_no_unrest() -> None:
    unrest = Unrest()
    assert all(unrest.moved(KEY, BAD, n * (SECONDS + 1) / (CHANGES - 1)) == Moved(True) for n in range(20))


def test_what_began_earlier_and_goes_on_keeps_nothing_from_settling() -> None:
    unrest, other = Unrest(), ("multipath.map", "362", "n1")
    for key in [other, KEY] * CHANGES:
        unrest.moved(key, BAD, 0.0)
    unrest.moved(other, BAD, 1.0)
    assert [unrest.settled(SECONDS), unrest.settled(SECONDS + 1)] == [[KEY], [other]]
