"""The commands with which an admin stops the users of a dead LUN. Pathmesh only prints them."""

from pathlib import Path

from apply.tasks.inspection.stack import LunStack, read_stack
from apply.volumes.inventory.model import BlockDevice, UseKind
from apply.volumes.inventory.reader import Inventory
from store.shell import shell_command


def release_commands(wwid: str, root: Path) -> list[str]:
    """Return the commands that release a LUN's map, from the top of its stack to the bottom. This call blocks."""
    stack = read_stack(wwid, (), root)
    commands = []
    for device in reversed(_only_on_lun(stack)):
        node = f"/dev/mapper/{device.name}"
        for process in stack.inventory.processes.openers(device.number):
            if process.name == "kvm" and process.scope.isdecimal():
                commands.append(shell_command("qm", "stop", process.scope))
            elif not process.is_probe:
                commands.append(shell_command("fuser", "--kill", node))
        if stack.mounts[device.kernel]:
            commands += [shell_command("fuser", "--kill", "--mount", node), shell_command("umount", "--all-targets", node)]
        for use in stack.inventory.uses(device, ()):
            if use.kind is UseKind.SWAP:
                commands.append(shell_command("swapoff", node))
            elif use.kind is UseKind.LOOP:
                commands.append(shell_command("losetup", "--detach", f"/dev/{use.name}"))
        if device in stack.above:  # LVM would have to read the dead LUN in order to deactivate a volume
            commands.append(shell_command("dmsetup", "remove", "--retry", node))
    return list(dict.fromkeys(commands))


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
