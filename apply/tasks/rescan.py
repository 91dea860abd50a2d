"""The operation `rescan`: scan the SCSI hosts, iSCSI sessions and NVMe controllers, and report the LUNs that are not configured."""

from collections import Counter
from collections.abc import Mapping, Sequence

import msgspec

from apply.cells.tasks import FoundLun, StepState, TaskProgress
from apply.health.unconfigured_luns import is_local
from apply.host.scsi.devices import Answer, ScsiDevice
from apply.host.scsi.scan_scope import scan_scope, unreachable_ports
from apply.multipathd.topology import sanitize
from apply.tasks.activation import ActiveVolumes, activation_notes, read_active_volumes
from apply.tasks.context import Outcome, TaskContext
from apply.tasks.manual_scan import running_targets, scan_commands, was_scanned
from apply.tasks.namespaces.scan import NamespaceScan, scan_namespaces
from apply.tasks.retire.manual import delete_command
from apply.tasks.retire.stale_paths import check_before_scan
from store.codes.resize import SCAN_INCOMPLETE
from store.errors import UnavailableError, abbreviate_list, amount
from store.failpoints import failpoint
from store.replica.feature_level import NVMEOF_LEVEL
from store.shell import shell_command
from store.threads import run_in_thread

MAX_FOUND_LUNS = 128
"""The number of LUNs that fit into a progress cell. New ones are listed first."""
MAX_NOTES = 48
MAX_BLACKLIST_NOTES = 4
"""Each of these notes refers to `lun scan`, which lists all rules."""
MAX_QUERIED_DEVICES = 256
MAX_COMMAND_DEVICES = 16
"""The number of devices that fit into one displayed command."""


class RescanRecord(msgspec.Struct, frozen=True):
    """The journal's content."""

    paths_before: dict[str, int]
    """The number of devices by WWID before the scan. A repeated scan finds nothing new, so this must survive a restart."""
    last_total: int
    """The number of devices in the previous pass. In monitor mode, the admin's scan is over when it stops changing."""
    targets_before: tuple[str, ...] = ()
    """The SCSI targets that had a running disk before the scan."""
    active_before: ActiveVolumes | None = None
    """None in the records of older versions."""


async def rescan(context: TaskContext) -> Outcome:
    """Make one pass."""
    try:
        if context.host.read_only and not context.journal.data:
            await check_before_scan(context.host, context.configured())
        record = await _read_or_create_record(context)
        if context.host.read_only:
            return await _watch_manual_scan(context, record)
        async with context.exclusive():
            context.report("scan")
            await check_before_scan(context.host, context.configured())
            down = await _down_ports(context)
            notes = await context.host.devices.scan_hosts()
            nvme = await scan_namespaces(context.host.controllers, by_hand=not context.task.namespaces)
            down += await _down_ports(context)  # a port can return or fail during the scan
        failpoint("task.rescan.scanned")
        await context.host.udev.settle()
        return await _finish(
            context, await context.host.devices.disks(), record, [*dict.fromkeys(down), *notes, *_left_to_admin(nvme)], nvme
        )
    except UnavailableError as error:
        return Outcome(StepState.FAILED, TaskProgress.of(error, step="scan"))


def _left_to_admin(nvme: NamespaceScan) -> list[str]:
    return [f"NVMe is scanned only from feature level {NVMEOF_LEVEL} on, so run the commands yourself"] if nvme.commands else []


async def _down_ports(context: TaskContext) -> list[str]:
    return await run_in_thread(unreachable_ports, context.host.root, context.expected_links())


async def _read_or_create_record(context: TaskContext) -> RescanRecord:
    if context.journal.data:
        return msgspec.json.decode(context.journal.data, type=RescanRecord)
    disks = await context.host.devices.disks()
    paths, targets = dict(Counter(disk.wwid for disk in disks)), tuple(sorted(running_targets(disks)))
    record = RescanRecord(paths, len(disks), targets, await read_active_volumes(context.host, disks))
    await context.journal.save(msgspec.json.encode(record))
    failpoint("task.rescan.recorded")
    return record


async def _watch_manual_scan(context: TaskContext, record: RescanRecord) -> Outcome:
    disks = await context.host.devices.disks()
    scope = await run_in_thread(scan_scope, context.host.root)
    commands = scan_commands(scope)
    nvme = await scan_namespaces(context.host.controllers, by_hand=True)
    if nvme.has_controllers and not scope.requests and not scope.excluded:  # the task watches only SCSI disks, so it would wait forever
        message = "this node is in monitor mode and has only NVMe: run the commands there if a namespace is missing or outdated"
        code = SCAN_INCOMPLETE if nvme.skipped else ""
        return Outcome(StepState.DONE, TaskProgress(code=code, message=message, commands=nvme.commands, notes=nvme.skipped[:MAX_NOTES]))
    if len(disks) != record.last_total:
        await context.journal.save(msgspec.json.encode(msgspec.structs.replace(record, last_total=len(disks))))
    elif not commands or was_scanned(disks, record.paths_before, record.targets_before, context.configured()):
        return await _finish(context, disks, record, [*await _down_ports(context), *scope.excluded], nvme)
    progress = await _result(context, disks, record.paths_before, [*scope.excluded, *nvme.skipped])
    message = "this node is in monitor mode: run the command there to scan for LUNs"
    return Outcome(StepState.MANUAL, msgspec.structs.replace(progress, step="scan", message=message, commands=[*commands, *nvme.commands]))


async def _finish(
    context: TaskContext, disks: Sequence[ScsiDevice], record: RescanRecord, not_scanned: Sequence[str], nvme: NamespaceScan
) -> Outcome:
    not_scanned = [*not_scanned, *nvme.skipped]
    added, activated = [*_added_paths(disks, record.paths_before), *nvme.found], list[str]()
    if added and record.active_before is not None:
        activated = await activation_notes(context, record.active_before, added)
    progress = await _result(context, disks, record.paths_before, not_scanned)
    addable = [lun.wwid for lun in progress.found if not lun.retired]
    explanations = await context.explain_found(addable) if context.explain_found is not None else []
    blacklisted = [sanitize(note) for note in explanations[:MAX_BLACKLIST_NOTES]]
    code = SCAN_INCOMPLETE if not_scanned else ""
    progress = msgspec.structs.replace(progress, commands=[*progress.commands, *nvme.commands])
    if nvme.found:  # a namespace needs no `lun add`, so it is not among the found LUNs
        namespaces = f"{amount(len(nvme.found), 'new namespace')}: {abbreviate_list(nvme.found, 4)}"
        message = f"{progress.message}, and {namespaces}" if progress.found else f"found {namespaces}"
        progress = msgspec.structs.replace(progress, message=message)
    return Outcome(StepState.DONE, msgspec.structs.replace(progress, code=code, notes=[*activated, *blacklisted, *progress.notes]))


def _added_paths(disks: Sequence[ScsiDevice], before: Mapping[str, int]) -> Counter[str]:
    return Counter(disk.wwid for disk in disks if disk.wwid and disk.size_bytes) - Counter(before)


async def _result(context: TaskContext, disks: Sequence[ScsiDevice], before: Mapping[str, int], scan_notes: Sequence[str]) -> TaskProgress:
    configured, retired, added = context.configured(), set(context.retired()), _added_paths(disks, before)
    candidates = [disk for disk in disks if disk.wwid and disk.size_bytes and configured.keys().isdisjoint(disk.wwids)]
    leftovers, hiding = await _leftover_devices(context, [disk for disk in candidates if disk.wwid in before][:MAX_QUERIED_DEVICES])
    by_wwid: dict[str, list[ScsiDevice]] = {}
    for disk in candidates:
        if disk.name not in leftovers:
            by_wwid.setdefault(disk.wwid, []).append(disk)
    found = [
        _found_lun(paths, new=wwid in added, retired=wwid in retired)
        for wwid, paths in by_wwid.items()
        if wwid in added or not (is_local(wwid, len(paths)) or paths[0].vendor == "ATA")
    ]
    found.sort(key=lambda lun: (not lun.new, lun.wwid))
    notes = [f"only {MAX_FOUND_LUNS} of {len(found)} unconfigured LUNs are listed"] if len(found) > MAX_FOUND_LUNS else []
    if extended := sorted(configured[wwid] or wwid for wwid in added if wwid in configured):
        notes.append(f"found new paths of {abbreviate_list(extended, 4)}")
    notes += [*scan_notes, *leftovers.values()]
    if len(notes) > MAX_NOTES:
        notes[MAX_NOTES - 1 :] = [f"{len(notes) - MAX_NOTES + 1} more notes are omitted"]
    new = sum(lun.new and not lun.retired for lun in found)
    message = f"found {amount(new, 'new LUN')}" if new else "found no new LUN"
    if not new and (earlier := sum(not lun.retired for lun in found)):
        message = f"found {amount(earlier, 'unconfigured LUN')} that the host already had"
    repeat = shell_command("pathmesh", "lun", "rescan", "--node", context.host.node)
    commands = [delete_command(hiding), repeat] if 0 < len(hiding) <= MAX_COMMAND_DEVICES else []
    return TaskProgress(message=message, notes=[sanitize(note) for note in notes], commands=commands, found=found[:MAX_FOUND_LUNS])


async def _leftover_devices(context: TaskContext, disks: Sequence[ScsiDevice]) -> tuple[dict[str, str], list[ScsiDevice]]:
    """Return a note for each device whose LUN the array has removed, and those of the devices that hide another disk and are not held.

    While such a device exists, a scan skips its LUN number.
    """
    notes, hiding = {}, []
    for disk, identity in zip(disks, await context.host.devices.identify(disks), strict=True):
        if identity.answer is Answer.UNMAPPED:
            notes[disk.name] = f"{disk.name} is left over from LUN {disk.wwid}, which the array no longer presents"
        elif identity.answer is Answer.IDENTIFIED and disk.wwids.isdisjoint(identity.wwids):
            notes[disk.name] = f"{disk.name} is left over from LUN {disk.wwid} and hides another disk that now has its LUN number"
            hiding += [] if disk.holders else [disk]
    return notes, hiding


def _found_lun(paths: Sequence[ScsiDevice], *, new: bool, retired: bool) -> FoundLun:
    first = paths[0]
    return FoundLun(
        wwid=sanitize(first.wwid),
        paths=len(paths),
        size_bytes=max(path.size_bytes for path in paths),
        vendor=sanitize(first.vendor),
        product=sanitize(first.product),
        new=new,
        retired=retired,
    )
