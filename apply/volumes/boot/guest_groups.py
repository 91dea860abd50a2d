"""Volume groups that are active on the host although they are inside a guest's disk on a LUN."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from apply.cells.audit.boot import GuestGroup
from apply.host.kernel.disks import number_below, whole_disk
from apply.host.kernel.files import kernel_name
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import lasting_name, native_wwid
from apply.volumes.inventory.model import BlockDevice, vg_in_dm_name
from apply.volumes.inventory.reader import Inventory
from apply.volumes.usage import classify_device

_GROUP_ID_CHARS = len("LVM-") + 32
"""A volume's device-mapper UUID begins with that of its group. A guest's group can have the same name as one of the host."""
_GUEST_DISK = re.compile(r"(?:vm|base)-[0-9]+-disk-|volume-[0-9a-f-]{36}$")
"""The names that Proxmox VE and Cinder give to the volumes of guests."""


class ActiveGroup(NamedTuple):
    """The volumes of a group, each before those that it is stacked on, and all other devices below them."""

    volumes: Sequence[BlockDevice]
    below: Sequence[BlockDevice]
    luns: Sequence[str]

    @property
    def uuid(self) -> str:
        """The UUID of the group, without dashes."""
        return self.volumes[0].uuid[len("LVM-") : _GROUP_ID_CHARS]


class OfPeers(NamedTuple):
    """The LUNs that are disks of guests on other nodes, and the UUIDs of the groups that other nodes have found inside a guest's disk."""

    luns: frozenset[str] = frozenset()
    groups: frozenset[str] = frozenset()


def active_groups(inventory: Inventory) -> list[ActiveGroup]:
    """Return the active volume groups that are on LUNs with a map, or on native NVMe namespaces."""
    by_id: dict[str, list[BlockDevice]] = defaultdict(list)
    for device in inventory.mapper_devices():
        if device.volume:
            by_id[device.uuid[:_GROUP_ID_CHARS]].append(device)
    groups = []
    for volumes in by_id.values():
        seen, pending = set(volumes), list(volumes)
        while pending:
            lower = set(_lower_devices(inventory, pending.pop())) - seen
            seen |= lower
            pending += lower
        below = sorted(seen.difference(volumes))
        if luns := sorted({sanitize(device.wwid) or native_wwid(inventory, device.kernel) for device in below} - {""}):
            groups.append(ActiveGroup(sorted(volumes, key=lambda volume: len(inventory.above([volume]))), below, luns))
    return groups


def guest_groups(inventory: Inventory, groups: Sequence[ActiveGroup], configured: Collection[str], of_peers: OfPeers) -> list[GuestGroup]:
    """Return the groups that are inside a guest's disk. `configured` are the device nodes in the guests' configurations."""
    configured_names = {kernel_name(node, inventory.root) for node in configured}

    def is_guest_disk(device: BlockDevice) -> bool:
        if device.kernel in configured_names or _GUEST_DISK.match(device.volume):
            return True
        return any(process.runs_guest for process in inventory.processes.openers(device.number))

    inside = []
    for group in groups:
        names = {device: sanitize(device.name) or lasting_name(inventory, device) for device in group.below}
        disks = [name for device, name in names.items() if name and is_guest_disk(device)]
        is_of_peer = not disks and (group.uuid in of_peers.groups or not of_peers.luns.isdisjoint(group.luns))
        if is_of_peer:
            disks = [names[device] for device in _enclosing_disks(inventory, group) if names[device]]
        if disks:
            volumes = [sanitize(volume.name) for volume in group.volumes]
            inside.append(GuestGroup(vg_in_dm_name(volumes[0]), volumes, sorted(disks), group.luns, sanitize(group.uuid), is_of_peer))
    return inside


def _enclosing_disks(inventory: Inventory, group: ActiveGroup) -> list[BlockDevice]:
    """Return the topmost volumes of other groups that contain a group, or else its whole LUNs."""
    outer = [device for device in group.below if device.volume]
    if outer:
        return [device for device in outer if set(inventory.holders(device)).isdisjoint(outer)]
    whole = (device for device in group.below if whole_disk(device.kernel) == device.kernel)
    return [device for device in whole if device.is_map or native_wwid(inventory, device.kernel)]


def _lower_devices(inventory: Inventory, device: BlockDevice) -> Iterator[BlockDevice]:
    """Yield the devices directly below one. A path stands for its map, because LVM can activate a group before the map exists."""
    if device.is_map:
        return
    for name in inventory.below(device.kernel):
        if name.startswith(("dm-", "md")):
            yield inventory.device(name)
            continue
        if native_wwid(inventory, name):
            yield from {inventory.device_or_partition(name), inventory.device(whole_disk(name))}
            continue
        number = number_below(inventory.root / "sys", device.kernel, name)
        if wwid := classify_device(number, inventory.root, inventory)[1]:
            yield from (mpath for mpath in inventory.mapper_devices() if mpath.is_map and mpath.wwid == wwid)
