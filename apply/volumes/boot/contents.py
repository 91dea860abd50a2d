"""The physical volumes and file systems that lie directly on a host's LUNs, according to udev's database.

The links in /dev/disk cannot show a copy, because each leads only to the device that had the latest event.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from apply.host.kernel import disks
from apply.host.udev_database import udev_properties
from apply.multipathd.topology import sanitize
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.origins import PHYSICAL_VOLUME, Sighting, content_id
from apply.volumes.inventory.model import BlockDevice, vg_in_dm_name

_Carriers = list[tuple[BlockDevice, str]]
"""The devices with one content, each with its LUN."""


def find_contents(backings: Backings, entries: Mapping[str, str], named_by_content: Collection[str]) -> dict[str, Sighting]:
    """Return all physical volumes, and the other contents that the host mounts or has an entry for, by `content_id`. This call blocks.

    `entries` has the target of each entry by the kernel name of its source. `named_by_content` are some of these sources.
    """
    by_content: dict[str, _Carriers] = defaultdict(list)
    for content, device, wwid in _contents_of_luns(backings):
        by_content[content].append((device, wwid))
    mounts, sightings = backings.own_mounts(), {}
    for content, carriers in by_content.items():
        if content.startswith(f"{PHYSICAL_VOLUME} "):
            sightings[content] = _physical_volume(backings, carriers)
        elif (sighting := _file_system(backings, carriers, mounts, entries, named_by_content)).place:
            sightings[content] = sighting
    return sightings


def _contents_of_luns(backings: Backings) -> Iterator[tuple[str, BlockDevice, str]]:
    """Yield each content with its device and its LUN.

    The devices are the maps, the SAN disks without a map, and the partitions of both. A new snapshot often has no map.
    """
    inventory, paths = backings.inventory, set[str]()
    for device in inventory.mapper_devices():
        if device.wwid:
            paths.update(inventory.below(device.kernel))
            if content := _content_of(device, inventory.root):
                yield content, device, sanitize(device.wwid)
    namespaces = set(backings.nvme_disks)
    for disk in sorted(disks.inodes(inventory.root / "sys").keys() - paths):
        if not disk.startswith("sd") and disk not in namespaces:
            continue
        for device in inventory.with_partitions(disk):
            # Identifying the LUN costs more than the content, which a new LUN lacks.
            if content := _content_of(device, inventory.root):
                yield from ((content, device, wwid) for wwid in backings.of(disk).luns)


def _content_of(device: BlockDevice, root: Path) -> str:
    return sanitize(content_id(udev_properties(device.number, root)))


def _physical_volume(backings: Backings, carriers: _Carriers) -> Sighting:
    used, group = set(), ""
    for device, wwid in carriers:
        for holder in backings.inventory.holders(device):
            if holder.volume:
                used.add(wwid)
                group = sanitize(vg_in_dm_name(holder.name))
    return Sighting(frozenset(wwid for _, wwid in carriers), frozenset(used), group=group)


def _file_system(
    backings: Backings, carriers: _Carriers, mounts: Mapping[str, str], entries: Mapping[str, str], named_by_content: Collection[str]
) -> Sighting:
    """Return the sighting of a file system, or of a layer below one, such as LUKS. It has no place if the host does not need it."""
    inventory = backings.inventory
    used, mounted_at, listed_at, is_named = set[str](), set[str](), set[str](), False
    for device, wwid in carriers:
        stack = {member for layer in (device, *inventory.above([device])) for member in inventory.members(layer)}
        if places := {mounts[kernel] for kernel in stack if kernel in mounts}:
            used.add(wwid)
            mounted_at |= places
        listed_at.update(entries[kernel] for kernel in stack if kernel in entries)
        is_named |= not stack.isdisjoint(named_by_content)
    place = min(mounted_at or listed_at, default="")
    return Sighting(frozenset(wwid for _, wwid in carriers), frozenset(used), sanitize(place), is_named_by_content=is_named)
