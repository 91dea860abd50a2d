"""The figures of the benchmark `interfaces`, and how a read is measured."""

import time
from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from scripts.benchmarks.interfaces.reads import Call
from scripts.benchmarks.interfaces.site import Site
from scripts.benchmarks.support.loop_probe import LoopProbe

STEP_SECONDS = 0.05


class Cost(NamedTuple):
    """The CPU milliseconds of the client and of the agent, and the longest time for which the agent answered nobody else."""

    client: float | None
    agent: float
    held: float | None = None

    @property
    def total(self) -> float:
        return (self.client or 0.0) + self.agent


class IdleCost:
    """The CPU time of an idle agent, from readings of its clock that are `step` seconds apart."""

    def __init__(self, readings: Sequence[float], step: float) -> None:
        self._readings = readings
        self._step = step

    def during(self, seconds: float) -> float:
        """Return the CPU seconds of a typical period of this length.

        An idle agent works in bursts. Most short periods contain none, so the mean rate would take too much from a short request.
        """
        steps = round(seconds / self._step)
        if 2 * steps >= len(self._readings):
            return seconds * (self._readings[-1] - self._readings[0]) / ((len(self._readings) - 1) * self._step)
        return median(end - start for start, end in zip(self._readings, self._readings[steps:], strict=False))


def watch_idle(site: Site, seconds: float) -> IdleCost:
    """Leave the site alone for this long, and return the cost of its first agent."""
    began = time.monotonic()
    readings = [site.agent_seconds(site.first)]
    while time.monotonic() - began < seconds:
        time.sleep(STEP_SECONDS)
        readings.append(site.agent_seconds(site.first))
    return IdleCost(readings, (time.monotonic() - began) / (len(readings) - 1))


def cpu_cost(site: Site, call: Call, idle: IdleCost) -> Cost:
    """Send the request, and return its CPU time."""
    before = site.agent_seconds(site.first)
    began = time.monotonic()
    client = call()
    seconds = time.monotonic() - began
    agent = site.agent_seconds(site.first) - before - idle.during(seconds)
    return Cost(None if client is None else 1000 * client, 1000 * max(0.0, agent))


def held_ms(call: Call, probe: LoopProbe) -> float:
    """Send the request, and return the longest wait of another client. The probe costs CPU time, so this needs a request of its own."""
    probe.begin()
    try:
        call()
    finally:
        held = probe.end()
    return held


def median_cost(samples: Sequence[Cost], held: Sequence[float]) -> Cost:
    """Return the median of each figure."""
    clients = [sample.client for sample in samples if sample.client is not None]
    agent = [sample.agent for sample in samples]
    # A wait that is longer than the request's whole cost was caused by other work.
    return Cost(median(clients) if clients else None, median(agent), min(median(held), max(agent)) if held else None)
