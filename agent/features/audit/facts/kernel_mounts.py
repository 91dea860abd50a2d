"""The file systems for one host and the thin pools that this host's kernel has on shared LUNs now. All calls block.

A file system counts until the kernel releases it. It is *hidden* if the agent's mount table lacks it, because only a container has it,
or because it was unmounted lazily. The readers raise UsageError for a gap, which would look like an unmount.
"""

import hashlib
import re
from collections.abc import Collection, Iterable, Mapping
from functools import cached_property
from pathlib import Path

from agent.features.audit.facts.exclusive_mounts import FOR_ONE_HOST, file_system_uuid
from apply.cells.audit.current_mounts import CurrentMount
from apply.health.identify_paths import identify_path
from apply.health.unconfigured_luns import is_local
from apply.host.kernel.attachment import attachment_of
from apply.host.kernel.disks import SECTOR_BYTES, inode, whole_disk
from apply.host.kernel.mounts import Mount
from apply.host.kernel.system import source_of
from apply.host.path_facts import Bus
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings, native_wwid
from apply.volumes.inventory.device_cache import CachedDevices
from apply.volumes.inventory.model import vg_in_dm_name
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.errors import UsageError

_FABRICS = frozenset({Bus.FC, Bus.ISCSI, Bus.NVME_FABRIC})
_MAPPED_PARTITION = re.compile(r"part([0-9]+)-")
_LOOP = re.compile(r"(?P<device>loop[0-9]+)(?:p(?P<partition>[0-9]+))?")
_UNKNOWN_TARGET = "an unknown place"


def current_mounts(
    root: Path, boot_id: str, before: Collection[CurrentMount] = (), *, has_held_devices: bool = False
) -> list[CurrentMount]:
    """Return what is mounted now, also by plugins, without tokens. `before` is the result of the previous reading.

    The type is that of the mount, and the UUID is not compared. udev does not notice when another node formats a LUN.
    sysfs does not show every type. Other namespaces are searched for the rest if a mount seems to have ended, or with `has_held_devices`.
    """
    scan = _MountScan(root, boot_id, before)
    inventory = scan.inventory
    for kernel, mount in _by_device(root, inventory.mounts).items():
        scan.add(kernel, mount.kind, mount)
    for kernel, kind in inventory.file_systems().items():
        if kind in FOR_ONE_HOST:
            scan.add(kernel, kind)
    if has_held_devices or any(mount.instance not in scan.found for mount in before):
        for kernel, mount in scan.elsewhere.items():
            scan.add(kernel, mount.kind)
    _require_complete(inventory)
    return list(scan.found.values())


class _MountScan:
    """One reading of the mounts. `found` has them by their instance."""

    def __init__(self, root: Path, boot_id: str, before: Iterable[CurrentMount]) -> None:
        self.inventory = Inventory(root)
        self.found: dict[str, CurrentMount] = {}
        self._backings = Backings(self.inventory, identify_path)
        self._boot_id = boot_id
        self._earlier = {mount.instance: mount for mount in before}
        self._seen: set[str] = set()

    @cached_property
    def elsewhere(self) -> dict[str, Mount]:
        """The mounts of all namespaces, which are expensive. They have their own inventory, so that an unreadable process is no gap."""
        root = self.inventory.root
        return _by_device(root, Inventory(root).processes.mounts)

    def add(self, kernel: str, kind: str, listed: Mount | None = None) -> None:
        """Add the file system on a device, if it is on a shared LUN. `listed` is its line in the agent's table."""
        if kernel in self._seen:
            return
        device = self.inventory.device_or_partition(kernel)
        members = self.inventory.members(device)
        self._seen.update(members)
        uuid = file_system_uuid(self._backings, kernel)
        volumes = sorted({volume for member in members for volume in volumes_of(self._backings, member, uuid)})
        if not volumes:
            return
        entry = self.inventory.mount_instance(kernel, kind)
        instance = short_hash(self._boot_id, entry or volumes)
        earlier = self._earlier.get(instance)
        if listed is not None:
            target = sanitize(listed.where)
            read_only = _is_read_only(listed)
            identity = short_hash(self._boot_id, listed.number, entry or listed.where, read_only)
        else:
            target = earlier.target if earlier else _UNKNOWN_TARGET
            read_only = self._is_hidden_read_only(members, earlier)
            identity = short_hash(self._boot_id, device.number, entry, read_only)
        is_hidden = listed is None
        if earlier is not None and earlier.read_only == read_only and (entry or is_hidden):
            identity = earlier.identity
        self.found[instance] = CurrentMount(volumes, target, read_only, identity, instance=instance, is_hidden=is_hidden)

    def _is_hidden_read_only(self, members: Iterable[str], earlier: CurrentMount | None) -> bool:
        """Return the flag that the kernel shows, or else the last known one. In doubt, a mount is writable."""
        for kernel in members:
            if (read_only := self.inventory.ext4.is_read_only(kernel)) is not None:
                return read_only
            if kernel in self.elsewhere:
                return _is_read_only(self.elsewhere[kernel])
        return earlier is not None and earlier.read_only


def active_pools(
    root: Path, boot_id: str, before: Iterable[CurrentMount], open_pools: Mapping[str, bool | None], cache: CachedDevices | None = None
) -> list[CurrentMount]:
    """Return the active thin pools, without tokens. `open_pools` is as in `UnannouncedUse`, and `before` applies where it has no answer."""
    cached = Inventory(root, cache)
    inventory = Inventory(root)
    backings = Backings(inventory, identify_path)
    were_open = {pool.identity for pool in before if pool.is_open}
    pools = []
    for kernel in (device.kernel for device in cached.mapper_devices() if device.is_thin_pool):
        device = inventory.device(kernel)  # a confirmation must not rest on the cache
        if not device.is_thin_pool or not (volumes := sorted(volumes_of(backings, kernel, device.uuid))):
            continue
        identity = short_hash(boot_id, device.uuid, inode(root / "sys", kernel))
        is_open = open_pools.get(device.uuid)
        if is_open is None:
            is_open = identity in were_open
        name = f"{vg_in_dm_name(device.name)}/{device.volume.removesuffix('-tpool')}"
        pools.append(CurrentMount(volumes, sanitize(name), identity=identity, is_open=is_open))
    _require_complete(cached)
    _require_complete(inventory)
    return pools


def active_snapshots(root: Path, boot_id: str, cache: CachedDevices | None = None) -> list[CurrentMount]:
    """Return the active copy-on-write snapshots. Thin snapshots belong to their pool, and Proxmox VE's `snap_` volumes are plain."""
    inventory = Inventory(root, cache)
    backings = Backings(inventory, identify_path)
    snapshots = []
    for device in inventory.mapper_devices():
        if device.is_snapshot_store and (volumes := sorted(volumes_of(backings, device.kernel, device.uuid))):
            name = f"{vg_in_dm_name(device.name)}/{device.volume.removesuffix('-cow')}"
            snapshots.append(CurrentMount(volumes, sanitize(name), token=short_hash(boot_id, device.uuid)))
    _require_complete(inventory)
    return snapshots


def _by_device(root: Path, mounts: Iterable[Mount]) -> dict[str, Mount]:
    """Return one mount of each file system for one host, by the kernel name of its device."""
    by_device: dict[str, Mount] = {}
    for mount in sorted(mounts, key=lambda mount: mount.inside != "/"):  # a bind mount of a part does not name it well
        if mount.kind in FOR_ONE_HOST and (kernel := source_of(root, mount)):
            by_device.setdefault(kernel, mount)
    return by_device


def _is_read_only(mount: Mount) -> bool:
    return "ro" in mount.options.split(",")


def short_hash(*parts: object) -> str:
    """Return a short name for these values."""
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:12]


def _require_complete(inventory: Inventory) -> None:
    if inventory.unread:
        raise UsageError(describe_unread(inventory.unread)[0])


def volumes_of(backings: Backings, kernel: str, uuid: str) -> set[tuple[str, str]]:
    """Return the shared LUNs below a device, each with the device's place on it. `uuid` is that of its content."""
    inventory = backings.inventory
    if loop := _LOOP.fullmatch(kernel):
        suffix = f"/part{loop['partition']}" if loop["partition"] else ""
        return {(lun, place + suffix) for lun, place in _loop_volumes(backings, loop["device"], uuid)}
    if (disk := whole_disk(kernel)) != kernel:
        return {(lun, f"{place}/part{kernel.removeprefix(disk).lstrip('p')}") for lun, place in volumes_of(backings, disk, uuid)}
    device, below = inventory.device(kernel), inventory.below(kernel)
    if device.is_map or not below:
        return _whole_lun(backings, kernel, uuid)
    lower = {volume for name in below for volume in volumes_of(backings, name, uuid)}
    if device.uuid.startswith("LVM-"):  # its UUID is enough, and the devices below it change with a snapshot or a move
        return {(lun, sanitize(device.uuid)) for lun, _ in lower}
    if partition := _MAPPED_PARTITION.match(device.uuid):
        return {(lun, f"{place}/part{partition[1]}") for lun, place in lower}
    if device.uuid.startswith("CRYPT-") or not kernel.startswith("dm-"):  # LUKS and RAID cover their members, under any name
        return lower
    return {(lun, f"{place}/{sanitize(device.uuid or device.name)}") for lun, place in lower}


def _loop_volumes(backings: Backings, loop: str, uuid: str) -> set[tuple[str, str]]:
    """Return the `volumes_of` of a loop device. At the start of a partition that udev knows, they are those of that partition."""
    inventory = backings.inventory
    if (origin := inventory.loop_origin(loop)) is None:
        return set()
    kernel, offset = origin
    if not offset:
        return volumes_of(backings, kernel, uuid)
    for device in (*inventory.with_partitions(kernel)[1:], *inventory.holders(inventory.device(kernel))):
        start = udev_properties(device.number, inventory.root).get("ID_PART_ENTRY_OFFSET", "")
        if start.isdecimal() and int(start) * SECTOR_BYTES == offset:
            return volumes_of(backings, device.kernel, uuid)
    return {(lun, f"{place}/offset{offset}") for lun, place in volumes_of(backings, kernel, uuid)}


def _whole_lun(backings: Backings, kernel: str, uuid: str) -> set[tuple[str, str]]:
    """Return the LUN of a map or a disk, unless it is local. Outside a fabric, different disks can have one WWID, so the UUID counts."""
    luns, disks = backings.of(kernel)
    buses = {attachment_of(backings.inventory.root / "sys", disk).bus for disk in disks}
    if not disks or not buses.isdisjoint(_FABRICS) or native_wwid(backings.inventory, kernel):
        return {(lun, "") for lun in luns if disks or not is_local(lun, 0)}
    may_be_shared = len(disks) > 1 or not buses <= {Bus.OTHER, Bus.NVME_PCIE}
    return {(lun, uuid) for lun in luns if uuid and may_be_shared and not is_local(lun, len(disks), buses)}
