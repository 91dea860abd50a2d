"""The deletion of old tasks from the configuration.

Every node whose role allows it may delete a task. Equal values never conflict, so concurrent deletions are harmless. To keep the history
short, the first reachable node by name deletes a task when it is due, and the others wait an hour longer.
"""

from collections.abc import Mapping
from typing import NamedTuple

import structlog

from agent.cluster.view.cluster_view import ClusterView
from agent.edits.writer import EditWriter
from agent.host.tasks.rules import DAY_SECONDS
from apply.cells.tasks import TASK_PROGRESS, StepState
from apply.tasks.entry import TaskEntry
from gossip.engine import Engine
from store.errors import PathmeshError
from store.replica.auth.members import may_author

KEEP_FINISHED_SECONDS = DAY_SECONDS
KEEP_ANY_SECONDS = 8 * DAY_SECONDS
"""A day longer than a task can run, so that its results remain visible."""
STANDBY_SECONDS = 3600
_FINAL_STATES = frozenset(state.value for state in StepState if state.final)

log = structlog.get_logger("tasks")


class TaskTimes(NamedTuple):
    """A task's age, and the time since the last node finished it, or None if a node has not finished."""

    age_seconds: float
    finished_seconds: float | None


def is_due(entry: TaskEntry, times: TaskTimes, *, standby: bool = False) -> bool:
    """Return whether a task is to be deleted. `standby` means that another node is expected to do that.

    A deletion that conflicts with a cancellation is repeated immediately, because the conflict would be reported as a problem.
    """
    delay = STANDBY_SECONDS if standby else 0
    finished = times.finished_seconds is not None and times.finished_seconds >= KEEP_FINISHED_SECONDS + delay
    return entry.deleted or finished or times.age_seconds >= KEEP_ANY_SECONDS + delay


class TaskCleanup:
    """The deleter of old tasks. Its timers are in memory, so a restart only delays a deletion."""

    def __init__(self, engine: Engine, view: ClusterView, writer: EditWriter) -> None:
        self._engine = engine
        self._view = view
        self._writer = writer
        self._first_seen: dict[str, float] = {}
        self._finished_at: dict[str, float] = {}

    async def run(self, ages: Mapping[str, float | None], now: float) -> None:
        """Delete the tasks that are due, in one edit. A failure is logged, and the next call tries again.

        Call this after each change to the tasks, and about once a minute while there are any. `ages` has the known ages by ID, and
        `now` is a monotonic time in seconds.
        """
        tasks = self._view.config.tasks
        self._first_seen = {name: self._first_seen.get(name, now) for name in tasks}
        self._finished_at = {name: self._finished_at.get(name, now) for name, entry in tasks.items() if self._is_finished(entry)}
        if not self._engine.caught_up and len(self._view.config.members) > 1:
            return
        keys = [entry.key for entry in tasks.values() if self._should_delete(entry, ages.get(entry.id), now)]
        if not keys:
            return
        try:
            await self._writer.record(dict.fromkeys(keys), reason="automatic cleanup", over_conflict=True)
        except PathmeshError as error:
            log.warning("failed to delete old tasks", why=error.message)

    def _is_finished(self, entry: TaskEntry) -> bool:
        """Return whether every participant that is still a member has reported a final state."""
        nodes = self._view.config.members.intersection(entry.task.nodes if entry.task is not None else ())
        cells = (self._view.cell(node, TASK_PROGRESS, entry.id) for node in nodes)
        return all(cell is not None and cell.state in _FINAL_STATES for cell in cells)

    def _should_delete(self, entry: TaskEntry, age: float | None, now: float) -> bool:
        finished_at = self._finished_at.get(entry.id)
        times = TaskTimes(max(age or 0.0, now - self._first_seen[entry.id]), None if finished_at is None else now - finished_at)
        if not is_due(entry, times):
            return False
        own, reachable = self._view.own_name, self._view.fresh_nodes()
        permitted = {member.name for member in self._engine.replica.registry.active if may_author(member.role, [entry.key])}
        return own in permitted and is_due(entry, times, standby=any(name < own for name in permitted.intersection(reachable)))
