"""API operations that check the redundancy of the SAN: whether parts can be stopped, and the audit with its acceptances."""

from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag, query_int
from agent.api.routes import DRY_RUN, WRITE, Operation, ParameterKind, QueryParam
from agent.cluster.san.checks.question import DEFAULT_SETTLE_SECONDS
from agent.cluster.san.checks.restart import RestartClaim
from agent.features.audit.acceptances.san_accept import accept_weaknesses
from agent.features.audit.checks.san_report import all_weaknesses, audit_json
from agent.node import Node
from agent.reports.san.ok_to_stop import StopRequest, ok_to_stop_json
from agent.responses.ok_to_stop import OkToStopJson
from agent.responses.san import AuditChangeJson, AuditJson
from store.errors import UsageError

MAX_PARTS = 64
_MAX_MIN_PATHS = 64
_MAX_SETTLE_SECONDS = 86_400
_MAX_SINCE_SECONDS = 365 * 86_400


class AuditAcceptBody(msgspec.Struct, forbid_unknown_fields=True):
    """Accept the single points of failure with these IDs, which requires a `reason`. `revoke` removes their acceptance."""

    ids: Annotated[list[Annotated[str, Meta(max_length=64)]], Meta(min_length=1, max_length=MAX_PARTS)]
    reason: ReasonText = ""
    revoke: bool = False


async def get_ok_to_stop(node: Node, request: Request) -> JsonResponse[OkToStopJson]:
    """Answer from the latest reports. With `confirm`, every node polls its paths again before the answer can be yes."""
    since = query_int(request, "since", 0, _MAX_SINCE_SECONDS)
    stop = StopRequest(
        _names(request, "parts"),
        query_int(request, "min_paths", 1, _MAX_MIN_PATHS),
        query_int(request, "settle", DEFAULT_SETTLE_SECONDS, _MAX_SETTLE_SECONDS, least=0),
        request.query_params.get("after", ""),
        RestartClaim(query_flag(request, "returned"), since, query_flag(request, "verified")),
        confirm=query_flag(request, "confirm"),
        ignore_luns=_names(request, "ignore_luns") if "ignore_luns" in request.query_params else (),
        ignore_nodes=_names(request, "ignore_nodes") if "ignore_nodes" in request.query_params else (),
    )
    return json_response(await ok_to_stop_json(node, stop))


def _names(request: Request, parameter: str) -> list[str]:
    names = request.query_params.get(parameter, "").split(",")
    if not all(name.strip() for name in names) or len(names) > MAX_PARTS:
        raise UsageError(f"{parameter}: expected 1 to {MAX_PARTS} names, separated by commas", code="malformed")
    return names


async def get_audit(node: Node, _: Request) -> JsonResponse[AuditJson]:
    return json_response(await audit_json(node.view))


async def post_accept(node: Node, request: Request) -> JsonResponse[AuditChangeJson]:
    body, dry_run = await body_as(request, AuditAcceptBody), query_flag(request, "dry_run")
    if not body.revoke and not body.reason.strip():
        raise UsageError("a reason is required to accept a single point of failure", code="malformed", hint="Add --reason TEXT")
    weaknesses = await all_weaknesses(node.view)
    changed, edit = await accept_weaknesses(
        node.view, node.writer, weaknesses, body.ids, reason=body.reason, revoke=body.revoke, dry_run=dry_run
    )
    return json_response({"ids": changed, "accepted": not body.revoke, "edit": str(edit) if edit else None, "dry_run": dry_run})


OPERATIONS = (
    Operation(
        "GET",
        "/v1/san/ok-to-stop",
        get_ok_to_stop,
        "Whether every LUN keeps a working path if these parts are stopped",
        query=(
            QueryParam("parts", ParameterKind.LIST, required=True),
            QueryParam("min_paths", ParameterKind.NUMBER),
            QueryParam("settle", ParameterKind.NUMBER),
            QueryParam("confirm", ParameterKind.FLAG),
            QueryParam("after"),
            QueryParam("returned", ParameterKind.FLAG),
            QueryParam("since", ParameterKind.NUMBER),
            QueryParam("verified", ParameterKind.FLAG),
            QueryParam("ignore_luns", ParameterKind.LIST),
            QueryParam("ignore_nodes", ParameterKind.LIST),
        ),
    ),
    Operation("GET", "/v1/san/audit", get_audit, "The single points of failure"),
    Operation(
        "POST",
        "/v1/san/audit/accept",
        post_accept,
        "Accept single points of failure, or revoke that",
        WRITE,
        AuditAcceptBody,
        query=DRY_RUN,
    ),
)
