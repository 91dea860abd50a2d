"""The commands with which an admin stops the users of a dead LUN. Pathmesh only prints them."""

from collections.abc import Collection
from functools import partial
from pathlib import Path

from apply.host.kernel.files import KernelFiles, kernel_name
from apply.tasks.inspection.stack import LunStack, read_stack
from apply.tasks.retire.manual import DiscardingCommand
from apply.tasks.retire.release_guests import guest_commands
from apply.volumes.inventory.model import BlockDevice, Process, UseKind
from apply.volumes.inventory.reader import Inventory
from store.shell import shell_command


def release_commands(wwid: str, root: Path) -> list[str]:
    """Return the commands that release a LUN's map, from the top of its stack to the bottom. This call blocks.

    `fuser` would also kill the guests on a device, so it is listed only once they have let go.
    """
    stack = read_stack(wwid, (), root)
    devices, commands = _only_on_lun(stack), []
    is_dead = partial(_is_on_devices, stack, devices)
    for device in reversed(devices):
        node = f"/dev/mapper/{device.name}"
        guests = _guest_processes(stack, device)
        for process in guests:
            commands += guest_commands(process, KernelFiles(root), is_dead)
        if not guests and any(not process.is_probe for process in stack.inventory.processes.openers(device.number)):
            commands.append(DiscardingCommand(shell_command("fuser", "--kill", node)))
        if stack.mounts[device.kernel]:
            if not guests:
                commands.append(DiscardingCommand(shell_command("fuser", "--kill", "--mount", node)))
            commands.append(shell_command("umount", "--all-targets", node))
        for use in stack.inventory.uses(device, ()):
            if use.kind is UseKind.SWAP:
                commands.append(shell_command("swapoff", node))
            elif use.kind is UseKind.LOOP:
                commands.append(shell_command("losetup", "--detach", f"/dev/{use.name}"))
        if device in stack.above:  # LVM would have to read the dead LUN in order to deactivate a volume
            commands.append(shell_command("dmsetup", "remove", "--retry", node))
    return list(dict.fromkeys(commands))


def _guest_processes(stack: LunStack, device: BlockDevice) -> list[Process]:
    """Return the processes through which guests have the device open, have images on its file system, or have mounted it."""
    processes = stack.inventory.processes
    found = [process for process in processes.openers(device.number) if process.guest is not None]
    if places := stack.mounts[device.kernel]:
        # Another file system can be mounted inside the dead one, and a container's paths are not those of the host.
        users = processes.file_users(stack.inventory.all_mount_points)
        with_files = {process for where in places for process in users.get(where, ())}
        found += [process for process in with_files if process.guest is not None and not process.in_container]
    # libvirt gives each virtual machine a copy of the host's mounts, so only those of containers count.
    found += [process for process in processes.mounters(device.number) if process.in_container]
    return sorted(found, key=lambda process: process.pid)


def _is_on_devices(stack: LunStack, devices: Collection[BlockDevice], path: str) -> bool:
    """Return whether a path is one of the devices, or a file on one. A file's path is not resolved, because that could hang."""
    if kernel := kernel_name(path, stack.root):
        return any(device.kernel == kernel for device in devices)
    parents = [where for where in stack.inventory.all_mount_points if path.startswith(f"{where}/")]
    return bool(parents) and any(max(parents, key=len) in stack.mounts[device.kernel] for device in devices)


def _only_on_lun(stack: LunStack) -> list[BlockDevice]:
    """Return the device-mapper devices that have no other disk below them, each after those below it.

    A mirror, a pool or a file system with other disks may have survived the LUN, so its users must not be stopped.
    """
    devices = sorted(stack.maps, key=lambda device: device.partition)
    pending = [device for device in stack.above if device.name]
    while True:
        known, holders = {device.kernel for device in devices}, {holder for device in devices for holder in device.holders}
        ready = [device for device in pending if device.kernel in holders and table_devices(device.kernel, stack.root) <= known]
        if not ready:
            break
        devices += ready
        pending = [device for device in pending if device not in ready]
    return [device for device in devices if not stack.inventory.pool(device) and len(stack.inventory.members(device)) < 2]


def table_devices(kernel: str, root: Path) -> set[str]:
    """Return the kernel names of the devices in the table of a device-mapper device. This call blocks."""
    return set(Inventory(root).below(kernel))
