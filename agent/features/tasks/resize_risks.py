"""The decisions and warnings about LVM in the plan of a resize."""

from collections.abc import Collection, Iterator, Mapping, Sequence

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.exclusive_volumes import exclusive_volumes
from agent.cluster.view.queries.disk_cells import disk_cell
from agent.cluster.view.queries.proxmox_nodes import proxmox_nodes
from agent.edits.activation_checks import WARNED, MapEvent, lun_findings
from agent.edits.write_errors import EditRejected
from agent.features.tasks.plan_warnings import PlanWarning
from agent.features.tasks.report import UNKNOWN, task_report
from apply.cells.multipath_map import MapDetail
from apply.cells.storage_lock import StorageLock
from apply.cells.tasks import Answers, DiskUsers, LunInspection, StepState
from apply.config.message_aliases import findings_with_aliases
from apply.tasks.task import Task
from apply.tasks.writes.users import GUEST_DISK_HINT, LunInUse, check_users, pvresize_command
from apply.volumes.activation.guard import activation_in
from apply.volumes.vg_commands import autoactivation_advice
from store.codes.entry import Severity
from store.errors import ConflictError, UnavailableError, abbreviate_list, list_nodes
from store.shell import shell_command

_MAX_NAMED = 8
_MAY_STILL_RUN = frozenset({StepState.PENDING, StepState.RUNNING, StepState.WAITING, UNKNOWN})

Inspected = Mapping[str, LunInspection]
"""The inspection of each node that has a map of the LUN. It is empty for a node that has not answered."""


def choose_pvresize_node(view: ClusterView, wwid: str, inspected: Inspected) -> str:
    """Choose the node that runs `pvresize` or shows its command.

    If Proxmox VE has the LUN, only its hosts can decide on the storage lock.
    """
    locking = [name for name, inspection in inspected.items() if inspection.needs_storage_lock]
    candidates: Sequence[str] = locking or [name for name in proxmox_nodes(view, wwid) if name in inspected] or list(inspected)
    reachable = set(view.fresh_nodes())
    return min(candidates, key=lambda name: (name not in reachable, view.node_facts(name).monitor_only, name != view.own_name, name))


def check_no_other_pvresize(view: ClusterView, runner: str, group: str) -> None:
    """Raise `ConflictError` if another node may run `pvresize` in the same group. An empty `group` is unknown.

    Two tasks that wait for the same node would start at the same moment, and LVM serializes only the commands of one host.
    """
    for entry in view.config.tasks.values():
        task = entry.task
        if task is None or task.cancelled or task.pvresize_node in ("", runner):
            continue
        cell = disk_cell(view, task.pvresize_node, task.wwid)
        uses = cell.read(MapDetail).used_by if cell is not None else ()
        groups = [use.removeprefix("pv:") for use in uses or () if use.startswith("pv:")]
        if group and groups and group not in groups:
            continue
        if any(part["node"] == task.pvresize_node and part["state"] in _MAY_STILL_RUN for part in task_report(view, task.id)["nodes"]):
            raise ConflictError(
                f"the pvresize step of task {task.id} is still open on {task.pvresize_node}, possibly for the same volume group",
                code="task-open",
                hint=f"Wait until it has ended, or cancel it with `{shell_command('pathmesh', 'task', 'cancel', task.id)}`",
            )


def pvresize_refusal(task: Task, users: Mapping[str, DiskUsers], awaited: Collection[str]) -> PlanWarning | None:
    """Return the warning that the check before `pvresize` would refuse it, if any. The `awaited` nodes must return before that check."""
    noun = "devices" if task.namespaces else "maps"
    name, command = task.name or task.wwid, pvresize_command(task.wwid)
    try:
        check_users(users, lun=name, writer=task.pvresize_node, ignored=task.ignored_nodes, awaited=awaited, command=command)
    except LunInUse as error:
        return PlanWarning(f"only the {noun} will grow, because {error.message}", GUEST_DISK_HINT if error.by_guest else "")
    except UnavailableError as error:
        return PlanWarning(f"only the {noun} will grow, because Pathmesh {error.message}", error.advice)
    return None


def pvresize_action(inspection: LunInspection) -> str:
    """Return the last step of the chosen node."""
    if inspection.needs_storage_lock:
        return "Show the command that runs pvresize under the storage's lock, once every node has the new size."
    return "Run pvresize if every node has the new size within ten minutes."


def pvresize_warnings(inspected: Inspected, runner: str, *, shared: bool) -> Iterator[str]:
    """Yield the warnings about `pvresize` on `runner`. `shared` means that several nodes have or expect the LUN."""
    name = inspected[runner].volume_group
    group = f"volume group {name}" if name else "the volume group"
    if inspected[runner].needs_storage_lock:
        yield f"Pathmesh does not run pvresize, because Proxmox VE may change {group} at any time. You must run a command on {runner}"
    elif shared:
        yield (
            f"several nodes see {group}. No node may create, change or remove its volumes until the task has ended, "
            "because a change during pvresize can destroy the group"
        )


def check_activation(view: ClusterView, wwid: str, answers: Answers) -> list[PlanWarning]:
    """Raise `EditRejected` if the resize would activate a thin pool or a snapshot twice. Return the warnings about nodes that may wait.

    `answers` are those of the nodes with a map.
    """
    findings = lun_findings(wwid, dict.fromkeys(answers, MapEvent.RESIZE), exclusive_volumes(view), answers)
    findings = [*findings_with_aliases(findings, view.config.document)]
    if errors := [finding for finding in findings if finding.severity is Severity.ERROR]:
        raise EditRejected(errors)
    return [PlanWarning(finding.message, finding.advice) for finding in findings if finding.code == WARNED]


def activation_warnings(inspected: Inspected, node_count: int, *, of_guest: bool | None = False) -> Iterator[PlanWarning]:
    """Yield a warning for each group that LVM may activate when a map grows, and one for the nodes where that is unknown."""
    nodes_by_group: dict[str, list[str]] = {}
    for name, inspection in inspected.items():
        groups = inspection.autoactivated_groups
        if groups is None:
            groups = [volume.partition("/")[0] for volume in inspection.logical_volumes]
        for group in set(groups):
            nodes_by_group.setdefault(group, []).append(name)
    for group, nodes in sorted(nodes_by_group.items()):
        locks = {name: _reported_lock(inspected[name], group) for name in (*nodes, *inspected)}
        names = sorted({name for node in nodes for name in activation_in(inspected[node]).volumes if name.startswith(f"{group}/")})
        such_as = f". They include {abbreviate_list(names, _MAX_NAMED)}" if names else ""
        yield PlanWarning(
            f"the resize can make LVM activate the volumes of group {group} on {list_nodes(nodes, node_count, _MAX_NAMED)}, even those "
            f"that another node uses{such_as}",
            autoactivation_advice(group, locks, of_guest=of_guest),
        )
    unknown = [name for name, inspection in inspected.items() if not inspection.lvm_known]
    has_no_group = len(unknown) < len(inspected) and not any(inspection.volume_group for inspection in inspected.values())
    if unknown and not has_no_group:
        yield PlanWarning(f"it is unknown whether the resize makes LVM activate volumes on {list_nodes(unknown, node_count, _MAX_NAMED)}")


def _reported_lock(inspection: LunInspection, group: str) -> StorageLock | None:
    """Return a node's lock of a group, or None if its inspection does not show whether the group needs one."""
    if inspection.volume_group != group:
        return None
    if inspection.needs_storage_lock:
        return StorageLock(unknown="an inspection does not name the storages")
    # No inspection shows that its node runs Proxmox VE, so none can answer for another node.
    return None if inspection.autoactivated_groups is None else StorageLock(is_proxmox_host=False)
