"""The API operation that starts and ends the maintenance of a part of the SAN."""

from typing import Annotated

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.edits.san_maintenance import outage_warnings, set_part_maintenance
from agent.node import Node
from agent.responses.san import PartMaintenanceJson


class PartMaintenanceBody(msgspec.Struct, forbid_unknown_fields=True):
    """Start or end maintenance for a port, an adapter, a controller, a fabric or an array."""

    part: Annotated[str, msgspec.Meta(min_length=1, max_length=256)]
    on: bool
    reason: ReasonText = ""
    expires_seconds: Annotated[int, msgspec.Meta(ge=1, le=10 * 365 * 86400)] | None = None


async def put_part_maintenance(node: Node, request: Request) -> JsonResponse[PartMaintenanceJson]:
    """Start or end maintenance. Repeating the request with other values updates the entry. Ending it twice is harmless."""
    body, dry_run = await body_as(request, PartMaintenanceBody), query_flag(request, "dry_run")
    part, dot = await set_part_maintenance(
        node.view, node.writer, body.part, on=body.on, reason=body.reason, expires_seconds=body.expires_seconds, dry_run=dry_run
    )
    warnings = outage_warnings(node.view.san(), part) if body.on else []
    window = node.view.san_maintenance().get(part)
    return json_response(
        {"part": part, "maintenance": window and window.json(), "edit": str(dot) if dot else None, "dry_run": dry_run, "warnings": warnings}
    )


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
