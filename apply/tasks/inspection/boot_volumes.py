"""The logical volumes that a host needs at boot."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from apply.host.kernel.files import kernel_name
from apply.tasks.inspection.boot_files import read_references
from apply.tasks.inspection.domains import autostart_files, read_domain
from apply.volumes.inventory.model import lv_in_dm_name, vg_in_dm_name
from apply.volumes.inventory.reader import Inventory
from store.errors import UsageError


def needed_volumes(root: Path) -> set[str]:
    """Return the volumes of the entries in fstab and crypttab, and of the libvirt guests, that start at boot, as `group/volume`.

    An unreadable file adds nothing, so that the warning about the other volumes still appears. This call blocks.
    """
    references, _ = read_references(root)
    paths = {item.device for item in references if item.entry and item.entry.starts_at_boot}
    paths.update(_disks_of_guests(root))
    inventory = Inventory(root)
    needed: set[str] = set()
    for path in paths:
        if kernel := kernel_name(path, root):
            needed.update(_topmost_volumes(inventory, kernel))
        elif path.startswith("/dev/mapper/"):  # an inactive volume has no link
            name = path.removeprefix("/dev/mapper/")
            needed.add(f"{vg_in_dm_name(name)}/{lv_in_dm_name(name)}")
        elif path.startswith("/dev/"):
            needed.add(path.removeprefix("/dev/"))
    return needed


def _disks_of_guests(root: Path) -> Iterator[str]:
    try:
        files = autostart_files(root)
    except OSError:
        return
    for file in files:
        with suppress(UsageError):
            if (domain := read_domain(file, root)) is not None:
                yield from domain.disks


def _topmost_volumes(inventory: Inventory, kernel: str) -> Iterator[str]:
    device = inventory.device(kernel)
    if device.volume:
        yield f"{vg_in_dm_name(device.name)}/{device.volume}"
        return
    for name in inventory.below(kernel):
        yield from _topmost_volumes(inventory, name)
