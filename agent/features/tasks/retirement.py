"""The plan for retiring a LUN, and the refusals that need the answers of all nodes or the cluster's configuration."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

import msgspec

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.lun_names import lun_names, resolve_task_lun
from agent.cluster.view.queries.retired_luns import has_map
from agent.cluster.view.queries.too_old import refuse_if_too_old
from agent.edits.trial_writes import check_may_retire
from agent.edits.write_errors import EditRejected
from agent.features.tasks.dependents import dependents
from agent.features.tasks.plan_warnings import PlanWarning
from agent.features.tasks.plans import MAX_NAMED, Plan, actions_on, check_no_active_task, check_node_names, lun_name
from apply.cells.multipath_map import MapDetail
from apply.cells.tasks import Answers, LunInspection
from apply.options.wwid_notations import resembles_wwid
from apply.tasks.retire.refusals import may_be_dead, refusals, rescan_advice, with_dead_hint
from apply.tasks.task import Operation, Task
from store.codes.advice import Advice, Role, Step
from store.codes.finding import Finding, finding_at
from store.codes.retire import RETIRE_HAS_VOLUMES, RETIRE_MAP_RESTORED, RETIRE_MAYBE_OUTAGE, RETIRE_UNKNOWN
from store.errors import UsageError, abbreviate_list, amount, list_nodes, quote_for_message
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import Freshness
from store.limits import limit
from store.shell import shell_command
from store.wording import capitalized

_CONFIRMABLE = frozenset({RETIRE_HAS_VOLUMES, RETIRE_MAYBE_OUTAGE})


class RetirementRefused(EditRejected):
    """The LUN cannot be retired. `unknown_nodes` lists the nodes that a request can ignore, because their answers are unknown."""

    def __init__(self, problems: list[Finding], unknown_nodes: list[str]) -> None:
        super().__init__(problems)
        self.unknown_nodes = unknown_nodes


def draft_retirement(view: ClusterView, task_id: str, lun: str, *, dead: bool, ignore_nodes: Collection[str]) -> Task:
    """Return the task without confirmations. Raises the errors that are known before any node has inspected the LUN."""
    wwid, nodes = _resolve(view, lun), tuple(view.node_names())
    if not dead:
        check_may_retire(view)
    check_node_names(ignore_nodes, nodes)
    running = [name for name, state in view.freshness_by_node().items() if state in (Freshness.FRESH, Freshness.STALE)]
    operation, ignored = Operation.RETIRE_DEAD if dead else Operation.RETIRE, tuple(sorted(set(ignore_nodes)))
    task = Task(id=task_id, operation=operation, nodes=nodes, wwid=wwid, name=lun_name(view, wwid), ignored_nodes=ignored)
    step = _retry_step("Upgrade Pathmesh there, or stop that agent and run", task, {*ignored, "NODE"})
    refuse_if_too_old(view, running, "retire a LUN", step)
    check_no_active_task(view, wwid, dead=dead)
    return task


def _resolve(view: ClusterView, text: str) -> str:
    """Return the WWID of a configured LUN, a leftover map, or a LUN that an earlier retirement knew by this name."""
    wwid, names = resolve_task_lun(view, text), lun_names(view)
    retired = sorted({task.wwid for task in _retirements(view) if text in (task.name, task.wwid)})
    if wwid in view.config.monitored.luns or names.find(wwid) is not None:
        # A repeated command must not select the next LUN to which multipathd has given the name.
        if former := [other for other in retired if display_names(view).is_misleading(text, other)]:
            message = f"{quote_for_message(text)} is the name of {wwid} now, but was that of the retired LUN {former[0]}"
            raise UsageError(message, code="ambiguous-name", hint="Specify the LUN by its WWID")
        return wwid
    if len(retired) > 1:
        message = f"{quote_for_message(text)} was the name of more than one retired LUN: {abbreviate_list(retired, MAX_NAMED)}"
        raise UsageError(message, code="ambiguous-name", hint="Specify the LUN by its WWID")
    if not retired and not resembles_wwid(wwid):  # devices that no longer answer are in no report, so a WWID is worth an inspection
        raise names.not_found_error(text)
    return retired[0] if retired else wwid


def _retirements(view: ClusterView) -> list[Task]:
    return [entry.task for entry in view.config.tasks.values() if entry.task is not None and entry.task.operation.retires]


def plan_retirement(view: ClusterView, request: Task, answers: Answers, *, dry_run: bool) -> Plan:
    """Return the plan, or raise `RetirementRefused` with every reason to refuse. A dry run needs no confirmations, but lists them.

    A node that the request ignores is excused only from not answering. What it does report counts like any other answer.
    """
    check_no_active_task(view, request.wwid, dead=request.operation is Operation.RETIRE_DEAD)
    silence = {name: "it did not answer" if name in view.config.members else "it has left the cluster" for name in view.node_names()}
    inspections = {name: _inspection(view, name, request.wwid, answers.get(name, reason)) for name, reason in silence.items()}
    inspections = _with_guests_on_their_nodes(inspections)
    works_anywhere = any(item.usable_paths for item in inspections.values())
    found = {name: refusals(request, inspection, works_anywhere=works_anywhere) for name, inspection in inspections.items()}
    unknown = [name for name, problems in found.items() if any(problem.code == RETIRE_UNKNOWN for problem in problems)]
    task = replace(request, nodes=tuple(inspections), ignored_nodes=tuple(name for name in unknown if name in request.ignored_nodes))
    _check_is_san_lun(view, task, inspections.values())
    dead, outdated = task.operation is Operation.RETIRE_DEAD, set(task.ignored_nodes).difference(view.fresh_nodes())
    needed_by = dependents(view, task.wwid, inspections.values(), outdated)
    # Without a plan, the admin would not learn of the contents before following the steps of `retire-map-restored`.
    is_restored = any(problem.code == RETIRE_MAP_RESTORED for problems in found.values() for problem in problems)
    problems = list(_node_problems(task, found, _CONFIRMABLE if dry_run and not is_restored else ()))
    for title, removal in () if dead else needed_by:
        problems.append(finding_at("storage-depends", "", f"{title} depends on {task.name or task.wwid}", hint=f"First {removal}"))
    if len(task.ignored_nodes) == len(task.nodes):
        hint = _retry_step("To see why, run", task, ())
        problems.append(finding_at(RETIRE_UNKNOWN, "", "all nodes are ignored, so nothing is known about the LUN", hint=hint))
    if not dead and any(map(may_be_dead, inspections.values())) and not works_anywhere:
        problems = [with_dead_hint(task, item) if item.code in (RETIRE_UNKNOWN, "storage-depends") else item for item in problems]
    if is_restored:
        problems = _with_steps_last(problems)
    if problems:
        raise RetirementRefused(sorted(problems, key=lambda problem: problem.code in _CONFIRMABLE), unknown)
    unconfirmed = replace(task, lose_queued_writes=False)
    needs_override = any(problem.code == RETIRE_MAYBE_OUTAGE for item in inspections.values() for problem in refusals(unconfirmed, item))
    leftovers = [PlanWarning(f"{title} depends on the LUN and stays configured", capitalized(removal)) for title, removal in needed_by]
    of_nodes = _dead_warnings(view, inspections) if dead else _plain_warnings(task, inspections)
    return Plan(
        task=task,
        actions={name: actions_on(view, name, _actions(task, name, inspection)) for name, inspection in inspections.items()},
        users={name: _bounded(inspection.users) for name, inspection in inspections.items()},
        inactive_volumes=() if dead else sorted({volume for item in inspections.values() for volume in item.inactive_volumes}),
        contents={key: text for item in inspections.values() for key, text in (item.contents or {}).items()},
        needs_override=needs_override,
        risks=[*_warnings(view, task, needs_override=needs_override), *of_nodes, *leftovers],
    )


def _inspection(view: ClusterView, node: str, wwid: str, answer: LunInspection | str) -> LunInspection:
    """Return a node's inspection. If it has sent none but is reachable, the users and paths in its health report still count."""
    if isinstance(answer, LunInspection):
        return answer
    detail = _map_detail(view, node, wwid) if node in view.fresh_nodes() else MapDetail()
    return LunInspection(unknown=[answer], users=detail.used_by or (), usable_paths=detail.path_ids("active", "standby", "marginal"))


def _with_guests_on_their_nodes(inspections: dict[str, LunInspection]) -> dict[str, LunInspection]:
    """Move each entry of a guest's configuration to the node that has the guest. Every node of Proxmox VE reads all of them."""
    entries: dict[str, list[str]] = {name: [] for name in inspections}
    for name, inspection in inspections.items():
        for entry in inspection.listed_in:
            owner = inspection.guest_nodes.get(entry, name)
            entries[owner if owner in entries else name].append(entry)
    return {name: msgspec.structs.replace(item, listed_in=list(dict.fromkeys(entries[name]))) for name, item in inspections.items()}


def _with_steps_last(problems: Sequence[Finding]) -> list[Finding]:
    """Withhold `retire-map-restored` until it is the last obstacle, because its steps unmap the LUN without any further check."""
    if any(problem.code not in (RETIRE_MAP_RESTORED, RETIRE_HAS_VOLUMES) for problem in problems):
        return [problem for problem in problems if problem.code != RETIRE_MAP_RESTORED]
    hint = "Move the data that you need before you unmap the LUN"
    return [problem._replace(advice=hint) if problem.code == RETIRE_HAS_VOLUMES else problem for problem in problems]


def _map_detail(view: ClusterView, node: str, wwid: str) -> MapDetail:
    cell = view.cell(node, MULTIPATH_MAP, wwid)
    return MapDetail() if cell is None else cell.read(MapDetail)


def _check_is_san_lun(view: ClusterView, task: Task, inspections: Collection[LunInspection]) -> None:
    """Refuse a WWID that no node has, which is probably a typo, and a host's internal disk."""
    wwid = task.wwid
    if wwid in view.config.monitored.luns or any(item.map_name for item in inspections) or any(has_map(view, n, wwid) for n in task.nodes):
        return
    sightings = [lun for name in task.nodes for lun in view.visible_luns(name) if lun.wwid == wwid]
    if sightings and all(lun.local is True for lun in sightings):
        raise UsageError(f"{wwid} is a host's internal disk, not a LUN", code="local-disk", hint="Run `pathmesh lun ls` to list the LUNs")
    has_traces = sightings or any(item.devices or item.foreign_allow_list_entry for item in inspections)
    if not has_traces and all(earlier.wwid != wwid for earlier in _retirements(view)):
        raise lun_names(view).not_found_error(wwid)


def _node_problems(task: Task, found: Mapping[str, Sequence[Finding]], excused: Collection[str]) -> Iterator[Finding]:
    """Yield the nodes' refusals with the names of the nodes. A reason that several nodes give is listed once."""
    nodes_by_problem: dict[Finding, list[str]] = {}
    for name, problems in found.items():
        for problem in problems:
            if problem.code not in excused and not (problem.code == RETIRE_UNKNOWN and name in task.ignored_nodes):
                nodes_by_problem.setdefault(problem, []).append(name)
    for problem, names in nodes_by_problem.items():
        hint = problem.advice
        if problem.code == RETIRE_UNKNOWN:
            ignoring = _retry_step("If you are sure that the LUN is not used there, run", task, {*task.ignored_nodes, *names})
            hint = Advice.of("Fix the cause and try again", ignoring)
        yield finding_at(
            problem.code,
            "",
            f"on {list_nodes(names, len(task.nodes), MAX_NAMED)}: {problem.message[: limit('task_report_chars')]}",
            hint=hint,
        )


def _retry_step(words: str, task: Task, ignored: Collection[str]) -> Advice:
    """Return the step that requests the retirement again, with these nodes ignored. `words` precede its command."""
    is_dead = task.operation is Operation.RETIRE_DEAD
    options = ["--dead"] if is_dead else []
    for name in sorted(ignored):
        options += ["--ignore-node", name]
    command = shell_command("pathmesh", "lun", "retire", task.wwid, *options)
    return Advice.of(Step(f"{words} `{command}`", Role.LOSES_DATA if is_dead else Role.FIRST))


def _actions(task: Task, node: str, inspection: LunInspection) -> list[str]:
    if node in task.ignored_nodes:
        return ["Check the LUN as soon as possible, and retire it if that is safe."]
    steps = []
    if inspection.map_name and task.operation is Operation.RETIRE_DEAD:
        steps.append("End queueing, so that all waiting I/O fails.")
        if inspection.users:
            steps.append("Delete the path devices whose LUN number is free or reused, so that no write reaches another disk.")
        if inspection.silent_paths:
            silent = abbreviate_list(_bounded(inspection.silent_paths), MAX_NAMED)
            steps.append(f"Leave the silent paths in the map, where only recheck_wwid protects them: {silent}.")
        steps.append("Wait until the LUN has no users.")
    if inspection.foreign_allow_list_entry:
        steps.append("Remove the allow-list entry, which Pathmesh did not write.")
    elif inspection.map_name:
        steps.append("Remove the allow-list entry.")
    if inspection.map_name:
        steps.append(f"Remove the map {inspection.map_name[: limit('task_report_chars')]}.")
    if inspection.devices and inspection.rescanned_by:
        steps.append(f"Leave {amount(len(inspection.devices), 'path device')} to a second retirement, after the unmapping.")
    elif inspection.devices:
        steps.append(f"Delete {amount(len(inspection.devices), 'path device')}.")
    return steps or ["Remove the allow-list entry, if there is one. The node has no map or device of the LUN."]


def _warnings(view: ClusterView, task: Task, *, needs_override: bool) -> Iterator[str]:
    if task.wwid not in view.config.model.luns and task.wwid not in view.config.held.model.luns:
        yield "the LUN is not in the configuration, so it is only removed from the hosts"
    if needs_override:
        yield "the array does not confirm that the LUN is gone: if this is a fabric outage, the queued writes are lost"
    for name in task.ignored_nodes:
        if users := _map_detail(view, name, task.wwid).used_by:
            yield f"{name} is ignored, but its last report lists users of the LUN: {abbreviate_list(_bounded(users), MAX_NAMED)}"
    if task.ignored_nodes and task.operation is Operation.RETIRE:
        yield f"keep the LUN mapped on the array until it is also retired on {list_nodes(task.ignored_nodes, len(task.nodes), MAX_NAMED)}"


def _dead_warnings(view: ClusterView, inspections: Mapping[str, LunInspection]) -> Iterator[str]:
    node_count = len(view.config.members)
    advice = "do not reuse the LUN's number on the array until the task is done"
    if unprotected := [name for name, item in inspections.items() if item.map_name and item.silent_paths and not item.rechecks_wwid]:
        nodes = list_nodes(unprotected, node_count, MAX_NAMED)
        yield f"recheck_wwid is not in effect on {nodes}, so nothing protects the silent paths: {advice}"
    nodes_by_entry: dict[str, list[str]] = {}
    for name, inspection in inspections.items():
        for entry in _bounded(inspection.located_entries):
            nodes_by_entry.setdefault(entry, []).append(name)
    for entry, names in nodes_by_entry.items():
        yield f"on {list_nodes(names, node_count, MAX_NAMED)}, the LUN stays listed in {entry}"


def _plain_warnings(task: Task, inspections: Mapping[str, LunInspection]) -> Iterator[PlanWarning]:
    if storages := sorted({storage for item in inspections.values() for storage in _bounded(item.rescanned_by)}):
        yield PlanWarning(*rescan_advice(task, storages))


def _bounded(texts: Sequence[str]) -> list[str]:
    max_lines = limit("task_report_lines")
    omitted = [f"and {len(texts) - max_lines} more"] if len(texts) > max_lines else []
    return [*(text[: limit("task_report_chars")] for text in texts[:max_lines]), *omitted]
