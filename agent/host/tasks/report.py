"""The tasks' part of this node's health report: the progress cells, and the LUNs whose changes must not raise an alarm."""

import time
from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.host.shared_state import HostState, TaskEffects
from agent.host.tasks.journal import TaskRecord, TaskStore
from agent.host.tasks.peers import PeerReports
from agent.host.tasks.recency import with_age_exchange
from agent.host.tasks.rules import reported_age, withdrawal
from apply.cells.tasks import INSPECTIONS_CELL, TASK_PROGRESS, Inspections, StepState
from apply.tasks.context import Outcome
from apply.tasks.task import Operation, Task
from store.document import WWID_PREFIX
from store.health.cells import Cell
from store.health.detail import Detail

GRACE_SECONDS = 120.0
"""How long the other nodes may take to follow this node's resize, and how long a map may disappear after its retirement has stopped."""
_RETIREMENTS = frozenset(operation.value for operation in Operation if operation.retires)


def open_retirements(config: ConfigView, records: Mapping[str, TaskRecord], node: str) -> list[Task]:
    """Return the retirements that `node` has not finished and that the configuration does not forbid."""
    tasks = (entry.task for entry in config.tasks.values() if entry.task is not None and withdrawal(entry, config.level) is None)
    return [task for task in tasks if task.operation.retires and node in task.nodes and not records.get(task.id, TaskRecord()).state.final]


class TaskReport:
    """The writer of `HostState.tasks`."""

    def __init__(self, state: HostState, view: ClusterView, store: TaskStore, peers: PeerReports) -> None:
        self.shown: Final[dict[str, Outcome]] = {}
        """The states that are reported instead of those in the journal, by task: the current step, or why the task has not started."""
        self._state = state
        self._view = view
        self._store = store
        self._peers = peers
        self._cells: dict[tuple[str, str], tuple[str, Detail, Cell]] = {}
        self._resize_started: dict[str, float] = {}
        self._stopped_at: dict[str, float] = {}

    def outcome(self, task_id: str) -> Outcome:
        """Return the state and the progress to report for a task that has a record."""
        record = self._store.tasks[task_id]
        return self.shown[task_id] if task_id in self.shown and not record.state.final else Outcome(record.state, record.progress)

    def start_resize(self, task_id: str) -> None:
        """Record that a pass of a resize begins."""
        self._resize_started.setdefault(task_id, self._store.now())

    def publish(self, active: Collection[Task], inspections: Inspections | None) -> None:
        """Update the effects, and request a poll if they have changed. `active` are the tasks with a pass in progress."""
        config, records = self._view.config, self._store.tasks
        for task_id in self.shown.keys() - records.keys():
            del self.shown[task_id]
        self._resize_started = {task_id: at for task_id, at in self._resize_started.items() if task_id in records}
        details: dict[tuple[str, str], tuple[str, Detail]] = {
            (TASK_PROGRESS, task_id): self._progress(task_id) for task_id in config.tasks if task_id in records
        }
        if inspections is not None:
            details[INSPECTIONS_CELL] = ("healthy", inspections)
        self._cells = {key: (state, detail, self._cell(key, state, detail)) for key, (state, detail) in details.items()}
        retiring = {task.wwid for task in open_retirements(config, records, self._state.name)} | self._maps_removed()
        effects = TaskEffects(
            cells=tuple(cell for _, _, cell in self._cells.values()),
            retiring=frozenset(wwid for wwid in retiring if WWID_PREFIX + wwid not in config.document),
            retired=frozenset(self._store.retired),
            rescanning=frozenset(task.wwid for task in active if task.operation is Operation.RESIZE),
            resizing=frozenset(records[task_id].wwid for task_id in self._resize_started if self._peers_are_resizing(task_id)),
        )
        if effects != self._state.tasks:
            self._state.tasks = effects
            self._state.poll.set()

    def _maps_removed(self) -> set[str]:
        """Return the LUNs whose maps a retirement may have removed. The map of one that was stopped is watched again after a while."""
        started = {task_id: record for task_id, record in self._store.tasks.items() if record.started and record.operation in _RETIREMENTS}
        stopped = (task_id for task_id, record in started.items() if record.state in (StepState.FAILED, StepState.SKIPPED))
        self._stopped_at = {task_id: self._stopped_at.get(task_id, self._store.now()) for task_id in stopped}
        watched = {task_id for task_id, at in self._stopped_at.items() if self._store.now() - at > GRACE_SECONDS}
        return {record.wwid for task_id, record in started.items() if task_id not in watched}

    def _progress(self, task_id: str) -> tuple[str, Detail]:
        record, (state, progress) = self._store.tasks[task_id], self.outcome(task_id)
        task = self._view.config.tasks[task_id].task
        if task is not None and task.pvresize_node:
            requests = (report.age_request for report in self._peers.of_task(task_id).values())
            progress = with_age_exchange(progress, record, self._store.read_clocks(), requests)
        age = reported_age(self._store.age(task_id))
        return state.value, msgspec.structs.replace(progress, age_seconds=age, **record.history._asdict())

    def _cell(self, key: tuple[str, str], state: str, detail: Detail) -> Cell:
        before = self._cells.get(key)
        if before is not None and before[:2] == (state, detail):
            return before[2]
        return Cell(*key, state, (), detail.to_plain(), {}, time.time())

    def _peers_are_resizing(self, task_id: str) -> bool:
        """Return whether a reachable node has yet to report the result of its first pass."""
        entry = self._view.config.tasks.get(task_id)
        if entry is None or entry.task is None or self._store.now() - self._resize_started[task_id] > GRACE_SECONDS:
            return False
        reports, peers = self._peers.of_task(task_id), set(self._view.fresh_nodes()).intersection(entry.task.nodes) - {self._state.name}
        return any(node not in reports or reports[node].state in (StepState.PENDING, StepState.RUNNING) for node in peers)
