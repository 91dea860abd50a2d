"""The guests whose disks are image files, by the block device that has the file system.

An image is identified only by the text that /proc and /sys have about it. Any access to the file or to its file system can hang.

A virtual machine has its images open. A container of Proxmox VE mounts a loop device, whose file is named after the container.
ZFS and network file systems have no block device in the mount table, so their images are not found.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from apply.cells.guests import Guest
from apply.host.kernel.files import KernelFiles, kernel_name
from apply.host.kernel.mounts import Mount, parse_mounts
from apply.volumes.inventory.reader import Inventory

_CONTAINER_IMAGE = re.compile(r"/images/([0-9]{1,9})/vm-\1-[^/]*\Z")
_FLAGS = re.compile(r"^flags:\s*([0-7]+)$", re.MULTILINE)
_MOUNT_ID = re.compile(r"^mnt_id:\s*([0-9]+)$", re.MULTILINE)


class ImageUser(NamedTuple):
    """A guest with an image. `witness` is a path below the host's root that disappears when the guest stops."""

    guest: Guest
    witness: str


def image_users(inventory: Inventory, numbers: Collection[str]) -> dict[str, frozenset[ImageUser]]:
    """Return the guests with an image on each of these block devices, by device number. This call blocks.

    The result may lack guests, so unreadable files are not recorded.
    """
    files = KernelFiles(inventory.root)
    places = {mount.where for mount in inventory.processes.mounts if mount.number in numbers or mount.kind == "btrfs"}
    users_by_mount: dict[Mount, set[ImageUser]] = {}
    for user, mount in (*_virtual_machines(inventory, files, places), *_containers(inventory, files)):
        if mount is not None:
            users_by_mount.setdefault(mount, set()).add(user)
    users_by_number: dict[str, frozenset[ImageUser]] = dict.fromkeys(numbers, frozenset())
    for mount, users in users_by_mount.items():
        for number in users_by_number.keys() & _device_numbers(inventory, mount):
            users_by_number[number] |= users
    return users_by_number


def possible_disks(inventory: Inventory, pid: str) -> list[str]:
    """Return the devices and the files that one virtual machine has open, apart from its logs. This call blocks."""
    files = KernelFiles(inventory.root)
    paths = inventory.processes.open_paths(pid).items()
    return [path for descriptor, path in paths if path.startswith("/dev/") or not _is_log(files.text(f"proc/{pid}/fdinfo/{descriptor}"))]


def written_disks(inventory: Inventory, pid: str) -> list[str]:
    """Return those of the `possible_disks` that are not known to be open only for reading. This call blocks."""
    files = KernelFiles(inventory.root)
    written = []
    for descriptor, path in inventory.processes.open_paths(pid).items():
        match = _FLAGS.search(files.text(f"proc/{pid}/fdinfo/{descriptor}"))
        if match is None or int(match[1], 8) & (os.O_ACCMODE | os.O_APPEND) == os.O_RDWR:
            written.append(path)
    return written


def _virtual_machines(inventory: Inventory, files: KernelFiles, places: Collection[str]) -> Iterator[tuple[ImageUser, Mount | None]]:
    """Yield the mount of each image at or below these mount points. Only those files cost a read of their `fdinfo`."""
    prefixes = tuple(f"{where.rstrip('/')}/" for where in places)
    for process, paths in inventory.processes.files_of_virtual_machines() if places else ():
        if process.guest is None:
            continue
        user = ImageUser(process.guest, f"proc/{process.pid}")
        # libvirt gives each guest its own mount namespace, in which the mounts have other IDs.
        table = inventory.processes.mount_table(process.pid) or files.text("proc/self/mountinfo")
        for descriptor, path in paths.items():
            if not f"{path}/".startswith(prefixes):
                continue
            details = files.text(f"proc/{process.pid}/fdinfo/{descriptor}")
            if not _is_log(details):
                yield user, _mount_of_open_file(table, details, path)


def _is_log(details: str) -> bool:
    """Return whether a descriptor only adds to its file, as for a log or a serial console. `details` is its entry in `fdinfo`."""
    match = _FLAGS.search(details)
    flags = int(match[1], 8) if match else 0
    return bool(flags & (os.O_WRONLY | os.O_APPEND))


def _mount_of_open_file(table: str, details: str, path: str) -> Mount | None:
    """Return the mount of an open file. Its ID takes precedence, because the path misleads after a lazy unmount or below a later mount."""
    match = _MOUNT_ID.search(details)
    if match is None:
        return _innermost_mount(parse_mounts(table), path)
    line = next((line for line in table.split("\n") if line.startswith(f"{match[1]} ")), "")
    return next(parse_mounts(line), None)


def _containers(inventory: Inventory, files: KernelFiles) -> Iterator[tuple[ImageUser, Mount | None]]:
    loops = {mount.source.removeprefix("/dev/") for mount in inventory.processes.mounts if mount.source.startswith("/dev/loop")}
    for loop in loops:
        directory = f"sys/block/{loop}/loop"
        path = files.text(f"{directory}/backing_file")
        if match := _CONTAINER_IMAGE.search(path):
            yield ImageUser(Guest(id=int(match[1])), directory), _innermost_mount(inventory.mounts, path)


def _innermost_mount(mounts: Iterable[Mount], path: str) -> Mount | None:
    """Return the mount that contains a path. Of several at one place, the last is on top."""
    containing = [mount for mount in mounts if path.startswith(f"{mount.where.rstrip('/')}/")]
    return max(reversed(containing), key=lambda mount: len(mount.where), default=None)


def _device_numbers(inventory: Inventory, mount: Mount) -> list[str]:
    """Return the devices of a file system. Btrfs has a number of its own, and can have several devices."""
    if mount.kind != "btrfs":
        return [mount.number]
    source = kernel_name(mount.source, inventory.root)
    members = inventory.members(inventory.device_or_partition(source)) if source else []
    return [inventory.device_or_partition(member).number for member in members]
