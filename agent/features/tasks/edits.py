"""Creating and cancelling tasks."""

import secrets

from agent.base.shared_texts import SharedText
from agent.cluster.view.cluster_view import ClusterView
from agent.edits.trial_writes import check_may_retire
from agent.edits.writer import EditWriter, ExpectedDigests
from apply.tasks.entry import cancellation_changes, creation_changes
from apply.tasks.task import Operation, Task
from store.document import ADMIN_TASK_PREFIX, Changes, Document
from store.errors import ConflictError, UsageError, quote_for_message
from store.limits import limit
from store.replica.clocks import Dot


def new_task_id() -> str:
    """Return a random ID for a task."""
    return secrets.token_hex(4)


async def create_task(view: ClusterView, writer: EditWriter, task: Task, *, reason: str = "", dry_run: bool = False) -> Dot | None:
    """Write the task in one edit, which for a retirement also removes the LUN. Return the edit, or None in a dry run.

    The caller checks the hosts and the storages first. Raises `InvalidTask`, or any error of `EditWriter.change`: for example if this
    node's role or the feature level is too low, or if the LUN has an open conflict.

    A dead LUN is removed although storages refer to it, because hanging I/O must not wait for that cleanup. The storages are kept,
    and the model warns that their LUN is not configured.
    """
    changes = creation_changes(task)

    def prepare(_: Document) -> Changes:
        if task.operation is Operation.RETIRE:
            check_may_retire(view)
        tasks = view.config.tasks
        if task.id in tasks:
            raise ConflictError(f"task {task.id} already exists", code="exists", hint="Repeat the command")
        if sum(entry.key.startswith(ADMIN_TASK_PREFIX) == task.operation.retires for entry in tasks.values()) >= limit("tasks"):
            hint = f"{SharedText.TASKS_EXPIRE}. List the tasks with `pathmesh task ls`"
            raise UsageError(f"the cluster has reached its limit of {limit('tasks')} tasks of this kind", code="too-many-tasks", hint=hint)
        return changes

    if task.operation is Operation.RETIRE_DEAD:
        hold = view.config.hold
        is_tried = hold is not None and not hold.tried_keys.isdisjoint(changes)  # concurrent trials may have put the LUN into conflict
        return await writer.record(prepare(view.config.document), reason=reason, dry_run=dry_run, over_conflict=is_tried)
    return (await writer.change(prepare, ExpectedDigests(), reason=reason, dry_run=dry_run, whole=True)).edit


async def cancel_task(view: ClusterView, writer: EditWriter, task_id: str, *, reason: str = "", dry_run: bool = False) -> Dot | None:
    """Cancel the task with this full ID, or delete it if it is invalid. Return the edit, or None if nothing was written.

    Cancelling undoes nothing: a LUN that a retirement has removed from the configuration stays removed.
    """
    entry = view.config.tasks.get(task_id)
    if entry is None:
        raise UsageError(f"there is no task {quote_for_message(task_id)}", code="not-found", hint="List the tasks with `pathmesh task ls`")
    if entry.task is not None and entry.task.cancelled and not entry.in_conflict:
        return None
    changes = {entry.key: None} if entry.task is None else cancellation_changes(entry)
    return await writer.record(changes, reason=reason, dry_run=dry_run, over_conflict=True)
