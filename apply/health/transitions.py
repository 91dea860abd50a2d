"""The paths that are stuck in an ALUA transition, and the maps whose I/O waits for them.

Since 0.9.5, multipathd lists such a path as working for as long as the transition lasts. Only I/O fails it, after about three minutes.

    path          event                                                                  next state
    not watched   its state is `transitioning`, and it is neither down nor blocked       watched
    watched       `STUCK_SECONDS` pass                                                   stuck
    either        it completes a read or a write, so the state may be stale              watched, with a new timer
    either        it has another state, is down or blocked, or leaves its map            not watched

A map with a stuck path *hangs* if it has had requests in flight for `HANG_SECONDS`, and has completed none. The kernel's state can be
stale, so a stuck path keeps its class, which applies and tasks depend on.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from apply.health.classify import PathClass, classify_path
from apply.health.maps.inputs import StuckPaths
from apply.host.io_counters import DiskStats, DiskTable, IoCounters
from apply.host.kernel.access_states import TRANSITIONING
from apply.multipathd.topology import Map

STUCK_SECONDS = 60.0
"""The kernel's default limit for a transition."""
HANG_SECONDS = 30.0
"""The default timeout of a SCSI command. A request that is merely slow has ended by then."""


class _Standstill(NamedTuple):
    """The number of reads and writes that a device has completed, and since when (monotonic seconds) it has been the same."""

    completed: int
    since: float


class TransitionWatcher:
    """The timers of one host. It reads no counters unless a path is in transition."""

    def __init__(self, counters: IoCounters | None) -> None:
        self._counters = counters
        self._standstills: dict[str, dict[str, _Standstill]] = {}
        """By WWID, and by the device of a path or of the map."""

    def update(
        self, maps: Mapping[str, Map], access_states: Mapping[str, Mapping[str, str]], interrupted: Collection[str], now: float
    ) -> dict[str, StuckPaths]:
        """Return the stuck paths by WWID. `PollInputs` describes the arguments. This call blocks."""
        watched = {wwid: devs for wwid, states in access_states.items() if (devs := _in_transition(maps[wwid], states, interrupted))}
        table = self._counters.disk_stats() if watched and self._counters is not None else None
        self._standstills = {wwid: self._advance(maps[wwid], devs, table or {}, now) for wwid, devs in watched.items()}
        stuck = {}
        for wwid, standstills in self._standstills.items():
            if devices := frozenset(dev for dev in watched[wwid] if now - standstills[dev].since >= STUCK_SECONDS):
                of_map = standstills.get(maps[wwid].sysfs)
                stuck[wwid] = StuckPaths(devices, io_hangs=of_map is not None and now - of_map.since >= HANG_SECONDS)
        return stuck

    def _advance(self, mpath: Map, devices: Collection[str], table: DiskTable, now: float) -> dict[str, _Standstill]:
        """Return the standstills of these paths, and that of their map if it has requests in flight."""
        before = self._standstills.get(mpath.uuid, {})
        after = {dev: _standstill(before.get(dev), table.get(dev), now) for dev in devices}
        of_map = table.get(mpath.sysfs)
        if of_map is not None and of_map.in_flight:
            after[mpath.sysfs] = _standstill(before.get(mpath.sysfs), of_map, now)
        return after


def _standstill(before: _Standstill | None, stats: DiskStats | None, now: float) -> _Standstill:
    completed = stats.reads + stats.writes if stats is not None else 0
    return before if before is not None and before.completed == completed else _Standstill(completed, now)


def _in_transition(mpath: Map, states: Mapping[str, str], interrupted: Collection[str]) -> list[str]:
    """Return the devices to watch. The state of a path that is down stays stale until shortly after the path has returned."""
    devices = []
    for _, path in mpath.paths():
        is_down = path.dev in interrupted or classify_path(path)[0] in (PathClass.FAILED, PathClass.SUSPECT)
        if states.get(path.dev) == TRANSITIONING and not is_down:
            devices.append(path.dev)
    return devices
