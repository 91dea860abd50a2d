"""The length of the pause between two comparisons of rows."""

import pytest

from agent.cluster.events.pacing import BurstPause, pause_for_cost


def pause_after_changes(*times):
    pause = BurstPause(None)
    for time in times:
        pause.record_change(1000.0 + time)
    return pause.seconds


@pytest.mark.parametrize(("duration", "pause"), [(0.001, 0.25), (0.05, 1.0), (5.0, 2.0)])
def test_the_pause_follows_the_cost_of_a_comparison_within_its_bounds(duration, pause):
    assert pause_for_cost(duration) == pytest.approx(pause)


@pytest.mark.parametrize(("seconds", "pause"), [(0, 0.0), (5, 1.0), (10, 2.0), (600, 2.0)])
def test_the_pause_grows_with_a_burst_of_changes(seconds, pause):
    assert pause_after_changes(*range(seconds + 1)) == pytest.approx(pause)


def test_a_failure_after_a_quiet_time_is_followed_as_closely_as_the_first():
    assert pause_after_changes(*range(60), 61) == 0


def test_occasional_changes_are_no_burst():
    assert pause_after_changes(*range(0, 600, 3)) == 0
