"""The I/O counters of the simulated host's paths: /proc/diskstats, and the SCSI error and timeout counters in /sys.

They appear when the LUN file first gives a path some I/O, or a device refuses its commands.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from apply.simulated.lun_file import IoSpec, LunSpec, PathCondition, PathSpec, Phase
from apply.simulated.tree.path_devices import device_fault
from apply.simulated.tree.places import HostPlaces, device_place
from apply.simulated.tree.writer import Entries, TreeWriter

_NO_IO = IoSpec()
_REFUSED = IoSpec(errors_per_minute=60)
_SECTORS_PER_READ = 8
_UPDATE_SECONDS = 0.5
"""The shortest time between two updates for an unchanged LUN file. One poll sends several commands."""


@dataclass
class _Counters:
    reads: float = 0.0
    read_ms: float = 0.0
    errors: float = 0.0
    timeouts: float = 0.0

    def advance(self, io: IoSpec, seconds: float) -> None:
        self.reads += io.iops * seconds
        self.read_ms += io.iops * seconds * io.latency_ms
        self.errors += io.errors_per_minute * seconds / 60
        self.timeouts += io.timeouts_per_minute * seconds / 60


@dataclass(frozen=True)
class _Device:
    path: PathSpec
    directory: str
    io: IoSpec
    counters: _Counters


class IoCounters:
    """The counters on disk. Those of a device start at zero when it appears."""

    def __init__(self, root: Path) -> None:
        self._errors, self._diskstats = TreeWriter(root, "errors"), TreeWriter(root, "diskstats")
        self._has_io = bool(self._diskstats.entries)
        self._enabled = bool(self._errors.entries)
        self._luns: Sequence[LunSpec] = ()
        self._devices: dict[tuple[str, str], _Device] = {}
        self._updated_at = 0.0

    def update(self, luns: Sequence[LunSpec], places: HostPlaces, now: float) -> None:
        """Count the I/O of the previous LUNs until `now`, then show the devices of these LUNs."""
        if luns is self._luns and (not self._enabled or now - self._updated_at < _UPDATE_SECONDS):
            return
        for device in self._devices.values():
            device.counters.advance(device.io, now - self._updated_at)
        self._updated_at = now
        if luns is not self._luns:
            self._follow(luns, places)
        if self._enabled:
            self._write()

    def _follow(self, luns: Sequence[LunSpec], places: HostPlaces) -> None:
        self._luns, before, self._devices = luns, self._devices, {}
        for lun in luns:
            for path in lun.paths:
                key, fault = (lun.wwid, path.dev), device_fault(lun, path)
                self._has_io = self._has_io or bool(path.io.iops)
                self._enabled = self._enabled or self._has_io or bool(fault)
                counters = before[key].counters if key in before else _Counters()
                self._devices[key] = _Device(path, device_place(path, places), _current_io(path, fault), counters)

    def _write(self) -> None:
        errors: Entries = {}
        lines = []
        for device in self._devices.values():
            counters, (major, minor) = device.counters, device.path.dev_t.split(":")
            reads, read_ms = int(counters.reads), int(counters.read_ms) % 2**32  # the kernel prints times as 32-bit numbers
            lines.append(f"{major:>4} {minor:>7} {device.path.dev} {reads} 0 {reads * _SECTORS_PER_READ} {read_ms}{' 0' * 13}\n")
            errors[f"{device.directory}/ioerr_cnt"] = f"{int(counters.errors):#x}\n"
            errors[f"{device.directory}/iotmo_cnt"] = f"{int(counters.timeouts):#x}\n"
        self._errors.write(errors)
        if self._has_io:
            self._diskstats.write({"proc/diskstats": "".join(lines)})


def _current_io(path: PathSpec, fault: str) -> IoSpec:
    if fault in ("unavailable", "lun-refused"):
        return _REFUSED
    return path.io if path.state is PathCondition.READY and path.phase is Phase.MAPPED else _NO_IO
