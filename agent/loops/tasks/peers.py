"""What the other nodes report about a task and about its LUN."""

from collections.abc import Collection
from typing import NamedTuple

from agent.view.cluster_view import ClusterView
from apply.cells.tasks import TASK_PROGRESS, StepState, TaskProgress
from store.health.cells import CellView

_STATES = {state.value: state for state in StepState}


class PeerProgress(NamedTuple):
    """A peer's report on a task. `lists_this_node` means that the peer has seen this node finish."""

    state: StepState
    age_seconds: int | None
    lists_this_node: bool
    age_request: int


class PeerReports:
    """The peers' progress in all tasks. Each cell is decoded once."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._cache: dict[str, dict[str, tuple[CellView, PeerProgress]]] = {}

    def of_task(self, task_id: str) -> dict[str, PeerProgress]:
        """Return the last report of each active peer that has reported on the task, whether it is fresh or not."""
        view, before, current = self._view, self._cache.get(task_id, {}), {}
        for node in view.config.members - {view.own_name}:
            if (cell := view.cell(node, TASK_PROGRESS, task_id)) is not None:
                current[node] = before[node] if node in before and before[node][0] is cell else (cell, self._decode(cell))
        self._cache[task_id] = current
        return {node: progress for node, (_, progress) in current.items()}

    def retain(self, task_ids: Collection[str]) -> None:
        """Drop the cached reports of all other tasks."""
        self._cache = {task_id: reports for task_id, reports in self._cache.items() if task_id in task_ids}

    def _decode(self, cell: CellView) -> PeerProgress:
        progress = cell.read(TaskProgress)
        return PeerProgress(
            _STATES.get(cell.state, StepState.PENDING), progress.age_seconds, self._view.own_name in progress.finished, progress.age_request
        )
