"""Identification of a wrong wall clock: the one that differs from the majority, or else the one that was stepped."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.host.health.clock_check import CLOCK_TRUST_SECONDS, ClockCheck


class Host:
    """A host with an adjustable wall clock and a monotonic clock."""

    def __init__(self) -> None:
        self.now, self.shift = 1000.0, 0.0
        self.clock = ClockCheck(lambda: 1e9 + self.now + self.shift, lambda: self.now)

    def check(self, after: float = 60.0, **ahead: float) -> str:
        self.now += after
        return self.clock.note(ahead)


@pytest.mark.parametrize(
    ("ahead", "words"),
    [
        ({}, ""),
        ({"n2": 3600.0, "n3": 0.1, "n4": -0.1}, ""),
        ({"n2": 3600.0, "n3": 0.1}, ""),
        ({"n2": 3600.0, "n3": 3599.0}, "behind the clocks of most other nodes"),
        ({"n2": -3600.0, "n3": -3599.0, "n4": -40.0}, "ahead of the clocks of most other nodes"),
        ({"n2": -40.0}, "apart"),
        ({"n2": 40.0, "n3": 40.0, "n4": 0.0}, "apart"),
        ({"n2": 29.0}, ""),
    ],
)
def test_the_majority_of_clocks_is_assumed_right(ahead: dict[str, float], words: str) -> None:
    note = Host().check(**ahead)
    assert bool(note) == bool(words) and words in note


def test_of_two_clocks_the_one_that_was_set_is_named() -> None:
    this, other = Host(), Host()
    assert this.check(n2=0.0) == other.check(n1=0.0) == ""
    this.shift = 100.0
    for _ in range(3):
        assert "was set" in this.check(n2=-100.0) and other.check(n1=100.0) == ""
    this.shift = 0.0
    assert this.check(n2=0.0) == ""
    assert this.check(n2=40.0) == "", "now it was the other"


def test_suspicion_of_a_corrected_clock_expires() -> None:
    host = Host()
    host.shift = 3600.0
    assert host.check(n2=0.0) == ""
    assert host.check(CLOCK_TRUST_SECONDS + 1, n2=0.0) == ""
    assert host.check(n2=40.0) == ""


@given(st.dictionaries(st.sampled_from(["n2", "n3", "n4"]), st.floats(-1e6, 1e6)))
def test_a_note_contains_no_changing_number(ahead: dict[str, float]) -> None:
    """Otherwise every check would publish a change."""
    known = [Host().check(**each) for each in ({"x": 100.0}, {"x": 9.0, "y": 0.0}, dict.fromkeys("xy", 99.0), dict.fromkeys("xy", -99.0))]
    assert Host().check(**ahead) in known
