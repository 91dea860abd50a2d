"""What the other nodes report about a task and about its LUN."""

from collections.abc import Collection

from agent.cluster.view.cluster_view import ClusterView
from agent.host.tasks.history import PeerProgress, read_peer_progress
from apply.cells.tasks import TASK_PROGRESS
from store.health.cells import CellView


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
                is_cached = node in before and before[node][0] is cell
                current[node] = before[node] if is_cached else (cell, read_peer_progress(cell, view.own_name))
        self._cache[task_id] = current
        return {node: progress for node, (_, progress) in current.items()}

    def retain(self, task_ids: Collection[str]) -> None:
        """Drop the cached reports of all other tasks."""
        self._cache = {task_id: reports for task_id, reports in self._cache.items() if task_id in task_ids}
