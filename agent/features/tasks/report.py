"""The state of a task, derived from its entry and the nodes' progress cells. The API, the events and the dump all show this report."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from typing import NamedTuple

import msgspec

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from agent.cluster.view.queries.retired_luns import has_current_maps, has_map, retired_luns_on
from agent.cluster.view.time_format import format_timestamp
from agent.features.tasks.summary import RETIRED_AGAIN, Summary, added_since, found_again, paths_are_back, repeat_command, summarize
from agent.host.tasks.history import DONE_BEFORE_RESTORE, reports_lun_added
from agent.host.tasks.rules import is_expired, known_age
from agent.responses.tasks import FoundLunJson, TaskJson, TaskNodeJson
from apply.cells.tasks import TASK_PROGRESS, FoundLun, StepState, TaskProgress
from apply.tasks.entry import TaskEntry
from apply.tasks.task import Operation, Task
from store.codes.advice import Advice, Role, Step, as_advice, steps_json
from store.codes.hints import fill_if_unique
from store.codes.retire import RETIRE_DEVICES_KEPT, RETIRE_UNKNOWN, RETIRED_MAP_BACK
from store.codes.table import advice_for
from store.codes.tasks import TASK_AGE_UNKNOWN, TASK_DONE_BEFORE_RESTORE
from store.errors import UsageError, abbreviate_list, quote_for_message
from store.health.matrix import Freshness
from store.limits import limit

UNKNOWN = "unknown"
"""The state of a node that has no final result and whose report is not current."""
_STEP_STATES = {state.value: state for state in StepState}


class TaskState(StrEnum):
    """The state of a task as a whole."""

    RUNNING = "running"
    WAITING = "waiting"
    DONE = "done"
    FAILED = "failed"
    CANCELLED = "cancelled"
    EXPIRED = "expired"
    CONFLICT = "conflict"
    INVALID = "invalid"


class NodeReport(NamedTuple):
    """A node's last report on a task. `state` is None if it has sent none."""

    reachable: bool
    state: str | None = None
    progress: TaskProgress = TaskProgress()
    has_left: bool = False


def resolve_task_id(view: ClusterView, text: str) -> str:
    """Return the ID that begins with `text`. Raises `UsageError` unless there is exactly one."""
    matches = [task_id for task_id in view.config.tasks if text and task_id.startswith(text.lower())]
    if len(matches) > 1:
        message = f"{quote_for_message(text)} matches more than one task: {abbreviate_list(matches, 5)}"
        raise UsageError(message, code="ambiguous-task", hint="Specify the full ID")
    if not matches:
        hint = "Run `pathmesh task ls` to list the tasks. A finished task is deleted after a day"
        raise UsageError(f"there is no task {quote_for_message(text)}", code="not-found", hint=hint)
    return matches[0]


def task_reports(view: ClusterView) -> list[TaskJson]:
    """Return the reports of all tasks, in the order of creation."""
    return [task_report(view, task_id) for task_id in view.config.tasks]


def shown_name(view: ClusterView, task: Task) -> str:
    """Return the name that a task has recorded for its LUN, or an empty string if that name would now lead to another LUN."""
    return "" if display_names(view).is_misleading(task.name, task.wwid) else task.name


def task_report(view: ClusterView, task_id: str) -> TaskJson:
    """Return the report of the task with this full ID, which must exist."""
    reports = {}
    for name, freshness in view.freshness_by_node().items():
        cell = view.cell(name, TASK_PROGRESS, task_id)
        state, progress = (None, TaskProgress()) if cell is None else (cell.state, cell.read(TaskProgress))
        reports[name] = NodeReport(freshness is Freshness.FRESH, state, progress, has_left=freshness is Freshness.LEFT)
    entry = view.config.tasks[task_id]
    found_on = _found_by_later_scans(view, entry)
    merged = _with_returned_maps(view, entry, _with_remembered_results(reports, view.own_name))
    wwid = entry.task.wwid if entry.task is not None and entry.task.operation is Operation.RETIRE else ""
    with_paths = [name for name in reports if wwid and wwid in retired_luns_on(view, name) and has_current_maps(view, name)]
    report = build_report(
        entry, merged, view.config.model.enabled_wwids, found_on, is_repeat=_was_retired_before(view, entry), with_paths=with_paths
    )
    report["name"] = (entry.task and shown_name(view, entry.task)) or None
    is_cancelled = entry.task is not None and entry.task.cancelled  # the entry's edit is then the cancellation
    report["person"] = None if is_cancelled else view.person_of(entry.dot)
    return report


def _with_returned_maps(view: ClusterView, entry: TaskEntry, reports: Mapping[str, NodeReport]) -> Mapping[str, NodeReport]:
    """Withdraw the `done` of each node that has a map of the retired LUN, for as long as it has one. The LUN must not be unmapped."""
    if entry.task is None or entry.task.operation is not Operation.RETIRE:
        return reports
    if entry.lun_added_again or any(reports_lun_added(report.progress) for report in reports.values()):
        return reports  # the summary warns against unmapping anyway
    merged = dict(reports)
    for name, report in reports.items():
        if report.state != StepState.DONE or not has_map(view, name, entry.task.wwid):
            continue
        if has_current_maps(view, name):
            state, code, message = StepState.FAILED, RETIRED_MAP_BACK, "the LUN was retired, but it has a map again"
        else:  # the reported map may be the one that the task has removed
            state, code, message = StepState.WAITING, RETIRE_UNKNOWN, "multipathd does not confirm that the LUN's map is gone"
        merged[name] = report._replace(state=state, progress=TaskProgress(code=code, message=message, notes=report.progress.notes))
    return merged


def _with_remembered_results(reports: Mapping[str, NodeReport], own_name: str) -> Mapping[str, NodeReport]:
    """Keep the nodes `done` that this node has seen succeed. A restored node reports another state until it has learned that."""
    merged = dict(reports)
    for name in reports[own_name].progress.done if own_name in reports else ():
        if name in reports and reports[name].state != StepState.DONE:
            progress = msgspec.structs.replace(DONE_BEFORE_RESTORE, lun_added_again=reports_lun_added(reports[name].progress))
            merged[name] = reports[name]._replace(state=StepState.DONE, progress=progress)
    return merged


def _found_by_later_scans(view: ClusterView, retirement: TaskEntry) -> list[str]:
    """Return the nodes on which a rescan that was created after the retirement has found the retired LUN."""
    if retirement.task is None or not retirement.task.operation.retires:
        return []
    wwid = retirement.task.wwid
    later = (entry.task for entry in view.config.tasks.values() if entry.rank > retirement.rank)
    scans = [task for task in later if task is not None and task.operation is Operation.RESCAN]
    cells = ((name, view.cell(name, TASK_PROGRESS, scan.id)) for scan in scans for name in scan.nodes)
    return sorted({name for name, cell in cells if cell and any(lun.wwid == wwid and lun.retired for lun in cell.read(TaskProgress).found)})


def _was_retired_before(view: ClusterView, retirement: TaskEntry) -> bool:
    """Return whether all nodes have finished an earlier retirement of the same LUN."""
    if retirement.task is None or not retirement.task.operation.retires:
        return False
    for entry in view.config.tasks.values():
        task = entry.task
        if task is None or not task.operation.retires or task.wwid != retirement.task.wwid or entry.rank >= retirement.rank:
            continue
        cells = [view.cell(name, TASK_PROGRESS, task.id) for name in task.nodes]
        if all(cell is not None and cell.state == StepState.DONE for cell in cells):
            return True
    return False


def build_report(
    entry: TaskEntry,
    reports: Mapping[str, NodeReport],
    configured: Collection[str] = (),
    found_on: Sequence[str] = (),
    *,
    is_repeat: bool = False,
    with_paths: Sequence[str] = (),
) -> TaskJson:
    """Return a task's report. `reports` has an item for every current node, and `configured` has the WWIDs of the enabled LUNs.

    `found_on` are the nodes on which a later scan has found the LUN that this task retires. `is_repeat` means that the LUN
    was retired before, so the admin may have unmapped it. `with_paths` are the nodes on which its paths are back.
    """
    if entry.task is not None and entry.task.operation.retires and any(reports_lun_added(report.progress) for report in reports.values()):
        entry = replace(entry, lun_added_again=True)
    task, reports = entry.task, _without_passing_age_notices(reports)
    nodes = [] if task is None else [_node_json(task, name, reports.get(name)) for name in task.nodes]
    state = _task_state(entry, nodes, reports.values())
    summary = Summary(f"The task is invalid: {entry.error}.") if task is None else summarize(entry, task, state, nodes, reports.keys())
    if task is not None and summary.retired_everywhere:
        if task.operation is Operation.RETIRE and _only_restored_nodes_report(reports.values()):
            message = "The LUN was retired, but all reachable nodes were restored since then, so it may have been added again."
            summary = Summary(message, f"Do not unmap the LUN because of this task. To check, run `{repeat_command(task)}` again")
        elif returned_on := [name for name in found_on if name not in _keeping_devices(nodes)]:
            summary = found_again(task, returned_on, len(reports))
        elif summary.advises_unmapping:
            again = [paths_are_back(task, with_paths, len(reports))] if with_paths else []
            summary = summary._replace(message=" ".join([RETIRED_AGAIN if is_repeat else summary.message, *again]))
    # A restored node has lost the result of its scan, which must not count as 0 paths.
    scanned = [node["node"] for node in nodes if node["state"] == StepState.DONE and node["code"] != TASK_DONE_BEFORE_RESTORE]
    luns = _found_luns({name: reports[name].progress for name in scanned}, configured)
    found = {lun.wwid for name in scanned for lun in reports[name].progress.found}
    if added := found.intersection(configured):  # the nodes' results still count these LUNs
        summary = summary._replace(message=f"{summary.message} {added_since(len(added))}")
    new_luns = [lun["wwid"] for lun in luns if not lun["retired"]]
    hint = as_advice(summary.hint)
    if new_luns and not hint:
        hint = Advice.of(fill_if_unique("Run `pathmesh lun add WWID --alias NAME` to add a LUN", "WWID", new_luns))
    elif luns and not hint:
        step = "The array still presents a retired LUN. Run `pathmesh lun retire WWID` again, then unmap it"
        hint = Advice.of(fill_if_unique(step, "WWID", [lun["wwid"] for lun in luns]))
    elif task is not None and task.operation is Operation.RETIRE_DEAD:
        hint = Advice.of(*(step._replace(role=Role.LOSES_DATA) if _retires_lun(step) else step for step in hint.steps))
    return {
        "id": entry.id,
        "operation": task.operation.value if task is not None else None,
        "wwid": (task and task.wwid) or None,
        "name": (task and task.name) or None,
        "state": state.value,
        "message": summary.message,
        "explained_nodes": list(summary.explained_nodes),
        "hint": hint.text,
        "steps": steps_json(hint),
        "author": entry.author,
        "person": None,
        "reason": entry.reason,
        "created": format_timestamp(entry.wall),
        "nodes": nodes,
        "luns": luns,
    }


def _retires_lun(step: Step) -> bool:
    return any(command.name == "lun retire" for command in step.commands)


def _keeping_devices(nodes: Sequence[TaskNodeJson]) -> set[str]:
    """Return the nodes on which every scan finds the retired LUN until it is unmapped."""
    return {node["node"] for node in nodes if node["code"] == RETIRE_DEVICES_KEPT}


def _only_restored_nodes_report(reports: Iterable[NodeReport]) -> bool:
    return {report.progress.code for report in reports if report.reachable} == {TASK_DONE_BEFORE_RESTORE}


def _without_passing_age_notices(reports: Mapping[str, NodeReport]) -> Mapping[str, NodeReport]:
    """Drop the notices that the task's age is unknown if a reachable node reports the age.

    Every task reaches the nodes a moment before its age does, and that must not look like a problem.
    """
    if not any(report.reachable and report.progress.age_seconds for report in reports.values()):
        return reports
    return {
        name: report._replace(progress=TaskProgress()) if report.progress.code == TASK_AGE_UNKNOWN else report
        for name, report in reports.items()
    }


def _node_json(task: Task, name: str, report: NodeReport | None) -> TaskNodeJson:
    state, progress = _effective_progress(report)
    if task.cancelled and report is not None and state == UNKNOWN and not (report.reachable or report.has_left):
        progress = TaskProgress(message="the node is unreachable, and may not have received the cancellation")
    max_lines, max_chars = limit("task_report_lines"), limit("task_report_chars")
    advice = node_advice(task, name, progress)
    return {
        "node": name,
        "state": str(state),
        "reachable": report is not None and report.reachable,
        "ignored": name in task.ignored_nodes,
        "step": progress.step[:max_chars],
        "code": progress.code[:max_chars],
        "message": progress.message[:max_chars],
        "hint": advice.text,
        "steps": steps_json(advice),
        "notes": [note[:max_chars] for note in progress.notes[:max_lines]],
        "commands": _whole_commands(progress.commands),
        "size_bytes": progress.size_bytes,
        "grown": progress.grown,
    }


def node_advice(task: Task, name: str, progress: TaskProgress) -> Advice:
    """Return the hint of a node's part. One that is too long is cut, and so only quoted."""
    if len(progress.hint) > limit("task_report_chars"):
        return Advice.of(Step(progress.hint[: limit("task_report_chars")], Role.QUOTED))
    return progress.advice if progress.hint else advice_for(progress.code, NODE=name, LUN=task.wwid)


def _whole_commands(commands: Sequence[str]) -> list[str]:
    """Return all commands or none, because a truncated sequence of commands could harm the host."""
    fits = len(commands) <= limit("task_report_lines") and all(len(command) <= limit("task_report_chars") for command in commands)
    return list(commands) if fits else []


def _effective_progress(report: NodeReport | None) -> tuple[str, TaskProgress]:
    """Return a node's state and progress. Only a final result remains valid while the node is unreachable."""
    if report is None:
        return StepState.SKIPPED, TaskProgress(message="the node was removed from the cluster")
    state = StepState.PENDING if report.state is None else _STEP_STATES.get(report.state)
    if state is not None and (report.reachable or state.final):
        return state, report.progress
    if report.has_left:
        hint = "Pathmesh no longer changes that host. Check it by hand, and remove the node with `pathmesh node retire`"
        return UNKNOWN, TaskProgress(message="the node has left the cluster").advised(hint)
    return UNKNOWN, TaskProgress(message="the node reports a state of a newer version" if report.reachable else "the node is unreachable")


def _task_state(entry: TaskEntry, nodes: Sequence[TaskNodeJson], reports: Iterable[NodeReport]) -> TaskState:
    states = {node["state"] for node in nodes}
    if entry.task is None:
        return TaskState.INVALID
    if states == {StepState.DONE}:
        return TaskState.DONE
    if entry.in_conflict:
        return TaskState.CONFLICT
    if entry.task.cancelled or entry.lun_added_again:
        return TaskState.CANCELLED
    if StepState.RUNNING in states or any(node["state"] == StepState.PENDING and not node["code"] for node in nodes):
        return TaskState.RUNNING
    if StepState.FAILED in states:
        return TaskState.FAILED
    if is_expired(known_age(None, (report.progress.age_seconds for report in reports if report.reachable))):
        return TaskState.EXPIRED
    return TaskState.FAILED if StepState.SKIPPED in states else TaskState.WAITING


def _found_luns(done: Mapping[str, TaskProgress], configured: Collection[str]) -> list[FoundLunJson]:
    """Merge the LUNs that the nodes found in a rescan. A node that has finished its scan and lacks a LUN has 0 paths to it."""
    sightings: dict[str, dict[str, FoundLun]] = {}
    for name, progress in done.items():
        for lun in progress.found[: limit("task_report_lines")]:
            if lun.wwid and lun.wwid not in configured:
                sightings.setdefault(lun.wwid, {})[name] = lun
    truncated = {name for name, progress in done.items() if len(progress.found) >= limit("task_report_lines")}
    luns = [_lun_json(wwid, by_node, done.keys() - (truncated - by_node.keys())) for wwid, by_node in sightings.items()]
    return sorted(luns, key=lambda lun: (lun["retired"], not lun["new"], lun["wwid"]))


def _lun_json(wwid: str, by_node: Mapping[str, FoundLun], scanned: Collection[str]) -> FoundLunJson:
    paths = {name: by_node[name].paths if name in by_node else 0 for name in sorted(scanned)}
    first, most = next(iter(by_node.values())), max(paths.values())
    return {
        "wwid": wwid,
        "size_bytes": max(lun.size_bytes for lun in by_node.values()),
        "vendor": first.vendor,
        "product": first.product,
        "new": any(lun.new for lun in by_node.values()),
        "retired": any(lun.retired for lun in by_node.values()),
        "paths": paths,
        "fewer_paths": [name for name, count in paths.items() if count < most],
    }
