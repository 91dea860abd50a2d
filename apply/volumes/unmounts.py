"""The evidence whether a file system was unmounted before or after its device vanished.

systemd unmounts a file system when its device goes, and a plugin removes a device right after it has unmounted it. Soon afterwards, both
look the same. The watcher of the mount table therefore examines the device as soon as a mount has ended.

The watcher pauses after each reading. If a mount and its namespace both go during that pause, it has *missed* their order.
"""

import math
from collections.abc import Collection, Mapping
from pathlib import Path

from apply.host.kernel import disks
from apply.host.kernel.files import kernel_name
from apply.host.kernel.mounts import Mount
from apply.host.udev_database import udev_properties
from apply.volumes.boot.entries import present_device


class Unmounts:
    """The ended mounts of one host. A mapping is replaced rather than modified, so any thread may read it."""

    def __init__(self) -> None:
        self.changes = 0
        """The number of changes of the mount table."""
        self.sources: Mapping[str, str] = {}
        """The path in /dev that the entry of each mount point names. The reader of the entries sets it."""
        self.kept_source: Mapping[str, bool] = {}
        """For those mount points: whether the source was still usable when the mount ended. It is unknown if the device was gone."""
        self.unmounted_at: Mapping[str, float] = {}
        """By kernel name: when a device lost its last mount while it still existed, in monotonic seconds."""
        self.is_delayed = False
        """Whether the watcher's pause holds back a change. The watcher resets it after the `update` for that change."""
        self._namespaces: Mapping[str, str] = {}
        """The kernel names of the mounted NVMe devices by the mount's number, unless a mount has outlasted its device."""
        self._missed_at: Mapping[str, float] = {}
        """By kernel name: when a delayed reading found both the device and its last mount gone."""

    def was_missed(self, kernel: str, since: float) -> bool:
        """Return whether only the pause has hidden the unmount of a device that existed at `since`. Both must be gone by now."""
        is_unread = self.is_delayed and kernel in self._namespaces.values()
        return is_unread or self._missed_at.get(kernel, -math.inf) >= since

    def removed_namespaces(self, root: Path) -> set[str]:
        """Return the mounted NVMe devices that no longer exist. This call blocks."""
        return {kernel for kernel in self._namespaces.values() if not disks.number(root / "sys", disks.whole_disk(kernel))}

    def note_outlasted(self, removed: Collection[str]) -> None:
        """Record that these devices were gone before the last reading, so that their remaining mounts have outlasted them."""
        self._namespaces = {number: kernel for number, kernel in self._namespaces.items() if kernel not in removed}

    def update(self, root: Path, before: Collection[Mount], after: Collection[Mount], now: float) -> None:
        """Record a change of the mount table. Call it right after reading `after`. This call blocks."""
        places_before, places_after = ({(mount.number, mount.where) for mount in mounts} for mounts in (before, after))
        mounted = {number for number, _ in places_after}
        kept_source = {where: kept for where, kept in self.kept_source.items() if where in self.sources}
        unmounted_at = dict(self.unmounted_at)
        for mount in before:
            if (mount.number, mount.where) in places_after or not (kernel := _device_of(mount, root)):
                continue
            if mount.number not in mounted:
                unmounted_at[kernel] = now
            if source := self.sources.get(mount.where):
                # A map outlasts its paths, but udev may then withdraw it from systemd.
                is_ready = udev_properties(mount.number, root).get("SYSTEMD_READY") != "0"
                kept_source[mount.where] = is_ready and bool(present_device(source, root))
        namespaces = {number: kernel for number, kernel in self._namespaces.items() if number in mounted}
        if self.is_delayed:
            ended = set(self._namespaces.values()).difference(namespaces.values(), unmounted_at)
            self._missed_at = {**self._missed_at, **dict.fromkeys(ended, now)}
        for mount in after:
            if (mount.number, mount.where) not in places_before:
                kept_source.pop(mount.where, None)
                kernel = _device_of(mount, root)
                unmounted_at.pop(kernel, None)
                if kernel.startswith("nvme"):
                    namespaces[mount.number] = kernel
        self.kept_source, self.unmounted_at = kept_source, unmounted_at
        self._namespaces = namespaces
        self.changes += 1


def _device_of(mount: Mount, root: Path) -> str:
    """Return the kernel name of a mount's device, or an empty string if it no longer exists. Btrfs has no device's number."""
    return disks.name_of(root / "sys", mount.number) or kernel_name(mount.source, root)
