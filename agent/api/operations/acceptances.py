"""API operations on acceptances of all kinds."""

from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.features.accept.plan import accept
from agent.features.accept.stored import acceptance_json, find_revocable, stored_acceptances
from agent.features.audit.checks.san_report import all_weaknesses
from agent.node import Node
from agent.responses.acceptances import AcceptancePlanJson, RevokedAcceptancesJson, StoredAcceptancesJson

_Ids = Annotated[list[Annotated[str, Meta(max_length=64)]], Meta(min_length=1, max_length=1024)]


class AcceptProblemsBody(msgspec.Struct, forbid_unknown_fields=True):
    """Accept the problems of the status and the warnings of the audit that have these IDs. Only a dry run needs no `reason`.

    With `shown` (the hash that a dry run returned), the request is refused unless it silences exactly what that dry run listed.
    """

    ids: _Ids
    reason: ReasonText = ""
    expires_seconds: Annotated[int, Meta(ge=1, le=10 * 365 * 86400)] | None = None
    shown: str | None = None


class RevokeAcceptancesBody(msgspec.Struct, forbid_unknown_fields=True):
    """Revoke the acceptances with these IDs. If one of them cannot be revoked, none is."""

    ids: _Ids
    reason: ReasonText = ""


async def get_acceptances(node: Node, _: Request) -> JsonResponse[StoredAcceptancesJson]:
    await node.view.prepare_diagnosis()
    listed = [acceptance_json(node.view, node.runner.engine.replica, item) for item in stored_acceptances(node.view)]
    return json_response({"acceptances": sorted(listed, key=lambda item: (item["since"], item["kind"], item["id"]))})


async def post_acceptance(node: Node, request: Request) -> JsonResponse[AcceptancePlanJson]:
    body, dry_run = await body_as(request, AcceptProblemsBody), query_flag(request, "dry_run")
    plan = await accept(
        node.problems,
        node.writer,
        body.ids,
        reason=body.reason,
        expires_seconds=body.expires_seconds,
        shown=body.shown,
        dry_run=dry_run,
    )
    return json_response(plan)


async def post_revocation(node: Node, request: Request) -> JsonResponse[RevokedAcceptancesJson]:
    body, dry_run = await body_as(request, RevokeAcceptancesBody), query_flag(request, "dry_run")
    found = find_revocable(node.view, await all_weaknesses(node.view), body.ids)
    revoked = [acceptance_json(node.view, node.runner.engine.replica, item) for item in found]
    edit = await node.writer.record({key: None for item in found for key in item.keys}, reason=body.reason, dry_run=dry_run)
    return json_response({"revoked": revoked, "edit": str(edit) if edit else None, "dry_run": dry_run})


OPERATIONS = (
    Operation("GET", "/v1/acceptances", get_acceptances, "All acceptances, with their authors, reasons and expiry times"),
    Operation(
        "POST",
        "/v1/acceptances",
        post_acceptance,
        "Accept problems of the status or warnings of the audit as intended",
        WRITE,
        AcceptProblemsBody,
        query=DRY_RUN,
    ),
    Operation("POST", "/v1/acceptances/revoke", post_revocation, "Revoke acceptances", WRITE, RevokeAcceptancesBody, query=DRY_RUN),
)
