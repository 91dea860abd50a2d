"""Facts about block devices that multipathd does not report, read from sysfs.

A fact about a dm device is trusted only if its `dm/uuid` names the expected map. `dm-0` may have become another device in the
meantime, and on a host with a simulated multipathd it always is another device. Paths and attribute names come from the kernel's
Documentation/ABI and open-iscsi's sysfs class.

The identifying facts of a path do not change while its device exists, so they are cached. The inode of a device's sysfs entry is
never reused, which distinguishes a device from a later one with the same name.
"""

import os
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from apply.host.kernel.files import read_attribute, read_bytes_or_empty, read_or_empty
from apply.host.kernel.iscsi import logged_in_sessions
from apply.host.path_facts import IscsiPortal, IscsiSession, NvmeAddress, nvme_address
from apply.host.vpd_page83 import target_port

_DM = re.compile(r"dm-[0-9]+")


@dataclass(frozen=True)
class _Device:
    """The cached facts of one device. `inode` distinguishes it from a later device with the same name."""

    inode: int
    portal: IscsiPortal | None
    nvme: NvmeAddress | None
    ancestry: str | None
    target_port: str
    wwid: str


class Sysfs:
    """The path facts of the real host. `root` is the mount point of sysfs, and `udev` is udev's database directory."""

    def __init__(self, root: Path = Path("/sys"), udev: Path = Path("/run/udev/data")) -> None:
        self.root = root
        self._udev = udev
        self._block = root / "block"
        self._block_dir = str(self._block)
        """The same directory as a string, for use in every poll. Building a `Path` costs more than the system call."""
        self._device_cache: dict[str, _Device] = {}
        self._verified_maps: set[tuple[str, str, int]] = set()
        """(WWID, device, inode) of the maps verified in the last `map_sizes` call. The kernel never changes a UUID once it is set."""

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]:
        """Return the exact sizes in bytes of the `maps` (WWID to `dm-N`) that exist both before and after the read."""
        before = self.inodes()
        existing = [(wwid, dev, before[dev]) for wwid, dev in maps.items() if dev in before]
        verified = [
            (wwid, dev, inode) for wwid, dev, inode in existing if (wwid, dev, inode) in self._verified_maps or self._is_map(dev, wwid)
        ]
        sizes = {wwid: self.path_size(dev) for wwid, dev, _ in verified}
        after = self.inodes() if verified else {}
        self._verified_maps = {(wwid, dev, inode) for wwid, dev, inode in verified if after.get(dev) == inode}
        return {wwid: size for wwid, _, _ in self._verified_maps if (size := sizes[wwid]) is not None}

    def path_size(self, dev: str) -> int | None:
        """Return the exact size in bytes of the device that currently has this name."""
        sectors = read_attribute(f"{self._block_dir}/{dev}/size")
        return int(sectors) * 512 if sectors.isdigit() else None

    def map_device(self, sysfs: str, wwid: str) -> Path | None:
        """Return the sysfs directory of `dm-N` if it is this WWID's map."""
        return self._block / sysfs if self._is_map(sysfs, wwid) else None

    def _is_map(self, sysfs: str, wwid: str) -> bool:
        return _DM.fullmatch(sysfs) is not None and read_attribute(f"{self._block_dir}/{sysfs}/dm/uuid") == f"mpath-{wwid}"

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
        disks = ((name, self._device(name, inode)) for name, inode in inodes.items() if name.startswith("sd"))
        wwids = {}
        for name, device in disks:
            if device is None or not device.wwid:
                continue
            wwids[name] = device.wwid
            if is_confirmed is not None and not is_confirmed(name, device.wwid):
                wwids[name] = self.read_wwid(name) or device.wwid
                if wwids[name] != device.wwid:
                    self._device_cache.pop(name, None)
        return wwids

    def read_wwid(self, name: str) -> str:
        """Return the kernel's current WWID of a disk in multipathd's notation, or "" unless it is an NAA or EUI-64 designator."""
        return _to_multipath_wwid(read_attribute(f"{self._block_dir}/{name}/device/wwid"))

    def disks_except(self, known: Collection[str]) -> Mapping[str, str]:
        """Return the WWID of each SCSI disk that is not in `known`, by device name. It is not cached, because a rescan can change it."""
        names = (name for name in self.inodes() if name.startswith("sd") and name not in known)
        return {name: wwid for name in names if (wwid := self.read_wwid(name))}

    def sessions(self) -> tuple[IscsiSession, ...]:
        """Return the iSCSI sessions that are logged in."""
        return (
            tuple(logged_in_sessions(self.root)) if os.access(f"{self.root}/class/iscsi_session", os.F_OK) else ()
        )  # many hosts have none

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

    def is_removed(self, dev: str, sysfs: str, wwid: str) -> bool:
        """Return whether the kernel has removed this path of the map `sysfs` (`dm-N`) although multipathd still lists it."""
        return not self._exists(dev) and self._exists(sysfs) and self._is_map(sysfs, wwid)

    def cache_tokens(self) -> dict[str, object]:
        """Return each device's inode as its cache token. A device whose facts are not cached gets a token that equals nothing."""
        return {
            dev: inode if (cached := self._device_cache.get(dev)) is not None and cached.inode == inode else object()
            for dev, inode in self.inodes().items()
        }

    def inodes(self) -> dict[str, int]:
        """Return the inode of each block device's entry, by name."""
        try:
            with os.scandir(self._block_dir) as entries:
                return {entry.name: entry.inode() for entry in entries}
        except OSError:
            return {}

    # -- one device ---------------------------------------------------------------------------------------------------

    def _device(self, dev: str, inode: int | None = None) -> _Device | None:
        """Return a device's facts. They are cached only if they are complete and the device existed before and after the read."""
        inode = self._inode(dev) if inode is None else inode
        cached = self._device_cache.get(dev)
        if inode is None or (cached is not None and cached.inode == inode):
            return cached if inode is not None else None
        device = self._read_device(dev, inode)
        if device.ancestry is not None and self._inode(dev) == inode:
            self._device_cache[dev] = device
        return device

    def _exists(self, dev: str) -> bool:
        try:
            return os.access(f"{self._block_dir}/{dev}", os.F_OK, follow_symlinks=False)
        except ValueError:
            return False

    def _inode(self, dev: str) -> int | None:
        try:
            return os.lstat(f"{self._block_dir}/{dev}").st_ino
        except (OSError, ValueError):
            return None

    def _read_device(self, dev: str, inode: int) -> _Device:
        tree_path, directory = self._tree_path(dev), self._block / dev / "device"
        return _Device(
            inode,
            self._portal(tree_path),
            self._nvme(directory),
            _ancestry(tree_path) if tree_path is not None else self._id_path(dev),
            target_port(read_bytes_or_empty(directory / "vpd_pg83")),
            _to_multipath_wwid(read_or_empty(directory / "wwid")),
        )

    def _portal(self, tree_path: Path | None) -> IscsiPortal | None:
        session = (
            next((p.name for p in tree_path.parents if re.fullmatch(r"session[0-9]+", p.name)), None) if tree_path is not None else None
        )
        if session is None:
            return None
        for connection in _children(self.root / "class" / "iscsi_connection", f"connection{session.removeprefix('session')}:*"):
            address, port = read_or_empty(connection / "persistent_address"), read_or_empty(connection / "persistent_port")
            tpgt = read_or_empty(self.root / "class" / "iscsi_session" / session / "tpgt")
            if address and port.isdigit():
                return IscsiPortal(address, int(port), int(tpgt) if tpgt.isdigit() else 0)
        return None

    def _nvme(self, controller: Path) -> NvmeAddress | None:
        transport = read_or_empty(controller / "transport")
        return nvme_address(transport, read_or_empty(controller / "address")) if transport else None

    def _id_path(self, dev: str) -> str | None:
        """Return udev's ID_PATH. This is the fallback when sysfs does not provide the device's position."""
        number = read_or_empty(self._block / dev / "dev")
        match = re.search(r"^E:ID_PATH=(.+)$", read_or_empty(self._udev / f"b{number}"), re.MULTILINE) if number else None
        return match[1] if match is not None else None

    def _tree_path(self, dev: str) -> Path | None:
        link = self._block / dev / "device"
        try:
            return Path("/") / link.resolve(strict=True).relative_to(self.root.resolve())
        except (OSError, ValueError, RuntimeError):
            return None


def _ancestry(tree_path: Path) -> str:
    parts = [part for part in tree_path.parts if part not in ("/", "sys", "devices")]
    return "/".join(re.sub(r"^(host|target|session)[0-9]+", r"\1", re.sub(r"^[0-9]+(?=:[0-9]+:[0-9]+:)", "", part)) for part in parts)


def _to_multipath_wwid(wwid: str) -> str:
    """Convert sysfs notation (`naa.6…`, `eui.…`) to udev's ID_SERIAL, which multipathd uses: 3 or 2 before the same digits."""
    kind, _, rest = wwid.partition(".")
    prefix = {"naa": "3", "eui": "2"}.get(kind)
    return prefix + rest if prefix else ""


def _children(directory: Path, pattern: str) -> Iterable[Path]:
    try:
        return sorted(directory.glob(pattern))
    except OSError:
        return ()
