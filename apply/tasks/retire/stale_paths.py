"""The stale path devices of maps: those that answer "LUN not supported", or as another disk.

The kernel starts each new table of a map with all paths active, and multipathd does not verify their WWIDs when it loads one. If the
array has given the LUN's number to a new disk, the map's queued writes then land on that disk, even with `recheck_wwid yes`.
"""

from collections.abc import Collection, Mapping, Sequence, Set
from dataclasses import replace

from apply.host.kernel.system import shows_devices
from apply.host.scsi.devices import ScsiDevice
from apply.multipathd.topology import Map
from apply.reconcile.verify import MAX_APPLY_ERRORS
from apply.tasks.context import TaskHost
from apply.tasks.inspection.paths import STALE, USABLE_CHECKER_STATES, PathVerdict, is_listed_as_path, map_uuid, verdict
from apply.tasks.inspection.stack import find_users, read_stack
from apply.tasks.retire.manual import stale_deletion_commands
from apply.tasks.retire.refusals import listing
from apply.volumes.in_use import UsageCheck
from store.codes.advice import Advice, Role, Step
from store.codes.finding import Finding
from store.codes.host import MAP_AT_RISK
from store.codes.resize import SCAN_OTHER_DISK, SCSI_FAILED
from store.codes.storages import STORAGE_TOOLS_OFF
from store.codes.table import advice_for
from store.errors import UnavailableError
from store.shell import in_sentence, shell_command
from store.threads import run_in_thread

_QUERY_BATCH = 256
"""The number of devices that share the time limit of one query."""

Answers = Sequence[tuple[ScsiDevice, PathVerdict]]


async def stale_path_errors(host: TaskHost, in_use: UsageCheck, wwids: Collection[str], dead: Collection[str]) -> dict[str, Finding]:
    """Return an error for each of these LUNs whose map must not get a new table, by WWID. Raises MultipathdError.

    Only failed paths are asked, except for the `dead` LUNs, whose working paths can only lead to another disk. All devices
    of a LUN without a map are asked, because multipathd would build the map from their cached WWIDs.
    """
    live = await host.daemon.read()
    maps = {wwid: live.maps[wwid] for wwid in sorted(wwids) if wwid in live.maps}
    working = {name for wwid, mpath in maps.items() if wwid not in dead for name in _working_paths(mpath)}
    try:
        answers = await _ask(host, set(wwids), [device for device in await host.devices.disks() if device.name not in working])
    except UnavailableError as error:
        if error.code == STORAGE_TOOLS_OFF:  # this multipathd is neither the host's nor a simulator, so it has no disks to ask
            return {}
        message = f"the apply is waiting, because failed paths may lead to other disks and cannot be checked: {error.message}"
        unknown = Finding(MAP_AT_RISK, message, advice_for(SCSI_FAILED))
        if await run_in_thread(shows_devices, host.root):
            return dict.fromkeys(sorted(wwids), unknown)
        # multipathd finds its paths in sysfs, so without sysfs it cannot build a map from real disks.
        return {wwid: unknown for wwid, mpath in maps.items() if await in_use.reason(wwid, mpath.name)}
    errors: dict[str, Finding] = {}
    for wwid, of_map in answers.items():
        results, mpath = {result for _, result in of_map}, maps.get(wwid)
        # A path to another disk would stay active, so it also endangers the later users of an unused map.
        at_risk = PathVerdict.OTHER_DISK in results
        if not at_risk and PathVerdict.UNMAPPED in results and mpath is not None:
            # An unmapped array port affects every LUN. The apply waits anyway, and each check of the use runs a program.
            at_risk = len(errors) > MAX_APPLY_ERRORS or bool(await in_use.reason(wwid, mpath.name))
        if at_risk:
            errors[wwid] = await _error(host, wwid, mpath, of_map)
    return errors


async def check_before_scan(host: TaskHost, aliases: Mapping[str, str]) -> None:
    """Raise UnavailableError if a device of a map, or of a configured LUN (`aliases` by WWID), leads to another disk.

    If the scan found a new path of that LUN, multipathd would load a new table and keep using the device.
    """
    disks, prefix = await host.devices.disks(), map_uuid("")
    mapped = {holder.removeprefix(prefix) for disk in disks for holder in disk.holders if holder.startswith(prefix)}
    for wwid, answers in (await _ask(host, mapped.union(aliases), disks)).items():
        if names := [device.name for device, result in answers if result is PathVerdict.OTHER_DISK]:
            host.report_other_disk(wwid)
            message = (
                f"nothing was scanned, because writes to {aliases.get(wwid) or wwid} could reach another disk through {listing(names)}"
            )
            hint = f"{await _deletion_hint(host, wwid, answers)}. Then repeat the scan, and check the data of both disks"
            raise UnavailableError(message, code=SCAN_OTHER_DISK, hint=hint)


async def deletable_devices(host: TaskHost, wwid: str, answers: Answers) -> tuple[list[ScsiDevice], dict[str, str]]:
    """Return a LUN's stale devices that may be deleted, and a description of the users of each other stale device by its name."""
    deletable, kept = [], {}
    for device, result in answers:
        if result not in STALE or not is_listed_as_path(wwid, device):
            continue
        users = await _other_users(host, wwid, device) if result is PathVerdict.OTHER_DISK else []
        if users:
            kept[device.name] = listing(users, "; ")
        else:
            deletable.append(device)
    return deletable, kept


async def _other_users(host: TaskHost, wwid: str, device: ScsiDevice) -> list[str]:
    """Describe everything that holds or opens a device, apart from the LUN's map and multipathd."""
    stack = await run_in_thread(read_stack, wwid, [device.name], host.root)
    only_device = replace(stack, maps=(), above=())
    users = await run_in_thread(lambda: find_users(only_device, {}, with_probes=True).obstacles)
    kernel_names = {holder for path in stack.paths for holder in path.holders}
    names = [above.name or above.kernel for above in stack.above if above.kernel in kernel_names]
    if holders := names or [holder for holder in device.holders if holder != map_uuid(wwid)]:
        users.append(f"{device.name} is held by {listing(holders)}")
    return users


async def _ask(host: TaskHost, wwids: Set[str], disks: Sequence[ScsiDevice]) -> Mapping[str, Answers]:
    """Ask those of the disks that are in these LUNs' maps or have their WWIDs, and return the answers by WWID."""
    by_holder = {map_uuid(wwid): wwid for wwid in wwids}
    asked: list[tuple[str, ScsiDevice]] = []
    for device in disks:
        if device.state == "running":  # a blocked or offline device is silent
            owners = {by_holder[holder] for holder in device.holders if holder in by_holder} | (wwids & device.wwids)
            asked += [(wwid, device) for wwid in sorted(owners)]
    answers: dict[str, list[tuple[ScsiDevice, PathVerdict]]] = {}
    for start in range(0, len(asked), _QUERY_BATCH):
        batch = asked[start : start + _QUERY_BATCH]
        identities = await host.devices.identify([device for _, device in batch])
        for (wwid, device), identity in zip(batch, identities, strict=True):
            answers.setdefault(wwid, []).append((device, verdict(wwid, device, identity)))
    return answers


def _working_paths(mpath: Map) -> set[str]:
    return {path.dev for _, path in mpath.paths() if path.dm_st != "failed" and path.chk_st in USABLE_CHECKER_STATES}


async def _error(host: TaskHost, wwid: str, mpath: Map | None, answers: Answers) -> Finding:
    facts = []
    for wanted, text in ((PathVerdict.UNMAPPED, 'the array answers "LUN not supported"'), (PathVerdict.OTHER_DISK, "another disk answers")):
        if names := [device.name for device, result in answers if result is wanted]:
            facts.append(f"{text} on {listing(names)}")
    subject = f"map {mpath.name}" if mpath is not None else f"LUN {wwid}"
    message = f"the apply is waiting for {subject}: {', and '.join(facts)}. Applying could send its writes to another disk"
    stale = {device.name for device, result in answers if result in STALE}
    if mpath is None or _working_paths(mpath) - stale or any(result is PathVerdict.THIS_LUN for _, result in answers):
        hint = Advice.of(await _deletion_hint(host, wwid, answers))
    else:
        retire = shell_command("pathmesh", "lun", "retire", wwid, "--dead")
        offer = Step(f"If it was removed on purpose, run `{retire}` instead", Role.LOSES_DATA, retires=wwid)
        hint = Advice.of("Map the LUN again under its old number", offer)
    return Finding(MAP_AT_RISK, message, Advice.of(hint, "The apply continues automatically"), ids=(wwid,))


async def _deletion_hint(host: TaskHost, wwid: str, answers: Answers) -> str:
    """Return how to get rid of the stale devices. Deleting only some of them would activate the others."""
    deletable, kept = await deletable_devices(host, wwid, answers)
    if kept:
        return f"First stop using the other disk through these devices on {host.node}: {in_sentence(listing(list(kept.values()), '; '))}"
    command = " && ".join(stale_deletion_commands(deletable))
    return f"Restore the former mapping on the array, or delete the stale devices on {host.node} with `{command}`"
