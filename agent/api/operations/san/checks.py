"""API operations that check the redundancy of the SAN: whether parts can be stopped, and the audit with its acceptances."""

from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import ReasonText, body_as, json_response, query_flag, query_int
from agent.api.routes import DRY_RUN, WRITE, Operation, ParameterKind, QueryParam
from agent.node import Node
from agent.reports.ok_to_stop import StopRequest, ok_to_stop_json
from agent.reports.san_audit import audit_json, current_audit
from agent.san.checks.audit import ACCEPTED_PREFIX
from agent.san.checks.question import DEFAULT_SETTLE_SECONDS
from agent.san.checks.restart import RestartClaim
from store.errors import UsageError, quote_for_message

MAX_PARTS = 64
_MAX_MIN_PATHS = 64
_MAX_SETTLE_SECONDS = 86_400
_MAX_SINCE_SECONDS = 365 * 86_400
_MAX_STORED_MESSAGE_CHARS = 400


class AuditAcceptBody(msgspec.Struct, forbid_unknown_fields=True):
    """Accept the single points of failure with these IDs, which requires a `reason`. `revoke` removes their acceptance."""

    ids: Annotated[list[Annotated[str, Meta(max_length=64)]], Meta(min_length=1, max_length=MAX_PARTS)]
    reason: ReasonText = ""
    revoke: bool = False


async def get_ok_to_stop(node: Node, request: Request) -> Response:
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


async def get_audit(node: Node, _: Request) -> Response:
    return json_response(await audit_json(node.view))


async def post_accept(node: Node, request: Request) -> Response:
    body, dry_run = await body_as(request, AuditAcceptBody), query_flag(request, "dry_run")
    if not body.revoke and not body.reason.strip():
        raise UsageError("a reason is required to accept a single point of failure", code="malformed", hint="Add --reason TEXT")
    await node.view.prepare_san()
    stored, messages = node.view.config.san, {weakness.id: weakness.message for weakness in current_audit(node.view).weaknesses}
    changes: dict[str, dict[str, str] | None] = {}
    for name in body.ids:
        key = ACCEPTED_PREFIX + name
        if name not in messages and not (body.revoke and key in stored):
            message = f"no single point of failure has the ID {quote_for_message(name)}"
            raise UsageError(message, code="not-found", hint="Run `pathmesh san audit` to list the IDs")
        value = None if body.revoke else {"reason": body.reason, "message": messages[name][:_MAX_STORED_MESSAGE_CHARS]}
        if value != stored.get(key):
            changes[key] = value
    edit = await node.writer.record(changes, reason=body.reason, dry_run=dry_run) if changes else None
    changed = [key.removeprefix(ACCEPTED_PREFIX) for key in changes]
    return json_response({"ids": changed, "accepted": not body.revoke, "edit": str(edit) if edit else None, "dry_run": dry_run})


OPERATIONS = (
    Operation(
        "GET",
        "/v1/san/ok-to-stop",
        get_ok_to_stop,
        "Whether every LUN keeps a working path if these parts are stopped",
        query=(
            QueryParam("parts"),
            QueryParam("min_paths", ParameterKind.NUMBER),
            QueryParam("settle", ParameterKind.NUMBER),
            QueryParam("confirm", ParameterKind.FLAG),
            QueryParam("after"),
            QueryParam("returned", ParameterKind.FLAG),
            QueryParam("since", ParameterKind.NUMBER),
            QueryParam("verified", ParameterKind.FLAG),
            QueryParam("ignore_luns"),
            QueryParam("ignore_nodes"),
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
