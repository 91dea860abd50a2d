"""The UUIDs, labels and partition tables on LUNs by which the boot or a guest finds a device."""

from collections.abc import Collection, Iterable

from agent.features.audit.layers.next_boot import NextBoot
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import present_device, read_entries
from apply.volumes.boot.partition_tables import PartitionTable, read_partition_table
from apply.volumes.boot.signatures import Signature, is_from_signature, read_signature
from apply.volumes.inventory.model import BlockDevice
from store.threads import run_in_thread

_BLOCKED = "the device is not read while one of its LUNs may block I/O"


async def read_signatures(boot: NextBoot, backings: Backings, guest_disks: Iterable[str], blocked: Collection[str]) -> dict[str, Signature]:
    """Return the signatures by kernel name. No program opens a device that needs one of the `blocked` LUNs."""
    signatures = {}
    for device, luns in await run_in_thread(_named_devices, boot, backings, guest_disks):
        if luns.isdisjoint(blocked):
            signatures[device.kernel] = await read_signature(boot.root, boot.tools, device)
        else:
            signatures[device.kernel] = Signature(unknown=_BLOCKED)
    return signatures


async def read_partition_tables(boot: NextBoot, backings: Backings, blocked: Collection[str]) -> dict[str, PartitionTable]:
    """Return the table for each partition below the host's own mounts, by the partition's kernel name. `blocked` LUNs are not read."""
    tables: dict[str, PartitionTable] = {}
    for device, luns, partitions in await run_in_thread(_partitioned_devices, backings):
        if luns.isdisjoint(blocked):
            table = await read_partition_table(boot.root, boot.tools, device, partitions)
        else:
            table = PartitionTable(unknown=_BLOCKED)
        tables |= dict.fromkeys(partitions, table)
    return tables


def _partitioned_devices(backings: Backings) -> list[tuple[BlockDevice, frozenset[str], set[str]]]:
    """Return each device with its LUNs, and with the partitions that the host's own mounts need. This call blocks."""
    partitions: dict[str, set[str]] = {}
    for mounted in backings.own_mounts():
        for partition, disk in backings.partitions_below(mounted):
            partitions.setdefault(disk, set()).add(partition)
    return [(backings.inventory.device(disk), luns, names) for disk, names in partitions.items() if (luns := backings.of(disk).luns)]


def _named_devices(boot: NextBoot, backings: Backings, guest_disks: Iterable[str]) -> list[tuple[BlockDevice, frozenset[str]]]:
    """Return each device with its LUNs. This call blocks."""
    if not boot.has_udev:
        return []
    paths = {*guest_disks, *(entry.device for entry in read_entries(boot.root).entries if entry.starts_at_boot)}
    paths.update(boot.units.value(unit, setting) for unit in boot.units.started for setting in ("Mount.What", "Swap.What"))
    kernels = sorted({present_device(path, boot.root) for path in paths if is_from_signature(path)})
    return [(backings.inventory.device_or_partition(kernel), luns) for kernel in kernels if (luns := backings.of(kernel).luns)]
