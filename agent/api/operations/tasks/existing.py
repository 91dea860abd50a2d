"""API operations that list, show and cancel tasks."""

import asyncio
import time

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.features.membership.admins import require_admin
from agent.features.tasks.edits import cancel_task
from agent.features.tasks.report import TaskState, resolve_task_id, task_report, task_reports
from agent.node import Node
from agent.responses.tasks import TaskCancellationJson, TaskJson, TasksJson
from apply.cells.tasks import StepState
from store.document import ADMIN_TASK_PREFIX
from store.replica.clocks import covers

CONFIRMATION_SECONDS = 3.0
"""How long a cancellation waits for the reachable nodes to confirm it."""
CONFIRMATION_POLL_SECONDS = 0.1
_FINAL_STATES = frozenset(state.value for state in StepState if state.final)


class CancelTaskBody(msgspec.Struct, forbid_unknown_fields=True):
    """Cancel a task on the nodes that have not finished it. An invalid task is deleted."""

    reason: ReasonText = ""


async def get_tasks(node: Node, _: Request) -> JsonResponse[TasksJson]:
    return json_response({"tasks": task_reports(node.view)})


async def get_task(node: Node, request: Request) -> JsonResponse[TaskJson]:
    return json_response(task_report(node.view, resolve_task_id(node.view, request.path_params["id"])))


async def post_cancel(node: Node, request: Request) -> JsonResponse[TaskCancellationJson]:
    """Cancel a task. `changed` is false if it was already done or cancelled. `unreached_nodes` have not confirmed the cancellation."""
    body, dry_run, view = await body_as(request, CancelTaskBody), query_flag(request, "dry_run"), node.view
    task_id = resolve_task_id(view, request.path_params["id"])
    entry = view.config.tasks[task_id]
    if entry.key.startswith(ADMIN_TASK_PREFIX):
        require_admin(node.runner.engine, "cancel the retirement of a LUN")
    is_cancelled = entry.task is not None and entry.task.cancelled
    changed = entry.in_conflict or not (is_cancelled or task_report(view, task_id)["state"] == TaskState.DONE)
    dot = await cancel_task(view, node.writer, task_id, reason=body.reason, dry_run=dry_run) if changed else None
    deadline = time.monotonic() + (CONFIRMATION_SECONDS if dot else 0)
    while (unreached := _unreached_nodes(node, task_id)).intersection(view.fresh_nodes()) and time.monotonic() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(CONFIRMATION_POLL_SECONDS)  # the engine publishes no event for a peer's clock
    report = task_report(view, task_id) if task_id in view.config.tasks else None
    return json_response(
        {
            "id": task_id,
            "task": report,
            "changed": changed,
            "edit": str(dot) if dot else None,
            "dry_run": dry_run,
            "unreached_nodes": sorted(unreached),
        }
    )


def _unreached_nodes(node: Node, task_id: str) -> set[str]:
    """Return the nodes that have not finished a cancelled task, and are not known to have the cancellation."""
    entry = node.view.config.tasks.get(task_id)
    if entry is None or entry.task is None or not entry.task.cancelled:
        return set()
    unfinished = (part["node"] for part in task_report(node.view, task_id)["nodes"] if part["state"] not in _FINAL_STATES)
    return {name for name in unfinished if not covers(node.runner.engine.clock_of(name) or {}, entry.dot)}


OPERATIONS = (
    Operation("GET", "/v1/tasks", get_tasks, "All tasks with each node's progress, oldest first"),
    Operation("POST", "/v1/tasks/{id}/cancel", post_cancel, "Cancel a task", WRITE, CancelTaskBody, query=DRY_RUN),
    Operation("GET", "/v1/tasks/{id}", get_task, "One task, by its ID or a unique prefix"),
)
