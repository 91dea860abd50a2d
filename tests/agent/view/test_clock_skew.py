"""How far other hosts' clocks are off, from what their cells tell."""

from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.view import clock_skew
from agent.view.clock_skew import MAX_SKEW_SAMPLES, MIN_SKEW_SAMPLES, ClockSkew
from gossip.events import Publish

NOW = 1_800_000_000.0


def entries(*times: float) -> dict[int, Any]:
    return {number: SimpleNamespace(cell=SimpleNamespace(observed_at=at)) for number, at in enumerate(times)}


class Fake:
    """An engine with one other node, whose newest cell and age the test sets."""

    later = 0.0

    def __init__(self) -> None:
        self.age_ms = 0
        stream = SimpleNamespace(fresh=True, entries=entries(NOW - 900.0), age_ms=lambda _: self.age_ms)
        self.streams: dict[str, Any] = {"n2": stream}
        self.identity = SimpleNamespace(name="n1")
        self.health = SimpleNamespace(streams=self.streams)

    def told(self, clocks: ClockSkew, observed_at: float, *, age_ms: int = 0) -> None:
        self.streams["n2"].entries = entries(observed_at, 0.0)
        self.age_ms = age_ms
        clocks.on_change(Publish(health=frozenset({"n1", "n2"})))


@pytest.fixture(autouse=True)
def still(monkeypatch: pytest.MonkeyPatch) -> None:
    Fake.later = 0.0
    monkeypatch.setattr(clock_skew.time, "time", lambda: NOW + Fake.later)


@given(st.floats(-1e6, 1e6), st.lists(st.integers(0, 5000), min_size=3, max_size=12))
def test_the_delay_never_makes_a_clock_look_further_behind_than_the_quickest_sample(offset: float, ages: list[int]) -> None:
    fake, Fake.later = Fake(), 0.0
    clocks = ClockSkew(fake)  # type: ignore[arg-type]
    fake.told(clocks, NOW - 1e7)
    late = []
    for number, waited in enumerate(ages):  # each was observed at a later time, and waited where no age tells of it
        Fake.later = 20.0 * number
        fake.told(clocks, NOW + Fake.later - waited / 1000 + offset)
        late.append(waited / 1000)
    assert clocks.offsets()["n2"] == pytest.approx(offset - min(late[-MAX_SKEW_SAMPLES:]), abs=0.01)


def test_one_sample_is_none_and_what_was_there_before_is_none_either() -> None:
    fake = Fake()
    clocks = ClockSkew(fake)  # type: ignore[arg-type]
    fake.told(clocks, NOW - 4000)
    assert not clocks.offsets(), "how old that is, nobody knows"
    for number in range(MIN_SKEW_SAMPLES):
        assert not clocks.offsets()
        fake.told(clocks, NOW + 100 + number)
    assert clocks.offsets()["n2"] == pytest.approx(100 + MIN_SKEW_SAMPLES - 1)
    fake.told(clocks, NOW + 50)
    assert clocks.offsets()["n2"] == pytest.approx(100 + MIN_SKEW_SAMPLES - 1), "an older cell that came late says nothing"


def test_a_node_that_is_gone_is_forgotten() -> None:
    fake = Fake()
    clocks = ClockSkew(fake)  # type: ignore[arg-type]
    for number in range(4):
        fake.told(clocks, NOW + number)
    assert clocks.offsets()
    del fake.streams["n2"]
    clocks.on_change(Publish(health=frozenset({"n2"})))
    assert not clocks.offsets()
