"""The facts about a task that nodes remember and report, because a compaction or a restore can erase their source.

This module does no I/O. The task loop and the simulator both use it.
"""

from collections.abc import Collection, Mapping
from typing import NamedTuple

from apply.cells.tasks import StepState, TaskProgress
from apply.tasks.entry import TaskEntry
from store.codes.tasks import TASK_DONE_BEFORE_RESTORE, TASK_LUN_ADDED
from store.health.cells import CellView

DONE_BEFORE_RESTORE = TaskProgress(code=TASK_DONE_BEFORE_RESTORE, message="the node finished before it was restored from a backup")
_STATES = {state.value: state for state in StepState}


class PeerProgress(NamedTuple):
    """A peer's report on a task, reduced to the facts that concern this node."""

    state: StepState
    age_seconds: int | None
    age_request: int
    saw_this_node_finish: bool
    saw_this_node_succeed: bool
    lun_added_again: bool


class TaskHistory(NamedTuple):
    """One node's memory of a task. The fields have the same names and meanings in its report and in its journal."""

    finished: tuple[str, ...] = ()
    done: tuple[str, ...] = ()
    lun_added_again: bool = False


def read_peer_progress(cell: CellView, own_name: str) -> PeerProgress:
    """Decode a peer's progress cell."""
    progress = cell.read(TaskProgress)
    return PeerProgress(
        state=_STATES.get(cell.state, StepState.PENDING),
        age_seconds=progress.age_seconds,
        age_request=progress.age_request,
        saw_this_node_finish=own_name in progress.finished,
        saw_this_node_succeed=own_name in progress.done,
        lun_added_again=reports_lun_added(progress),
    )


def reports_lun_added(progress: TaskProgress) -> bool:
    """Return whether a node reports that the LUN was added again. A stored report may say so only as its reason to skip the task."""
    return progress.lun_added_again or progress.code == TASK_LUN_ADDED


def extend_history(before: TaskHistory, entry: TaskEntry, reports: Mapping[str, PeerProgress], members: Collection[str]) -> TaskHistory:
    """Return the history with the facts from the entry and from the peers' last reports."""
    if entry.task is None:
        return before
    finished, done, added_again = set(before.finished), set(before.done), before.lun_added_again or entry.lun_added_again
    for node, report in reports.items():
        if report.state.final:
            finished.add(node)
        if report.state is StepState.DONE:
            done.add(node)
        added_again |= report.lun_added_again
    return TaskHistory(
        finished=tuple(sorted(finished.intersection(entry.task.nodes))),
        # A new host can join under the name of a removed node, and has not done that node's part.
        done=tuple(sorted(done.intersection(entry.task.nodes, members))),
        lun_added_again=added_again and entry.task.operation.retires,
    )


def was_done_before_restore(entry: TaskEntry, state: StepState, reports: Mapping[str, PeerProgress], *, inherited: bool) -> bool:
    """Return whether this node must report `done` with the code `task-done-before-restore`. `state` is the one in its journal.

    A retirement that the restored journal has as done also gets the code, because the node may have forgotten a later `lun add`.
    """
    if entry.task is None:
        return False
    if state is StepState.DONE:
        return inherited and entry.task.operation.retires
    return any(report.saw_this_node_succeed for report in reports.values())
