"""Estimation of other hosts' clock offsets from the timestamps in their cells."""

from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view import clock_skew
from agent.cluster.view.clock_skew import MAX_SKEW_SAMPLES, MIN_SKEW_SAMPLES, ClockSkew
from gossip.events import Publish

NOW = 1_800_000_000.0


def entries(*times: float) -> dict[int, Any]:
    return {number: SimpleNamespace(cell=SimpleNamespace(observed_at=at)) for number, at in enumerate(times)}


class FakeEngine:
    """A fake engine with one peer, whose newest cell and stream age the test sets."""

    later = 0.0

    def __init__(self) -> None:
        self.age_ms = 0
        stream = SimpleNamespace(fresh=True, entries=entries(NOW - 900.0), age_ms=lambda _: self.age_ms)
        self.streams: dict[str, Any] = {"n2": stream}
        self.identity = SimpleNamespace(name="n1")
        self.health = SimpleNamespace(streams=self.streams)

    def report(self, clocks: ClockSkew, observed_at: float, *, age_ms: int = 0) -> None:
        self.streams["n2"].entries = entries(observed_at, 0.0)
        self.age_ms = age_ms
        clocks.on_change(Publish(health=frozenset({"n1", "n2"})))


@pytest.fixture(autouse=True)
def fake_wall_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    FakeEngine.later = 0.0
    monkeypatch.setattr(clock_skew.time, "time", lambda: NOW + FakeEngine.later)


@given(st.floats(-1e6, 1e6), st.lists(st.integers(0, 5000), min_size=3, max_size=12))
def test_the_offset_estimate_uses_the_least_delayed_sample(offset: float, ages: list[int]) -> None:
    fake, FakeEngine.later = FakeEngine(), 0.0
    clocks = ClockSkew(fake)  # type: ignore[arg-type]
    fake.report(clocks, NOW - 1e7)
    late = []
    for number, waited in enumerate(ages):  # each sample is newer, and has a delay that the stream's age does not include
        FakeEngine.later = 20.0 * number
        fake.report(clocks, NOW + FakeEngine.later - waited / 1000 + offset)
        late.append(waited / 1000)
    assert clocks.offsets()["n2"] == pytest.approx(offset - min(late[-MAX_SKEW_SAMPLES:]), abs=0.01)


def test_the_first_report_is_ignored_and_an_estimate_needs_several_samples() -> None:
    fake = FakeEngine()
    clocks = ClockSkew(fake)  # type: ignore[arg-type]
    fake.report(clocks, NOW - 4000)
    assert not clocks.offsets(), "the age of the first report is unknown"
    for number in range(MIN_SKEW_SAMPLES):
        assert not clocks.offsets()
        fake.report(clocks, NOW + 100 + number)
    assert clocks.offsets()["n2"] == pytest.approx(100 + MIN_SKEW_SAMPLES - 1)
    fake.report(clocks, NOW + 50)
    assert clocks.offsets()["n2"] == pytest.approx(100 + MIN_SKEW_SAMPLES - 1), "an older cell that arrives late is ignored"


def test_a_node_that_is_gone_is_forgotten() -> None:
    fake = FakeEngine()
    clocks = ClockSkew(fake)  # type: ignore[arg-type]
    for number in range(4):
        fake.report(clocks, NOW + number)
    assert clocks.offsets()
    del fake.streams["n2"]
    clocks.on_change(Publish(health=frozenset({"n2"})))
    assert not clocks.offsets()
