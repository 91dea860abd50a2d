"""The loop that performs this node's part of each task.

Each round brings the journal up to date with the configuration and the peers' reports, and starts the passes that are due. A pass runs
in its own asyncio task, so a slow one delays neither the rounds nor the tasks of other LUNs. Without tasks, the loop only waits.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import NamedTuple

import msgspec
import structlog

from agent.base.debounce import wait_for_event
from agent.cluster.san.ports import port_name
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.queries.agentless_nodes import agentless_users
from agent.cluster.view.queries.proxmox_nodes import proxmox_nodes
from agent.cluster.view.queries.remote_usage import complete_answers
from agent.host.removal_gate import RemovalGate
from agent.host.shared_state import HostState
from agent.host.tasks.found_luns import are_reported, blacklist_notes, wait_for_report
from agent.host.tasks.gate import TaskGate
from agent.host.tasks.history import DONE_BEFORE_RESTORE, extend_history, was_done_before_restore
from agent.host.tasks.inspections import InspectionExchange
from agent.host.tasks.journal import OperationJournal, TaskRecord, TaskStore
from agent.host.tasks.passes import Exclusive, run_pass, skipped
from agent.host.tasks.peer_sizes import nodes_without_namespace_size, nodes_without_size
from agent.host.tasks.peers import PeerReports
from agent.host.tasks.recency import answered_age, is_recent
from agent.host.tasks.report import TaskReport, open_retirements
from agent.host.tasks.rules import AGE_STEP_SECONDS, Clearance, known_age
from apply.cells.tasks import TASK_PROGRESS, Answers, DiskUsers, LunInspection, StepState, TaskProgress
from apply.host.scsi.scan_scope import ExpectedLinks
from apply.tasks.context import Outcome, TaskContext, TaskHost
from apply.tasks.entry import TaskEntry, task_id_of
from apply.tasks.operations import OPERATIONS
from apply.tasks.task import RECENT_SECONDS, Operation, Task
from gossip.engine import Engine
from gossip.events import Publish
from store.codes.table import advice_for
from store.codes.tasks import TASK_DONE_BEFORE_RESTORE, TASK_JOURNAL
from store.document import WWID_PREFIX
from store.errors import PathmeshError
from store.replica.feature_level import TASKS_LEVEL

MAX_PASSES = 8
"""The number of passes that run at the same time."""
MIN_RETRY_SECONDS, MAX_RETRY_SECONDS = 1.0, 30.0
"""The limits of the delay before a waiting task's next pass. Between them, it is a tenth of the time that the task has waited."""
PENDING_SECONDS = 2.0
"""How often a task that may not start yet is checked, and how soon a failed round is repeated."""
IDLE_SECONDS = 60.0
"""The interval of the rounds while there are only finished tasks. They update the ages and delete old tasks."""
ROUND_PAUSE_SECONDS = 0.02
POLL_WAIT_SECONDS = 5.0
"""How long a pass waits for a poll that began before it. That poll would report the pass's intermediate steps as problems."""
USERS_INSPECTION_SECONDS = 30.0
WRITE_INSPECTION_SECONDS = 60.0
"""How long the nodes have to inspect a LUN before a write."""
CREATION_SECONDS = 600.0
"""How long the record of a task that this node is creating waits for its entry. The write may have been rejected."""

Cleanup = Callable[[Mapping[str, float | None], float], Awaitable[None]]
"""Deletes old tasks, given their ages and the time."""
Perform = Callable[[TaskContext], Awaitable[Outcome]]

log = structlog.get_logger("tasks")


class _Retry(NamedTuple):
    """When a task began to wait, and when its next pass is due, on the persistent clock."""

    since: float
    due: float


async def _perform_operation(context: TaskContext) -> Outcome:
    return await OPERATIONS[context.task.operation](context)


class TaskLoop:
    """The tasks of one node."""

    def __init__(
        self,
        state: HostState,
        *,
        view: ClusterView,
        engine: Engine,
        store: TaskStore,
        removal_gate: RemovalGate,
        open_host: Callable[[], TaskHost],
        finish_poll: Callable[[], Awaitable[None]],
        is_booting: Callable[[], bool] = lambda: False,
        perform: Perform = _perform_operation,
        cleanup: Cleanup,
    ) -> None:
        """Create the loop. `open_host` is called on first use. `finish_poll()` waits for the end of a poll that is in progress."""
        self._cleanup = cleanup
        self._state = state
        self._view = view
        self._store = store
        self._open_host = open_host
        self._finish_poll = finish_poll
        self._is_booting = is_booting
        self._perform = perform
        self._peers = PeerReports(view)
        self._gate = TaskGate(state, view, engine, removal_gate, store, self._peers)
        self._report = TaskReport(state, view, store, self._peers)
        self._inspections = InspectionExchange(view, lambda wwid: self._host.inspect(wwid), self._publish)
        self._write_inspection = asyncio.Lock()
        self._users_inspection = asyncio.Lock()
        self._wake = asyncio.Event()
        self._created: dict[str, float] = {}
        """The tasks that this process is creating or has created, each with the event loop's time of that."""
        self._active: dict[str, Task] = {}
        """The tasks with a pass in progress."""
        self._retries: dict[str, _Retry] = {}
        self._clock_saved_at = 0.0

    @cached_property
    def _host(self) -> TaskHost:
        return self._open_host()

    # -- the interface for the rest of the agent ----------------------------------------------------------------------

    async def created(self, task_id: str) -> None:
        """Durably record that this node is about to create a task. Raises PathmeshError.

        Call this before the write. If the agent stopped with only the entry stored, no node could learn the task's age.
        """
        self._created[task_id] = asyncio.get_running_loop().time()
        await self._store.load()
        await self._store.update(task_id, created_at=self._store.now(), seen=self._store.read_clocks(), age_when_seen=0)
        self._wake.set()

    async def inspect_everywhere(self, wwid: str, seconds: float) -> Answers:
        """Return a new inspection of a LUN from each node, or the reason why its answer is unknown. See `InspectionExchange.ask_all`."""
        return await self._inspections.ask_all(wwid, seconds)

    async def inspect_users(self, wwid: str) -> Answers:
        """Like `inspect_everywhere`, for an admin's question. A second question is refused, so that room is left for tasks."""
        if self._users_inspection.locked():
            raise PathmeshError("this node is already listing the users of a LUN", code="busy", hint="Repeat the command")
        async with self._users_inspection:
            return await self.inspect_everywhere(wwid, USERS_INSPECTION_SECONDS)

    async def inspect_before_write(self, wwid: str) -> Answers:
        """Return every node's answer for `WriteGuard`. Raises PathmeshError.

        These requests run one at a time, so that they leave room for those of new tasks.
        """
        async with self._write_inspection:
            if self._view.config.level >= TASKS_LEVEL:
                return complete_answers(self._view, wwid, await self._inspections.ask_all(wwid, WRITE_INSPECTION_SECONDS))
            # The other nodes cannot be asked. The caller checks the users in their health reports.
            unasked = DiskUsers(known=True, unknown=[f"the feature level is below {TASKS_LEVEL}"])
            answers = dict.fromkeys(self._view.node_names(), LunInspection(complete=True, disk_users=unasked))
            return answers | {self._state.name: await self._inspections.inspect_here(wwid)}

    async def open_retirements(self, config: ConfigView) -> list[Task]:
        """Return the retirements whose LUNs an apply of `config` must leave to their tasks. Raises PathmeshError."""
        await self._store.load()
        return open_retirements(config, self._store.tasks, self._state.name)

    def on_change(self, change: Publish) -> None:
        """Wake the loop if the change can affect a task."""
        if nodes := (change.health | change.freshness) - {self._state.name}:
            self._inspections.on_reports(nodes)
        if change.freshness:
            self._gate.track_contact()
        if nodes or change.keys or change.settled:
            self._gate.track_restore(self._created.keys())
        concerns_tasks = any(task_id_of(key) or key.removeprefix(WWID_PREFIX) in self._store.retired for key in change.keys)
        if concerns_tasks or (self._store.tasks and (nodes or change.keys or change.settled)):
            self._wake.set()

    async def load(self) -> None:
        """Read the journal before the first poll, so that a map that a task has removed is never reported as vanished."""
        try:
            await self._store.load()
        except PathmeshError as error:  # the first round tries again
            log.warning("failed to read the journal of tasks", why=error.message)
        self._publish()

    async def run(self) -> None:
        """Perform the tasks and answer requests for inspections until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._inspections.run(), name="inspections")
            while True:
                self._wake.clear()
                wait: float | None = PENDING_SECONDS
                try:
                    wait = await self._round(group)
                except Exception as error:  # the agent must go on, for example with a full disk
                    log.error("failed to update the tasks", why=str(error), exc_info=not isinstance(error, PathmeshError))
                self._publish()
                await asyncio.sleep(ROUND_PAUSE_SECONDS)
                await wait_for_event(self._wake, wait)

    def _publish(self) -> None:
        self._report.publish(self._active.values(), self._inspections.detail)

    # -- rounds -------------------------------------------------------------------------------------------------------

    async def _round(self, group: asyncio.TaskGroup) -> float | None:
        """Update all tasks, and return the seconds until the next round is due, or None if only a change requires one."""
        store = self._store
        await store.load()
        self._expire_creations()
        self._gate.track_contact()
        self._gate.track_restore(self._created.keys())
        await self._forget_removed()
        if not self._view.config.tasks:
            return IDLE_SECONDS if store.tasks else None
        await self._view.prepare_config()
        entries, fresh, wait = self._view.config.tasks, set(self._view.fresh_nodes()), IDLE_SECONDS
        ahead = list(self._active.values())
        for entry in entries.values():
            await self._record_reports(entry, fresh)
            await self._recover_result(entry)
            if entry.id in self._active or store.tasks[entry.id].state.final:
                continue
            if (delay := await self._seconds_until_due(entry)) > 0 or entry.task is None:
                wait = min(wait, delay)
                continue
            if len(self._active) < MAX_PASSES and not any(_must_follow(entry.task, other) for other in ahead):
                self._active[entry.id] = entry.task
                group.create_task(self._pass(entry.task), name="task")
            ahead.append(entry.task)  # the end of each pass wakes the loop
        self._publish()
        if store.now() - self._clock_saved_at >= AGE_STEP_SECONDS:
            await store.save_clock()
            self._clock_saved_at = store.now()
        await self._cleanup({task_id: store.age(task_id) for task_id in entries}, store.now())
        return wait

    def _expire_creations(self) -> None:
        now, entries = asyncio.get_running_loop().time(), self._view.config.tasks
        self._created = {task_id: at for task_id, at in self._created.items() if task_id in entries or now - at < CREATION_SECONDS}

    async def _forget_removed(self) -> None:
        """Delete the records of the tasks that no longer exist, and of the retired LUNs that were added again."""
        config, records = self._view.config, self._store.tasks
        creating = {task_id for task_id in self._created if task_id in records and not records[task_id].operation}
        removed = records.keys() - config.tasks.keys() - creating - self._active.keys()
        await self._store.forget(removed, [wwid for wwid in self._store.retired if WWID_PREFIX + wwid in config.document])
        self._peers.retain(config.tasks)
        for task_id in removed:
            self._retries.pop(task_id, None)
            self._created.pop(task_id, None)
            if not (record := records[task_id]).state.final and record.operation:
                log.warning("an unfinished task was revoked or deleted", task=task_id, wwid=record.wwid, started=record.started)
                self._state.apply.set()

    async def _record_reports(self, entry: TaskEntry, fresh: set[str]) -> None:
        """Create the task's record if necessary, and add what the peers report: the task's age and its history."""
        store, reports = self._store, self._peers.of_task(entry.id)
        record, own_age = store.tasks.get(entry.id, TaskRecord()), store.age(entry.id)
        fields = extend_history(record.history, entry, reports, self._view.config.members)._asdict()
        if (age := known_age(own_age, (report.age_seconds for node, report in reports.items() if node in fresh))) != own_age:
            fields["created_at"] = store.now() - (age or 0.0)
        if entry.task is not None and not record.operation:
            fields |= {"operation": entry.task.operation.value, "wwid": entry.task.wwid}
        if record.seen is None:
            fields["seen"] = store.read_clocks()
        elif self._is_recent(entry.id) is None and (author := self._view.cell(entry.author, TASK_PROGRESS, entry.id)) is not None:
            fields["age_when_seen"] = answered_age(record, author.read(TaskProgress))
        await store.update(entry.id, retired="", **fields)

    async def _recover_result(self, entry: TaskEntry) -> None:
        """Store that this node was done before its restore. This also replaces a `skipped` that preceded the peers' reports."""
        record = self._store.tasks[entry.id]
        if entry.id in self._active or record.progress.code == TASK_DONE_BEFORE_RESTORE:
            return
        if was_done_before_restore(entry, record.state, self._peers.of_task(entry.id), inherited=self._gate.is_inherited(entry.id)):
            notes = record.progress.notes if record.state is StepState.DONE else ()
            await self._store_outcome(entry.id, Outcome(StepState.DONE, msgspec.structs.replace(DONE_BEFORE_RESTORE, notes=notes)))

    async def _seconds_until_due(self, entry: TaskEntry) -> float:
        """Return 0 if a pass of an unfinished task is due, and otherwise when to check again. A task that must never run is ended."""
        decision = self._gate.check(entry.id)
        if decision.verdict is Clearance.NEVER:
            await self._store_outcome(entry.id, skipped(entry.task, self._store.tasks[entry.id], decision))
            return IDLE_SECONDS
        if decision.verdict is Clearance.NOT_YET:
            progress = TaskProgress(code=decision.code, message=decision.message).advised(advice_for(decision.code))
            self._report.shown[entry.id] = Outcome(StepState.PENDING, progress)
            return PENDING_SECONDS
        return max(0.0, self._retries[entry.id].due - self._store.now()) if entry.id in self._retries else 0.0

    # -- passes -------------------------------------------------------------------------------------------------------

    async def _pass(self, task: Task) -> None:
        """Make one pass, and store and publish its outcome."""
        store, shown = self._store, self._report.shown
        try:
            await self._gate.record_resumption()
            if not store.tasks[task.id].started:
                await store.update(task.id, started=True, state=StepState.RUNNING)
            if task.id in shown and shown[task.id].state is StepState.PENDING:
                del shown[task.id]
            if task.operation is Operation.RESIZE:
                self._report.start_resize(task.id)
            self._publish()
            with suppress(TimeoutError):
                async with asyncio.timeout(POLL_WAIT_SECONDS):
                    await self._finish_poll()
            outcome = await run_pass(task, partial(self._call_operation, task), self._state.lock, partial(self._may_run, task))
            if outcome is not None:
                await self._store_outcome(task.id, outcome)
        except PathmeshError as error:  # the steps are idempotent, so the next pass comes to the same outcome
            message = f"failed to write this node's record of the task: {error.message}"
            shown[task.id] = Outcome(StepState.WAITING, TaskProgress(code=TASK_JOURNAL, message=message).advised(advice_for(TASK_JOURNAL)))
        finally:
            now = store.now()
            since = self._retries[task.id].since if task.id in self._retries else now
            self._retries[task.id] = _Retry(since, now + min(max((now - since) / 10, MIN_RETRY_SECONDS), MAX_RETRY_SECONDS))
            del self._active[task.id]
            self._wake.set()

    async def _may_run(self, task: Task) -> bool:
        return self._gate.check(task.id).verdict is Clearance.RUN

    async def _call_operation(self, task: Task, exclusive: Exclusive) -> Outcome:
        context = TaskContext(
            task=task,
            host=self._host,
            journal=OperationJournal(self._store, task.id),
            exclusive=exclusive,
            report=partial(self._show_step, task.id),
            configured=lambda: {wwid: lun.alias or "" for wwid, lun in self._view.host_config.model.luns.items()},
            retired=lambda: tuple(self._store.retired),
            nodes_without_size=partial(nodes_without_namespace_size, self._view, task)
            if task.namespaces
            else partial(nodes_without_size, self._view, task.wwid),
            inspect_everywhere=partial(self.inspect_before_write, task.wwid),
            proxmox_nodes=partial(proxmox_nodes, self._view, task.wwid),
            nodes_without_agent=lambda: [node.name for node in agentless_users(self._view, task.wwid).certain],
            expected_links=partial(_expected_links, self._view),
            is_recent=partial(self._is_recent, task.id),
            explain_found=partial(self._explain_found, task.id),
            booting=self._is_booting(),
        )
        return await self._perform(context)

    async def _explain_found(self, task_id: str, wwids: Sequence[str]) -> list[str]:
        if not are_reported(self._view, wwids):
            self._host.request_examination()
            # This report starts the examination, so it is needed after a manual scan too, where `_show_step` publishes nothing.
            self._report.shown[task_id] = Outcome(StepState.RUNNING, TaskProgress(step="examine"))
            self._publish()
            await wait_for_report(self._view, wwids)
        return blacklist_notes(self._view, wwids)

    def _is_recent(self, task_id: str) -> bool | None:
        if (self._store.age(task_id) or 0.0) >= RECENT_SECONDS:  # a peer's report can reveal that this host's clocks stood still
            return False
        return is_recent(self._store.tasks[task_id], self._store.read_clocks())

    def _show_step(self, task_id: str, step: str) -> None:
        """Publish a step of the first pass. A waiting task keeps its state, which would otherwise alternate with every retry."""
        if self._report.outcome(task_id).state is StepState.RUNNING:
            self._report.shown[task_id] = Outcome(StepState.RUNNING, TaskProgress(step=step))
            self._publish()

    async def _store_outcome(self, task_id: str, outcome: Outcome) -> None:
        """Store an outcome, and wake the loops that depend on it. Raises PathmeshError."""
        record, (state, progress) = self._store.tasks[task_id], outcome
        if state in (StepState.FAILED, StepState.SKIPPED) and not progress.step and task_id in self._report.shown:
            progress = msgspec.structs.replace(progress, step=self._report.shown[task_id].progress.step)
        retired = record.wwid if state is StepState.DONE and Operation(record.operation).retires and not record.lun_added_again else ""
        await self._store.update(task_id, retired=retired, state=state, progress=progress)
        self._report.shown.pop(task_id, None)
        if (state, progress.code) != (record.state, record.progress.code):
            log.info("task", task=task_id, operation=record.operation, wwid=record.wwid, state=state.value, why=progress.message)
            self._state.apply.set()
            self._state.storages.set()


def _must_follow(task: Task, earlier: Task) -> bool:
    """Return whether the passes of two tasks must not overlap. A scan during a retirement would bring its devices back."""
    operations = {task.operation, earlier.operation}
    return task.wwid == earlier.wwid or (Operation.RESCAN in operations and any(operation.retires for operation in operations))


def _expected_links(view: ClusterView) -> ExpectedLinks:
    """Return the links of this node's present and expected paths. By them, a scan tells a failed port from an unused one."""
    node, maps = view.own_name, view.maps(view.own_name)
    links = frozenset((port_name(link.host_port), port_name(link.array_port)) for link in view.san_index.snapshot_of(node).links)
    if not maps.cells or not maps.complete:
        return ExpectedLinks(links)
    return ExpectedLinks(links, bool(maps.learned), any(key.startswith(f"ack/{node}/") for key in view.config.acks))
