"""The operation `resize` for a native NVMe namespace: rescan the live paths that lag, and then grow the physical volume if requested.

The kernel usually follows the array's announcement before the task begins, so the task mostly verifies. Unlike the resize of a map,
this cannot make LVM activate volumes: for a plain disk, LVM's udev rule acts only on the event `add` (69-dm-lvm.rules).
"""

from functools import partial

from msgspec.structs import replace

from apply.cells.tasks import StepState, TaskProgress
from apply.tasks.context import Outcome, TaskContext
from apply.tasks.lun_sizes import CannotContinue, device_list
from apply.tasks.namespaces.scan import has_paths, rescan_commands
from apply.tasks.namespaces.sizes import NamespaceSizes, read_namespace_sizes
from apply.tasks.pvresize import pvresize
from apply.tasks.resize_record import read_record, update_record
from store.codes.resize import PVRESIZE_FAILED, RESIZE_SIZES_DIFFER
from store.errors import UnavailableError, format_precise_size


async def resize_namespace(context: TaskContext) -> Outcome:
    """Make one pass."""
    progress, step = TaskProgress(), "check paths"
    runs_pvresize = context.task.pvresize_node == context.host.node
    try:
        context.report(step)
        sizes = await read_namespace_sizes(context.host, context.task.wwid)
        if sizes is not None and sizes.lagging:
            step = "rescan paths"
            if context.host.read_only:
                size = format_precise_size(sizes.array_bytes)
                message = f"this node is in monitor mode: run the commands there to give all paths the size of {size}"
                return Outcome(StepState.MANUAL, TaskProgress(step=step, message=message, commands=rescan_commands(sizes.lagging)))
            sizes = await _rescan(context)
        if sizes is None and runs_pvresize:
            raise CannotContinue(StepState.FAILED, PVRESIZE_FAILED, "pvresize was not run, because this node lacks the namespace")
        if sizes is None:
            return Outcome(StepState.DONE, TaskProgress(message="this node does not have the namespace", grown=False))
        progress = _result(sizes)
        if not runs_pvresize:
            return Outcome(StepState.DONE, progress)
        step = "pvresize"
        record = read_record(context.journal)
        if record.left_to_admin and record.map_bytes != sizes.array_bytes:
            # The other nodes have finished the task, so none has verified this size.
            raise CannotContinue(StepState.FAILED, PVRESIZE_FAILED, "the namespace has grown again before pvresize was run")
        await update_record(context.journal, map_bytes=sizes.array_bytes)
        return await pvresize(context, sizes.namespace.dev, sizes.array_bytes, progress)
    except CannotContinue as stop:
        state = stop.state
        cause = stop.progress
    except UnavailableError as error:
        state = StepState.WAITING
        cause = TaskProgress.of(error)
    return Outcome(state, replace(cause, step=step, size_bytes=progress.size_bytes, grown=progress.grown, notes=progress.notes))


async def _rescan(context: TaskContext) -> NamespaceSizes | None:
    """Rescan the lagging controllers, and return the sizes that are read back."""
    host = context.host
    wwid = context.task.wwid
    async with context.exclusive():
        sizes = await read_namespace_sizes(host, wwid)  # an apply may have held the lock for a long time
        if sizes is not None and sizes.lagging:
            context.report("rescan paths")
            with_path = (name for name in sizes.lagging if name in sizes.namespace.ana)
            expected = {name: {sizes.namespace.nsid: sizes.array_bytes} for name in with_path}
            await host.controllers.rescan(sizes.lagging, partial(has_paths, expected))
            sizes = await read_namespace_sizes(host, wwid)
    if sizes is not None and sizes.lagging:
        message = f"the rescan did not change the size on {device_list(sizes.lagging)} to {format_precise_size(sizes.array_bytes)}"
        raise CannotContinue(StepState.WAITING, RESIZE_SIZES_DIFFER, message)
    return sizes


def _result(sizes: NamespaceSizes) -> TaskProgress:
    notes = [f"{device_list(sizes.down)} is not live, and reads the size when it reconnects"] if sizes.down else []
    message = f"the namespace has {format_precise_size(sizes.array_bytes)} on all live paths"
    return TaskProgress(message=message, size_bytes=sizes.array_bytes, notes=notes)
