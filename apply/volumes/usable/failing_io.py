"""The detection of maps whose reads or writes fail on every path that carries them.

`ioerr_cnt` also counts retried commands and the refused commands of tools. Requests have certainly failed only if a path has completed
more of them than it had successful commands. The path checker's commands succeed, so this difference is a lower bound.

    state       event                                              next state
    sound       requests fail                                      suspect
    suspect     `MIN_FAILURES` and `CONFIRM_SECONDS` are reached   failing
    suspect     the paths change, or `SUSPECT_SECONDS` pass        sound
    failing     `FAILING_SECONDS` pass without another failure     stale
    stale       requests fail                                      failing
    any         requests of the same direction succeed             sound

Suspect and stale maps are reported as not checked.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec import msgpack

from apply.cells.audit.usable import READS, WRITES
from apply.host.io_counters import KernelIoCounters
from apply.volumes.inventory.reader import Inventory

MIN_FAILURES = 3
CONFIRM_SECONDS = 8.0
"""Requests also fail when the last path goes down. This delay lets a poll report that first."""
SUSPECT_SECONDS = 600.0
FAILING_SECONDS = 86400.0
"""An application may stop after its first errors, so a map without I/O has not recovered."""
MIN_ERROR_SHARE = 0.9
"""The errors that each path must have per request."""
MIN_PROVEN_SHARE = 0.1
"""The share of the requests that must certainly have failed. The counters of a busy path can differ by a few requests."""
ROUND_SCANS, MIN_MAPS_PER_SCAN = 60, 8
"""The maps of a large host take turns. Each has its turn within this number of scans."""
IDLE_TURNS = 4
"""The paths of an idle map are read once in this number of turns, so that few checker commands can hide the first failures."""
_COUNTER_RANGE = 2**32

NO_COUNTERS = "the paths have no readable SCSI counters"
NO_PATHS = "no path is known to be up"
SUSPECT = "some requests may have failed, but the counters are not conclusive"
STALE = "I/O failed more than a day ago, and none has succeeded since"


class MapDevices(NamedTuple):
    """The kernel names of a map and of its paths that can carry I/O."""

    kernel: str
    paths: tuple[str, ...]


class _Requests(NamedTuple):
    writes: int
    reads: int

    def since(self, earlier: "_Requests") -> "_Requests":
        return _Requests(max(self.writes - earlier.writes, 0), max(self.reads - earlier.reads, 0))

    def of(self, direction: str) -> int:
        return self.writes if direction == WRITES else self.reads


class _PathSample(NamedTuple):
    """A path's requests are read before and after its commands, so that a request that completes in between never seems to fail."""

    before: _Requests
    commands: int
    errors: int
    after: _Requests


_SAMPLES = msgpack.Decoder(list[_PathSample])


class _PathWindow(NamedTuple):
    requests: _Requests
    errors: int
    failures: int
    """The number of requests that have certainly failed."""


@dataclass(slots=True)
class _MapSample:
    requests: _Requests
    paths: bytes
    """The encoded list of `_PathSample`. As objects, the samples of 4,000 paths would take more than a megabyte."""
    idle_turns: int = 0


@dataclass(slots=True)
class _Streak:
    """The failed requests of one map since its I/O last worked."""

    direction: str
    last_at: float
    failures: int = 0
    proven_at: float | None = None
    confirmed: bool = False
    carriers: Sequence[str] = ()
    """The paths on which requests failed last."""


class FailingIoMonitor:
    """The I/O failures of one host's maps. `remembered` is an earlier value of `confirmed()`. Times are in monotonic seconds."""

    def __init__(self, remembered: Mapping[str, str], now: float, confirm_seconds: float = CONFIRM_SECONDS) -> None:
        self._faults = {wwid: _Streak(direction, now, confirmed=True) for wwid, direction in remembered.items()}
        self._confirm_seconds = confirm_seconds
        self._maps: Mapping[str, MapDevices] = {}
        self._samples: dict[str, _MapSample] = {}
        self._gaps: dict[str, str] = {}
        self._next_turn = 0
        self.written: set[str] = set()
        """The maps on which the last scan found successful writes."""

    def confirmed(self) -> dict[str, str]:
        """Return the direction of each failing or stale map."""
        return {wwid: fault.direction for wwid, fault in self._faults.items() if fault.confirmed}

    def results(self, now: float) -> tuple[dict[str, str], dict[str, str]]:
        """Return the direction of each failing map, and the reason for each map that is not checked."""
        failing, unchecked = {}, dict(self._gaps)
        for wwid, fault in self._faults.items():
            if fault.confirmed and now - fault.last_at < FAILING_SECONDS:
                failing[wwid] = fault.direction
            else:
                unchecked[wwid] = STALE if fault.confirmed else SUSPECT
        return failing, unchecked

    def working_paths(self, wwid: str) -> list[str]:
        """Return the paths of a failing map that can carry I/O, beginning with those on which it has failed."""
        paths = self._maps[wwid].paths if wwid in self._maps else ()
        return sorted(paths, key=lambda dev: dev not in self._faults[wwid].carriers)

    def scan(self, inventory: Inventory, maps: Mapping[str, MapDevices], now: float, *, complete: bool, full: bool) -> None:
        """Sample the maps that are due, or all of them if `full`. `complete` states that the host has no other maps."""
        changed = self._follow(maps)
        for wwid, fault in list(self._faults.items()):
            is_unfounded = not fault.confirmed and (wwid in changed or now - fault.last_at >= SUSPECT_SECONDS)
            if is_unfounded or (complete and wwid not in maps):
                del self._faults[wwid]
        self.written = set()
        counters = KernelIoCounters(inventory.root)
        for wwid in maps if full else maps.keys() & {*changed, *self._faults, *self._take_turn()}:
            self._sample(inventory, counters, wwid, now)
        for fault in self._faults.values():
            if fault.proven_at is not None and now - fault.proven_at >= self._confirm_seconds:
                fault.confirmed = True

    def _follow(self, maps: Mapping[str, MapDevices]) -> set[str]:
        """Discard the samples of the maps whose devices have changed, and return their WWIDs."""
        if maps is self._maps:
            return set()
        changed = {wwid for wwid, _ in maps.items() ^ self._maps.items()}
        for wwid in changed:
            self._samples.pop(wwid, None)
            self._gaps.pop(wwid, None)
        self._maps = maps
        return changed

    def _take_turn(self) -> list[str]:
        start = self._next_turn if self._next_turn < len(self._maps) else 0
        self._next_turn = start + max(MIN_MAPS_PER_SCAN, -(-len(self._maps) // ROUND_SCANS))
        return list(self._maps)[start : self._next_turn]

    def _sample(self, inventory: Inventory, counters: KernelIoCounters, wwid: str, now: float) -> None:
        devices, last = self._maps[wwid], self._samples.get(wwid)
        if not devices.paths:
            self._gaps[wwid] = NO_PATHS
            return
        requests = _read_requests(inventory, devices.kernel)
        if last is not None and last.requests == requests:
            last.idle_turns += 1
            if last.idle_turns < IDLE_TURNS:
                return
        paths = []
        for dev in devices.paths:
            before, commands = _read_requests(inventory, dev), counters.command_counts(dev)
            if commands is None:
                self._gaps[wwid] = NO_COUNTERS
                self._samples.pop(wwid, None)
                return
            paths.append(_PathSample(before, *commands, _read_requests(inventory, dev)))
        self._gaps.pop(wwid, None)
        self._samples[wwid] = _MapSample(requests, msgpack.encode(paths))
        if last is not None:
            windows = list(map(_window, _SAMPLES.decode(last.paths), paths))
            for direction in (WRITES, READS):
                # Tools also read single paths, which says nothing about the map.
                if requests.since(last.requests).of(direction):
                    self._evaluate(wwid, direction, windows, now)

    def _evaluate(self, wwid: str, direction: str, windows: Sequence[_PathWindow], now: float) -> None:
        carrying = [path for path in windows if path.requests.of(direction)]
        fault = self._faults.get(wwid)
        # Failed writes take precedence. Reads can succeed meanwhile, and the errors do not show their direction.
        writes_fail = fault is not None and fault.direction == WRITES and (fault.confirmed or fault.failures > 0)
        if not carrying or (writes_fail and direction == READS):
            return
        if any(path.errors < MIN_ERROR_SHARE * path.requests.of(direction) for path in carrying):
            if direction == WRITES:
                self.written.add(wwid)
            if fault is None and all(path.failures for path in carrying):
                # The failures may have come last, and stopped the application.
                self._faults[wwid] = _Streak(direction, now)
            elif fault is not None and fault.direction == direction:
                del self._faults[wwid]
            return
        failures = sum(path.failures for path in carrying)
        is_proven = failures >= MIN_PROVEN_SHARE * sum(path.requests.of(direction) for path in carrying)
        if fault is None:
            fault = self._faults[wwid] = _Streak(direction, now)
        if is_proven:
            fault.direction, fault.last_at = direction, now
            fault.failures += failures
            fault.carriers = [dev for dev, path in zip(self._maps[wwid].paths, windows, strict=True) if path.requests.of(direction)]
            if fault.proven_at is None and fault.failures >= MIN_FAILURES:
                fault.proven_at = now


def _read_requests(inventory: Inventory, kernel: str) -> _Requests:
    return _Requests(*inventory.writes_and_reads_of_disk(kernel))


def _window(start: _PathSample, end: _PathSample) -> _PathWindow:
    commands, errors = (end.commands - start.commands) % _COUNTER_RANGE, (end.errors - start.errors) % _COUNTER_RANGE
    if max(commands, errors) >= _COUNTER_RANGE // 2:  # a counter has fallen, so this is a new device with the same name
        return _PathWindow(_Requests(0, 0), 0, 0)
    requests = end.before.since(start.after)
    excess = sum(requests) - (commands - errors)
    return _PathWindow(requests, errors, max(min(excess, errors), 0))
