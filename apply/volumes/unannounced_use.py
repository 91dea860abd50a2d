"""The mounts, LVM thin pools and changes of guests that a scan finds, although no event announces them. This module does no I/O."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from apply.volumes.inventory.model import BlockDevice, Process
from apply.volumes.usage import HostUsage


class UnannouncedUse(NamedTuple):
    """The uses of LUNs that can change without an event of the mount table, according to the last scan."""

    mounted: frozenset[str] = frozenset()
    """As in `HostUsage`."""
    held: frozenset[str] = frozenset()
    """The numbers of the devices that the kernel has open for an unknown purpose, such as a file system that sysfs does not show."""
    pools: Mapping[str, bool | None] = {}
    """By the UUID of each active thin pool, whether one of its thin volumes is open. None means that this is not known yet."""
    domains: int = 0
    """As in `HostUsage`."""
    snapshots: frozenset[str] = frozenset()
    """The UUIDs of the active copy-on-write snapshots."""


def unannounced_use(usage: HostUsage, openers: Mapping[str, Sequence[Process]], counted: Collection[str]) -> UnannouncedUse:
    """Return the uses in a scan. The other arguments are by device number, and the openers of only the `counted` devices are known."""
    devices = {device.kernel: device for above in usage.stacked.values() for device in above}
    held = frozenset(number for number, processes in openers.items() if not processes)

    def is_open(device: BlockDevice) -> bool:
        is_used_by_kernel = device.number in held or usage.explained.get(device.number, 0) > len(device.holders)
        return is_used_by_kernel or any(not process.is_probe for process in openers.get(device.number, ()))

    pools: dict[str, bool | None] = {}
    for pool in (device for device in devices.values() if device.is_thin_pool):
        # LVM puts a device with the pool's own name on top of the pool.
        volumes = [device for device in _above(pool, devices) if not device.uuid.startswith(pool.uuid.removesuffix("-tpool"))]
        if any(map(is_open, volumes)):
            pools[pool.uuid] = True
        else:
            pools[pool.uuid] = False if all(device.number in counted for device in volumes) else None
    snapshots = frozenset(device.uuid for device in devices.values() if device.is_snapshot_store)
    return UnannouncedUse(usage.mounted, held, pools, usage.domains, snapshots)


def _above(device: BlockDevice, devices: Mapping[str, BlockDevice]) -> Iterator[BlockDevice]:
    seen = set()
    pending = list(device.holders)
    while pending:
        name = pending.pop()
        if name in devices and name not in seen:
            seen.add(name)
            pending += devices[name].holders
            yield devices[name]
