"""Estimation of other hosts' clock offsets from the timestamps in their cells."""

import time
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.cluster.view.clock_skew import MAX_SKEW_SAMPLES, ClockSkew
from gossip.events import Publish
from store.health.cells import NODE_FACTS, STORAGE, Cell

NOW = 1_800_000_000.0
both_directions = pytest.mark.parametrize("error", [600, -600])


class Pair:
    """A fake engine with the peer n2. This node's wall clock is wrong by `own_error` seconds."""

    elapsed = own_error = 0.0

    def __init__(self) -> None:
        Pair.elapsed = Pair.own_error = 0.0
        self.stream = SimpleNamespace(fresh=True, head=SimpleNamespace(actor=b"a", epoch=1, seq=0), entries={}, age_ms=lambda _: 0)
        self.identity = SimpleNamespace(name="n1")
        self.health = SimpleNamespace(streams={"n2": self.stream})
        self.skew = ClockSkew(self)  # type: ignore[arg-type]

    def report(self, *offsets: float, kind: str = NODE_FACTS, **facts: Any) -> None:
        """Deliver one update for each offset of its timestamp from the true time."""
        for offset in offsets:
            Pair.elapsed += 20
            self.stream.head.seq += 1
            cell = Cell(kind, "node", "healthy", (), facts, {}, NOW + Pair.elapsed + offset)
            self.stream.entries[cell.key] = SimpleNamespace(seq=self.stream.head.seq, cell=cell)
            self.skew.on_change(Publish(health=frozenset({"n1", "n2"})))

    @property
    def offset(self) -> float | None:
        return self.skew.offsets().get("n2")


@pytest.fixture(autouse=True)
def fake_clocks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: NOW + Pair.elapsed + Pair.own_error)
    monkeypatch.setattr(time, "clock_gettime_ns", lambda _: int(Pair.elapsed * 1e9))


@given(st.floats(-1e6, 1e6), st.lists(st.floats(0, 5), min_size=3, max_size=12))
def test_the_offset_estimate_uses_the_least_delayed_sample(offset: float, delays: list[float]) -> None:
    pair = Pair()
    pair.report(-1e7, *(offset - delay for delay in delays))
    assert pair.offset == pytest.approx(offset - min(delays[-MAX_SKEW_SAMPLES:]), abs=0.01)


def test_the_first_report_is_ignored_and_one_sample_shows_only_that_a_clock_is_ahead() -> None:
    pair = Pair()
    pair.report(4000, -100)
    assert pair.offset is None
    pair.report(-101)
    assert pair.offset == -100
    pair = Pair()
    pair.report(0, 100)
    assert pair.offset == 100


def test_cached_cells_and_updates_of_unknown_age_are_no_samples() -> None:
    pair = Pair()
    pair.report(0, 0, 0)
    pair.report(600, -600, -600, -600, kind=STORAGE)
    pair.stream.fresh = False
    pair.report(600)
    assert pair.offset == 0


@both_directions
def test_a_correction_of_this_clock_needs_no_update(error: int) -> None:
    pair = Pair()
    pair.report(error, error, error)
    Pair.own_error = error
    assert pair.offset == 0
    pair.report(error)
    assert pair.offset == 0


@both_directions
def test_the_update_that_reports_a_correction_replaces_the_estimate(error: int) -> None:
    pair = Pair()
    pair.report(error, error, error)
    pair.report(0, clock_corrected_by=-error)
    assert pair.offset == 0
    pair.report(error)
    assert pair.offset == error


@both_directions
def test_a_delayed_report_of_a_correction_leaves_the_offset_unknown(error: int) -> None:
    pair = Pair()
    pair.report(error, error, error)
    pair.report(-3000, clock_corrected_by=-error)
    assert pair.offset is None
    pair.report(0, clock_corrected_by=-error)
    assert pair.offset == 0


@both_directions
def test_an_unreported_correction_is_noticed_after_a_few_updates(error: int) -> None:
    pair = Pair()
    pair.report(error, error, error)
    pair.report(*[0] * MAX_SKEW_SAMPLES)
    assert pair.offset == 0


@both_directions
def test_a_restart_discards_the_samples(error: int) -> None:
    pair = Pair()
    pair.report(error, error, error)
    pair.stream.head.epoch, pair.stream.head.seq = 2, 0
    pair.report(0)
    assert pair.offset is None
    pair.report(0)
    assert pair.offset == 0


def test_a_node_that_is_gone_is_forgotten() -> None:
    pair = Pair()
    pair.report(0, 1, 2)
    assert pair.offset == 2
    del pair.health.streams["n2"]
    pair.skew.on_change(Publish(health=frozenset({"n2"})))
    assert pair.offset is None
