"""The stale path devices of maps in use: those that answer "LUN not supported", or as another disk.

The kernel starts each new table of a map with all paths active, and multipathd does not verify their WWIDs when it loads one. If the
array has given the LUN's number to a new disk, the map's queued writes then land on that disk, even with `recheck_wwid yes`.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from apply.host.scsi.devices import ScsiDevice
from apply.multipathd.topology import Map
from apply.reconcile.verify import MAX_APPLY_ERRORS
from apply.tasks.context import TaskHost
from apply.tasks.inspection.paths import STALE, USABLE_CHECKER_STATES, Verdict, is_listed_as_path, map_uuid, verdict
from apply.tasks.inspection.stack import find_users, read_stack
from apply.tasks.retire.manual import delete_command
from apply.tasks.retire.refusals import listing
from apply.volumes.in_use import UsageCheck
from store.codes.finding import Finding
from store.codes.host import MAP_AT_RISK
from store.codes.resize import SCSI_FAILED
from store.codes.storages import STORAGE_TOOLS_OFF
from store.codes.table import hint_for
from store.errors import UnavailableError
from store.shell import shell_command
from store.threads import run_in_thread

Answers = Sequence[tuple[ScsiDevice, Verdict]]


async def stale_path_errors(host: TaskHost, in_use: UsageCheck, wwids: Collection[str], dead: Collection[str]) -> dict[str, Finding]:
    """Return an error for each of these maps that must not get a new table, by WWID. Raises MultipathdError.

    Only failed paths are asked, except for the `dead` LUNs, whose working paths can only lead to another disk.
    """
    live = await host.daemon.read()
    maps = {wwid: live.maps[wwid] for wwid in sorted(wwids) if wwid in live.maps}
    try:
        answers = await _ask_failed_paths(host, maps, dead)
    except UnavailableError as error:
        if error.code == STORAGE_TOOLS_OFF:  # this multipathd is neither the host's nor a simulator, so it has no disks to ask
            return {}
        message = f"the apply is waiting, because failed paths may lead to other disks and cannot be checked: {error.message}"
        unknown = Finding(MAP_AT_RISK, message, hint_for(SCSI_FAILED))
        return {wwid: unknown for wwid, mpath in maps.items() if await _is_used(host, in_use, mpath)}
    errors: dict[str, Finding] = {}
    for wwid, of_map in answers.items():
        if not any(result in STALE for _, result in of_map):
            continue
        # An unmapped array port affects every LUN. The apply waits anyway, and each check of the use runs a program.
        if len(errors) > MAX_APPLY_ERRORS or await _is_used(host, in_use, maps[wwid]):
            errors[wwid] = await _error(host, maps[wwid], of_map)
    return errors


async def deletable_devices(host: TaskHost, wwid: str, answers: Answers) -> tuple[list[ScsiDevice], dict[str, str]]:
    """Return a LUN's stale devices that may be deleted, and a description of the users of each other stale device by its name."""
    deletable, kept = [], {}
    for device, result in answers:
        if result not in STALE or not is_listed_as_path(wwid, device):
            continue
        users = await _other_users(host, wwid, device) if result is Verdict.OTHER_DISK else []
        if users:
            kept[device.name] = listing(users, "; ")
        else:
            deletable.append(device)
    return deletable, kept


async def _other_users(host: TaskHost, wwid: str, device: ScsiDevice) -> list[str]:
    """Describe everything that holds or opens a device, apart from the LUN's map and multipathd."""
    stack = await run_in_thread(read_stack, wwid, [device.name], host.root)
    only_device = replace(stack, maps=(), above=(), mounts={path.kernel: stack.mounts[path.kernel] for path in stack.paths})
    users = await run_in_thread(lambda: find_users(only_device, {}, with_probes=True).named)
    if holders := [holder for holder in device.holders if holder != map_uuid(wwid)]:
        kernel_names = {holder for path in stack.paths for holder in path.holders}
        names = [above.name or above.kernel for above in stack.above if above.kernel in kernel_names]
        users.append(f"{device.name} is held by {listing(names or holders)}")
    return users


async def _ask_failed_paths(host: TaskHost, maps: Mapping[str, Map], dead: Collection[str]) -> Mapping[str, Answers]:
    """Return the answers by WWID. They include the devices outside the table that have the map's WWID, which `reconfigure` adds."""
    working = {name for wwid, mpath in maps.items() if wwid not in dead for name in _working_paths(mpath)}
    by_holder = {map_uuid(wwid): wwid for wwid in maps}
    asked: list[tuple[str, ScsiDevice]] = []
    for device in await host.devices.disks():
        if device.name in working or device.state != "running":  # a blocked or offline device is silent
            continue
        owners = {by_holder[holder] for holder in device.holders if holder in by_holder} | (maps.keys() & device.wwids)
        asked += [(wwid, device) for wwid in sorted(owners)]
    identities = await host.devices.identify([device for _, device in asked]) if asked else ()
    answers: dict[str, list[tuple[ScsiDevice, Verdict]]] = {}
    for (wwid, device), identity in zip(asked, identities, strict=True):
        answers.setdefault(wwid, []).append((device, verdict(wwid, device, identity)))
    return answers


def _working_paths(mpath: Map) -> set[str]:
    return {path.dev for _, path in mpath.paths() if path.dm_st != "failed" and path.chk_st in USABLE_CHECKER_STATES}


async def _is_used(host: TaskHost, in_use: UsageCheck, mpath: Map) -> bool:
    if await in_use.reason(mpath.uuid, mpath.name):
        return True
    # The reconciler's check does not see the users of a simulated host.
    return host.programs is None and await run_in_thread(lambda: bool(find_users(read_stack(mpath.uuid, (), host.root), {}).named))


async def _error(host: TaskHost, mpath: Map, answers: Answers) -> Finding:
    wwid, facts = mpath.uuid, []
    for wanted, text in ((Verdict.UNMAPPED, 'the array answers "LUN not supported"'), (Verdict.OTHER_DISK, "another disk answers")):
        if names := [device.name for device, result in answers if result is wanted]:
            facts.append(f"{text} on {listing(names)}")
    message = f"the apply is waiting for map {mpath.name}, which is in use: {', and '.join(facts)}"
    deletable, kept = await deletable_devices(host, wwid, answers)
    stale = {device.name for device, result in answers if result in STALE}
    alive = bool(_working_paths(mpath) - stale) or any(result is Verdict.THIS_LUN for _, result in answers)
    steps = [f"Stop using the other disk through {name} ({users})" for name, users in kept.items()]
    if not alive:
        steps.append(f"If the LUN was removed on purpose, run `{shell_command('pathmesh', 'lun', 'retire', wwid, '--dead')}`")
        steps.append("Otherwise map it again under its old number")
    elif deletable:
        steps.append(f"Restore the mapping on the array, or delete the stale devices on {host.node} with `{delete_command(deletable)}`")
    hint = ". ".join([*steps, "The apply continues automatically"])
    return Finding(MAP_AT_RISK, f"{message}. Applying could send the map's writes to another disk", hint, ids=(wwid,))
