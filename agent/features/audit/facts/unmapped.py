"""The reader of the LUNs that have no map. It opens no disk, and while all LUNs have maps it only lists the block devices."""

import contextlib
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import cast

import msgspec
from msgspec.structs import replace

from agent.cluster.san.ports import path_ends
from agent.features.audit.model.cell_size import room_in_cell
from agent.host.readers.source import AuditHost, Source, root_of
from apply.cells.unmapped import Cause, Obstacle, UnmappedDisk, UnmappedFacts, UnmappedGroup
from apply.files.allow_list_file import read_allow_list
from apply.files.audit.claimed_disks import software_of
from apply.files.render import MAIN_DROP_IN
from apply.host.identity.path_identity import parse_path_identity
from apply.host.identity.transports import is_in_session
from apply.host.kernel import disks, nvme
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import DaemonSnapshot, sanitize
from apply.reconcile.maps.persistence import read_files
from apply.reconcile.maps.unmapped import MapRules, PathDevice
from apply.tasks.inspection.boot_files import LunNames, Reference, read_references, references_to, system_mounts
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.tasks.inspection.stack import find_users, read_stack
from apply.volumes.boot.logins import volume_platform
from apply.volumes.direct.disks import Disk
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.usage import can_run_guests
from store.limits import limit
from store.threads import run_in_thread, run_scan

READ_SECONDS = 120.0
_MAX_TEXTS = 3
_MAX_PATHS = limit("paths_per_lun")
_WITHOUT_DAEMON = ("down", "not-installed")
_NAMES_A_MAP = ("/dev/mapper/", "/dev/disk/by-id/dm-")
_CONTENTS = {"ceph_bluestore": "Ceph", "drbd": "DRBD", "oracleasm": "Oracle ASM", "VMFS_volume_member": "VMware"}
"""The software that opens its disks itself, by udev's `ID_FS_TYPE`."""


class UnmappedReader:
    """The reader of the obstacles and the users of each LUN without a map."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._sysfs = self._root / "sys"
        self._disks = host.access.disks(self._root)
        self._programs = host.access.programs.sibling()

    def is_due(self) -> bool:
        """Return True once for each request of a rescan. A blacklisted LUN changes nothing in multipathd that would start a reading."""
        scanned = self._host.access.scanned
        is_requested = scanned.is_set()
        scanned.clear()
        return is_requested

    async def read(self, requested: bool) -> UnmappedFacts:
        """Return the current facts."""
        host = self._host
        groups = host.cells.maps(host.node).groups
        mapped = {wwid for situation, wwids in groups.items() if situation.fields.state != "missing" for wwid in wwids}
        listed = {dev: lun.wwid for lun in host.cells.visible_luns(host.node) if not lun.local for dev in (lun.devs or "").split()}
        luns = await run_scan(self._unmapped_luns, mapped, listed)
        if not luns:
            return UnmappedFacts()
        state = host.cells.node_facts(host.node).daemon
        daemon = None if state in _WITHOUT_DAEMON else await host.snapshot()
        guests, unknown = await self._guests()
        return await run_scan(self._facts, luns, daemon or state, guests, unknown, host.retired())

    def _unmapped_luns(self, mapped: Collection[str], listed: Mapping[str, str]) -> dict[str, list[Disk]]:
        """Return the paths of each SAN LUN without a map. `listed` has multipathd's WWID by device, which takes precedence."""
        by_wwid: dict[str, list[Disk]] = defaultdict(list)
        with contextlib.suppress(FileNotFoundError):
            for disk in self._disks.possible_paths():
                if (wwid := listed.get(disk.dev, disk.wwid)) and wwid not in mapped:
                    by_wwid[wwid].append(disk._replace(wwid=wwid))
        luns = {}
        for wwid, paths in by_wwid.items():
            is_in_san = paths[0].in_fabric or self._disks.path_count(paths[0], paths, ()) > 1
            # The kernel keeps the maps of a stopped multipathd.
            if is_in_san and not any(disks.is_path_of_map(self._sysfs, path.dev) for path in paths):
                luns[wwid] = sorted(paths)[:_MAX_PATHS]
        return luns

    async def _guests(self) -> tuple[Sequence[Reference], str]:
        if not await run_in_thread(can_run_guests, self._root):
            return (), ""
        proxmox_dir = self._host.settings.proxmox_dir
        facts = await Hypervisors(self._root, self._programs, proxmox_dir, own_guests_only=True, follow_links=False).read()
        if proxmox_dir is None and self._host.access.is_proxmox_host:
            return facts.references, "the guests of Proxmox VE are not read"
        return facts.references, facts.unknown

    def _facts(
        self,
        luns: Mapping[str, Sequence[Disk]],
        daemon: DaemonSnapshot | str,
        guests: Sequence[Reference],
        unknown: str,
        retired: Collection[str],
    ) -> UnmappedFacts:
        """Return the facts. `daemon` is multipathd's state if it is not running. Raises OSError or WwidsError."""
        names = disks.inodes(self._sysfs).keys()
        wwids = {disk.dev: wwid for wwid, paths in luns.items() for disk in paths}
        in_maps = self._paths_of_maps(daemon) if isinstance(daemon, DaemonSnapshot) else set()
        devices, identity_of = self._path_devices(sorted(names - in_maps), wwids)
        has_powerpath = any(name.startswith("emcpower") for name in names)  # it holds no path that it uses
        platform = volume_platform(self._root)
        rules, host_paths = None, self._host.access.paths
        if isinstance(daemon, DaemonSnapshot):
            luns = {wwid: paths for wwid, paths in luns.items() if wwid not in daemon.maps}
            rules = MapRules(daemon, read_files(host_paths), read_allow_list(host_paths.wwids).active, list(devices.values()))
        entries, unread_files = read_references(self._root)
        references = [entry for entry in (*entries, *guests) if not entry.device.startswith(_NAMES_A_MAP)]
        unknown = unknown or next(iter(describe_unread(unread_files)), "")
        inventory, groups = Inventory(self._root), defaultdict[UnmappedGroup, list[UnmappedDisk]](list)
        for wwid in sorted(luns):
            paths = [devices[disk.dev] for disk in luns[wwid] if disk.dev in devices]
            if not paths:
                continue
            identities = [identity_of[path.dev] for path in paths]
            targets = tuple(sorted({parse_path_identity(path).target.lower() for path in identities if is_in_session(path)}))
            group = replace(
                self._with_users(paths, inventory, references, unknown),
                array_ports=tuple(sorted({path_ends(path)[1] for path in identities} - {""})),
                obstacles=tuple(rules.obstacles(paths)) if rules is not None else (Obstacle(Cause.NO_DAEMON.value, str(daemon)),),
                manager=self._manager(paths[0].dev, targets, has_powerpath=has_powerpath) or platform,
                is_retired=wwid in retired,
                native_is_off=len(paths) > 1 and paths[0].dev.startswith("nvme") and nvme.is_multipath_off(self._sysfs),
            )
            groups[group].append(UnmappedDisk(wwid, tuple(path.dev for path in paths), paths[0].size_bytes, targets))
        return replace(_bounded(groups, is_local=self._host.is_local), has_managed_files=(host_paths.conf_dir / MAIN_DROP_IN).exists())

    def _paths_of_maps(self, daemon: DaemonSnapshot) -> set[str]:
        """Return the devices that are known to be in maps. multipathd may still list a deleted path, whose name another disk has now."""
        return daemon.devices_in_maps.intersection(disk.dev for disk in self._disks.possible_paths() if disk.wwid in daemon.maps)

    def _path_devices(self, names: Iterable[str], wwids: Mapping[str, str]) -> tuple[dict[str, PathDevice], dict[str, str]]:
        """Return all disks that are in no map, and their path identities. Local disks count, because an exception may admit them too."""
        devices, identities, sysfs = {}, {}, self._sysfs
        for dev in names:
            if not dev.startswith(("sd", "nvme")) or disks.is_path_of_map(sysfs, dev) or not (number := disks.number(sysfs, dev)):
                continue
            properties = udev_properties(number, self._root)
            wwid = wwids.get(dev) or properties.get("ID_SERIAL") or disks.wwid(sysfs, dev)
            vendor, product = self._disks.model(dev)
            identities[dev] = self._disks.identity(dev)
            protocol = parse_path_identity(identities[dev]).protocol
            size = disks.size_bytes(sysfs, dev) or 0
            devices[dev] = PathDevice(
                dev, wwid, "NVME" if dev.startswith("nvme") else vendor, product, protocol, size, frozenset(properties)
            )
        return devices, identities

    def _with_users(
        self, paths: Sequence[PathDevice], inventory: Inventory, references: Sequence[Reference], unknown: str
    ) -> UnmappedGroup:
        first = paths[0]
        stack = read_stack(first.wwid, [path.dev for path in paths], self._root, inventory)
        users = find_users(stack, {})
        entries = references_to(references, LunNames(first.wwid, (), ()), stack)
        return UnmappedGroup(
            vendor=first.vendor,
            product=first.product,
            users=_texts(users.named),
            named_in=_texts(entry.text for entry in entries),
            is_boot_disk=bool(system_mounts(stack)) or any(entry.boot for entry in entries),
            unknown=sanitize(next(iter(users.unknown), unknown)),
        )

    def _manager(self, dev: str, targets: Iterable[str], *, has_powerpath: bool) -> str:
        for target in targets:
            if software := software_of(dev, target):
                return software[0]
        if has_powerpath:
            return "PowerPath"
        content = udev_properties(disks.number(self._sysfs, dev), self._root).get("ID_FS_TYPE", "")
        return _CONTENTS.get(content, "")


def _texts(texts: Iterable[str]) -> tuple[str, ...]:
    distinct = list(dict.fromkeys(map(sanitize, texts)))
    return (*distinct[:_MAX_TEXTS], *([f"and {len(distinct) - _MAX_TEXTS} more"] if len(distinct) > _MAX_TEXTS else ()))


def _bounded(groups: Mapping[UnmappedGroup, Sequence[UnmappedDisk]], *, is_local: bool) -> UnmappedFacts:
    """Return as many LUNs as fit into a cell."""
    listed, omitted, room = [], 0, room_in_cell(0.75, is_local=is_local)
    for group, luns in groups.items():
        room -= len(msgspec.msgpack.encode(group))
        fitting = []
        for lun in luns:
            room -= len(msgspec.msgpack.encode(lun))
            if room >= 0:
                fitting.append(lun)
        omitted += len(luns) - len(fitting)
        if fitting:
            listed.append(replace(group, luns=tuple(fitting)))
    return UnmappedFacts(listed, omitted)


SOURCES = (
    Source(
        UnmappedFacts,
        UnmappedReader,
        interval=READ_SECONDS,
        follows_maps=True,
        is_due=lambda reader: cast(UnmappedReader, reader).is_due(),
    ),
)
