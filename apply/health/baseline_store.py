"""The storage of this node's baselines, which are the paths that it expects for each LUN and NVMe subsystem."""

from collections.abc import Callable, Mapping
from sys import intern

from apply.health.baseline import Baseline, decode_baseline, durable_part, encode_baseline
from store.kv import Records

CANDIDATE_FLUSH_SECONDS = 60.0
"""How often the start times of candidate paths are persisted. A flapping path must not cause a disk flush on every poll."""


class BaselineStore:
    """The baselines by WWID or NQN, stored as records of `kind`. Calls must not overlap."""

    def __init__(self, records: Records, kind: str, monotonic: Callable[[], float]) -> None:
        self._records = records
        self._kind = kind
        self._monotonic = monotonic
        self._baselines: dict[str, Baseline] | None = None
        self._lagging_records: dict[str, Baseline] = {}
        """The stored version of each baseline whose candidates are not fully persisted yet."""
        self._flushed_at = monotonic()
        self.lost: tuple[str, ...] = ()
        """The LUNs whose stored baselines were unreadable at startup."""

    @property
    def current(self) -> Mapping[str, Baseline]:
        """The baselines in effect. There are none before the first `load`."""
        return self._baselines or {}

    async def load(self) -> dict[str, Baseline]:
        """Return the baselines in effect. Only the first call reads the records."""
        if self._baselines is None:
            stored = await self._records.load(self._kind)
            decoded = {intern(wwid): decode_baseline(data) for wwid, data in stored.items()}
            self.lost = tuple(sorted(wwid for wwid, baseline in decoded.items() if baseline is None))
            self._baselines = {wwid: Baseline() if baseline is None else baseline for wwid, baseline in decoded.items()}
        return self._baselines

    async def save(self, after: dict[str, Baseline]) -> None:
        """Put new baselines into effect, and store those that have changed.

        Learning continues while the disk hangs. A crash would lose those paths, but until then their loss is noticed.
        """
        before = await self.load()
        now = self._monotonic()
        due = now - self._flushed_at >= CANDIDATE_FLUSH_SECONDS
        if before == after and not due:
            self._baselines = after
            return
        changed = {}
        lagging = {}
        for wwid, baseline in after.items():
            stored = self._lagging_records.get(wwid) or before.get(wwid)
            needed = baseline if due or stored is None or stored is baseline else durable_part(baseline, stored)
            if needed != stored:
                changed[wwid] = encode_baseline(needed)
            if needed != baseline:
                lagging[wwid] = needed
        gone = before.keys() - after.keys()
        if changed or gone:
            await self._records.change(self._kind, changed, gone)
        self._baselines = after
        self._lagging_records = lagging
        if due:
            self._flushed_at = now
