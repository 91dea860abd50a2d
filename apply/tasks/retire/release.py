"""The commands with which an admin stops the users of a dead LUN. Pathmesh only prints them."""

from pathlib import Path

from apply.tasks.inspection.stack import LunStack, btrfs_members, loop_devices, read_stack
from apply.volumes.direct.scan import is_probe
from apply.volumes.usage import MapDevice, find_openers, swap_devices
from store.shell import shell_command


def release_commands(wwid: str, root: Path) -> list[str]:
    """Return the commands that release a LUN's map, from the top of its stack to the bottom. This call blocks."""
    stack = read_stack(wwid, (), root)
    devices = _only_on_lun(stack)
    openers = find_openers([device.number for device in devices], root)
    swaps, loops = swap_devices(root), loop_devices(root)
    commands = []
    for device in reversed(devices):
        node = f"/dev/mapper/{device.name}"
        for program in openers.get(device.number, ()):
            scope = program.rpartition(" ")[2]
            if program.startswith("kvm ") and scope.isdecimal():
                commands.append(shell_command("qm", "stop", scope))
            elif not is_probe(program):
                commands.append(shell_command("fuser", "--kill", node))
        if stack.mounts[device.kernel]:
            commands += [shell_command("fuser", "--kill", "--mount", node), shell_command("umount", "--all-targets", node)]
        if device.kernel in swaps:
            commands.append(shell_command("swapoff", node))
        commands += [shell_command("losetup", "--detach", f"/dev/{loop}") for loop in loops.get(device.kernel, ())]
        if device in stack.above:  # LVM would have to read the dead LUN in order to deactivate a volume
            commands.append(shell_command("dmsetup", "remove", "--retry", node))
    return list(dict.fromkeys(commands))


def _only_on_lun(stack: LunStack) -> list[MapDevice]:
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
    return [device for device in devices if device.kernel not in stack.pools and len(btrfs_members(device.kernel, stack.root)) < 2]


def table_devices(kernel: str, root: Path) -> set[str]:
    """Return the kernel names of the devices in the table of a device-mapper device. This call blocks."""
    return {entry.name for entry in (root / "sys" / "block" / kernel).glob("slaves/*")}
