"""Detection of programs that use a path device directly instead of through its multipath map."""

from collections.abc import Collection
from pathlib import Path

from apply.volumes.in_use import first_use
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.codes.host import UDEV_NOT_TOLD
from store.errors import UnavailableError
from store.threads import run_in_thread


async def direct_use(devices: Collection[str], root: Path = Path("/")) -> str:
    """Return what uses one of these disks or their partitions, or an empty string. `root` contains /sys, /proc and /dev."""
    return await run_in_thread(_direct_use, devices, root)


def _direct_use(devices: Collection[str], root: Path) -> str:
    inventory = Inventory(root)
    for name in sorted(devices):
        for device in inventory.with_partitions(name):
            if use := first_use(inventory.holders(device), inventory.uses(device)):
                return f"{device.kernel} is {use}"
            if programs := {process.program for process in inventory.processes.openers(device.number) if not process.is_probe}:
                return f"{device.kernel} is opened by {', '.join(sorted(programs))}"
    return f"its paths may be in use, and {describe_unread(inventory.unread)[0]}" if inventory.unread else ""


async def paths_used_by_kernel(devices: Collection[str], root: Path) -> set[str]:
    """Return the disks that carry a mount, swap or a device other than a map. Raises UnavailableError if that cannot be read.

    Processes do not count, because systemd does not tie them to a device that they have opened.
    """
    return await run_in_thread(_paths_used_by_kernel, devices, root)


def _paths_used_by_kernel(devices: Collection[str], root: Path) -> set[str]:
    inventory = Inventory(root)
    used = set()
    for name in devices:
        for device in inventory.with_partitions(name):
            holders = inventory.holders(device)
            if any(holder.is_map for holder in holders):
                break  # a map holds the whole disk exclusively
            if holders or inventory.uses(device, ()):
                used.add(name)
    if inventory.unread:
        raise UnavailableError(f"the paths may be in use, and {describe_unread(inventory.unread)[0]}", code=UDEV_NOT_TOLD)
    return used
