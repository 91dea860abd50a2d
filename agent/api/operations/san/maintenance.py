"""The API operation that starts and ends the maintenance of a part of the SAN."""

from functools import partial
from typing import Annotated

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.edits.san_maintenance import outage_warnings, set_part_maintenance
from agent.node import Node
from agent.reports.san.maintenance_check import check_start
from agent.responses.san import PartMaintenanceJson


class PartMaintenanceBody(msgspec.Struct, forbid_unknown_fields=True):
    """Start or end maintenance for a port, an adapter, a controller, a fabric or an array.

    Without `expires_seconds`, it ends after 24 hours, and with null never. `even_if_unsafe` starts it although the part may not be stopped.
    """

    part: Annotated[str, msgspec.Meta(min_length=1, max_length=256)]
    on: bool
    reason: ReasonText = ""
    expires_seconds: Annotated[int, msgspec.Meta(ge=1, le=10 * 365 * 86400)] | msgspec.UnsetType | None = msgspec.UNSET
    even_if_unsafe: bool = False


async def put_part_maintenance(node: Node, request: Request) -> JsonResponse[PartMaintenanceJson]:
    """Start or end maintenance. Repeating the request with other values updates the entry. Ending it twice is harmless."""
    body, dry_run = await body_as(request, PartMaintenanceBody), query_flag(request, "dry_run")
    write = partial(
        set_part_maintenance, node.view, node.writer, body.part, on=body.on, reason=body.reason, expires_seconds=body.expires_seconds
    )
    check = None
    if body.on:
        part, _ = await write(dry_run=True)  # an invalid request fails before all nodes poll
        check = await check_start(node, part, body.part, even_if_unsafe=body.even_if_unsafe, dry_run=dry_run)
    part, dot = await write(dry_run=dry_run)
    window = node.view.san_maintenance().get(part)
    answer: PartMaintenanceJson = {
        "part": part,
        "maintenance": window and window.json(),
        "edit": str(dot) if dot else None,
        "dry_run": dry_run,
        "warnings": outage_warnings(node.view.san(), part) if body.on else [],
    }
    if check is not None:
        answer["check"] = check
    return json_response(answer)


OPERATIONS = (
    Operation(
        "PUT",
        "/v1/san/maintenance",
        put_part_maintenance,
        "Start or end maintenance for a part of the SAN",
        WRITE,
        PartMaintenanceBody,
        query=DRY_RUN,
    ),
)
