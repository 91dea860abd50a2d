"""The durable record of this node's part in each task, and of the LUNs that were retired on this node.

All records have one kind, so that the end of a retirement and the retired LUN are stored in one transaction. A change takes effect
in memory only after it is durable. A peer therefore never learns of a result that this node can forget in a crash.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from typing import Any

import msgspec

from agent.cluster.view.expiry.timers import ClockReading, PersistentClock, PersistentTime, read_clocks
from agent.host.tasks.history import TaskHistory
from apply.cells.tasks import StepState, TaskProgress
from apply.reconcile.journal_store import decode_record
from store.codes.tasks import TASK_JOURNAL
from store.kv import Records
from store.limits import limit

TASKS_KIND = "tasks"
CLOCK_RECORD = "/clock"
REMOVED_RECORD = "/removed"
RETIRED_PREFIX = "retired/"
"""The prefix of the record for a retired WWID. Its value is the time of the retirement on the persistent clock."""


class TaskRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """This node's part in one task. The field names are stored.

    - `operation`, `wwid`: what the task requested when this node first saw it. Both are empty until then.
    - `created_at`: the time of the task's creation on the persistent clock, or None if its age is unknown.
    - `started`: an operation has been called, so the host may have been changed.
    - `data`: the operation's own record.
    - `finished`: the other nodes that have reported a final state. `done` has those that succeeded.
    - `lun_added_again`: this node or a peer has seen that the LUN of a retirement was added again.
    - `seen`: the host's clocks when this node created or first saw the task.
    - `age_when_seen`: an upper bound of the task's age in seconds at that moment, if one is known. It is 0 only on the author.
    """

    operation: str = ""
    wwid: str = ""
    created_at: float | None = None
    started: bool = False
    state: StepState = StepState.PENDING
    progress: TaskProgress = TaskProgress()
    data: bytes = b""
    finished: tuple[str, ...] = ()
    seen: ClockReading | None = None
    age_when_seen: int | None = None
    done: tuple[str, ...] = ()
    lun_added_again: bool = False

    @property
    def history(self) -> TaskHistory:
        return TaskHistory(self.finished, self.done, self.lun_added_again)


_UNREADABLE = TaskRecord(
    started=True,
    state=StepState.FAILED,
    progress=TaskProgress(code=TASK_JOURNAL, message="this node's record of the task is unreadable").advised("Repeat the command"),
)


class TaskStore:
    """The journal of all tasks. Call `load` first. Every method that writes raises PathmeshError and then changes nothing."""

    def __init__(self, records: Records, clocks: Callable[[], ClockReading] = read_clocks) -> None:
        self.tasks: Mapping[str, TaskRecord] = {}
        self.retired: Mapping[str, float] = {}
        """The retired WWIDs, each with the time of its retirement."""
        self.removed: tuple[str, ...] = ()
        """The IDs of the tasks that disappeared last. An eviction can bring a task back by revoking its deletion, but it must not run."""
        self._records = records
        self.read_clocks = clocks
        self._clock: PersistentClock | None = None
        self._lock = asyncio.Lock()

    async def load(self) -> None:
        """Read the records, unless that has been done. Raises PathmeshError."""
        if self._clock is None:  # readers of health call this too, and must not wait for a write that holds the lock
            await self._load()

    async def _load(self) -> None:
        async with self._lock:
            if self._clock is not None:
                return
            stored = await self._records.load(TASKS_KIND)
            last = decode_record(stored.pop(CLOCK_RECORD, None), PersistentTime)
            self.removed = decode_record(stored.pop(REMOVED_RECORD, None), tuple[str, ...]) or ()
            retired = {name: stored.pop(name) for name in list(stored) if name.startswith(RETIRED_PREFIX)}
            self.retired = {name.removeprefix(RETIRED_PREFIX): decode_record(data, float) or 0.0 for name, data in retired.items()}
            tasks = {task_id: decode_record(data, TaskRecord) or _UNREADABLE for task_id, data in stored.items()}
            # Without the clock, the times of creation mean nothing.
            self.tasks = tasks if last else {task_id: msgspec.structs.replace(record, created_at=None) for task_id, record in tasks.items()}
            self._clock = PersistentClock(self.read_clocks, last)

    def now(self) -> float:
        """Return the seconds on the persistent clock."""
        assert self._clock is not None
        return self._clock.now().seconds

    def age(self, task_id: str) -> float | None:
        """Return the age of a task in seconds, or None if it is unknown."""
        record = self.tasks.get(task_id)
        return None if record is None or record.created_at is None else max(0.0, self.now() - record.created_at)

    async def update(self, task_id: str, *, retired: str = "", **fields: Any) -> None:
        """Change fields of a task's record, which is created if necessary. `retired` is a WWID to remember as retired."""
        async with self._lock:
            record = msgspec.structs.replace(self.tasks.get(task_id, TaskRecord()), **fields)
            if record == self.tasks.get(task_id) and not retired:
                return
            put, remembered = {task_id: msgspec.msgpack.encode(record)}, dict(self.retired)
            if retired:
                remembered[retired] = self.now()
                put[RETIRED_PREFIX + retired] = msgspec.msgpack.encode(remembered[retired])
            oldest = sorted(remembered, key=remembered.__getitem__)[: -limit("retired_luns")]
            await self._write(put, [RETIRED_PREFIX + wwid for wwid in oldest])
            self.tasks = {**self.tasks, task_id: record}
            self.retired = {wwid: at for wwid, at in remembered.items() if wwid not in oldest}

    async def forget(self, task_ids: Collection[str], wwids: Collection[str]) -> None:
        """Delete the records of these tasks and retired LUNs."""
        if task_ids or wwids:
            async with self._lock:
                seen = (task_id for task_id, record in self.tasks.items() if task_id in task_ids and record.operation)
                removed = (*self.removed, *seen)[-limit("removed_tasks") :]
                await self._write(
                    {REMOVED_RECORD: msgspec.msgpack.encode(removed)}, [*task_ids, *(RETIRED_PREFIX + wwid for wwid in wwids)]
                )
                self.removed = removed
                self.tasks = {task_id: record for task_id, record in self.tasks.items() if task_id not in task_ids}
                self.retired = {wwid: at for wwid, at in self.retired.items() if wwid not in wwids}

    async def save_clock(self) -> None:
        """Store the clock, so that the time until now still counts if the wall clock is set back during a reboot."""
        async with self._lock:
            await self._write({}, ())

    async def _write(self, put: Mapping[str, bytes], delete: Collection[str]) -> None:
        assert self._clock is not None
        await self._records.change(TASKS_KIND, {**put, CLOCK_RECORD: msgspec.msgpack.encode(self._clock.now())}, delete)


class OperationJournal:
    """The part of a task's record that belongs to its operation. It implements `apply.tasks.context.TaskJournal`."""

    def __init__(self, store: TaskStore, task_id: str) -> None:
        self._store = store
        self._task_id = task_id

    @property
    def data(self) -> bytes:
        return self._store.tasks[self._task_id].data

    async def save(self, data: bytes) -> None:
        await self._store.update(self._task_id, data=data)
