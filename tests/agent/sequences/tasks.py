"""A stand-in for the passes of tasks, which need real devices. The tasks, their journal and their reports are the real code."""

from typing import Any

from agent.host.shared_state import HostState
from agent.host.tasks.journal import TaskStore
from agent.host.tasks.peers import PeerReports
from agent.host.tasks.report import TaskReport
from apply.cells.tasks import StepState, TaskProgress
from apply.tasks.task import Operation
from store.codes.resize import RESIZE_PATH_DOWN
from store.codes.retire import RETIRE_USERS_REMAIN


class SimulatedTasks:
    """One node's tasks. The retirement of a dead LUN waits forever, because the LUN's guest keeps running."""

    def __init__(self, state: HostState, view: Any, records: Any) -> None:
        self._view, self._store = view, TaskStore(records)
        self._report = TaskReport(state, view, self._store, PeerReports(view))

    async def publish(self) -> None:
        """Record the new tasks, and prepare the progress for the next poll."""
        await self._store.load()
        for task in (entry.task for entry in self._view.config.tasks.values() if entry.id not in self._store.tasks):
            await self._store.update(task.id, operation=task.operation.value, wwid=task.wwid, created_at=self._store.now())
            if task.operation is Operation.RETIRE_DEAD:
                progress = TaskProgress(code=RETIRE_USERS_REMAIN, message="a guest still uses the LUN")
                await self._store.update(task.id, started=True, state=StepState.WAITING, progress=progress)
        if self._store.tasks:
            self._report.publish((), None)

    async def record_resize(self, task_id: str, *, done: bool) -> None:
        """Store the result of a pass of a resize."""
        self._report.start_resize(task_id)
        progress = TaskProgress(grown=True) if done else TaskProgress(code=RESIZE_PATH_DOWN, message="a path is down")
        await self._store.update(task_id, started=True, state=StepState.DONE if done else StepState.WAITING, progress=progress)
