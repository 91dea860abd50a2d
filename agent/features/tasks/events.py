"""Events for the creation of a task, for each node's results, and for its end.

A task outlives a restart of the agent, and the nodes' reports then arrive again. What was already logged is therefore read from the
event log at the start. If the log no longer reaches back to a task's creation, each node's first report is assumed to be logged.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from agent.cluster.events.matrix_events import Drafts, EventDraft
from agent.cluster.view.cluster_view import ClusterView
from agent.features.tasks.report import UNKNOWN, TaskState, task_report
from apply.cells.tasks import TASK_PROGRESS, StepState
from apply.tasks.entry import task_id_of
from gossip.events import Publish
from store.document import WWID_PREFIX

CREATED, STEP, FINISHED = TASK_KINDS = ("task-created", "task-step", "task-finished")

_STEP_VERBS: Mapping[str, str] = {
    StepState.WAITING: "is waiting",
    StepState.MANUAL: "needs manual steps",
    StepState.DONE: "is done",
    StepState.FAILED: "has failed",
    StepState.SKIPPED: "skips the task",
}
"""The states of a node that are logged. The steps of a node that is working are not."""
_FINAL_STEPS = frozenset(state for state in StepState if state.final)
_ACTIVE_STATES = (TaskState.RUNNING, TaskState.WAITING)

_Report = Mapping[str, Any]


@dataclass
class _Logged:
    """The events that were logged for one task."""

    steps: dict[str, tuple[str, str]] = field(default_factory=dict)
    """The last logged state and code, by node."""
    endings: set[str] = field(default_factory=set)
    """The logged final states. There can be several, for example if a failed task is cancelled."""
    complete: bool = True
    """Whether all earlier events of the task are known."""
    seen: set[str] = field(default_factory=set)
    """The nodes whose reports this process has seen."""
    cells: dict[str, object] = field(default_factory=dict)
    """Each node's progress cell at the last comparison."""


class TaskEvents:
    """Comparison of the tasks with what was logged about them. Without tasks, a change costs one pass over its keys."""

    kinds: Sequence[str] = TASK_KINDS

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._logged: dict[str, _Logged] = {}

    def start(self, history: Iterable[Mapping[str, Any]]) -> None:
        """Adopt the existing tasks. `history` has the recent task events, oldest first, and is read only if there are tasks."""
        self._logged = {task_id: _Logged(complete=False) for task_id in self._view.config.tasks}
        for event in history if self._logged else ():
            if (logged := self._logged.get(event["task"])) is None:
                continue
            if event["kind"] == CREATED:
                logged.complete = True
            elif event["kind"] == STEP:
                logged.steps[event["node"]] = (event["state"], event["code"])
            else:
                logged.endings.add(event["state"])
        for task_id, logged in self._logged.items():
            if not logged.complete:
                _compare(defaultdict(list), task_report(self._view, task_id), logged)

    def on_change(self, change: Publish) -> Drafts:
        """Return the events that a change causes, by kind."""
        drafts: Drafts = defaultdict(list)
        edited = {task_id for key in change.keys if (task_id := task_id_of(key))}
        if not edited and not self._logged:
            return drafts
        tasks = self._view.config.tasks
        self._logged = {task_id: logged for task_id, logged in self._logged.items() if task_id in tasks}
        for task_id, entry in tasks.items():
            is_new = task_id not in self._logged
            logged = self._logged.setdefault(task_id, _Logged())
            is_edited = task_id in edited or (entry.task is not None and WWID_PREFIX + entry.task.wwid in change.keys)
            if self._update_cells(task_id, logged, change.health) or is_new or is_edited or change.freshness:
                report = task_report(self._view, task_id)
                if is_new:
                    drafts[CREATED].append(_creation(report))
                _compare(drafts, report, logged)
        return drafts

    def _update_cells(self, task_id: str, logged: _Logged, nodes: Iterable[str]) -> bool:
        """Remember the nodes' progress cells, and return whether any has changed."""
        cells = {node: self._view.cell(node, TASK_PROGRESS, task_id) for node in nodes}
        changed = any(cell is not logged.cells.get(node) for node, cell in cells.items())
        logged.cells.update(cells)
        return changed


def _compare(drafts: Drafts, report: _Report, logged: _Logged) -> None:
    """Add the events for the differences between a task's report and what was logged."""
    may_be_old = False
    for progress in filter(_is_reported, report["nodes"]):
        node, step = progress["node"], (progress["state"], progress["code"])
        is_first = not (logged.complete or node in logged.seen or node in logged.steps)
        may_be_old |= is_first
        logged.seen.add(node)
        previous = logged.steps.get(node, ("", ""))
        if progress["state"] in _STEP_VERBS and step != previous and previous[0] not in _FINAL_STEPS:
            logged.steps[node] = step
            if not is_first:
                drafts[STEP].append(_step(report, progress))
    if report["state"] not in _ACTIVE_STATES and report["state"] not in logged.endings:
        logged.endings.add(report["state"])
        if not may_be_old:
            drafts[FINISHED].append(_ending(report))


def _is_reported(progress: _Report) -> bool:
    """Return whether a node's state comes from a report of that node. A node that has sent none is pending, without a code."""
    return progress["state"] != UNKNOWN and (progress["state"], progress["code"]) != (StepState.PENDING, "")


def _draft(report: _Report, text: str, detail: str, /, **fields: str) -> EventDraft:
    subject = " ".join(filter(None, (report["operation"], report["name"] or report["wwid"]))) or "invalid"
    message = f"task {report['id']} ({subject}){text}" + (f": {detail}" if detail else "")
    common = {"task": report["id"], **{name: report[name] or "" for name in ("operation", "wwid", "name")}}
    return EventDraft(message, common | fields)


def _creation(report: _Report) -> EventDraft:
    return _draft(report, f" was created by {report['author']}", report["reason"], author=report["author"], reason=report["reason"])


def _step(report: _Report, progress: _Report) -> EventDraft:
    node, state, detail = progress["node"], progress["state"], progress["message"]
    return _draft(report, f": {node} {_STEP_VERBS[state]}", detail, node=node, state=state, code=progress["code"], detail=detail)


def _ending(report: _Report) -> EventDraft:
    return _draft(report, f" ended as {report['state']}", report["message"], state=report["state"], detail=report["message"])
