"""The sampling of a host's I/O counters: which counters to read, and which of their differences are evidence about a path.

/proc/diskstats is read once per window. A group with a suspect path is evaluated in every window. The other groups of a large host
take turns: often for their latency, and rarely for their SCSI error counters, which take two files per path. All counters are
cumulative, so a lasting fault is noticed later but never missed.

A group in which a path failed briefly is read in every window too. The details of `path-slow` and `path-errors` list the delays.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from apply.health.classify import SERVING
from apply.health.links.traffic import LinkTraffic
from apply.health.maps.inputs import SickPaths
from apply.health.observation import MapObservations, PathKey
from apply.health.sick.detector import CLEAN, SLOW_MS, TIMEOUT_WEIGHT, PathRecord, Requests, Window, expire, update_group
from apply.host.io_counters import DiskStats, DiskTable, ErrorCounts, IoCounters

MIN_WINDOW_SECONDS = 5.0
"""Polls that follow a sample sooner than this read no counters, because a short window has too few requests."""
LATENCY_ROUND_WINDOWS, MIN_LATENCY_GROUPS = 4, 16
"""The number of windows in which the latency of every group is checked, and the fewest groups that are checked in one window."""
ERROR_ROUND_WINDOWS, MIN_ERROR_GROUPS = 60, 2
"""The same for the error counters. A round takes ten minutes at the default poll interval."""


class Member(NamedTuple):
    """A path that can carry I/O. The `inode` of its device distinguishes it from a later device with the same name."""

    wwid: str
    id: str
    dev: str
    inode: int | None


Group = tuple[Member, ...]
"""The serving paths of one path group."""


class PathIo(NamedTuple):
    """The figures of one path in the last window. The counts are totals as last read, and None if they have not been read."""

    requests_per_second: float
    latency_seconds: float | None
    errors: int | None
    timeouts: int | None


class _Sample(NamedTuple):
    at: float
    stats: DiskTable
    groups: tuple[Group, ...]
    faults: Mapping[str, int]
    """multipathd's count of path failures, by WWID."""
    maps: object
    """The observed maps from which `groups` and `faults` were built."""


class _Turns:
    """A rotation that reaches every group within `round_windows` calls, and at least `min_groups` in each."""

    def __init__(self, round_windows: int, min_groups: int) -> None:
        self._round_windows, self._min_groups, self._next = round_windows, min_groups, 0

    def take(self, groups: int) -> set[int]:
        """Return the indexes of the groups whose turn it is."""
        start, size = self._next, min(groups, max(self._min_groups, -(-groups // self._round_windows)))
        self._next = (start + size) % max(groups, 1)
        return {index % groups for index in range(start, start + size)}


class SickPathMonitor:
    """Tracks the I/O of a host's paths. `update` and `pause` must not run concurrently. `figures` may be called from any thread."""

    def __init__(self, counters: IoCounters) -> None:
        self.sick: Mapping[str, SickPaths] = {}
        """The reported paths by WWID. It remains the same object until they change."""
        self.traffic = LinkTraffic()
        self._counters = counters
        self._last: _Sample | None = None
        self._window: tuple[_Sample, _Sample, tuple[Group, ...]] | None = None
        """The two samples around the last window, and the paths that were the same in both."""
        self._error_counts: dict[Member, ErrorCounts] = {}
        self._records: dict[str, dict[str, PathRecord]] = {}
        """The records that are not clean, by WWID and path identity. They outlast a path's device."""
        self._screened: dict[str, DiskStats] = {}
        """The counters of each device at its last turn."""
        self._latency_turns = _Turns(LATENCY_ROUND_WINDOWS, MIN_LATENCY_GROUPS)
        self._error_turns = _Turns(ERROR_ROUND_WINDOWS, MIN_ERROR_GROUPS)

    def update(self, observed: MapObservations, now: float) -> None:
        """Take a sample if one is due, and evaluate the window that it ends. `now` is in monotonic seconds."""
        before = self._last
        if before is not None and now - before.at < MIN_WINDOW_SECONDS:
            return
        self._last = after = self._sample(observed, now)
        self.traffic.update(observed, after.stats, now)
        self._expire_records(observed, now)
        if before is not None:
            groups = after.groups if after.groups is before.groups else self._continuing(before, after)
            self._evaluate(before, after, groups)
            self._window = (before, after, groups)
        if (sick := _reported(self._records)) != self.sick:
            self.sick = sick

    @property
    def records(self) -> Mapping[str, Mapping[str, PathRecord]]:
        """The records that are not clean, by WWID and path identity."""
        return self._records

    def resume(self, records: Mapping[str, Mapping[str, PathRecord]]) -> None:
        """Continue with the records of an earlier run. The first `update` drops those that have expired, and reports the rest."""
        self._records = {wwid: dict(paths) for wwid, paths in records.items()}

    def pause(self) -> None:
        """Discard the samples, because the paths cannot be observed and may change unnoticed. Reported paths stay reported."""
        self._last, self._window, self._error_counts, self._screened = None, None, {}, {}

    def figures(self) -> dict[PathKey, PathIo]:
        """Return the figures of the paths that could carry I/O throughout the last window."""
        if (last_window := self._window) is None:
            return {}
        before, after, groups = last_window
        figures = {}
        for member in (member for group in groups for member in group):
            if (window := _difference(before, after, member.dev)) is not None:
                latency = (window.reads.ms + window.writes.ms) / window.requests / 1000 if window.requests else None
                errors, timeouts = self._error_counts.get(member, (None, None))
                figures[member.wwid, member.id] = PathIo(window.requests / (after.at - before.at), latency, errors, timeouts)
        return figures

    def _sample(self, observed: MapObservations, now: float) -> _Sample:
        stats = self._counters.disk_stats() if observed.maps else None
        if stats is None:
            return _Sample(now, {}, (), {}, None)
        if self._last is not None and self._last.maps is observed.maps:
            return self._last._replace(at=now, stats=stats)
        faults = {wwid: mpath.map.path_faults for wwid, mpath in observed.maps.items()}
        return _Sample(now, stats, tuple(_groups(observed)), faults, observed.maps)

    def _continuing(self, before: _Sample, after: _Sample) -> tuple[Group, ...]:
        """Return the groups without the paths that were down or another device at the window's start, and forget their counters."""
        members = {member for group in before.groups for member in group}.intersection(m for group in after.groups for m in group)
        self._error_counts = {member: counts for member, counts in self._error_counts.items() if member in members}
        self._screened = {member.dev: self._screened[member.dev] for member in members if member.dev in self._screened}
        return tuple(kept for group in after.groups if (kept := tuple(member for member in group if member in members)))

    def _expire_records(self, observed: MapObservations, now: float) -> None:
        self._records = {
            wwid: kept
            for wwid, records in self._records.items()
            if wwid in observed.maps and (kept := {path: new for path, old in records.items() if (new := expire(old, now)) != CLEAN})
        }

    def _evaluate(self, before: _Sample, after: _Sample, groups: tuple[Group, ...]) -> None:
        """Update the records of the groups for which `update_group` may return anything but clean records."""
        in_turn, failed = self._error_turns.take(len(groups)), _failed_and_returned(before, after)
        selected = in_turn | {
            index for index in self._latency_turns.take(len(groups)) if self._was_above_limit(groups[index], before, after)
        }
        if failed or self._records:
            selected |= {index for index, group in enumerate(groups) if group[0].wwid in failed or group[0].wwid in self._records}
        for index in selected:
            group, wwid = groups[index], groups[index][0].wwid
            due = index in in_turn or wwid in failed
            records = self._records.get(wwid, {})
            windows = {member.id: window for member in group if (window := _difference(before, after, member.dev)) is not None}
            if due or any(records[path].is_suspect for path in windows if path in records):
                windows = self._with_errors(group, windows)
            updated = records | update_group(records, windows, after.at - before.at, after.at)
            if kept := {path: record for path, record in updated.items() if record != CLEAN}:
                self._records[wwid] = kept
            else:
                self._records.pop(wwid, None)

    def _was_above_limit(self, group: Group, before: _Sample, after: _Sample) -> bool:
        """Return whether a path's reads or writes took more than `SLOW_MS` on average since the group's last turn."""
        above = False
        for member in group:
            old, new = self._screened.get(member.dev) or before.stats.get(member.dev), after.stats.get(member.dev)
            if old is not None and new is not None:
                self._screened[member.dev] = new
                above |= new.read_ms - old.read_ms > SLOW_MS * (new.reads - old.reads)
                above |= new.write_ms - old.write_ms > SLOW_MS * (new.writes - old.writes)
        return above

    def _with_errors(self, group: Group, windows: dict[str, Window]) -> dict[str, Window]:
        """Return the windows with the errors since the counters were last read. The counters of an idle group are not read."""
        if not any(window.requests for window in windows.values()):
            return windows
        result = dict(windows)
        for member in group:
            old, new = self._error_counts.get(member), self._counters.error_counts(member.dev)
            if new is None:
                continue
            self._error_counts[member] = new
            if old is not None and member.id in windows and new[0] >= old[0] and new[1] >= old[1]:
                reads, writes, _ = windows[member.id]
                result[member.id] = Window(reads, writes, new[0] - old[0] + TIMEOUT_WEIGHT * (new[1] - old[1]))
        return result


def _groups(observed: MapObservations) -> Iterator[Group]:
    for wwid, mpath in observed.maps.items():
        groups: dict[int, list[Member]] = {}
        for view in mpath.paths:
            if view.cls in SERVING:
                token = observed.inputs.tokens.get(view.path.dev)
                groups.setdefault(view.group, []).append(Member(wwid, view.id, view.path.dev, token if isinstance(token, int) else None))
        yield from map(tuple, groups.values())


def _failed_and_returned(before: _Sample, after: _Sample) -> set[str]:
    """Return the maps in which a path has failed during the window although the same paths are up at both of its ends."""
    if before.faults is after.faults:
        return set()
    changed = {group[0].wwid for group in set(before.groups).symmetric_difference(after.groups)}
    return {wwid for wwid, faults in after.faults.items() if faults > before.faults.get(wwid, faults)} - changed


def _difference(before: _Sample, after: _Sample, dev: str) -> Window | None:
    """Return a device's activity between two samples, or None if it is absent from one or a counter was reset or has wrapped."""
    old, new = before.stats.get(dev), after.stats.get(dev)
    if old is None or new is None:
        return None
    reads = Requests(new.reads - old.reads, new.read_ms - old.read_ms)
    writes = Requests(new.writes - old.writes, new.write_ms - old.write_ms)
    return Window(reads, writes) if min(*reads, *writes) >= 0 else None


def _reported(records: Mapping[str, Mapping[str, PathRecord]]) -> dict[str, SickPaths]:
    sick = {}
    for wwid, paths in records.items():
        slow = frozenset(path for path, record in paths.items() if record.latency.slow)
        erring = frozenset(path for path, record in paths.items() if record.errors.erring)
        if slow or erring:
            sick[wwid] = SickPaths(slow, erring)
    return sick
