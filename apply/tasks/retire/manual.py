"""The commands with which an admin retires a LUN on a node in monitor mode. This module does no I/O."""

from collections.abc import Sequence

from apply.host.scsi.devices import ScsiDevice, attribute_file
from store.shell import shell_command


class DiscardingCommand(str):
    """A command that discards data or writes, so that its step gets the role `LOSES_DATA`."""


def end_queueing_command(map_name: str) -> str:
    """Return the command that makes a dead LUN's I/O fail."""
    return DiscardingCommand(shell_command("multipathd", "disablequeueing", "map", map_name))


def delete_command(devices: Sequence[ScsiDevice]) -> str:
    """Return the command that deletes devices."""
    return f"echo 1 | {shell_command('tee', *_attributes(devices, 'delete'))}"


def stale_deletion_commands(devices: Sequence[ScsiDevice]) -> list[str]:
    """Return the commands that delete stale paths of a map. The first deletion would activate the other paths unless they are offline."""
    offline = [f"echo offline | {shell_command('tee', *_attributes(devices, 'state'))}"] if len(devices) > 1 else []
    return [*offline, delete_command(devices)]


def _attributes(devices: Sequence[ScsiDevice], name: str) -> list[str]:
    return [attribute_file(device.address, device.name, f"device/{name}") for device in devices]


def removal_commands(wwid: str, map_name: str, devices: Sequence[ScsiDevice], *, allowed: bool) -> list[str]:
    """Return the commands that remain to be run.

    They may be pasted much later. The devices are therefore deleted only if the map could be removed.
    """
    removal = [shell_command("multipathd", "del", "map", map_name)] if map_name else []
    removal += [delete_command(devices)] if devices else []
    commands = [shell_command("multipath", "-w", wwid)] if allowed else []
    return [*commands, " && ".join(removal)] if removal else commands
