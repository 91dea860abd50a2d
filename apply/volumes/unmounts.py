"""The evidence whether a file system was unmounted before or after its device vanished.

systemd unmounts a file system when its device goes, and a plugin removes a device right after it has unmounted it. Soon afterwards, both
look the same. The watcher of the mount table therefore examines the device as soon as a mount has ended.

The watcher pauses after each reading. It is `DELAYED` from a change during that pause until a reading leaves no change unread, and
otherwise `PROMPT`. Each reading moves an NVMe device between these states. Any other pair of a state and an event changes nothing.

    state       event           the reading finds                                         next state
    any         MOUNT           a new mount of the device                                 MOUNTED
    any         UNMOUNT         that the last mount has ended, and the device exists      UNMOUNTED
    MOUNTED     GONE_IN_PAUSE   neither mount nor device, and the watcher is DELAYED      MISSED
    MOUNTED     GONE            neither mount nor device, and the watcher is PROMPT       UNPROVEN
    MOUNTED     OUTLASTED       the mount, although the device was gone before            UNPROVEN

A device begins as `UNPROVEN`. `MISSED` means that only the pause has hidden the order of the unmount and the removal.
"""

from collections.abc import Collection, Iterator, Mapping
from enum import Enum
from pathlib import Path
from typing import NamedTuple

from apply.host.kernel import disks
from apply.host.kernel.files import kernel_name
from apply.host.kernel.mounts import Mount
from apply.host.udev_database import udev_properties
from apply.volumes.boot.entries import present_device

Watcher = Enum("Watcher", ["PROMPT", "DELAYED"])
State = Enum("State", ["UNPROVEN", "MOUNTED", "UNMOUNTED", "MISSED"])
Event = Enum("Event", ["MOUNT", "UNMOUNT", "GONE_IN_PAUSE", "GONE", "OUTLASTED"])
TRANSITIONS = {
    **{(state, Event.MOUNT): State.MOUNTED for state in State},
    **{(state, Event.UNMOUNT): State.UNMOUNTED for state in State},
    (State.MOUNTED, Event.GONE_IN_PAUSE): State.MISSED,
    (State.MOUNTED, Event.GONE): State.UNPROVEN,
    (State.MOUNTED, Event.OUTLASTED): State.UNPROVEN,
}


class Device(NamedTuple):
    """The state of a device, with the time of the event that led to it in monotonic seconds, and the number of that event's mount."""

    state: State = State.UNPROVEN
    since: float = 0.0
    number: str = ""


class Unmounts:
    """The ended mounts of one host. A mapping is replaced rather than modified, so any thread may read it."""

    def __init__(self) -> None:
        self.changes = 0
        """The number of changes of the mount table."""
        self.kept_source: Mapping[str, bool] = {}
        """By mount point: whether its source was still usable when the mount ended. It is unknown if the device was gone."""
        self._sources: Mapping[str, str] = {}
        self._watcher = Watcher.PROMPT
        self._devices: Mapping[str, Device] = {}

    def device(self, kernel: str) -> Device:
        """Return the state of the NVMe device with this kernel name."""
        return self._devices.get(kernel, Device())

    def was_unmounted(self, kernel: str, after: float) -> bool:
        """Return whether a device has lost its last mount after this time, while it still existed."""
        device = self.device(kernel)
        return device.state is State.UNMOUNTED and device.since > after

    def was_missed(self, kernel: str, since: float) -> bool:
        """Return whether only the pause has hidden the unmount of a device that existed at `since`. Both must be gone by now."""
        is_delayed = self._watcher is Watcher.DELAYED  # read first, because the watcher updates the device before it is prompt again
        device = self.device(kernel)
        return (device.state is State.MOUNTED and is_delayed) or (device.state is State.MISSED and device.since >= since)

    def watch_sources(self, sources: Mapping[str, str]) -> None:
        """Record `kept_source` for these mount points. The values are the paths in /dev that their entries name."""
        self._sources = sources

    def note_watcher(self, watcher: Watcher) -> None:
        """Record whether the pause holds back a change. Report `PROMPT` only after the `update` for that change."""
        self._watcher = watcher

    def removed_namespaces(self, root: Path) -> set[str]:
        """Return the mounted NVMe devices that no longer exist. This call blocks."""
        mounted = (kernel for kernel, device in self._devices.items() if device.state is State.MOUNTED)
        return {kernel for kernel in mounted if not disks.number(root / "sys", disks.whole_disk(kernel))}

    def note_outlasted(self, removed: Collection[str]) -> None:
        """Record that these devices were gone before the last reading, so that their remaining mounts have outlasted them."""
        self._advance([(kernel, Event.OUTLASTED, "") for kernel in removed], 0.0)

    def update(self, root: Path, before: Collection[Mount], after: Collection[Mount], now: float) -> None:
        """Record a change of the mount table. Call it right after reading `after`. This call blocks."""
        mounted = {mount.number for mount in after}
        kept_source = {where: kept for where, kept in self.kept_source.items() if where in self._sources}
        events = []
        for mount in _only_in(before, after):
            if not (kernel := _device_of(mount, root)):
                continue
            if mount.number not in mounted:
                events.append((kernel, Event.UNMOUNT, mount.number))
            if source := self._sources.get(mount.where):
                # A map outlasts its paths, but udev may then withdraw it from systemd.
                is_ready = udev_properties(mount.number, root).get("SYSTEMD_READY") != "0"
                kept_source[mount.where] = is_ready and bool(present_device(source, root))
        gone = Event.GONE_IN_PAUSE if self._watcher is Watcher.DELAYED else Event.GONE
        events += [(kernel, gone, device.number) for kernel, device in self._devices.items() if device.number not in mounted]
        for mount in _only_in(after, before):
            kept_source.pop(mount.where, None)
            events.append((_device_of(mount, root), Event.MOUNT, mount.number))
        self.kept_source = kept_source
        self._advance(events, now)
        self.changes += 1

    def _advance(self, events: Collection[tuple[str, Event, str]], now: float) -> None:
        """Apply events, each with a kernel name and a mount's number, in order. Other threads see all of them or none."""
        devices = dict(self._devices)
        for kernel, event, number in events:
            if kernel.startswith("nvme") and (state := TRANSITIONS.get((devices.get(kernel, Device()).state, event))):
                devices[kernel] = Device(state, now, number)
        self._devices = devices


def _only_in(mounts: Collection[Mount], others: Collection[Mount]) -> Iterator[Mount]:
    places = {(mount.number, mount.where) for mount in others}
    return (mount for mount in mounts if (mount.number, mount.where) not in places)


def _device_of(mount: Mount, root: Path) -> str:
    """Return the kernel name of a mount's device, or an empty string if it no longer exists. Btrfs has no device's number."""
    return disks.name_of(root / "sys", mount.number) or kernel_name(mount.source, root)
