"""The LVM part of a resize: growing the physical volume on a LUN's map or namespace, or showing the command for that.

The first matching row decides:

    another node lacks the new size               waiting, or failed once the ten minutes are over; no command is shown
    the volume has the full size                  done
    `WriteGuard` finds a user, or cannot tell     failed; no command is shown
    only other nodes run Proxmox VE               failed, because this node cannot tell which lock is needed
    storage lock, monitor mode, or too late       manual, until the volume has grown
    a node of Proxmox VE has no agent             manual, because the size of its map is unknown
    the time of the request is unknown            waiting
    otherwise                                     `pvresize` runs
"""

import re

from msgspec.structs import replace

from apply.cells.tasks import StepState, TaskProgress
from apply.host.run_command import ProgramRunner
from apply.options.wwid import namespace_path
from apply.tasks.context import Outcome, TaskContext
from apply.tasks.lun_sizes import CannotContinue, read_sizes
from apply.tasks.namespaces.sizes import read_namespace_sizes
from apply.tasks.resize_record import add_notes, read_record, update_record
from apply.tasks.storage_lock import StorageLock, pvresize_command, read_storage_lock
from apply.tasks.writes.guard import CheckedWrite, WriteGuard
from apply.tasks.writes.users import GUEST_DISK_HINT, LunInUse
from apply.volumes.lvm import Lvm, PhysicalVolume
from apply.volumes.vg_report import LvmDevice, LvmReport
from store.codes.advice import Hint
from store.codes.resize import PVRESIZE_FAILED, PVRESIZE_MANUAL, PVRESIZE_TOO_LATE, PVRESIZE_WAITING, RESIZE_SIZES_DIFFER
from store.codes.storages import LVM_FAILED, USERS_UNKNOWN
from store.errors import PathmeshError, UnavailableError, UsageError, abbreviate_list, format_precise_size
from store.failpoints import failpoint
from store.shell import shell_command

_MAX_NAMED = 8


async def pvresize(context: TaskContext, name: str, size_bytes: int, progress: TaskProgress) -> Outcome:
    """Make one pass after the map or namespace `name` has grown, which `progress` describes. Raises CannotContinue and UnavailableError.

    LVM runs without the lock of the applies, because it hangs while any other LUN does.
    """
    if not name:
        raise _refusal("the LUN has no map on this node")
    _require_all_nodes(context, size_bytes)
    context.report("pvresize")
    task = context.task
    guard = WriteGuard(
        host=context.host,
        wwid=task.wwid,
        name=task.name or task.wwid,
        inspect_everywhere=context.inspect_everywhere,
        ignored=task.ignored_nodes,
        is_namespace=task.namespaces,
    )
    try:
        return await _resize_volume(context, guard, name, size_bytes, progress)
    except LunInUse as error:
        hint = GUEST_DISK_HINT if error.by_guest else f"When the LUN is free, run `{_repeat_command(context)}` again"
        raise _refusal(error.message, hint) from None
    except PathmeshError as error:
        if error.code == "busy":
            raise CannotContinue(StepState.WAITING, PVRESIZE_WAITING, f"pvresize is waiting, because {error.message}") from None
        if error.code == USERS_UNKNOWN:
            raise _refusal(f"Pathmesh {error.message}", error.advice) from None
        if isinstance(error, UsageError):
            raise _refusal(error.message, error.advice) from None
        raise


async def _resize_volume(context: TaskContext, guard: WriteGuard, name: str, size_bytes: int, progress: TaskProgress) -> Outcome:
    programs = context.host.programs
    try:
        if programs is None or not await programs.has("lvm"):
            raise _refusal("LVM is not installed on this node")
        lvm = Lvm(programs, context.host.root)
        report = await lvm.report()
        device = _only_volume(await guard.as_map(report), context)
        if device.kind == "partition":
            raise _partition_refusal(context, name, device, await _storage_lock(context, programs, device.group))
        volume = await lvm.physical_volume(device.name)
        _require_no_shrinking(volume, size_bytes)
    except CannotContinue:
        await guard.check_host_may_resize()  # the advice of these refusals would damage a guest's disk
        raise
    if volume.can_grow:
        await update_record(context.journal, volume_bytes=volume.size_bytes)
        # A step that is left to the admin is polled for up to a week. The nodes were asked before its command was first shown.
        write = None if read_record(context.journal).left_to_admin else await guard.resize_volume(lvm, device, report)
        await add_notes(context.journal, write.warnings if write else ())
        lock = await _storage_lock(context, programs, device.group)
        await _confirm_sizes(context, size_bytes)
        reason = _reason_to_leave(context, device.group, lock)
        if reason or write is None:
            await update_record(context.journal, left_to_admin=True)
            return _manual(context, progress, reason, device, lock)
        volume = await _grow(lvm, volume, write)
    if 0 < read_record(context.journal).volume_bytes < volume.size_bytes:
        progress = replace(progress if progress.code else progress.advised(""), grown=True)
    message = f"{progress.message}, and physical volume {volume.name} has {format_precise_size(volume.size_bytes)}"
    return Outcome(StepState.DONE, replace(progress, message=message))


def _require_all_nodes(context: TaskContext, size_bytes: int) -> None:
    behind = context.nodes_without_size(size_bytes)
    if not behind:
        return
    nodes = abbreviate_list([f"{node} ({reason})" for node, reason in sorted(behind.items())], _MAX_NAMED)
    size = format_precise_size(size_bytes)
    noun = _noun(context)
    if context.is_recent() is False:
        message = f"the {noun} has {size}, but pvresize was not run, because ten minutes have passed and these nodes are behind: {nodes}"
        raise CannotContinue(StepState.FAILED, PVRESIZE_TOO_LATE, message, f"When they are done, run `{_repeat_command(context)}` again")
    raise CannotContinue(StepState.WAITING, PVRESIZE_WAITING, f"the {noun} has {size}, and pvresize is waiting for {nodes}")


async def _confirm_sizes(context: TaskContext, map_bytes: int) -> None:
    """Ask the array and the peers again. `pvresize` sets the volume to this node's size of the map, even if that is smaller."""
    async with context.exclusive():
        if context.task.namespaces:
            namespace = await read_namespace_sizes(context.host, context.task.wwid)
            is_unchanged = namespace is not None and not namespace.lagging and namespace.array_bytes == map_bytes
        else:
            now = await read_sizes(context.host, context.task.wwid)
            is_unchanged = now.map_bytes == now.lun_bytes == map_bytes
    if not is_unchanged:
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, "the LUN's size has changed again, so pvresize was not run")
    _require_all_nodes(context, map_bytes)


async def _storage_lock(context: TaskContext, programs: ProgramRunner, group: str) -> StorageLock:
    """Return the lock that the group needs. Raises CannotContinue if only another node can determine or take it."""
    lock = await read_storage_lock(programs, context.host.root, context.host.storage_cfg, group)
    if group and not lock.is_proxmox_host and (nodes := context.proxmox_nodes()):
        reason = f"volume group {group} may be a shared storage of Proxmox VE on {abbreviate_list(nodes, _MAX_NAMED)}"
        raise _refusal(reason, f"Make sure that Pathmesh is upgraded on {nodes[0]}, then run `{_repeat_command(context)}` there")
    return lock


def _reason_to_leave(context: TaskContext, group: str, lock: StorageLock) -> str:
    """Return why the admin must run `pvresize`, or "" if it may start at this moment. Raises CannotContinue if that is unknown."""
    if lock.storages:
        return f"volume group {group} is the shared storage {abbreviate_list(lock.storages, _MAX_NAMED)} of Proxmox VE"
    if lock.unknown:
        return f"volume group {group} may be a shared storage of Proxmox VE ({lock.unknown})"
    if context.nodes_without_agent():
        return "a node of Proxmox VE without an agent can use the LUN"
    if context.host.read_only:
        return "this node is in monitor mode"
    is_recent = context.is_recent()
    if is_recent is False:
        return "the request may be more than ten minutes old"
    if read_record(context.journal).left_to_admin:
        return "this step was already left to you"
    if is_recent is None:
        message = "pvresize is waiting, because this node cannot tell whether the request is less than ten minutes old"
        cancel = shell_command("pathmesh", "task", "cancel", context.task.id)
        hint = f"If this persists, run `{cancel}`, and then `{_repeat_command(context)}` on {context.host.node}"
        raise CannotContinue(StepState.WAITING, PVRESIZE_WAITING, message, hint)
    return ""


def _manual(context: TaskContext, progress: TaskProgress, reason: str, device: LvmDevice, lock: StorageLock) -> Outcome:
    message = f"all nodes have the new size, but pvresize was not run, because {reason}"
    hint = f"Run the command on {context.host.node}. {_precaution(lock)}"
    if agentless := abbreviate_list(context.nodes_without_agent(), _MAX_NAMED):
        message = f"the nodes with an agent have the new size, but pvresize was not run, because {reason}"
        hint = f"First grow the {_noun(context)} on {agentless}, where no agent runs. {hint}"
    # The nodes are not asked again while the command is shown, and the LUN can get another user meanwhile.
    hint += f". If you run it much later, check the LUN again with `{_repeat_command(context)} --dry-run` first"
    # A name such as nvme0n1 can belong to another namespace after a reconnection.
    path = namespace_path(context.task.wwid) if context.task.namespaces else device.name
    commands = [pvresize_command(path, device.group, lock)]
    return Outcome(
        StepState.MANUAL, replace(progress, step="pvresize", code=PVRESIZE_MANUAL, message=message, commands=commands).advised(hint)
    )


def _precaution(lock: StorageLock) -> str:
    if lock.required:
        return "It takes the storage's lock. If it times out, do not repeat it while pvresize is still running"
    return "No node may change the group's volumes meanwhile"


async def _grow(lvm: Lvm, volume: PhysicalVolume, write: CheckedWrite) -> PhysicalVolume:
    """Run `pvresize`, and return the grown volume. Raises CannotContinue, and UnavailableError if LVM is still running."""
    try:
        await write.run()
    except UnavailableError as error:
        if error.code != LVM_FAILED:
            raise
        raise CannotContinue(StepState.FAILED, PVRESIZE_FAILED, error.message, error.advice) from None
    failpoint("task.resize.volume_resized")
    after = await lvm.physical_volume(volume.name)
    if after.size_bytes <= volume.size_bytes:
        message = f"pvresize reported success, but {volume.name} still has {format_precise_size(after.size_bytes)}"
        hint = "Another node may have changed the volume group at the same time. Check it with `vgck` and `lvs`"
        raise CannotContinue(StepState.FAILED, PVRESIZE_FAILED, message, hint)
    return after


def _only_volume(report: LvmReport, context: TaskContext) -> LvmDevice:
    """Return the physical volume on the LUN's map, or on its last partition that has one."""
    wwid = context.task.wwid
    noun = _noun(context)
    volumes = [device for device in report.devices if device.wwid == wwid and device.is_pv]
    if partitions := [device for device in volumes if device.kind == "partition"]:
        return max(partitions, key=lambda device: (len(device.name), device.name))
    if path := next((device for device in volumes if device.kind != "map"), None):
        raise _refusal(f"LVM uses path {path.name} instead of the map")
    if not volumes:
        hint = f"The {noun}s have the new size. Grow the LUN's content with its own tools"
        raise _refusal(f"LVM finds no physical volume on the {noun}", hint)
    volume = volumes[0]
    if copy := next((device for device in report.devices if device.uuid == volume.uuid and device.number != volume.number), None):
        raise _refusal(f"{copy.name} has the same LVM identifier as {volume.name}")
    return volume


def _require_no_shrinking(volume: PhysicalVolume, map_bytes: int) -> None:
    size = format_precise_size(map_bytes)
    if volume.size_bytes > map_bytes:
        raise _refusal(f"it would shrink {volume.name} from {format_precise_size(volume.size_bytes)} to {size}")
    if volume.device_bytes != map_bytes:
        raise _refusal(f"LVM sees {volume.name} with {format_precise_size(volume.device_bytes)} instead of {size}")


def _partition_refusal(context: TaskContext, map_name: str, partition: LvmDevice, lock: StorageLock) -> CannotContinue:
    reason = f"the physical volume is on partition {partition.name}, which does not grow with the LUN"
    if context.task.namespaces:
        update = shell_command("partx", "--update", namespace_path(context.task.wwid))
        grow = pvresize_command(partition.name, partition.group, lock)
        steps = f"Grow the partition on one node, and run `{update}` on every node. Only then run `{grow}` on {context.host.node}"
        return _refusal(reason, f"{steps}. {_precaution(lock)}")
    # kpartx renames the partitions, even those in use, unless it is given the delimiter that they have.
    name = re.fullmatch(rf"/dev/mapper/{re.escape(map_name)}(\D*)\d+", partition.name)
    delimiter = name[1] if name else "-part"
    # A name such as mpatha can belong to another LUN on the other nodes.
    is_alias = context.configured().get(context.task.wwid) == map_name
    device = f"/dev/mapper/{map_name}" if is_alias else f"/dev/disk/by-id/dm-uuid-mpath-{context.task.wwid}"
    update, grow = shell_command("kpartx", "-u", "-p", delimiter, device), pvresize_command(partition.name, partition.group, lock)
    hint = (
        f"The maps have the new size. Grow the partition on one node, and run `{update}` on every node. "
        "Where the partitions' names have another text before the number, give that text to -p, because a rename can unmount them. "
        f"Only then run `{grow}` on {context.host.node}. {_precaution(lock)}"
    )
    return _refusal(reason, hint)


def _noun(context: TaskContext) -> str:
    return "namespace" if context.task.namespaces else "map"


def _repeat_command(context: TaskContext) -> str:
    return shell_command("pathmesh", "lun", "resize", context.task.wwid, "--pvresize")


def _refusal(reason: str, hint: Hint = "") -> CannotContinue:
    return CannotContinue(StepState.FAILED, PVRESIZE_FAILED, f"pvresize was not run, because {reason}", hint)
