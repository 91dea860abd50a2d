"""The signatures of the devices on LUNs that the boot or a guest finds by a UUID or a label."""

from collections.abc import Collection, Iterable

from agent.features.audit.layers.next_boot import NextBoot
from apply.volumes.boot.backing import Backings
from apply.volumes.boot.entries import present_device, read_entries
from apply.volumes.boot.signatures import Signature, is_from_signature, read_signature
from apply.volumes.inventory.model import BlockDevice
from store.threads import run_in_thread

_BLOCKED = Signature(unknown="the device is not read while one of its LUNs may block I/O")


async def read_signatures(boot: NextBoot, backings: Backings, guest_disks: Iterable[str], blocked: Collection[str]) -> dict[str, Signature]:
    """Return the signatures by kernel name. No program opens a device that needs one of the `blocked` LUNs."""
    signatures = {}
    for device, luns in await run_in_thread(_named_devices, boot, backings, guest_disks):
        signatures[device.kernel] = await read_signature(boot.root, boot.tools, device) if luns.isdisjoint(blocked) else _BLOCKED
    return signatures


def _named_devices(boot: NextBoot, backings: Backings, guest_disks: Iterable[str]) -> list[tuple[BlockDevice, frozenset[str]]]:
    """Return each device with its LUNs. This call blocks."""
    if not boot.has_udev:
        return []
    paths = {*guest_disks, *(entry.device for entry in read_entries(boot.root).entries if entry.starts_at_boot)}
    paths.update(boot.units.value(unit, setting) for unit in boot.units.started for setting in ("Mount.What", "Swap.What"))
    kernels = sorted({present_device(path, boot.root) for path in paths if is_from_signature(path)})
    return [(backings.inventory.device_or_partition(kernel), luns) for kernel in kernels if (luns := backings.of(kernel).luns)]
