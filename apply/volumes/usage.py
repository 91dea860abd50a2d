"""The users of each map and NVMe namespace on this host, in the form in which a node reports them.

A use is a short string of the form `<kind>:<name>`:

    pv:<volume group>       The map or a partition of it is a physical volume. The name is from an active logical volume or from LVM.
    copy:<volume group>     The map contains a copy (a snapshot) of a volume group that is on another LUN.
    twin:<volume group>     Another LUN has the same volume group, and either may have the current data.
    dm:<name>               Another device-mapper device is stacked on it, such as an encrypted volume or an unused partition.
    mount:<where>           A file system on it is mounted. The place can be `(another namespace)`.
    zfs:<pool>              It belongs to an imported ZFS pool.
    loop:<device>           It backs a loop device.
    journal                 It is the external journal of a mounted file system.
    export:<name>           A target in the kernel exports it.
    swap                    It is a swap area.
    open:<program>          A process has it open, such as a virtual machine (`open:kvm 100`).
"""

import os
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import MappingProxyType

from apply.host.kernel import disks
from apply.multipathd.topology import namespace_wwid
from apply.volumes.inventory.device_cache import DeviceCache
from apply.volumes.inventory.domain_stamps import domains_stamp
from apply.volumes.inventory.model import MAP_UUID, BlockDevice, UseKind, vg_in_dm_name
from apply.volumes.inventory.namespaces import former_devices, present_devices
from apply.volumes.inventory.reader import Inventory
from store.grouping import group_by
from store.text_decoding import replace_unprintable

_LV_UUID = re.compile(r"LVM-(?P<group>[A-Za-z0-9]{32})[A-Za-z0-9]{32}(?P<layer>-.*)?")
_VOLUME_SUFFIXES = frozenset({None, "-pool"})
"""The UUID suffixes of devices that are logical volumes themselves, as opposed to internal layers of one."""
MAX_USES = 8
"""The maximum number of uses that are listed for one map."""
_MAX_USE_LENGTH = 100
OPEN_COUNTS_COMMAND = ("dmsetup", "info", "--columns", "--noheadings", "--separator", " ", "-o", "major,minor,open")


@dataclass(frozen=True)
class HostUsage:
    """The result of one scan of the host.

    `devices` contains the maps, namespaces and partitions, and `uses` the sorted uses of each LUN by WWID. `active` and `direct` are
    keyed by volume group UUID without dashes. `active` lists the active logical volumes, and `direct` the disks (name, WWID) that
    they use without a map. `fingerprint` changes when devices appear, disappear or are stacked, and when maps are mounted.
    """

    devices: tuple[BlockDevice, ...] = ()
    uses: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    active: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    direct: Mapping[str, frozenset[tuple[str, str]]] = field(default_factory=dict)
    explained: Mapping[str, int] = field(default_factory=dict)
    """The number of known openers (holders and the kernel's uses), by device number."""
    fingerprint: int = 0
    mounted: frozenset[str] = frozenset()
    """The numbers of the devices with a file system, a pool or a loop device, all of which hide their own users."""
    stacked: Mapping[str, tuple[BlockDevice, ...]] = field(default_factory=dict)
    """The devices above each LUN's `devices`, such as logical volumes and thin pools, by WWID."""
    unread: tuple[str, ...] = ()
    """The sources that could not be read. If there are any, no map is known to be unused."""
    namespaces: tuple[BlockDevice, ...] = ()
    """Those of the `devices` that belong to native NVMe namespaces, or did (see `apply.volumes.inventory.namespaces`)."""
    domains: int = 0
    """A number that changes with the state of libvirt's guests."""

    @property
    def all_devices(self) -> list[BlockDevice]:
        """The `devices` and those in `stacked`. A volume that spans several LUNs is repeated."""
        return [*self.devices, *(device for above in self.stacked.values() for device in above)]

    def active_by_name(self) -> dict[str, set[str]]:
        """Return the active logical volumes on LUNs by the name of their group, for which LVM need not be asked."""
        active: dict[str, set[str]] = {}
        for device in self.all_devices:
            match = _LV_UUID.fullmatch(device.uuid)
            if match and match["layer"] in _VOLUME_SUFFIXES:
                active.setdefault(vg_in_dm_name(device.name), set()).add(device.volume)
        return active

    def wwids_by_device_number(self) -> dict[str, str]:
        """Return the WWID of each map and partition, by device number."""
        return {device.number: device.wwid for device in self.devices}


def scan_usage(root: Path = Path("/"), cache: DeviceCache | None = None, before: HostUsage | None = None) -> HostUsage:
    """Scan the host whose /sys and /proc are below `root`. It visits no process, so the caller must also check the open counts.

    The namespaces of the scan `before` stay in the result if the kernel has removed their devices.
    """
    inventory = Inventory(root, cache)
    mapper_devices = inventory.mapper_devices()
    namespaces = present_devices(inventory)
    if before is not None and before.namespaces:
        uuids = {device.kernel: device.uuid for device in before.all_devices}
        namespaces += list(former_devices(inventory, namespaces, before.namespaces, uuids))
    maps = (*(device for device in mapper_devices if device.wwid), *namespaces)
    by_wwid = group_by(maps, lambda device: device.wwid)
    stacked = {wwid: tuple(inventory.above(devices)) for wwid, devices in by_wwid.items()}
    kernel_uses = {device: inventory.uses(device, ()) for device in set(maps).union(*stacked.values())}
    explained = {device.number: len(device.holders) + len(uses) for device, uses in kernel_uses.items()}
    mounted = frozenset(device.number for device, uses in kernel_uses.items() for use in uses if use.kind is not UseKind.SWAP)
    texts: dict[str, set[str]] = {wwid: set() for wwid in by_wwid}
    for device in maps:
        texts[device.wwid].update(use.text for use in kernel_uses[device])
        for holder in inventory.holders(device):
            is_used_partition = holder.partition and holder.wwid == device.wwid and explained[holder.number]
            if not is_used_partition:  # its own users are listed instead
                texts[device.wwid].add(holder_text(holder))
    listed = {wwid: bounded_uses(uses) for wwid, uses in texts.items()}
    active, direct = _active_volumes(inventory)
    topology = tuple((device.kernel, device.uuid) for device in mapper_devices)
    fingerprint = hash((topology, tuple((device.wwid, device.holders, explained[device.number]) for device in maps)))
    domains = domains_stamp(root)
    return HostUsage(maps, listed, active, direct, explained, fingerprint, mounted, stacked, inventory.unread, tuple(namespaces), domains)


def _active_volumes(inventory: Inventory) -> tuple[dict[str, tuple[str, ...]], dict[str, frozenset[tuple[str, str]]]]:
    """Return `HostUsage.active` and `HostUsage.direct`."""
    active: dict[str, list[str]] = {}
    direct: dict[str, set[tuple[str, str]]] = {}
    kinds: dict[str, tuple[str, str]] = {}
    for device in inventory.mapper_devices():
        if match := _LV_UUID.fullmatch(device.uuid):
            volumes = active.setdefault(match["group"], [])
            if match["layer"] in _VOLUME_SUFFIXES:
                volumes.append(device.volume)
            direct.setdefault(match["group"], set()).update(_disks_below(device, inventory, kinds))
    return {group: tuple(volumes) for group, volumes in active.items()}, {group: frozenset(paths) for group, paths in direct.items()}


def with_groups(
    uses: Mapping[str, tuple[str, ...]],
    groups: Mapping[str, Collection[str]],
    copies: Mapping[str, Collection[str]] = MappingProxyType({}),
    twins: Mapping[str, Collection[str]] = MappingProxyType({}),
) -> dict[str, tuple[str, ...]]:
    """Add the volume groups and copies that LVM found to the uses, by WWID. Only LVM can detect an inactive group."""
    kinds = {"pv": groups, "copy": copies, "twin": twins}
    lvm_uses = {wwid: {f"{kind}:{group}" for kind, by_lun in kinds.items() for group in by_lun.get(wwid, ())} for wwid in uses}
    return {wwid: bounded_uses({*other_uses, *lvm_uses[wwid]}) for wwid, other_uses in uses.items()}


def classify_device(number: str, root: Path = Path("/"), inventory: Inventory | None = None) -> tuple[str, str]:
    """Return a block device's kind and its LUN's WWID, if any.

    The kind is `map`, `partition` (of a map), `namespace` (of native NVMe multipath, or a partition of it), `path` or `other`.
    A caller that classifies many devices passes its `inventory` of that root.
    """
    device = disks.with_number(root / "sys", number)
    if device is None:
        return "other", ""
    if device.dm_uuid is not None:
        if match := MAP_UUID.fullmatch(device.dm_uuid):
            return "partition" if device.dm_uuid.startswith("part") else "map", match[1]
        return "other", ""
    inventory = inventory or Inventory(root)
    if device.wwid and inventory.subsystems.is_over_fabric(device.name):
        return "namespace", namespace_wwid(device.wwid)
    holders = inventory.holders(inventory.device(device.name))
    wwid = next((holder.wwid for holder in holders if holder.wwid), device.wwid)
    return ("path", wwid) if wwid else ("other", "")


def holder_text(holder: BlockDevice) -> str:
    """Return the use that a stacked device makes of the device below it."""
    return f"pv:{vg_in_dm_name(holder.name)}" if holder.uuid.startswith("LVM-") else f"dm:{holder.name or holder.kernel}"


def _disks_below(device: BlockDevice, inventory: Inventory, kinds: dict[str, tuple[str, str]]) -> list[tuple[str, str]]:
    """Return the name and WWID of each disk directly below a logical volume. These are single paths if their LUN should have a map.

    `kinds` collects the results of `classify_device` in one scan, because many volumes share a disk.
    """
    root = inventory.root
    names = [name for name in inventory.below(device.kernel) if not name.startswith("dm-")]
    for name in names:
        if name not in kinds and (number := disks.number_below(root / "sys", device.kernel, name)):
            kinds[name] = classify_device(number, root, inventory)
    return [(name, kinds[name][1]) for name in names if name in kinds and kinds[name][0] == "path"]


def parse_open_counts(text: str) -> dict[str, int]:
    """Return the open counts in the output of `OPEN_COUNTS_COMMAND`, by device number."""
    rows = (line.split() for line in text.splitlines())
    return {f"{row[0]}:{row[1]}": int(row[2]) for row in rows if len(row) == 3 and "".join(row).isdecimal()}


def bounded_uses(uses: Collection[str]) -> tuple[str, ...]:
    """Return the uses sorted, truncated to fit into a cell, and with unprintable characters replaced."""
    clean = sorted({replace_unprintable(use[:_MAX_USE_LENGTH]) for use in uses})
    return tuple(clean[:MAX_USES])


def can_run_guests(root: Path) -> bool:
    """Return whether the host has Proxmox VE or libvirt. /etc/pve itself is not accessed, because it can hang."""
    try:
        with os.scandir(root / "etc") as entries:
            return any(entry.name in ("pve", "libvirt") for entry in entries)
    except OSError:
        return True
