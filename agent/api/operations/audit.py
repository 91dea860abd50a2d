"""API operations of the audit."""

from starlette.requests import Request

from agent.api.operations.san.checks import AuditAcceptBody
from agent.api.requests import JsonResponse, body_as, json_response, query_flag, query_int
from agent.api.routes import DRY_RUN, WRITE, Operation, ParameterKind, QueryParam
from agent.features.audit.report.cluster import accept_warnings, audit_report_json
from agent.node import Node
from agent.responses.audit import AuditReportJson
from agent.responses.san import AuditChangeJson
from store.errors import UsageError


async def get_audit_report(node: Node, request: Request) -> JsonResponse[AuditReportJson]:
    """All nodes first read their facts again, unless `refresh` is false.

    The response waits for them for 10 seconds. If `refresh.waiting` names a node, pass `refresh.request` as `resume` to wait longer.
    `strict` checks this node even in maintenance, and lists the checks for its reboot that were not made. `inventory` adds the LUNs
    and the SAN.
    """
    refresh = "refresh" not in request.query_params or query_flag(request, "refresh")
    resume, strict, inventory = query_int(request, "resume", 0, 2**53), query_flag(request, "strict"), query_flag(request, "inventory")
    cluster = node.identity.cluster_name
    report = await audit_report_json(node.problems, node.host, cluster, refresh=refresh, resume=resume, strict=strict, inventory=inventory)
    return json_response(report)


async def post_audit_accept(node: Node, request: Request) -> JsonResponse[AuditChangeJson]:
    body, dry_run = await body_as(request, AuditAcceptBody), query_flag(request, "dry_run")
    if not body.revoke and not body.reason.strip():
        raise UsageError("a reason is required to accept a warning", code="malformed", hint="Add --reason TEXT")
    changed, edit = await accept_warnings(node.problems, node.writer, body.ids, reason=body.reason, revoke=body.revoke, dry_run=dry_run)
    return json_response({"ids": changed, "accepted": not body.revoke, "edit": str(edit) if edit else None, "dry_run": dry_run})


OPERATIONS = (
    Operation(
        "GET",
        "/v1/audit",
        get_audit_report,
        "Whether failover and a reboot will work on every host",
        query=(
            QueryParam("refresh", ParameterKind.FLAG),
            QueryParam("resume", ParameterKind.NUMBER),
            QueryParam("strict", ParameterKind.FLAG),
            QueryParam("inventory", ParameterKind.FLAG),
        ),
    ),
    Operation(
        "POST", "/v1/audit/accept", post_audit_accept, "Accept warnings of the audit, or revoke that", WRITE, AuditAcceptBody, query=DRY_RUN
    ),
)
