"""The scan for path devices that are in use, whether their LUN has no map or the user bypasses the map.

Uses have the form that `apply.volumes.usage` defines, with the additional kind `md:<array>`.
"""

import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from apply.cells.direct_disks import DirectDisk, DirectDiskReport
from apply.cells.guests import Guest, Guests
from apply.host.kernel.access_states import AccessStates
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.disks import access_state
from apply.host.kernel.endpoints import is_interrupted
from apply.host.path_facts import Bus
from apply.multipathd.topology import sanitize
from apply.volumes.direct.disks import Disk, HostDisks, IdentifyPath
from apply.volumes.inventory.device_cache import DeviceCache
from apply.volumes.inventory.model import BlockDevice, Use, UseKind, guests_on
from apply.volumes.inventory.open_files import OpenFiles, OpenFileScanner
from apply.volumes.inventory.reader import Inventory
from apply.volumes.usage import bounded_uses, can_run_guests, holder_text

PROBE_SECONDS = 0.5
"""A program that has closed a device again after this time was only probing it."""


class _Path(NamedTuple):
    """A path device. `devices` are the disk and its partitions, `holders` exclude the map, and `above` are stacked on `holders`."""

    disk: Disk
    in_map: bool
    devices: Sequence[BlockDevice]
    holders: Sequence[BlockDevice]
    above: Sequence[BlockDevice]

    @property
    def stack(self) -> tuple[BlockDevice, ...]:
        """All devices whose I/O depends on this one path."""
        return (*self.devices, *self.holders, *self.above)


class DirectDiskScanner:
    """Finds the path devices in use on the host whose /sys, /proc, /dev and /run are below `root`.

    An agent passes the `open_files`, the `devices` and the `disks` that its scans share.
    """

    def __init__(
        self,
        root: Path,
        identify: IdentifyPath,
        open_files: OpenFileScanner | None = None,
        devices: DeviceCache | None = None,
        sleep: Callable[[float], None] = time.sleep,
        disks: HostDisks | None = None,
    ) -> None:
        self._root = root
        self._open_files = open_files or OpenFileScanner(root)
        self._devices = devices
        self._sleep = sleep
        self._disks = disks or HostDisks(root, identify)
        self._access_states = AccessStates(lambda dev: access_state(root / "sys", dev))
        self._processes = OpenFiles()
        """The part of the last scan of all processes that concerns the paths."""
        self._scanned_numbers: frozenset[str] = frozenset()
        self._was_seen_twice = False

    def scan(self, mapped: Mapping[str, str], own_pids: Collection[int] = (), *, full: bool = False) -> DirectDiskReport:
        """Return the disks in use. Their guests are not yet sorted or bounded, and Proxmox VE's have no names. This call blocks.

        `mapped` has the WWID of each path that multipathd has in a map, and `own_pids` are the agent's probes. A `full` scan uses no
        cached devices or users.
        """
        inventory = Inventory(self._root, None if full else self._devices)
        try:
            luns = self._san_luns(inventory, mapped)
        except OSError as error:
            return DirectDiskReport([], False, unread=[f"/sys/block ({error.strerror})"])
        numbers = frozenset(device.number for paths in luns for path in paths for device in path.stack)
        # Only a result that was seen twice is reused, so reusing it never prolongs a short use.
        self._update_processes(numbers, own_pids, fresh=full or numbers != self._scanned_numbers or not self._was_seen_twice)
        disks = [disk for paths in luns for disk in self._used_disks(inventory, paths)]
        if full:
            self._access_states.request()
        if flagged := self._access_states.update(disk.dev for disk in disks):
            disks = [replace(disk, access_state=flagged.get(disk.dev, UNSET)) for disk in disks]
        unread = sorted({*inventory.unread, *self._processes.unread})
        return DirectDiskReport(disks, not unread, unread=unread)

    def _san_luns(self, inventory: Inventory, mapped: Mapping[str, str]) -> list[list[_Path]]:
        """Return the paths of each disk that may be in a SAN. The kernel knows the maps even if multipathd is down."""
        by_wwid: dict[str, list[_Path]] = {}
        for disk in self._disks.possible_paths():
            devices = inventory.with_partitions(disk.dev)
            map_wwid, holders = mapped.get(disk.dev, ""), []
            for device in devices:
                for holder in inventory.holders(device):
                    if holder.is_map:
                        map_wwid = sanitize(holder.wwid)
                    else:
                        holders.append(holder)
            identified = disk if map_wwid in ("", disk.wwid) else disk._replace(wwid=map_wwid)
            path = _Path(identified, bool(map_wwid), devices, holders, inventory.above(holders))
            by_wwid.setdefault(identified.wwid or disk.dev, []).append(path)
        return [paths for paths in by_wwid.values() if len(paths) > 1 or paths[0].disk.bus is not Bus.OTHER]

    def _used_disks(self, inventory: Inventory, paths: Sequence[_Path]) -> Iterator[DirectDisk]:
        """Yield those paths of one LUN that are in use."""
        uses, map_paths = self._uses(inventory, paths), sum(path.in_map for path in paths)
        sysfs = self._root / "sys"
        for path in paths:
            disk = path.disk
            if disk.dev not in uses:
                continue
            count = max(self._disks.path_count(disk, (other.disk for other in paths), uses), map_paths if path.in_map else 1)
            if count == 1 and disk.bus is Bus.OTHER:
                continue
            vendor, product = self._disks.model(disk.dev)
            yield DirectDisk(
                disk.wwid,
                disk.dev,
                self._disks.identity(disk.dev),
                count,
                bounded_uses(uses[disk.dev]),
                vendor=vendor or UNSET,
                product=product or UNSET,
                guests=self._guests(inventory, path),
                has_map=map_paths > 0 or UNSET,
                blocked=is_interrupted(sysfs, attachment_of(sysfs, disk.dev)) or UNSET,
            )

    def _uses(self, inventory: Inventory, paths: Sequence[_Path]) -> dict[str, set[str]]:
        """Return the uses of one LUN's paths, by device name."""
        uses: dict[str, set[str]] = {}
        pools: dict[Use, list[tuple[tuple[int, int], bool, str]]] = {}
        for path in paths:
            texts = {f"md:{holder.kernel}" if holder.kernel.startswith("md") else holder_text(holder) for holder in path.holders}
            for device in path.devices:
                for process in self._processes.openers.get(device.number, ()):
                    texts.add(f"open:{process.program}")
                for use in inventory.uses(device, self._processes.mounted):
                    if use.kind is UseKind.ZFS:
                        pools.setdefault(use, []).append((inventory.writes_and_reads(device), path.in_map, path.disk.dev))
                    else:
                        texts.add(use.text)
            if texts:
                uses[path.disk.dev] = texts
        # ZFS registers no holder, and every path shows the same label, so the I/O counters identify the path in use.
        for use, candidates in pools.items():
            (writes, _), in_map, dev = max(candidates)
            # ZFS opens its devices exclusively, so it cannot share a path with a map.
            is_on_map = in_map or (not writes and any(path.in_map for path in paths))
            if not is_on_map:
                uses.setdefault(dev, set()).add(use.text)
        return uses

    def _guests(self, inventory: Inventory, path: _Path) -> Guests:
        guests: list[Guest] = []
        on_images: set[Guest] = set()
        complete = not self._processes.unread
        for device in path.stack:
            is_mounted = any(use.kind is not UseKind.SWAP for use in inventory.uses(device, self._processes.mounted))
            on_device, has_no_others = guests_on(device, self._processes.openers.get(device.number, ()), used_by_kernel=is_mounted)
            guests += on_device
            if is_mounted:
                on_images.update(user.guest for user in self._processes.images.get(device.number, ()))
            complete = complete and (has_no_others or not can_run_guests(self._root))
        return Guests(tuple(guests), 0, complete, tuple(sorted(on_images, key=repr)) or UNSET)

    def _update_processes(self, numbers: frozenset[str], own_pids: Collection[int], *, fresh: bool) -> None:
        scan = self._scan_processes(numbers, own_pids, fresh=fresh)
        if not _programs(scan) <= _programs(self._processes):
            self._sleep(PROBE_SECONDS)
            lasting = _programs(scan) & _programs(self._scan_processes(numbers, own_pids, fresh=True))
            openers = {number: tuple(p for p in of_path if (number, p.program) in lasting) for number, of_path in scan.openers.items()}
            scan = scan._replace(openers=openers)
        self._was_seen_twice = scan == self._processes
        self._processes, self._scanned_numbers = scan, numbers

    def _scan_processes(self, numbers: frozenset[str], own_pids: Collection[int], *, fresh: bool) -> OpenFiles:
        if not numbers:
            return OpenFiles()
        scan, openers = self._open_files.read(fresh=fresh, images_on=numbers), {}
        for number in numbers & scan.openers.keys():
            if users := tuple(process for process in scan.openers[number] if not process.is_probe and process.pid not in own_pids):
                openers[number] = users
        images = {number: scan.images[number] for number in numbers if scan.images.get(number)}
        return OpenFiles(openers, numbers & scan.mounted, scan.unread, images)


def _programs(scan: OpenFiles) -> set[tuple[str, str]]:
    """Return each device with each program that has it open."""
    return {(number, process.program) for number, processes in scan.openers.items() for process in processes}


def confirm_uses(disks: Collection[DirectDisk], previous: Collection[DirectDisk]) -> list[DirectDisk]:
    """Return the disks of a scan. Those that had the same user in the previous scan are confirmed, and stay so while they are in use."""
    before = {(disk.wwid, disk.dev): disk for disk in previous}

    def is_confirmed(disk: DirectDisk) -> bool:
        old = before.get((disk.wwid, disk.dev))
        if old is None or old.paths < 2 <= disk.paths:  # multipathd may be about to create the map
            return False
        return old.confirmed or not set(old.used_by).isdisjoint(disk.used_by)

    return [replace(disk, confirmed=is_confirmed(disk)) for disk in disks]
