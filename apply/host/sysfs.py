"""Facts about block devices that multipathd does not report, read from sysfs.

A fact about a dm device is trusted only if its `dm/uuid` names the expected map. `dm-0` may have become another device in the
meantime, and on a host with a simulated multipathd it always is another device.

The identifying facts of a path do not change while its device exists, so they are cached. The inode of a device's sysfs entry is
never reused, which distinguishes a device from a later one with the same name.
"""

import os
import re
import sys
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from apply.host import udev_database
from apply.host.kernel import disks, iscsi, nvme
from apply.host.kernel.attachment import attachment_of, is_on_only_scsi_host
from apply.host.kernel.endpoints import is_interrupted
from apply.host.kernel.files import read_or_empty
from apply.host.path_facts import Attachment, Bus, IscsiPortal, IscsiSession, NvmeAddress
from apply.host.vpd_page83 import target_port

_DM = re.compile(r"dm-[0-9]+")
_DISCOVERY_NUMBER = re.compile(r"(?<![^/])(?:(host|target|session)[0-9]+|[0-9]+(?=:[0-9]+:[0-9]+:))")
"""A number at the start of a name in the device tree that the kernel assigns in order of discovery."""


@dataclass(frozen=True)
class _Device:
    """The cached facts of one device. `inode` distinguishes it from a later device with the same name."""

    inode: int
    attachment: Attachment
    portal: IscsiPortal | None
    nvme: NvmeAddress | None
    ancestry: str | None
    target_port: str
    wwid: str


class _Listing(threading.local):
    """One thread's listing of the block devices. It is None outside `Sysfs.shared_listing`."""

    inodes: dict[str, int] | None = None


class Sysfs:
    """The path facts of the real host. `root` is the mount point of sysfs, and `udev` is udev's database directory."""

    def __init__(self, root: Path = Path("/sys"), udev: Path = Path("/run/udev/data")) -> None:
        self.root = root
        self._udev = udev
        self._device_cache: dict[str, _Device] = {}
        self._verified_maps: set[tuple[str, str, int]] = set()
        """(WWID, device, inode) of the maps verified in the last `map_sizes` call. The kernel never changes a UUID once it is set."""
        self._listing = _Listing()

    @contextmanager
    def shared_listing(self) -> Iterator[None]:
        """List the block devices now, and answer this thread's calls of `inodes` from that. A poll would otherwise list them six times."""
        self._listing.inodes = self._list_devices()
        try:
            yield
        finally:
            self._listing.inodes = None

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]:
        """Return the exact sizes in bytes of the `maps` (WWID to `dm-N`) that exist both before and after the read."""
        before = self.inodes()
        existing = [(wwid, dev, before[dev]) for wwid, dev in maps.items() if dev in before]
        verified = [
            (wwid, dev, inode) for wwid, dev, inode in existing if (wwid, dev, inode) in self._verified_maps or self.is_map(dev, wwid)
        ]
        sizes = {wwid: self.path_size(dev) for wwid, dev, _ in verified}
        after = self._renew_listing() if verified else {}
        self._verified_maps = {(wwid, dev, inode) for wwid, dev, inode in verified if after.get(dev) == inode}
        return {wwid: size for wwid, _, _ in self._verified_maps if (size := sizes[wwid]) is not None}

    def path_size(self, dev: str) -> int | None:
        """Return the exact size in bytes of the device that currently has this name."""
        return disks.size_bytes(self.root, dev)

    def is_map(self, sysfs: str, wwid: str) -> bool:
        """Return whether `dm-N` is this WWID's map."""
        return _DM.fullmatch(sysfs) is not None and disks.dm_uuid(self.root, sysfs) == disks.MAP_PREFIX + wwid

    def attached_wwids(self) -> frozenset[str]:
        """Return the WWIDs of this host's SCSI disks in multipathd's notation, including disks that multipathd ignores."""
        return frozenset(self.attached_disks().values())

    def attached_disks(self, is_confirmed: Callable[[str, str], bool] | None = None) -> Mapping[str, str]:
        """Return the WWID of each SCSI disk of this host by device name.

        A rescan changes the WWID of a device whose LUN number was reused. It is read again if `is_confirmed(name, wwid)` is false.
        """
        inodes = self.inodes()
        for name in self._device_cache.keys() - inodes.keys():
            self._device_cache.pop(name, None)  # an apply in another thread may have removed it already
        devices = ((name, self._device(name, inode)) for name, inode in inodes.items() if name.startswith("sd"))
        wwids = {}
        for name, device in devices:
            if device is None or not device.wwid:
                continue
            wwids[name] = device.wwid
            if is_confirmed is not None and not is_confirmed(name, device.wwid):
                wwids[name] = disks.wwid(self.root, name) or device.wwid
                if wwids[name] != device.wwid:
                    self._device_cache.pop(name, None)
        return wwids

    def disks_except(self, known: Collection[str]) -> Mapping[str, str]:
        """Return the WWID of each SCSI disk that is not in `known`, by device name. It is not cached, because a rescan can change it."""
        names = (name for name in self.inodes() if name.startswith("sd") and name not in known)
        return {name: wwid for name in names if (wwid := disks.wwid(self.root, name))}

    def sessions(self) -> tuple[IscsiSession, ...]:
        """Return the iSCSI sessions in any state."""
        return tuple(iscsi.all_sessions(self.root))

    def interrupted_disks(self) -> dict[str, bool]:
        """Return the devices whose endpoint cannot carry I/O now, each with whether the kernel has already failed it.

        Call `attached_disks` first. This reads one file for each endpoint, and the state of one device behind an interrupted one,
        because the kernel fails all of them together.
        """
        devices = self._device_cache.copy()  # an apply in another thread may change it
        samples = {device.attachment.endpoint: name for name, device in devices.items()}
        has_failed = {}
        for endpoint, name in samples.items():
            if is_interrupted(self.root, devices[name].attachment):
                has_failed[endpoint] = disks.state(self.root, name) == "transport-offline"
        if not has_failed:
            return {}
        return {name: has_failed[endpoint] for name, device in devices.items() if (endpoint := device.attachment.endpoint) in has_failed}

    def access_state(self, dev: str) -> str:
        """Return the ALUA state that the kernel has last seen on a device, or "" if it is unknown."""
        return disks.access_state(self.root, dev)

    def handled_at(self, dev: str) -> float | None:
        """Return when udev has handled a device (see `apply.host.udev_database.handled_at`), or None if it has not yet."""
        return udev_database.handled_at(self._udev_record(dev))

    def attachment(self, dev: str) -> Attachment | None:
        """Return how a device is attached, without its `location`, which would use memory for each path."""
        device = self._device(dev)
        return device.attachment if device is not None else None

    def iscsi_portal(self, dev: str) -> IscsiPortal | None:
        device = self._device(dev)
        return device.portal if device is not None else None

    def nvme_address(self, dev: str) -> NvmeAddress | None:
        device = self._device(dev)
        return device.nvme if device is not None else None

    def ancestry(self, dev: str) -> str | None:
        """Return the path's position in the device tree, without the numbers that the kernel assigns in order of discovery."""
        device = self._device(dev)
        return device.ancestry if device is not None else None

    def target_port(self, dev: str) -> str:
        """Return the target port from the disk's VPD page 0x83, or "" if the disk does not report one."""
        device = self._device(dev)
        return device.target_port if device is not None else ""

    def is_on_only_scsi_host(self, dev: str) -> bool:
        """Return whether the path's adapter is known to have no other SCSI host."""
        return is_on_only_scsi_host(self.root, dev)

    def is_removed(self, dev: str, sysfs: str, wwid: str) -> bool:
        """Return whether the kernel has removed this path of the map `sysfs` (`dm-N`) although multipathd still lists it."""
        return not self._exists(dev) and self._exists(sysfs) and self.is_map(sysfs, wwid)

    def cache_tokens(self) -> dict[str, object]:
        """Return each device's inode as its cache token. A device whose facts are not cached gets a token that equals nothing."""
        return {
            dev: inode if (cached := self._device_cache.get(dev)) is not None and cached.inode == inode else object()
            for dev, inode in self.inodes().items()
        }

    def inodes(self) -> dict[str, int]:
        """Return the inode of each block device's entry, by name. The caller must not change the result."""
        shared = self._listing.inodes
        return self._list_devices() if shared is None else shared

    def _renew_listing(self) -> dict[str, int]:
        inodes = self._list_devices()
        if self._listing.inodes is not None:
            self._listing.inodes = inodes
        return inodes

    def _list_devices(self) -> dict[str, int]:
        try:
            return disks.inodes(self.root)
        except OSError:
            return {}

    # -- one device ---------------------------------------------------------------------------------------------------

    def _device(self, dev: str, inode: int | None = None) -> _Device | None:
        """Return a device's facts. They are cached only if they are complete and the device existed before and after the read."""
        inode = disks.inode(self.root, dev) if inode is None else inode
        cached = self._device_cache.get(dev)
        if inode is None or (cached is not None and cached.inode == inode):
            return cached if inode is not None else None
        device = self._read_device(dev, inode)
        if device.ancestry is not None and disks.inode(self.root, dev) == inode:
            self._device_cache[dev] = device
        return device

    def _exists(self, dev: str) -> bool:
        try:
            return os.access(f"{self.root}/block/{dev}", os.F_OK, follow_symlinks=False)
        except ValueError:
            return False

    def _read_device(self, dev: str, inode: int) -> _Device:
        attachment = attachment_of(self.root, dev)
        has_location = bool(attachment.location) and os.access(f"{self.root}{attachment.location}", os.F_OK)
        return _Device(
            inode,
            Attachment(attachment.bus, sys.intern(attachment.scsi_host), sys.intern(attachment.endpoint)),
            iscsi.session_portal(self.root, attachment.endpoint) if attachment.bus is Bus.ISCSI else None,
            nvme.namespace_address(self.root, dev) if attachment.bus in (Bus.NVME_FABRIC, Bus.NVME_PCIE) else None,
            _ancestry(attachment.location) if has_location else self._id_path(dev),
            target_port(disks.identification_page(self.root, dev)),
            disks.wwid(self.root, dev),
        )

    def _id_path(self, dev: str) -> str | None:
        """Return udev's ID_PATH. This is the fallback when sysfs does not provide the device's position."""
        match = re.search(r"^E:ID_PATH=(.+)$", self._udev_record(dev), re.MULTILINE)
        return match[1] if match is not None else None

    def _udev_record(self, dev: str) -> str:
        number = disks.number(self.root, dev)
        return read_or_empty(self._udev / f"b{number}") if number else ""


def _ancestry(location: str) -> str:
    parts = [part for part in location.split("/") if part not in ("", "sys", "devices")]
    return _DISCOVERY_NUMBER.sub(r"\1", "/".join(parts))
