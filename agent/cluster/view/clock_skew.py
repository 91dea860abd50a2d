"""Estimation of the peers' wall clock offsets from the timestamps in their health updates.

The estimates are informational. No decision depends on wall clocks.

An update carries the sender's wall time and spends an unknown time in transit. The largest of several samples therefore has the
smallest error, as in Cristian's algorithm (1989). A single sample may have been delayed anywhere, so it cannot show that a clock is
behind.

An idle peer sends no updates, so samples can be days old. These events outdate them:

| event | effect |
|--|--|
| this node's clock is corrected | the estimates move by the correction |
| a peer reports a correction in its facts | that update replaces the samples, and is an estimate if the old samples predicted it |
| a peer restarts | its first update replaces the samples |
"""

import time
from collections.abc import Mapping
from typing import NamedTuple

from agent.base.clock_corrections import REPORTED_STEP_SECONDS, ClockCorrections
from agent.cluster.view.connectivity import CONNECTIVITY_CELL_ID
from apply.cells.apply_outcome import APPLY_ID
from apply.cells.link_ages import LINK_AGES_CELL
from apply.cells.node_facts import NodeFacts
from apply.multipathd.facts import FACTS_ID
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.health.cells import GOSSIP_REACH, MULTIPATH_APPLY, NODE_FACTS
from store.health.streams import HealthStream

MAX_TOLERATED_SKEW_SECONDS = 60.0
"""The largest offset that is not reported."""
MAX_SKEW_SAMPLES = 3
"""The number of samples that are kept. After an unreported correction, this many updates replace the estimate."""
MIN_SKEW_SAMPLES = 2
"""The number of samples that an estimate requires, unless a sample shows that the peer is too far ahead."""
MAX_PREDICTION_ERROR_SECONDS = 2 * REPORTED_STEP_SECONDS

_FACTS_CELL = (NODE_FACTS, FACTS_ID)
_STAMPED_CELLS = (_FACTS_CELL, (GOSSIP_REACH, CONNECTIVITY_CELL_ID), (MULTIPATH_APPLY, APPLY_ID), LINK_AGES_CELL)
"""The cells that have the time of the poll that published them. Others can be cached, with a time from before a correction."""


class _PeerClock(NamedTuple):
    """A peer's last update, and the samples of its offset from this node's clock without that clock's corrections."""

    incarnation: tuple[bytes, int]
    seq: int
    corrected_by: int
    samples: tuple[float, ...]

    def predicts(self, sample: float, corrected_by: int) -> bool:
        """Return whether a sample fits the earlier ones plus the peer's correction, which shows that it was not delayed."""
        correction = corrected_by - self.corrected_by
        return bool(self.samples) and abs(max(self.samples) + correction - sample) <= MAX_PREDICTION_ERROR_SECONDS


class ClockSkew:
    """Samples of each peer's clock offset in seconds. A positive offset means that the peer is ahead."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._own_corrections = ClockCorrections()
        self._peers: dict[str, _PeerClock] = {}

    def on_change(self, change: Publish) -> None:
        """Take a sample from each peer whose health changed."""
        for name in change.health - {self._engine.identity.name}:
            stream = self._engine.health.streams.get(name)
            if stream is None:
                self._peers.pop(name, None)
            else:
                self._peers[name] = self._updated(self._peers.get(name), stream)

    def offsets(self) -> Mapping[str, float]:
        """Return the estimated offset of each peer that has enough samples."""
        own, offsets = self._own_corrections.total(), {}
        for name, peer in self._peers.items():
            offset = max(peer.samples, default=own) - own
            if len(peer.samples) >= MIN_SKEW_SAMPLES or offset > MAX_TOLERATED_SKEW_SECONDS:
                offsets[name] = offset
        return offsets

    def _updated(self, before: _PeerClock | None, stream: HealthStream) -> _PeerClock:
        incarnation = (stream.head.actor, stream.head.epoch)
        if before is None:  # the first update can be of any age
            return _PeerClock(incarnation, stream.head.seq, _corrected_by(stream), ())
        if before.incarnation != incarnation:
            return _PeerClock(incarnation, stream.head.seq, _corrected_by(stream), self._sample(stream, 0))
        sample = self._sample(stream, before.seq)
        corrected_by = _corrected_by(stream) if sample else before.corrected_by
        if corrected_by == before.corrected_by:
            samples = (*before.samples, *sample)[-MAX_SKEW_SAMPLES:]
        elif before.predicts(sample[0], corrected_by):
            samples = sample * MIN_SKEW_SAMPLES
        else:
            samples = sample
        return _PeerClock(incarnation, stream.head.seq, corrected_by, samples)

    def _sample(self, stream: HealthStream, after_seq: int) -> tuple[float, ...]:
        """Return the sample from the cell that changed last, or no sample if no stamped cell has changed after `after_seq`."""
        changed = [entry for key in _STAMPED_CELLS if (entry := stream.entries.get(key)) and entry.seq > after_seq]
        if not changed or not stream.fresh:
            return ()
        sent = time.time() - self._own_corrections.total() - stream.age_ms(boottime_ms()) / 1000
        return (max(changed, key=lambda entry: entry.seq).cell.observed_at - sent,)


def _corrected_by(stream: HealthStream) -> int:
    entry = stream.entries.get(_FACTS_CELL)
    return (entry.cell.read(NodeFacts).clock_corrected_by or 0) if entry else 0
