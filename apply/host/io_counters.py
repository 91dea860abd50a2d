"""The kernel's I/O counters of block devices: /proc/diskstats (Documentation/admin-guide/iostats.rst) and SCSI error counters."""

from pathlib import Path
from typing import Protocol

from msgspec import Struct

from apply.host.kernel.files import read_attribute

ErrorCounts = tuple[int, int]
"""The commands of a SCSI device that ended with an error, and those that timed out."""


class DiskStats(Struct, frozen=True, gc=False):
    """The reads and writes that a device has completed, and the sums of their durations and of their 512-byte sectors."""

    reads: int
    read_ms: int
    writes: int
    write_ms: int
    sectors: int = 0
    in_flight: int = 0
    """The requests that have not completed yet."""


class DiskTable(Protocol):
    """The counters of all block devices at one moment."""

    def get(self, dev: str, /) -> DiskStats | None: ...


class IoCounters(Protocol):
    """A source of I/O counters. All counters start at zero when their device appears."""

    def disk_stats(self) -> DiskTable | None:
        """Return the current counters, or None if they are unavailable."""
        ...

    def error_counts(self, dev: str) -> ErrorCounts | None:
        """Return the error counters of a device, or None if it has none."""
        ...


class DiskstatsText:
    """One reading of /proc/diskstats. A line is parsed only when it is needed: parsing all of them adds 10 % to a poll.

    `positions` are the line numbers of the devices in an earlier reading. They are checked on use, and rebuilt if they are wrong.
    """

    def __init__(self, content: bytes, positions: dict[str, int] | None = None) -> None:
        self._lines = content.decode("ascii", "replace").split("\n")
        self.positions = positions or {}
        self._indexed = False

    def get(self, dev: str, /) -> DiskStats | None:
        """Return the counters of a device, or None if it has no valid line."""
        try:
            columns = self._lines[self.positions[dev]].split(None, 12)
            name, reads, _, read, read_ms, writes, _, written, write_ms, in_flight = columns[2:12]
            if name == dev:
                return DiskStats(int(reads), int(read_ms), int(writes), int(write_ms), int(read) + int(written), int(in_flight))
        except (LookupError, ValueError):
            pass
        if self._indexed:
            return None
        self.positions = {fields[2]: number for number, line in enumerate(self._lines) if len(fields := line.split(None, 3)) > 3}
        self._indexed = True
        return self.get(dev)


class KernelIoCounters:
    """The counters of the host whose /proc and /sys are below `root`."""

    def __init__(self, root: Path = Path("/")) -> None:
        self._diskstats = root / "proc" / "diskstats"
        self._block_dir = str(root / "sys" / "block")
        self._last = DiskstatsText(b"")

    def disk_stats(self) -> DiskstatsText | None:
        try:
            self._last = DiskstatsText(self._diskstats.read_bytes(), self._last.positions)
        except OSError:
            return None
        return self._last

    def error_counts(self, dev: str) -> ErrorCounts | None:
        device = f"{self._block_dir}/{dev}/device"
        try:
            return int(read_attribute(f"{device}/ioerr_cnt"), 16), int(read_attribute(f"{device}/iotmo_cnt") or "0", 16)
        except ValueError:
            return None

    def command_counts(self, dev: str) -> tuple[int, int] | None:
        """Return the commands that a SCSI device has completed and those of them with an error, or None. Both wrap at 32 bits."""
        device = f"{self._block_dir}/{dev}/device"
        try:
            return int(read_attribute(f"{device}/iodone_cnt"), 16), int(read_attribute(f"{device}/ioerr_cnt"), 16)
        except ValueError:
            return None
