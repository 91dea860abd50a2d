"""The reasons not to retire a LUN on one node. This module does no I/O.

The command applies these rules to the inspections of all nodes before it creates a task, and each node applies them again.
"""

from collections.abc import Iterator, Sequence

from apply.cells.tasks import LunInspection
from apply.tasks.retire.manual import end_queueing_command
from apply.tasks.task import Operation, Task
from store.codes.advice import Advice, Role, Step, as_advice
from store.codes.entry import Code
from store.codes.finding import Finding, Subject, finding
from store.codes.retire import (
    RETIRE_BOOT_DISK,
    RETIRE_HAS_VOLUMES,
    RETIRE_IN_USE,
    RETIRE_LISTED,
    RETIRE_MAP_RESTORED,
    RETIRE_MAYBE_OUTAGE,
    RETIRE_NOT_DEAD,
    RETIRE_SHARED_GROUP,
    RETIRE_UNKNOWN,
)
from store.codes.table import advice_for
from store.shell import shell_command

_MAX_NAMED = 8
"""How many users, volumes or devices one message names."""


def refusals(task: Task, inspection: LunInspection, *, works_anywhere: bool = False) -> list[Finding]:
    """Return the reasons why the inspected node must not retire the LUN. Neither they nor their messages name the node.

    `retire-unknown` means that the node's answer is unknown, and comes last. The task's confirmations remove `retire-has-volumes`
    and `retire-maybe-outage`. Nothing overrides the others. `retire-map-restored` advises steps that skip all checks for users, so it
    is withheld while there is any other reason but the contents. `--dead` is not offered for a LUN that works on some node.
    """
    problems = [problem(task, code, message) for code, message in _reasons(task, inspection)]
    if task.operation is Operation.RETIRE and inspection.map_restored_by and all(item.code == RETIRE_HAS_VOLUMES for item in problems):
        problems.append(_map_restored(task, inspection))
    if task.operation is Operation.RETIRE and may_be_dead(inspection) and not works_anywhere:
        return [item if item.code in (RETIRE_BOOT_DISK, RETIRE_UNKNOWN) else with_dead_hint(task, item) for item in problems]
    return problems


def may_be_dead(inspection: LunInspection) -> bool:
    """Return whether the node has the LUN, but no usable path to it."""
    return bool(inspection.map_name or inspection.devices) and not inspection.usable_paths


def with_dead_hint(task: Task, refusal: Finding) -> Finding:
    """Return the refusal of a plain retirement with `--dead` as its first advice. The users of such a LUN cannot be stopped."""
    command = shell_command("pathmesh", "lun", "retire", task.wwid, "--dead")
    offer = Step(f"If the array has removed the LUN, run `{command}`", Role.LOSES_DATA, retires=task.wwid)
    first, *others = as_advice(refusal.advice).steps or [Step("")]
    return refusal._replace(advice=Advice.of(offer, first._replace(template=f"Otherwise: {first.template}"), *others))


def rescan_advice(task: Task, storages: Sequence[str]) -> tuple[str, str]:
    """Return the fact and the order of steps for a LUN that these Proxmox VE storages find again."""
    command = shell_command("pathmesh", "lun", "retire", task.wwid)
    return (
        f"Proxmox VE rescans its storage {listing(storages)}, so the path devices stay for now",
        f"After this retirement, unmap the LUN on the array, and then run `{command}` once more",
    )


def problem(task: Task, code: Code, message: str) -> Finding:
    """Return a finding about the task's LUN. Its hint names the WWID, because the alias is gone once the task exists."""
    return finding(code, message, advice_for(code, LUN=task.wwid), about=Subject.LUN, ids=(task.wwid,))


def listing(names: Sequence[str], separator: str = ", ") -> str:
    """Return the first few names, and the number of the others."""
    more = f" and {len(names) - _MAX_NAMED} more" if len(names) > _MAX_NAMED else ""
    return separator.join(names[:_MAX_NAMED]) + more


def _map_restored(task: Task, inspection: LunInspection) -> Finding:
    """Return the refusal with the order of steps. A map that still queues after the unmapping would make LVM, and so pvestatd, hang."""
    message = (
        f"Proxmox VE would create the map of {task.name or task.wwid} again within seconds, "
        f"because its storage {listing(inspection.map_restored_by)} has `managed-multipath`"
    )
    refusal = problem(task, RETIRE_MAP_RESTORED, message)
    if not inspection.map_name:
        return refusal
    retire = shell_command("pathmesh", "lun", "retire", task.wwid, "--dead")
    hint = Advice.of(
        Step(f"First end the queueing of its map on every node, there with `{end_queueing_command(inspection.map_name)}`", Role.LOSES_DATA),
        Step(f"Then unmap the LUN on the array, and run `{retire}`", Role.LOSES_DATA),
    )
    return refusal._replace(advice=hint)


def _reasons(task: Task, inspection: LunInspection) -> Iterator[tuple[Code, str]]:
    name, dead = task.name or task.wwid, task.operation is Operation.RETIRE_DEAD
    if inspection.boot:
        yield RETIRE_BOOT_DISK, f"the host needs {name} to boot or to run: {listing(inspection.boot, '; ')}"
    yield from _dead_reasons(task, name, inspection) if dead else _live_reasons(task, name, inspection)
    if not inspection.complete or not (dead or inspection.lvm_known):
        yield RETIRE_UNKNOWN, f"cannot determine whether {name} can be retired: {listing(inspection.unknown, '; ') or 'no reason given'}"


def _live_reasons(task: Task, name: str, inspection: LunInspection) -> Iterator[tuple[Code, str]]:
    if inspection.users:
        yield RETIRE_IN_USE, f"{name} is in use: {listing(inspection.users, '; ')}"
    if inspection.listed_in:
        yield RETIRE_LISTED, f"{name} is listed in {listing(inspection.located_entries, '; ')}"
    if inspection.other_disks:
        group = f"volume group {inspection.volume_group}" if inspection.volume_group else "a volume group"
        yield RETIRE_SHARED_GROUP, f"{name} is part of {group} with other disks: {listing(inspection.other_disks)}"
    confirmed = set(task.confirmed_volumes)
    unconfirmed, contents = [item for item in inspection.inactive_volumes if item not in confirmed], inspection.contents or {}
    if volumes := [item for item in unconfirmed if item not in contents]:
        yield RETIRE_HAS_VOLUMES, f"{name} contains inactive logical volumes: {listing(volumes)}"
    if others := [contents[item] for item in unconfirmed if item in contents]:
        yield RETIRE_HAS_VOLUMES, f"{name} contains {listing(others, '; ')}"


def _dead_reasons(task: Task, name: str, inspection: LunInspection) -> Iterator[tuple[Code, str]]:
    if inspection.usable_paths and set(inspection.usable_paths) <= set(inspection.silent_paths):
        yield (
            RETIRE_NOT_DEAD,
            f"{name} may not be dead, because these paths are silent but have not failed: {listing(inspection.usable_paths)}",
        )
    elif inspection.usable_paths:
        yield RETIRE_NOT_DEAD, f"{name} is not dead, because these paths work or are standby: {listing(inspection.usable_paths)}"
    elif (inspection.map_name or inspection.devices) and not inspection.unmapped and not task.lose_queued_writes:
        yield (
            RETIRE_MAYBE_OUTAGE,
            f"the array does not confirm that {name} was removed, and after an outage its queued writes would be lost",
        )
