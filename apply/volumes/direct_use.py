"""Detection of programs that use a path device directly instead of through its multipath map."""

from collections.abc import Collection, Mapping
from pathlib import Path

from apply.volumes.in_use import first_use
from apply.volumes.inventory.model import BlockDevice, UseKind
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.names.model import Blocker
from store.codes.host import UDEV_NOT_TOLD
from store.errors import UnavailableError
from store.threads import run_in_thread

STOP_USING = "Stop using the path device directly"
_SHARED_USES = (UseKind.LOOP, UseKind.EXPORT)
"""The kernel's uses that need not claim a device exclusively."""


async def direct_use(devices: Collection[str], root: Path = Path("/")) -> str:
    """Return what uses one of these disks or their partitions, or an empty string. `root` contains /sys, /proc and /dev."""
    return await run_in_thread(_direct_use, devices, root)


def _direct_use(devices: Collection[str], root: Path) -> str:
    inventory = Inventory(root)
    if use := _first_user(inventory, _with_partitions(inventory, devices)):
        return use
    return f"its paths may be in use, and {describe_unread(inventory.unread)[0]}" if inventory.unread else ""


async def open_paths(disks: Mapping[str, Collection[str]], root: Path) -> dict[str, Blocker]:
    """Return the LUNs on which the kernel would allow a map although a path device has a user. `disks` and the result are by WWID.

    A mounted or held path does not count: the kernel refuses the map, and a boot disk gets one only if the allow-list has it at the next
    boot. Only a known user counts, so that an unreadable file does not keep every new LUN from the host.
    """
    return await run_in_thread(_open_paths, disks, root)


def _open_paths(disks: Mapping[str, Collection[str]], root: Path) -> dict[str, Blocker]:
    inventory = Inventory(root)
    obstacles = {}
    for wwid, names in disks.items():
        devices = _with_partitions(inventory, names)
        if any(_is_claimed(inventory, device) for device in devices):
            continue
        if user := _first_user(inventory, devices):
            obstacles[wwid] = Blocker(user, STOP_USING)
    return obstacles


def _with_partitions(inventory: Inventory, disks: Collection[str]) -> list[BlockDevice]:
    return [device for name in sorted(disks) for device in inventory.with_partitions(name)]


def _is_claimed(inventory: Inventory, device: BlockDevice) -> bool:
    return bool(device.holders) or any(use.kind not in _SHARED_USES for use in inventory.uses(device))


def _first_user(inventory: Inventory, devices: Collection[BlockDevice]) -> str:
    for device in devices:
        if use := first_use(inventory.holders(device), inventory.uses(device)):
            return f"{device.kernel} is {use}"
        if programs := {process.program for process in inventory.processes.openers(device.number) if not process.is_probe}:
            return f"{device.kernel} is opened by {', '.join(sorted(programs))}"
    return ""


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
