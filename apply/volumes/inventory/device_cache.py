"""The sysfs facts of block devices that periodic scans keep: numbers, names, partitions, and how the devices are stacked.

The kernel announces the changes of these facts. Without the cache, each scan opens about five files per device.

    the facts of         are read again when
    one device           it has an event, or its entry in /sys/block appears, disappears or is replaced
    its neighbours       the same happens, because the kernel announces only the upper device of a new stack
    all devices          events were lost, `expire` is called, or the last full scan is too old
    all, in every scan   the agent does not receive events; only numbers and UUIDs are kept, which the kernel never changes

A check before a write or a deletion must not use the cache.
"""

import math
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from apply.host.kernel import disks
from apply.host.kernel.disks import whole_disk
from apply.host.kernel.files import KernelFiles
from apply.volumes.inventory.model import BlockDevice

SETTLE_SECONDS = 2.0
"""How long after its event a device is read in every scan. Device-mapper releases the devices of a replaced table after the event."""


@dataclass(slots=True)
class DeviceFacts:
    """The facts of one entry of /sys/block. Each is None until a scan has needed it."""

    device: BlockDevice | None = None
    partitions: Sequence[BlockDevice] | None = None
    below: Sequence[str] | None = None
    earlier: BlockDevice | None = None
    """The same device in an earlier scan. Only its number and its UUID are known to be current."""

    def mentions(self, names: set[str]) -> bool:
        """Return whether one of these devices is stacked directly on this one or its partitions, or lies directly below it."""
        devices = [self.device, *(self.partitions or ())]
        has_holder = any(not names.isdisjoint(device.holders) for device in devices if device is not None)
        return has_holder or not names.isdisjoint(map(whole_disk, self.below or ()))


class DeviceCache:
    """The facts of the host below `root`. All of them are read again after `full_scan_seconds`. Any thread may call any method."""

    def __init__(self, root: Path, full_scan_seconds: float, monotonic: Callable[[], float] = time.monotonic) -> None:
        self.root = root
        self.is_listening = False
        """Whether events arrive. Otherwise each scan reads all facts that can change."""
        self._full_scan_seconds = full_scan_seconds
        self._monotonic = monotonic
        self._lock = threading.Lock()
        """Never held during a read of sysfs, because the event loop takes it too."""
        self._facts: dict[str, DeviceFacts] = {}
        self._changed_at: dict[str, float] = {}
        self._inodes: Mapping[str, int] = {}
        self._full_scan_due = -math.inf

    def set_listening(self, is_listening: bool) -> None:
        """Record that events have begun or ceased to arrive."""
        self.expire()
        self.is_listening = is_listening

    def expire(self, kernel: str | None = None) -> None:
        """Make the scans that begin from now on read the device with this kernel name again, or all devices."""
        with self._lock:
            if kernel is None:
                self._full_scan_due = -math.inf
            elif self.is_listening:
                self._changed_at[whole_disk(kernel)] = self._monotonic()

    def begin_scan(self) -> dict[str, DeviceFacts]:
        """Return the facts that are still valid, by kernel name. The scan adds those that it reads. This call blocks.

        Outdated entries are dropped rather than cleared, so a slower scan that still fills them cannot bring an old fact back.
        """
        now, inodes = self._monotonic(), self._read_inodes()
        with self._lock:
            if now >= self._full_scan_due or not inodes:
                self._facts, self._full_scan_due = {}, now + self._full_scan_seconds
            if not self.is_listening:
                self._facts = self._lasting_facts(inodes)
            elif self._inodes and inodes != self._inodes:
                self._changed_at |= {name: now for name, _ in inodes.items() ^ self._inodes.items()}
            self._inodes, facts, changed_at = inodes, self._facts, self._changed_at.copy()
        if changed_at:
            self._drop_with_neighbours(facts, changed_at.keys())
            with self._lock:
                for name, at in changed_at.items():
                    if now - at >= SETTLE_SECONDS and self._changed_at.get(name) == at:
                        del self._changed_at[name]
        return facts

    def _lasting_facts(self, inodes: Mapping[str, int]) -> dict[str, DeviceFacts]:
        """Return new entries for the SCSI disks and the device-mapper devices that have not been replaced since the last scan."""
        lasting = {}
        for name, facts in self._facts.copy().items():
            if name.startswith(("sd", "dm-")) and name in inodes and inodes[name] == self._inodes.get(name):
                lasting[name] = DeviceFacts(earlier=facts.device or facts.earlier)
        return lasting

    def _drop_with_neighbours(self, facts: dict[str, DeviceFacts], changed: Collection[str]) -> None:
        names, files = set(changed), KernelFiles(self.root)
        former = [name for name, of_device in facts.copy().items() if of_device.mentions(names)]
        current = [whole_disk(lower) for name in names for lower in files.names(f"sys/block/{name}/slaves")]
        for name in (*names, *former, *current):
            facts.pop(name, None)

    def _read_inodes(self) -> dict[str, int]:
        """Return the inode of each entry of /sys/block, which differs for a later device of the same name."""
        try:
            return disks.inodes(self.root / "sys")
        except OSError:
            return {}


class SharedDevices:
    """The view of a `DeviceCache` for readers that run at the same time, such as those of an audit.

    Without events, each of them would read all devices. Instead they share the facts that were read since the last `begin_reading`.
    """

    def __init__(self, devices: DeviceCache) -> None:
        self.root = devices.root
        self._devices = devices
        self._begin_shared_scan: Callable[[], dict[str, DeviceFacts]] = devices.begin_scan

    def begin_reading(self) -> None:
        """Drop the shared facts. Each reader must call this when its reading begins, so that it gets no older fact."""
        self._begin_shared_scan = cache(self._devices.begin_scan)

    def begin_scan(self) -> dict[str, DeviceFacts]:
        """Return the facts as `DeviceCache.begin_scan` does."""
        return self._devices.begin_scan() if self._devices.is_listening else self._begin_shared_scan()


CachedDevices = DeviceCache | SharedDevices
