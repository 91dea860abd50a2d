"""API operations that create a task. Each returns the plan, and the new task unless it is a dry run."""

from dataclasses import replace
from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.edits.write_errors import ConflictOpen
from agent.features.membership.admins import require_admin
from agent.features.tasks.agentless import agentless_warnings
from agent.features.tasks.edits import create_task, new_task_id
from agent.features.tasks.plans import Plan, plan_rescan, plan_resize, resizable_wwid
from agent.features.tasks.report import resolve_task_id, task_report
from agent.features.tasks.retirement import draft_retirement, plan_retirement
from agent.node import Node
from agent.responses.tasks import TaskCreationJson
from store.document import TASK_PREFIX, WWID_PREFIX
from store.errors import PathmeshError, UsageError
from store.limits import limit

INSPECTION_SECONDS = 30.0
"""How long the nodes have to inspect a LUN. A path that has just failed can delay an inspection by about 15 s."""

_LunName = Annotated[str, Meta(min_length=1, max_length=1024)]
_NodeNames = Annotated[list[Annotated[str, Meta(max_length=256)]], Meta(max_length=limit("members"))]


class RescanBody(msgspec.Struct, forbid_unknown_fields=True):
    """Scan for new LUNs on `nodes`, or on all nodes."""

    nodes: _NodeNames | None = None
    reason: ReasonText = ""


class ResizeBody(msgspec.Struct, forbid_unknown_fields=True):
    """Grow the map of `lun` on all nodes. With `pvresize`, one node then grows the physical volume or reports the command.

    List nodes in `ignore_nodes` only after verifying that no guest there has the LUN as its disk.
    """

    lun: _LunName
    pvresize: bool = False
    ignore_nodes: _NodeNames = []
    reason: ReasonText = ""


class RetireLunBody(msgspec.Struct, forbid_unknown_fields=True):
    """Retire `lun`. Pass a dry run's `inactive_volumes` as `confirmed_volumes`. If it has `needs_override`, set `lose_queued_writes`."""

    lun: _LunName
    dead: bool = False
    ignore_nodes: _NodeNames = []
    confirmed_volumes: list[str] = []
    lose_queued_writes: bool = False
    reason: ReasonText = ""


async def post_rescan(node: Node, request: Request) -> JsonResponse[TaskCreationJson]:
    body = await body_as(request, RescanBody)
    await _prepare(node)
    return await _create(node, request, plan_rescan(node.view, new_task_id(), body.nodes or ()), body.reason)


async def post_resize(node: Node, request: Request) -> JsonResponse[TaskCreationJson]:
    body = await body_as(request, ResizeBody)
    if body.ignore_nodes and not body.pvresize:
        raise UsageError("ignore_nodes requires pvresize", code="malformed")
    await _prepare(node)
    wwid = resizable_wwid(node.view, body.lun)
    try:
        answers = await node.host.tasks.inspect_everywhere(wwid, INSPECTION_SECONDS)
    except PathmeshError as error:
        if error.code != "busy" or body.pvresize:
            raise
        answers = {}  # a script may resize many LUNs in parallel, and the plan then warns that the risks are unknown
    await _prepare(node)
    plan = plan_resize(node.view, new_task_id(), wwid, pvresize=body.pvresize, answers=answers, ignore_nodes=body.ignore_nodes)
    return await _create(node, request, plan, body.reason)


async def post_retire(node: Node, request: Request) -> JsonResponse[TaskCreationJson]:
    """Ask all nodes to inspect the LUN, and create the task if nothing forbids it. A dry run also inspects."""
    body, engine = await body_as(request, RetireLunBody), node.runner.engine
    if body.lose_queued_writes and not body.dead:
        raise UsageError("lose_queued_writes requires dead", code="malformed")
    require_admin(engine, "retire a LUN")
    await _prepare(node)
    task = draft_retirement(node.view, new_task_id(), body.lun, dead=body.dead, ignore_nodes=body.ignore_nodes)
    task = replace(task, confirmed_volumes=tuple(sorted(set(body.confirmed_volumes))), lose_queued_writes=body.lose_queued_writes)
    if engine.replica.registers.in_conflict(WWID_PREFIX + task.wwid):
        raise ConflictOpen(WWID_PREFIX + task.wwid)
    answers = await node.host.tasks.inspect_everywhere(task.wwid, INSPECTION_SECONDS)
    await node.view.prepare_config()
    return await _create(node, request, plan_retirement(node.view, task, answers, dry_run=query_flag(request, "dry_run")), body.reason)


async def _prepare(node: Node) -> None:
    node.writer.check_level([TASK_PREFIX])
    await node.view.prepare_config()
    await node.view.matrix.refresh_in_batches()


async def _create(node: Node, request: Request, plan: Plan, reason: str) -> JsonResponse[TaskCreationJson]:
    dry_run, task_id = query_flag(request, "dry_run"), plan.task.id
    plan = replace(plan, risks=[*plan.risks, *agentless_warnings(node.view, plan.task)])
    if not dry_run:
        await node.host.tasks.created(task_id)
    dot = await create_task(node.view, node.writer, plan.task, reason=reason, dry_run=dry_run)
    report = None if dry_run else task_report(node.view, resolve_task_id(node.view, task_id))
    return json_response({"task": report, "plan": plan.json(), "edit": str(dot) if dot else None, "dry_run": dry_run})


OPERATIONS = (
    Operation("POST", "/v1/tasks/rescan", post_rescan, "Scan for new LUNs on all nodes", WRITE, RescanBody, query=DRY_RUN),
    Operation("POST", "/v1/tasks/resize", post_resize, "Grow a LUN's map on all nodes", WRITE, ResizeBody, query=DRY_RUN),
    Operation(
        "POST", "/v1/tasks/retire", post_retire, "Remove a LUN from the configuration and all hosts", WRITE, RetireLunBody, query=DRY_RUN
    ),
)
