"""The devices of native NVMe namespaces, including those that the kernel has removed from under their users.

A map outlasts its paths, but a namespace's device is removed with its last controller. Its users keep the dead device, and the
namespace returns as a new one. Only the previous scan knows which namespace the dead device was.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from apply.cells.nvme_subsystem import FORMER_SUFFIX
from apply.host.kernel import disks
from apply.host.kernel.nvme_devices import fabric_namespaces
from apply.multipathd.topology import namespace_wwid
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.reader import Inventory


def present_devices(inventory: Inventory) -> list[BlockDevice]:
    """Return the namespaces and their partitions, each with the namespace's WWID."""
    namespaces = fabric_namespaces(inventory.root / "sys")
    return [device._replace(wwid=namespace_wwid(wwid)) for name, wwid in namespaces for device in inventory.with_partitions(name)]


def former_devices(
    inventory: Inventory, present: Sequence[BlockDevice], before: Iterable[BlockDevice], uuids: Mapping[str, str]
) -> Iterator[BlockDevice]:
    """Yield the devices of the previous scan that were removed, with `FORMER_SUFFIX` after their WWID and with their remaining holders.

    `uuids` has the UUID that each stacked device had in that scan, because the kernel gives its name to the next new device.
    """
    numbers = {device.number for device in present}
    for device in before:
        # The kernel reuses a name or a number only after the last user has released it.
        if device.number in numbers or inventory.device_or_partition(device.kernel).number:
            continue
        if disks.with_number(inventory.root / "sys", device.number) is not None:
            continue
        wwid = device.wwid.removesuffix(FORMER_SUFFIX)
        reloaded = {name for successor in present if successor.wwid == wwid for name in successor.holders}
        remaining = (holder for holder in inventory.holders(device) if holder.number and holder.uuid == uuids.get(holder.kernel))
        holders = tuple(holder.kernel for holder in remaining if holder.kernel not in reloaded)
        yield device._replace(wwid=wwid + FORMER_SUFFIX, holders=holders)
