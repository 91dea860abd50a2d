"""The throughput and latency of this host's links during the last hour, for graphs. They are kept only in memory.

The counters of a link's devices are summed once a minute, from the reading that the detection of slow paths has just taken.
An interval in which a link's devices changed, or a counter was reset, has no point: its traffic is unknown, not zero.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from apply.health.observation import MapObservations
from apply.host.identity.path_identity import parse_path_identity, with_any_target
from apply.host.io_counters import DiskTable
from store.limits import limit

HISTORY_SECONDS = 3600
MIN_INTERVAL_SECONDS = 55.0
"""A little less than a minute, so that a poll that comes slightly early still ends the interval."""
MAX_INTERVAL_SECONDS = 600.0
"""A mean over a longer time would hide that the host was not observed."""
_SECTOR_BYTES = 512

Devices = frozenset[tuple[str, int | None]]
"""The names of a link's devices, each with the inode that distinguishes it from a later device with the same name."""


class Totals(NamedTuple):
    """Completed reads and writes, with the sums of their sizes and durations."""

    requests: int
    size_bytes: int
    ms: int


class Interval(NamedTuple):
    """The I/O of a link between two times, in monotonic seconds."""

    start: float
    end: float
    io: Totals


class TrafficHistory(NamedTuple):
    """The intervals of each link, by a path identity that has the link's ends, and the number of links beyond the limit."""

    now: float
    links: Mapping[str, tuple[Interval, ...]]
    omitted: int


class LinkTraffic:
    """The recent I/O of a host's links. `history` may be called from any thread, because `update` replaces what it reads."""

    def __init__(self) -> None:
        self._sampled_at = -MIN_INTERVAL_SECONDS
        self._readings: dict[str, tuple[int, Totals]] = {}
        """The last totals of each link, with the hash of the devices that were summed."""
        self._intervals: dict[str, tuple[Interval, ...]] = {}
        self._omitted = 0

    def update(self, observed: MapObservations, stats: DiskTable, now: float) -> None:
        """End the current interval if it is due."""
        start = self._sampled_at
        if now - start < MIN_INTERVAL_SECONDS:
            return
        before = self._readings if now - start <= MAX_INTERVAL_SECONDS else {}
        intervals, readings, omitted = self._recent(now), {}, 0
        for link, devices in _devices_by_link(observed).items():
            if (totals := _sum_counters(stats, (dev for dev, _ in devices))) is None:
                continue
            readings[link] = (hash(devices), totals)
            if link not in before or before[link][0] != hash(devices):
                continue
            growth = Totals(*(new - old for new, old in zip(totals, before[link][1], strict=True)))
            if link not in intervals and len(intervals) >= limit("graphed_links"):
                omitted += 1
            elif min(growth) >= 0:
                intervals[link] = (*intervals.get(link, ()), Interval(start, now, growth))
        self._sampled_at, self._readings, self._intervals, self._omitted = now, readings, intervals, omitted

    def history(self, now: float) -> TrafficHistory:
        """Return the intervals that ended during the last hour."""
        return TrafficHistory(now, self._recent(now), self._omitted)

    def _recent(self, now: float) -> dict[str, tuple[Interval, ...]]:
        recent = {}
        for link, intervals in self._intervals.items():
            if kept := tuple(interval for interval in intervals if now - interval.end < HISTORY_SECONDS):
                recent[link] = kept
        return recent


def _devices_by_link(observed: MapObservations) -> dict[str, Devices]:
    """Return the devices of each link. Failed paths are included, so that an outage shows as a time without traffic."""
    by_path: dict[str, list[str]] = defaultdict(list)
    for mpath in observed.maps.values():
        for view in mpath.paths:
            by_path[with_any_target(view.id)].append(view.path.dev)
    by_link: dict[str, list[str]] = defaultdict(list)
    for path, devs in by_path.items():
        identity = parse_path_identity(path)
        if identity.has_endpoints:
            # Some iSCSI arrays have a target for each LUN, all behind the same portals.
            by_link[replace(identity, count=1, group="", target="" if identity.portal else identity.target).text()] += devs
    inodes = {dev: token for dev, token in observed.inputs.tokens.items() if isinstance(token, int)}
    return {link: frozenset((dev, inodes.get(dev)) for dev in devs) for link, devs in by_link.items()}


def _sum_counters(stats: DiskTable, devs: Iterable[str]) -> Totals | None:
    requests = sectors = ms = 0
    for dev in devs:
        if (counters := stats.get(dev)) is None:
            return None
        requests += counters.reads + counters.writes
        sectors += counters.sectors
        ms += counters.read_ms + counters.write_ms
    return Totals(requests, sectors * _SECTOR_BYTES, ms)
