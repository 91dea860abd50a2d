"""Which changes of the wall clock count as corrections."""

import time

import pytest

from agent.base.clock_corrections import ClockCorrections

DAY = 86_400


class Kernel:
    """The clocks of clock_gettime(2)."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.clocks = dict.fromkeys((time.CLOCK_REALTIME, time.CLOCK_BOOTTIME, time.CLOCK_MONOTONIC, time.CLOCK_MONOTONIC_RAW), 1000.0)
        monkeypatch.setattr(time, "time", lambda: self.clocks[time.CLOCK_REALTIME])
        monkeypatch.setattr(time, "clock_gettime_ns", lambda clock: int(self.clocks[clock] * 1e9))

    def run(self, seconds: float, slew: float = 0.0) -> None:
        for clock in self.clocks:
            self.clocks[clock] += seconds * (1 if clock == time.CLOCK_MONOTONIC_RAW else 1 + slew)


@pytest.mark.parametrize("sign", [1, -1])
def test_steps_and_fast_slewing_are_corrections(monkeypatch: pytest.MonkeyPatch, sign: int) -> None:
    kernel, corrections = Kernel(monkeypatch), ClockCorrections()
    kernel.clocks[time.CLOCK_REALTIME] += sign * 101
    assert (corrections.total(), corrections.reported()) == (sign * 101, sign * 100)
    for _ in range(1200):
        kernel.run(1, slew=sign / 12)  # chrony's default
        corrections.total()
    assert corrections.total() == pytest.approx(sign * 201, abs=1)


def test_a_tuned_rate_and_a_suspend_are_no_corrections(monkeypatch: pytest.MonkeyPatch) -> None:
    kernel, corrections = Kernel(monkeypatch), ClockCorrections()
    for _ in range(3):
        kernel.run(DAY, slew=500e-6)
        assert corrections.total() == 0
    for clock in (time.CLOCK_REALTIME, time.CLOCK_BOOTTIME):
        kernel.clocks[clock] += DAY
    assert corrections.total() == 0
    kernel.clocks[time.CLOCK_REALTIME] -= 100
    assert corrections.total() == pytest.approx(-100), "days of tuning neither hide a step nor add to it"
