"""The logical volumes that LVM activates as a side effect of a scan or a resize. Nothing here changes the host.

A new disk and a resized map both cause a udev event. LVM's rule then activates the volume group, unless it has done so since the host
booted (lvmautoactivation(7)). It does not know that another node may be using the volumes.
"""

import asyncio
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path

import msgspec

from apply.host.run_command import ProgramRunner
from apply.host.scsi.devices import ScsiDevice
from apply.tasks.context import TaskContext, TaskHost
from apply.tasks.inspection.stack import read_stack
from apply.tasks.storage_lock import StorageLock, read_storage_lock
from apply.tasks.writes.users import disk_users, is_guest_disk
from apply.volumes.activation.volume_list import online_groups
from apply.volumes.inventory.model import vg_in_dm_name
from apply.volumes.usage import scan_usage
from apply.volumes.vg_commands import autoactivation_advice
from store.errors import PathmeshError, UnavailableError, abbreviate_list
from store.threads import run_in_thread

ACTIVATION_SECONDS = 20.0
"""How long a task waits for udev and LVM. udev's queue may never empty while another LUN is unreachable."""
POLL_SECONDS = 0.25
MAX_NAMED_GROUPS = 8
MAX_NAMED_VOLUMES = 8
_LIST_UNITS = ("systemctl", "list-units", "--plain", "--no-legend", "--full", "lvm-activate-*", "lvm2-pvscan@*")
_UNFINISHED = "udev or LVM may still be activating logical volumes. Check them with `lvs`"


class ActiveVolumes(msgspec.Struct, frozen=True):
    """The active volumes on this host's LUNs as `group/volume`, and the groups that LVM has autoactivated since the boot."""

    volumes: tuple[str, ...] = ()
    online_groups: tuple[str, ...] = ()


async def read_active_volumes(host: TaskHost, disks: Sequence[ScsiDevice]) -> ActiveVolumes:
    """Return the state with which `activation_notes` compares. `disks` are all disks of the host, and must just have been listed."""
    volumes = await run_in_thread(_volumes_by_lun, host.root, disks)
    return ActiveVolumes(tuple(sorted({name for _, name in volumes})), await run_in_thread(online_groups, host.root))


async def activation_notes(context: TaskContext, before: ActiveVolumes, wwids: Collection[str]) -> list[str]:
    """Wait for udev and LVM, and return a note for each group on these LUNs in which volumes have become active."""
    host = context.host
    finished = await _wait_for_activation(host)
    volumes = await run_in_thread(_volumes_by_lun, host.root, await host.devices.disks())
    # A group that spans several LUNs may have all its volumes on the other ones.
    groups = set(await run_in_thread(online_groups, host.root)).difference(before.online_groups)
    groups |= groups_of(name for wwid, name in volumes if wwid in wwids)
    activated = sorted({name for _, name in volumes}.difference(before.volumes))
    affected = sorted(groups & groups_of(activated))
    of_guest = await _ask_for_guests(context) if affected else False
    notes = [await _note(context, group, activated, of_guest) for group in affected[:MAX_NAMED_GROUPS]]
    if more := affected[MAX_NAMED_GROUPS:]:
        notes.append(f"logical volumes also became active in {abbreviate_list(more, MAX_NAMED_GROUPS)}")
    return notes if finished else [*notes, _UNFINISHED]


def groups_of(volumes: Iterable[str]) -> set[str]:
    """Return the groups of volumes that are named as `group/volume`."""
    return {volume.partition("/")[0] for volume in volumes}


async def _ask_for_guests(context: TaskContext) -> bool | None:
    """Return whether a guest on any node has the task's LUN as its disk, or None if that is unknown. A rescan has no LUN."""
    wwid = context.task.wwid
    try:
        answers = await context.inspect_everywhere() if wwid else {}
    except PathmeshError:
        return None
    return is_guest_disk([disk_users(answer) for answer in answers.values()])


async def _note(context: TaskContext, group: str, activated: Sequence[str], of_guest: bool | None) -> str:
    host = context.host
    own_lock = None if host.programs is None else await read_storage_lock(host.programs, host.root, host.storage_cfg, group)
    locks: dict[str, StorageLock | None] = {host.node: own_lock}
    for node in context.proxmox_nodes():
        locks.setdefault(node, None)
    names = abbreviate_list([name for name in activated if name.startswith(f"{group}/")], MAX_NAMED_VOLUMES)
    return (
        f"these logical volumes became active during the task: {names}. If another node uses one of them, deactivate it here. "
        f"{autoactivation_advice(group, locks, of_guest=of_guest)}"
    )


def _volumes_by_lun(root: Path, disks: Sequence[ScsiDevice]) -> set[tuple[str, str]]:
    """Return the WWID and the name of each active volume on a map or directly on a path, without LVM's internal layers."""
    usage = scan_usage(root)
    stacked = [(wwid, device) for wwid, devices in usage.stacked.items() for device in devices]
    for disk in disks:
        if any(not holder.startswith("mpath-") for holder in disk.holders):
            stacked += [(disk.wwid, device) for device in read_stack(disk.wwid, [disk.name], root).above]
    visible = {name for names in usage.active.values() for name in names}
    return {(wwid, f"{vg_in_dm_name(device.name)}/{device.volume}") for wwid, device in stacked if device.volume in visible}


async def _wait_for_activation(host: TaskHost) -> bool:
    """Return whether udev and the activations that it started are known to have finished."""
    if host.programs is None or not await host.programs.has("lvm"):
        return True
    clock = asyncio.get_running_loop().time
    deadline = clock() + ACTIVATION_SECONDS
    await host.udev.settle()
    try:
        while await _may_be_activating(host.programs, host.root):
            if clock() >= deadline:
                return False
            await asyncio.sleep(POLL_SECONDS)
    except UnavailableError:
        return False
    return True


async def _may_be_activating(programs: ProgramRunner, root: Path) -> bool:
    """Return whether an activation may be pending. Under systemd, udev only starts a unit for it, and does not wait for that unit."""
    if await run_in_thread((root / "run/udev/queue").exists):
        return True
    if not await run_in_thread((root / "run/systemd/system").exists):
        return False
    output = await programs.run(*_LIST_UNITS, seconds=ACTIVATION_SECONDS)
    return bool(output.status) or any({"failed", "exited"}.isdisjoint(line.split()[2:4]) for line in output.stdout.splitlines())
