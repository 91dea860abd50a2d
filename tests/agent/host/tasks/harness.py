"""Task loops on in-memory nodes, with operations that the tests supply."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from types import SimpleNamespace
from typing import Any

from agent.cluster.view.expiry.timers import ClockReading, read_clocks
from agent.features.tasks.edits import cancel_task, create_task, new_task_id
from agent.host.shared_state import HostState
from agent.host.tasks.journal import TaskStore
from agent.host.tasks.loop import TaskLoop
from apply.cells.tasks import TASK_PROGRESS, LunInspection, StepState, TaskProgress
from apply.tasks.context import Outcome, TaskContext
from apply.tasks.task import Operation, Task
from gossip.sync.actor_choice import Continuity
from scripts.memory_records import MemoryRecords
from store.codes.host import WRITE_FAILED
from store.errors import UnavailableError
from tests.support.node_facts import node_facts_cell
from tests.support.waiting import until

LUN_A, LUN_B = "3600000000000000a", "3600000000000000b"
DONE, WAITING = Outcome(StepState.DONE, TaskProgress()), Outcome(StepState.WAITING, TaskProgress(step="wait"))
FACTS = node_facts_cell()


class Disk(MemoryRecords):
    full = False

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        if self.full:
            raise UnavailableError("the disk is full", code=WRITE_FAILED)
        await super().change(kind, put, delete)


def returning(outcome: Outcome) -> Callable[[TaskContext], Awaitable[Outcome]]:
    async def operation(_: TaskContext) -> Outcome:
        return outcome

    return operation


class TaskAgent:
    """A node with its task loop. `passes` lists the ID of each pass that has begun."""

    def __init__(self, node: Any) -> None:
        self.node, self.disk, self.operation = node, Disk(), returning(DONE)
        self.passes: list[str] = []
        self.inspected: list[str] = []
        self.cells = [FACTS]
        self.caught_up = True
        self.clocks: Callable[[], ClockReading] = read_clocks
        self._jobs: list[asyncio.Task[None]] = []

    async def start(self, *, restored: bool = False) -> None:
        await self.stop()
        self.state = HostState(self.node.name)
        continuity = Continuity.RESTORED if restored else self.node.engine.continuity
        engine: Any = SimpleNamespace(continuity=continuity, caught_up=True, replica=self.node.engine.replica)
        parts: dict[str, Any] = {
            "removal_gate": SimpleNamespace(
                is_caught_up=lambda _: self.caught_up, hold_reason=lambda: None, record_tasks_resumed=lambda: asyncio.sleep(0)
            ),
            "open_host": lambda: SimpleNamespace(inspect=self.inspect),
            "finish_poll": lambda: asyncio.sleep(0),
            "cleanup": lambda ages, now: asyncio.sleep(0),
        }
        self.tasks = TaskLoop(
            self.state,
            view=self.node.view,
            engine=engine,
            store=TaskStore(self.disk, lambda: self.clocks()),
            perform=self._perform,
            **parts,
        )
        await self.tasks.load()
        self._jobs = [asyncio.create_task(self.tasks.run()), asyncio.create_task(self._relay())]

    async def stop(self) -> None:
        jobs, self._jobs = self._jobs, []
        assert not any(job.done() for job in jobs), [job.exception() for job in jobs if job.done()]
        for job in jobs:
            job.cancel()
        await asyncio.gather(*jobs, return_exceptions=True)

    async def _relay(self) -> None:
        """Stand in for the dispatcher and the poll."""
        while True:
            while self.node.published:
                self.tasks.on_change(self.node.published.pop(0))
            self.node.runner.observe([*self.cells, *self.state.tasks.cells])
            self.node.tick()
            await asyncio.sleep(0.01)

    async def _perform(self, context: TaskContext) -> Outcome:
        self.passes.append(context.task.id)
        return await self.operation(context)

    async def inspect(self, wwid: str) -> LunInspection:
        self.inspected.append(wwid)
        return LunInspection(complete=True, map_name=f"{self.node.name}:{wwid}")

    async def create(
        self, operation: Operation = Operation.RESIZE, wwid: str = LUN_A, *, author_knows_age: bool = True, **fields: Any
    ) -> str:
        task = Task(id=new_task_id(), operation=operation, nodes=tuple(sorted(self.node.view.config.members)), wwid=wwid, **fields)
        if author_knows_age:
            await self.tasks.created(task.id)
        await create_task(self.node.view, self.node.writer, task)
        return task.id

    async def cancel(self, task_id: str) -> None:
        await cancel_task(self.node.view, self.node.writer, task_id)

    async def reports(self, task_id: str, state: str, code: str = "") -> TaskProgress:
        def matching() -> list[TaskProgress]:
            cells = [cell for cell in self.state.tasks.cells if (cell.key, cell.state) == ((TASK_PROGRESS, task_id), state)]
            return [progress for cell in cells if (progress := cell.read(TaskProgress)).code == code]

        await until(f"{self.node.name} reports {state} {code}", matching, 30)
        return matching()[0]


StartCluster = Callable[..., Awaitable[list[TaskAgent]]]
