"""The operation `resize`: grow a LUN's map to the size that the array reports, and then its physical volume if that was requested.

No reply is trusted, and every size is read back. A rescan of a dead path succeeds. `resize map` answers `ok` if it does nothing, and
also if it shrinks the map. A `reconfigure` damages a map whose paths differ in size, so applies are locked out from the first rescan
until the map's size is read back.
"""

from msgspec.structs import replace

from apply.cells.tasks import StepState, TaskProgress
from apply.multipathd.client import CommandFailed
from apply.reconcile.maps.sizes import rescan_command
from apply.tasks.activation import activation_notes, read_active_volumes
from apply.tasks.context import Outcome, TaskContext
from apply.tasks.lun_sizes import CannotContinue, LunSizes, device_list, read_sizes
from apply.tasks.pvresize import pvresize
from apply.tasks.resize_namespace import resize_namespace
from apply.tasks.resize_record import add_notes, read_record, update_record
from store.codes.maps import PATH_LEFT_OUT
from store.codes.resize import PVRESIZE_FAILED, RESIZE_MAP_FAILED, RESIZE_SIZES_DIFFER, RESIZE_WOULD_ACTIVATE
from store.errors import UnavailableError, format_precise_size
from store.failpoints import failpoint
from store.shell import shell_command

_NOT_GROWN_HINT = "If you expected a larger size, grow the LUN on the array and repeat the command"


async def resize(context: TaskContext) -> Outcome:
    """Make one pass. Every outcome names the volumes that have become active so far."""
    state, progress = await (resize_namespace(context) if context.task.namespaces else _resize(context))
    return Outcome(state, replace(progress, notes=[*read_record(context.journal).notes, *progress.notes]))


async def _resize(context: TaskContext) -> Outcome:
    progress, step = TaskProgress(), "check paths"
    try:
        await _record_activations(context)  # those of an interrupted pass
        context.report(step)
        sizes = await read_sizes(context.host, context.task.wwid)
        if not context.journal.data:
            await update_record(context.journal, map_bytes=sizes.map_bytes)
            failpoint("task.resize.recorded")
        if sizes.must_grow and read_record(context.journal).left_to_admin:
            # The other nodes have finished the task, so this node would be the only one to follow.
            raise CannotContinue(StepState.FAILED, PVRESIZE_FAILED, "the LUN has grown again before pvresize was run")
        if sizes.must_grow:
            await _check_activation(context)
        if context.host.read_only and (commands := _manual_commands(sizes)):
            message = f"this node is in monitor mode: run the commands there to grow the LUN to {format_precise_size(sizes.lun_bytes)}"
            return Outcome(StepState.MANUAL, TaskProgress(step="resize map", message=message, commands=commands, notes=sizes.notes))
        if not context.host.read_only and (sizes.stale or sizes.must_grow or (sizes.map_name and sizes.left_out)):
            step = "resize map"
            try:
                sizes = await _grow(context)
            except CannotContinue:
                await _record_activations(context)
                raise
            await _record_activations(context)
        progress = _result(sizes, former_bytes=read_record(context.journal).map_bytes)
        if context.task.pvresize_node == context.host.node:
            step = "pvresize"
            return await pvresize(context, sizes.map_name, sizes.map_bytes, progress)
        return Outcome(StepState.DONE, progress)
    except CannotContinue as stop:
        state, cause = stop.state, stop.progress
    except UnavailableError as error:
        state, cause = StepState.WAITING, TaskProgress.of(error)
    return Outcome(state, replace(cause, step=step, size_bytes=progress.size_bytes, grown=progress.grown, notes=progress.notes))


async def _check_activation(context: TaskContext) -> None:
    """Raise CannotContinue while the map must not grow. The paths wait too, because multipathd can grow the map as soon as they have."""
    wwid = context.task.wwid
    if obstacle := (await context.host.activation.of_maps([wwid])).get(wwid):
        hint = f"{obstacle.step}. The resize continues automatically"
        raise CannotContinue(StepState.WAITING, RESIZE_WOULD_ACTIVATE, f"the map must not grow, because {obstacle.reason}", hint)


async def _record_activations(context: TaskContext) -> None:
    """Record the volumes that the last change has activated, so that later passes do not report those that a guest has started."""
    record = read_record(context.journal)
    if record.active_before is not None:
        notes = await activation_notes(context, record.active_before, [context.task.wwid])
        await add_notes(context.journal, notes, active_before=None)


async def _grow(context: TaskContext) -> LunSizes:
    """Rescan the paths, resize the map and add the paths that were left out. Return the sizes that are read back."""
    host, wwid = context.host, context.task.wwid
    async with context.exclusive():
        if host.programs is not None:
            await update_record(context.journal, active_before=await read_active_volumes(host, await host.devices.disks()))
        sizes = await read_sizes(host, wwid)  # an apply may have held the lock for a long time
        if sizes.stale:
            context.report("rescan paths")
            await host.devices.rescan(sizes.stale)
            failpoint("task.resize.rescanned")
            sizes = await read_sizes(host, wwid)
        if stale := [path.name for path in sizes.stale if path in sizes.paths or not sizes.map_name]:
            message = f"the rescan did not change the size of {device_list(stale)} to {format_precise_size(sizes.lun_bytes)}"
            raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, message)
        if sizes.must_grow:
            context.report("resize map")
            sizes = await _resize_map(context, sizes)
        addable = [device for device in sizes.left_out if sizes.map_name and device.size_bytes == sizes.map_bytes and not device.holders]
        for device in addable:
            context.report("add paths")
            await _send(context, f"add path {device.name}")
            failpoint("task.resize.path_added")
        sizes = await read_sizes(host, wwid) if addable else sizes
    if sizes.must_grow:
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, "the LUN has grown again during the resize")
    return sizes


async def _resize_map(context: TaskContext, before: LunSizes) -> LunSizes:
    reply = await _send(context, f'resize map "{before.map_name}"')
    failpoint("task.resize.map_resized")
    after = await read_sizes(context.host, context.task.wwid)  # raises if a path has just failed, which makes multipathd refuse
    if after.map_bytes < before.lun_bytes:
        message = (
            f"map {before.map_name} has {format_precise_size(after.map_bytes)} instead of {format_precise_size(before.lun_bytes)} "
            f"after multipathd answered `{reply}` to `resize map`"
        )
        raise CannotContinue(StepState.FAILED, RESIZE_MAP_FAILED, message)
    return after


async def _send(context: TaskContext, command: str) -> str:
    """Send a command whose effect the caller reads back, and return the beginning of the reply."""
    try:
        return " ".join((await context.host.daemon.ask(command)).split())[:60]
    except CommandFailed:
        return "fail"


def _manual_commands(sizes: LunSizes) -> list[str]:
    """Return the commands that remain to be run. A device that is outside a map of the right size may be so on purpose."""
    if not sizes.stale and not sizes.must_grow:
        return []
    commands = [rescan_command(device.name for device in sizes.stale)] if sizes.stale else []
    commands += [shell_command("multipathd", "resize", "map", sizes.map_name)] if sizes.must_grow else []
    return commands + [_add_path_command(device.name) for device in sizes.left_out if sizes.map_name and not device.holders]


def _add_path_command(device: str) -> str:
    return shell_command("multipathd", "add", "path", device)


def _result(sizes: LunSizes, former_bytes: int) -> TaskProgress:
    if not sizes.map_name:
        paths = f", and its paths have {format_precise_size(sizes.lun_bytes)}" if sizes.left_out else ""
        return TaskProgress(message=f"the LUN has no map on this node{paths}", grown=False, notes=sizes.notes)
    size = format_precise_size(sizes.map_bytes)
    grown = 0 < former_bytes < sizes.map_bytes
    if grown:
        progress = TaskProgress(message=f"the map has grown from {format_precise_size(former_bytes)} to {size}")
    else:
        progress = TaskProgress(message=f"the map already has the LUN's size of {size}").advised(_NOT_GROWN_HINT)
    if sizes.left_out:
        message = f"{progress.message}, but does not include {device_list(device.name for device in sizes.left_out)}"
        hint = f"Unless the device is blacklisted or in use, run `{_add_path_command(sizes.left_out[0].name)}` on that node"
        progress = TaskProgress(code=PATH_LEFT_OUT, message=message).advised(hint)
    return replace(progress, size_bytes=sizes.map_bytes, grown=grown, notes=sizes.notes)
