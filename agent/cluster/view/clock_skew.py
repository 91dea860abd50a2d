"""Estimation of the peers' wall clock offsets from the timestamps in their health updates.

The estimates are informational. No decision depends on wall clocks.

An update carries the sender's wall time and spends an unknown time in transit. The largest of several samples therefore has the
smallest error, as in Cristian's algorithm (1989). A single sample may have been delayed anywhere, so it cannot show that a clock is
behind.
"""

import time
from collections import defaultdict, deque
from collections.abc import Mapping

from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms

MAX_TOLERATED_SKEW_SECONDS = 60.0
"""The largest offset that is not reported."""
MAX_SKEW_SAMPLES = 8
MIN_SKEW_SAMPLES = 2
"""The number of samples that an estimate requires."""


class ClockSkew:
    """Samples of each peer's clock offset in seconds. A positive offset means that the peer is ahead."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._samples: defaultdict[str, deque[float]] = defaultdict(lambda: deque(maxlen=MAX_SKEW_SAMPLES))
        self._newest: dict[str, float] = {}

    def on_change(self, change: Publish) -> None:
        """Take a sample from each peer whose health changed."""
        for name in change.health - {self._engine.identity.name}:
            stream = self._engine.health.streams.get(name)
            if stream is None:
                self._samples.pop(name, None)
                self._newest.pop(name, None)
                continue
            newest = max([entry.cell.observed_at for entry in stream.entries.values()] or [0.0])
            before = self._newest.get(name)
            self._newest[name] = newest
            if before is not None and newest > before and stream.fresh:
                sent = time.time() - stream.age_ms(boottime_ms()) / 1000
                self._samples[name].append(newest - sent)

    def offsets(self) -> Mapping[str, float]:
        """Return the estimated offset of each peer that has enough samples."""
        return {name: max(samples) for name, samples in self._samples.items() if len(samples) >= MIN_SKEW_SAMPLES}
