"""The evidence that a namespace was released while its device still existed. Only then can its removal be a clean detach.

    a namespace is    when
    in use            a scan finds a user, or cannot read all sources
    released          a new scan of the processes finds no user, and the device exists after that scan
    released          its only users were mounts, and the watcher of the mount table has seen them end while the device existed
    presumed released its only users were mounts, and they ended together with the device during the watcher's own pause
    in use again      a user still has the removed device

The second way to a release serves plugins, which disconnect a subsystem within milliseconds after the unmount.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from apply.cells.nvme_subsystem import FORMER_SUFFIX
from apply.health.maps.attachments import DETACH_SECONDS
from apply.health.maps.inputs import MapUsage
from apply.host.kernel import disks
from apply.host.kernel.disks import whole_disk
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.open_files import OpenFiles, OpenFileScanner
from apply.volumes.unmounts import Unmounts
from apply.volumes.usage import HostUsage


class ReleaseTracker:
    """The use of each namespace on the host below `root`."""

    def __init__(self, root: Path, open_files: OpenFileScanner, unmounts: Unmounts) -> None:
        self.usage = MapUsage()
        """The namespaces that exist, and those that were removed recently. For the latter, `in_use` refers to the removal."""
        self._sysfs = root / "sys"
        self._open_files = open_files
        self._unmounts = unmounts
        self._mounted: Mapping[str, list[str]] = {}
        """The mounted devices of each namespace that had no other user at the last scan."""
        self._uses: Mapping[str, Sequence[str]] = {}
        self._removed_at: Mapping[str, float] = {}

    def update(self, usage: HostUsage, started: float, *, after_event: bool) -> None:
        """Record the scan that began at `started`. After an event, a process may have closed its device. This call blocks."""
        present, former = defaultdict[str, list[BlockDevice]](list), defaultdict[str, list[BlockDevice]](list)
        for device in usage.namespaces:
            (former if device.wwid.endswith(FORMER_SUFFIX) else present)[device.wwid.removesuffix(FORMER_SUFFIX)].append(device)
        removed = self.usage.devices - present.keys()
        must_scan = bool(removed) or any(self._may_be_released(wwid, usage, after_event) for wwid in present)
        files = self._open_files.read(fresh=must_scan) if usage.namespaces or removed else OpenFiles()

        self._removed_at = {wwid: at for wwid, at in self._removed_at.items() if started - at < DETACH_SECONDS}
        self._removed_at |= dict.fromkeys(removed, started)
        in_use = {wwid: self.usage.in_use[wwid] for wwid in self._removed_at}
        presumed = set(self.usage.presumed.intersection(self._removed_at).difference(present))
        for wwid in removed:
            unseen = self._unseen_unmounts(wwid)
            in_use[wwid] = unseen is None
            if unseen:
                presumed.add(wwid)
        for wwid, devices in former.items():
            if self._is_still_held(wwid + FORMER_SUFFIX, devices, usage, files, started):
                in_use[wwid] = True
        mounted = {}
        for wwid, devices in present.items():
            mounts = _only_mounts(wwid, devices, usage, files)
            # The device may have vanished during this scan, and its user with it.
            if mounts != self._mounted.get(wwid) and not disks.number(self._sysfs, whole_disk(devices[0].kernel)):
                mounts = None if mounts is None else self._mounted.get(wwid)
            in_use[wwid] = mounts != []
            if mounts is not None:
                mounted[wwid] = mounts
        self._mounted = mounted
        self._uses = usage.uses
        self.usage = MapUsage(in_use, frozenset(present), started, frozenset(presumed))

    def _may_be_released(self, wwid: str, usage: HostUsage, after_event: bool) -> bool:
        """Return whether only a new scan of the processes is missing for the release of a namespace."""
        if usage.uses[wwid]:
            return False
        is_new, has_lost_use = wwid not in self.usage.devices, bool(self._uses.get(wwid))
        return is_new or has_lost_use or (after_event and self.usage.in_use[wwid])

    def _unseen_unmounts(self, wwid: str) -> list[str] | None:
        """Return the devices of a removed namespace whose unmount the watcher has missed, or None if it was removed in use."""
        if wwid not in self._mounted:
            return None
        seen_at = self.usage.scanned_at or 0.0
        unseen = [kernel for kernel in self._mounted[wwid] if not self._are_unmounted([kernel], seen_at)]
        return unseen if all(self._unmounts.was_missed(kernel, seen_at) for kernel in unseen) else None

    def _is_still_held(self, name: str, devices: Sequence[BlockDevice], usage: HostUsage, files: OpenFiles, now: float) -> bool:
        mounts = _only_mounts(name, devices, usage, files)
        return mounts is None or not self._are_unmounted(mounts, now)

    def _are_unmounted(self, kernels: Collection[str], seen_at: float) -> bool:
        """Return whether these file systems were unmounted in order. sysfs still shows one while it writes its last data."""
        return all(self._unmounts.was_unmounted(kernel, seen_at - DETACH_SECONDS) for kernel in kernels)


def _only_mounts(name: str, devices: Sequence[BlockDevice], usage: HostUsage, files: OpenFiles) -> list[str] | None:
    """Return the kernel names of a namespace's mounted devices, or None if it may have another user."""
    if usage.unread or files.unread or not all(use.startswith("mount:") for use in usage.uses[name]):
        return None
    for device in devices:
        if device.number in files.mounted or any(not process.is_probe for process in files.openers.get(device.number, ())):
            return None
    return [device.kernel for device in devices if usage.explained[device.number]]
