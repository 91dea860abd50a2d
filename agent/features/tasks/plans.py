"""The plans for rescanning and resizing, and the checks that all new tasks share. Making a plan changes nothing."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.exclusive_volumes import arrival_risks
from agent.cluster.view.queries.disk_cells import has_namespace
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.lun_names import lun_names, native_namespace, resolve_task_lun
from agent.cluster.view.queries.remote_usage import complete_answers
from agent.cluster.view.queries.retired_luns import has_map
from agent.cluster.view.queries.too_old import refuse_if_too_old
from agent.features.tasks.plan_warnings import PlanWarning, as_warning
from agent.features.tasks.report import TaskState, shown_name, task_report
from agent.features.tasks.resize_risks import (
    activation_warnings,
    check_activation,
    check_no_other_pvresize,
    choose_pvresize_node,
    pvresize_action,
    pvresize_refusal,
    pvresize_warnings,
)
from agent.host.tasks.peer_sizes import nodes_without_namespace_size, nodes_without_size
from agent.responses.tasks import PlanJson
from apply.cells.tasks import Answers, LunInspection, StepState
from apply.tasks.task import Operation, Task
from apply.tasks.writes.users import disk_users, is_guest_disk
from store.errors import ConflictError, UsageError, abbreviate_list, list_nodes, quote_for_message
from store.health.cells import NODE_FACTS
from store.replica.feature_level import NVMEOF_LEVEL
from store.shell import shell_command

MAX_NAMED = 8
_MAX_NAME_CHARS = 128
_ACTIVE_STEPS = frozenset({StepState.PENDING, StepState.RUNNING, StepState.WAITING})
_MAP_STEPS = ("Wait until all paths are up, and rescan them.", "Grow the map if all paths report the same larger size.")
_NAMESPACE_STEPS = ("Wait until all live controllers report the same size.", "Rescan the controllers whose path has a smaller size.")
_MONITOR_ACTION = "Report the commands that you must run by hand, because the node is in monitor mode."


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """A task that has not been created yet, with what it would do."""

    task: Task
    actions: Mapping[str, Sequence[str]]
    """The steps of each node."""
    users: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The users that will get I/O errors, by node."""
    inactive_volumes: Sequence[str] = ()
    contents: Mapping[str, str] = field(default_factory=dict)
    """The descriptions of the entries in `inactive_volumes` that are not logical volumes."""
    needs_override: bool = False
    """Whether queueing can be ended only with `lose_queued_writes`."""
    risks: Sequence[PlanWarning | str] = ()
    unknown_nodes: Sequence[str] = ()
    """The nodes whose users of the LUN are unknown, and which a resize with `pvresize` can therefore ignore."""

    @property
    def warnings(self) -> list[str]:
        """The risks as texts."""
        return [as_warning(risk).text for risk in self.risks]

    def json(self) -> PlanJson:
        """Return the plan as the API shows it."""
        return {
            "name": self.task.name or None,
            "wwid": self.task.wwid or None,
            "nodes": [
                {"node": name, "actions": list(steps), "users": list(self.users.get(name, ()))} for name, steps in self.actions.items()
            ],
            "inactive_volumes": list(self.inactive_volumes),
            "contents": dict(self.contents),
            "needs_override": self.needs_override,
            "warnings": self.warnings,
            "risks": [as_warning(risk).json() for risk in self.risks],
            "unknown_nodes": list(self.unknown_nodes),
        }


def plan_rescan(view: ClusterView, task_id: str, nodes: Collection[str]) -> Plan:
    """Plan a scan on these nodes, or on all nodes if none are given."""
    check_node_names(nodes, view.config.members)
    with_nvme = view.config.level >= NVMEOF_LEVEL
    task = Task(id=task_id, operation=Operation.RESCAN, nodes=tuple(sorted(set(nodes) or view.config.members)), namespaces=with_nvme)
    actions = {}
    for name in task.nodes:
        steps = ["Scan all SCSI hosts and iSCSI sessions."]
        if with_nvme and view.subsystems(name):
            steps.append("Scan the live NVMe controllers, unless that would shrink a namespace or disable a path.")
        actions[name] = actions_on(view, name, steps)
    risks = [PlanWarning(risk.reason, risk.step) for risk in arrival_risks(view, task.nodes)]
    return Plan(task=task, actions=actions, risks=[*_unreachable_warnings(view, task), *risks])


def resizable_wwid(view: ClusterView, lun: str) -> str:
    """Return the WWID of a LUN for which a resize can be planned. Raises `UsageError` and `ConflictError`."""
    if namespace := native_namespace(view, lun):
        _check_namespace(view, namespace)
        return namespace
    wwid, nodes = resolve_task_lun(view, lun), sorted(view.config.members)
    if not any(has_map(view, name, wwid) for name in nodes):
        if wwid not in view.config.monitored.luns:
            raise lun_names(view).not_found_error(lun)
        raise _no_map_error(view, wwid, nodes)
    check_no_active_task(view, wwid)
    return wwid


def _check_namespace(view: ClusterView, wwid: str) -> None:
    if view.config.level < NVMEOF_LEVEL:
        message = f"the cluster is at feature level {view.config.level}, and the resize of a namespace requires level {NVMEOF_LEVEL}"
        command = shell_command("pathmesh", "cluster", "level", "--raise", NVMEOF_LEVEL, "--dry-run")
        raise UsageError(message, code="level-too-low", hint=f"Upgrade all nodes, then check the effects with `{command}`")
    if not any(has_namespace(view, node, wwid) for node in view.config.members):
        hint = f"Run `{shell_command('pathmesh', 'lun', 'show', wwid)}` to see why"
        raise UsageError(f"no node has namespace {wwid}", code="not-found", hint=hint)
    check_no_active_task(view, wwid)


def plan_resize(
    view: ClusterView, task_id: str, lun: str, *, pvresize: bool, answers: Answers | None = None, ignore_nodes: Collection[str] = ()
) -> Plan:
    """Plan to grow a LUN's map on all nodes. Every node takes part, because the reports of its maps may be out of date.

    A node in `ignore_nodes` is excused only if its users of the LUN are unknown now.
    """
    wwid, answers = resizable_wwid(view, lun), answers or {}
    check_node_names(ignore_nodes, view.node_names())
    if pvresize:
        step = f"Upgrade Pathmesh there. To grow only the maps, run `{shell_command('pathmesh', 'lun', 'resize', wwid)}`"
        refuse_if_too_old(view, view.config.members, "take part in pvresize", step)
    inspections = {name: answer for name, answer in answers.items() if isinstance(answer, LunInspection)}
    is_namespace = bool(native_namespace(view, wwid))
    has_device = has_namespace if is_namespace else has_map
    with_map = {name: inspections.get(name, LunInspection()) for name in sorted(view.config.members) if has_device(view, name, wwid)}
    # LVM's udev rule ignores the resize of a namespace.
    activating = {} if is_namespace else with_map
    users = {name: disk_users(answer) for name, answer in complete_answers(view, wwid, answers).items()}
    waits = check_activation(view, wwid, {name: answers.get(name, "it was not asked") for name in activating})
    runner = choose_pvresize_node(view, wwid, with_map) if pvresize else ""
    ignored = tuple(name for name in sorted(set(ignore_nodes)) if name != runner and not users[name].known)
    nodes = tuple(sorted({*view.config.members, *ignored}))
    task = Task(
        id=task_id,
        operation=Operation.RESIZE,
        nodes=nodes,
        wwid=wwid,
        name=lun_name(view, wwid),
        pvresize_node=runner,
        ignored_nodes=ignored,
        namespaces=is_namespace,
    )
    behind = nodes_without_namespace_size(view, task, 0) if is_namespace else nodes_without_size(view, wwid, 0)
    awaited = set(behind).difference(view.fresh_nodes()) if runner else set()
    refusal = pvresize_refusal(task, users, awaited) if runner else None
    idle = f"Nothing, unless the node has {'the namespace' if is_namespace else 'a map of the LUN'} by then."
    actions = {}
    for name in nodes:
        steps = list(_NAMESPACE_STEPS if is_namespace else _MAP_STEPS)
        steps += [pvresize_action(with_map[name])] if name == runner and not refusal else []
        actions[name] = actions_on(view, name, steps if name in with_map else [idle])
    of_guest = is_guest_disk(users.values())
    warnings: list[PlanWarning | str] = [*_unreachable_warnings(view, task), *waits]
    warnings += activation_warnings(activating, len(view.config.members), of_guest=of_guest)
    if runner:
        check_no_other_pvresize(view, runner, with_map[runner].volume_group)
        expected = view.config.expected[wwid].nodes if wwid in view.config.expected else ()
        with_paths = (name for name, inspection in inspections.items() if inspection.devices)
        warnings += [refusal] if refusal else pvresize_warnings(with_map, runner, shared=len({*with_map, *with_paths, *expected}) > 1)
    unknown = [name for name in sorted(users) if name != runner and not users[name].known] if runner else []
    return Plan(task=task, actions=actions, risks=warnings, unknown_nodes=unknown)


def _no_map_error(view: ClusterView, wwid: str, nodes: Sequence[str]) -> UsageError:
    """Return the error for a configured LUN that no report mentions. An agent that has just started has not polled its host yet."""
    name = view.config.command_name(wwid)
    if unreported := [node for node in nodes if view.cell(node, NODE_FACTS, "node") is None]:
        message = f"no map of LUN {name} is known, but these nodes have not reported yet: {abbreviate_list(unreported, MAX_NAMED)}"
        return UsageError(message, code="not-found", hint="Repeat the command when `pathmesh status` shows their maps")
    return UsageError(
        f"no node has a map of LUN {name}", code="not-found", hint=f"Run `{shell_command('pathmesh', 'lun', 'show', wwid)}` to see why"
    )


def _unreachable_warnings(view: ClusterView, task: Task) -> list[str]:
    unreachable = sorted(set(task.nodes).difference(view.fresh_nodes()))
    if not unreachable:
        return []
    consequence = ", and pvresize waits up to ten minutes for those that have the LUN" if task.pvresize_node else ""
    return [f"unreachable nodes do their part when they return{consequence}: {abbreviate_list(unreachable, MAX_NAMED)}"]


def actions_on(view: ClusterView, node: str, steps: Sequence[str]) -> Sequence[str]:
    """Return the steps, unless the node may not change its host."""
    return [_MONITOR_ACTION] if view.node_facts(node).monitor_only else steps


def lun_name(view: ClusterView, wwid: str) -> str:
    """Return the LUN's alias, or else its name in an earlier task or the name of its maps. It is empty if no name means only this LUN."""
    lun, current = view.config.monitored.luns.get(wwid), display_names(view)
    if lun is not None and lun.alias:
        return lun.alias
    earlier = [entry.task.name for entry in view.config.tasks.values() if lun is None and entry.task and entry.task.wwid == wwid]
    names = (*(name for name in reversed(earlier) if not current.is_misleading(name, wwid)), current.aliases.get(wwid))
    return next((name for name in names if name and name != wwid and name.isprintable() and len(name) <= _MAX_NAME_CHARS), "")


def check_node_names(names: Collection[str], members: Collection[str]) -> None:
    """Raise `UsageError` if a name is not that of a member."""
    if unknown := sorted(set(names).difference(members)):
        hint = f"The nodes are {abbreviate_list(sorted(members), MAX_NAMED)}"
        raise UsageError(f"the cluster has no node {quote_for_message(unknown[0])}", code="unknown-node", hint=hint)


def check_no_active_task(view: ClusterView, wwid: str, *, dead: bool = False) -> None:
    """Raise `ConflictError` if a reachable node is still working on a task for the LUN.

    A task that has failed on a node, or that is left only to unreachable nodes or to an admin, can be repeated. The retirement of a
    `dead` LUN does not wait for other operations, because they could never finish.
    """
    for entry in view.config.tasks.values():
        if entry.task is None or entry.task.wwid != wwid or (dead and entry.task.operation is not Operation.RETIRE_DEAD):
            continue
        report = task_report(view, entry.id)
        active = [node["node"] for node in report["nodes"] if node["state"] in _ACTIVE_STEPS]
        if active and report["state"] in (TaskState.RUNNING, TaskState.WAITING):
            subject = f"{entry.task.operation} {shown_name(view, entry.task) or wwid}"
            show, cancel = (shell_command("pathmesh", "task", verb, entry.id) for verb in ("show", "cancel"))
            raise ConflictError(
                f"task {entry.id} ({subject}) has not finished on {list_nodes(active, len(view.config.members), MAX_NAMED)}",
                code="task-open",
                hint=f"Run `{show}` to see why, or cancel it with `{cancel}`",
            )
