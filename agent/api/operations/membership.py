"""API operations for members, join tokens, maintenance, connectivity, leaving, the feature level and `doctor`."""

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag, query_int, request_reason
from agent.api.routes import DRY_RUN, DRY_RUN_REASON, WRITE, Operation, ParameterKind, QueryParam
from agent.cluster.view.connectivity import connectivity_document, read_connectivity, with_own_failures
from agent.cluster.view.queries.guests import guests_on, mounts_by_lun
from agent.features.membership.admins import admin_names
from agent.node import Node
from agent.reports.node_readiness import readiness_json
from agent.reports.own_node.doctor import doctor_json, recommendations
from agent.reports.own_node.file_checks import check_files
from agent.responses.cells import LivenessJson
from agent.responses.membership import (
    LeaveJson,
    LevelJson,
    MaintenanceChangeJson,
    MembersJson,
    NewTokenJson,
    RaisedLevelJson,
    ReachJson,
    ReadinessJson,
    RevokedTokenJson,
    TokensJson,
)
from agent.responses.recovery import EvictedNodeJson, RemovalJson
from agent.responses.service import DoctorJson
from gossip.runner import boottime_ms
from store.health.cells import GOSSIP_REACH


class TokenBody(msgspec.Struct, forbid_unknown_fields=True):
    """The parameters of a new join token."""

    role: str = "editor"
    uses: int = 1
    ttl_seconds: int = 3600


class MaintenanceBody(msgspec.Struct, forbid_unknown_fields=True):
    """Start or end maintenance for a node. Without `expires_seconds`, it ends after 24 hours, and with null never."""

    on: bool
    reason: ReasonText = ""
    expires_seconds: Annotated[int, Meta(ge=1, le=10 * 365 * 86400)] | UnsetType | None = UNSET


class LeaveBody(msgspec.Struct, forbid_unknown_fields=True):
    """Leave the cluster. With `purge`, first remove what Pathmesh wrote to this host.

    `wait_seconds` is how long to wait until another member knows.
    """

    purge: bool = False
    wait_seconds: Annotated[int, Meta(ge=1, le=600)] = 20
    reason: ReasonText = ""


class LevelBody(msgspec.Struct, forbid_unknown_fields=True):
    """Raise the cluster's feature level."""

    level: Annotated[int, Meta(ge=1, le=1000)]
    reason: ReasonText = ""


async def get_members(node: Node, _: Request) -> JsonResponse[MembersJson]:
    return json_response({"members": node.members.describe()})


async def get_tokens(node: Node, _: Request) -> JsonResponse[TokensJson]:
    return json_response({"tokens": await node.members.list_tokens()})


async def post_token(node: Node, request: Request) -> JsonResponse[NewTokenJson]:
    body = await body_as(request, TokenBody)
    node.runner.require_writable()
    return json_response(await node.members.create_token(body.role, body.uses, body.ttl_seconds))


async def delete_token(node: Node, request: Request) -> JsonResponse[RevokedTokenJson]:
    await node.members.revoke_token(request.path_params["id"])
    return json_response({"revoked": request.path_params["id"]})


async def delete_member(node: Node, request: Request) -> JsonResponse[RemovalJson | EvictedNodeJson]:
    """Retire a member. With `evict`, also revoke the member's edits that this node has not seen.

    The response to an eviction lists the revoked edits that are known here, and the live tokens.
    """
    evict = query_flag(request, "evict")
    result = await node.removals.remove(
        request.path_params["name"], evict=evict, reason=request_reason(request), dry_run=query_flag(request, "dry_run")
    )
    if not evict:
        return json_response(result)
    tokens = [token for token in await node.members.list_tokens() if token["state"] == "live"]
    admins = [name for name in admin_names(node.runner.engine) if name not in (node.identity.name, result["retired"])]
    eviction: EvictedNodeJson = {**result, "tokens": tokens, "other_admins": admins}
    return json_response(eviction)


async def put_maintenance(node: Node, request: Request) -> JsonResponse[MaintenanceChangeJson]:
    """Start or end maintenance. Repeating the request with other values updates the entry. Ending it twice is harmless."""
    body, name, dry_run = await body_as(request, MaintenanceBody), request.path_params["name"], query_flag(request, "dry_run")
    dot = await node.members.set_maintenance(name, body.on, reason=body.reason, expires_seconds=body.expires_seconds, dry_run=dry_run)
    maintenance = node.view.maintenance().get(name)
    entry = maintenance and node.members.maintenance_json(name, maintenance)
    answer: MaintenanceChangeJson = {"name": name, "maintenance": entry, "edit": str(dot) if dot else None, "dry_run": dry_run}
    has_report = name in node.view.fresh_nodes() and bool(node.view.entries(name))
    if body.on and has_report:
        answer["guests"] = guests_on(node.view, name)
        answer["mounts"] = sorted(set().union(*mounts_by_lun(node.view, name).values()))
    return json_response(answer)


async def get_readiness(node: Node, request: Request) -> JsonResponse[ReadinessJson]:
    return json_response(await readiness_json(node, request.path_params["name"], query_int(request, "request", 0, 2**53)))


async def get_reach(node: Node, _: Request) -> JsonResponse[ReachJson]:
    return json_response(connectivity_json(node))


def connectivity_json(node: Node) -> ReachJson:
    """Return the connectivity matrix. This node's row is current, and the others are as last reported by reachable nodes only."""
    view, now = node.view, boottime_ms()
    members = {m.name: m for m in node.runner.engine.replica.registry.active}
    nodes: dict[str, LivenessJson] = {
        name: {"state": node.members.status_of(name, now), "age_seconds": view.age_seconds(name)} for name in members
    }
    reachable = frozenset(view.fresh_nodes())
    reports = {name: read_connectivity(view.cell(name, GOSSIP_REACH, "reach")) if name in reachable else None for name in members}
    if node.identity.name in reports:
        reports[node.identity.name] = node.host.connectivity
    return with_own_failures(connectivity_document(nodes, reports), node.identity.name, view.connection_failures())


async def post_leave(node: Node, request: Request) -> JsonResponse[LeaveJson]:
    body = await body_as(request, LeaveBody)
    node.runner.require_writable()
    dry_run = query_flag(request, "dry_run")
    return json_response(await node.departure.leave(purge=body.purge, wait_seconds=body.wait_seconds, reason=body.reason, dry_run=dry_run))


async def get_level(node: Node, _: Request) -> JsonResponse[LevelJson]:
    return json_response(node.feature_levels.describe())


async def put_level(node: Node, request: Request) -> JsonResponse[RaisedLevelJson]:
    body, dry_run = await body_as(request, LevelBody), query_flag(request, "dry_run")
    dot, changes = await node.feature_levels.raise_to(body.level, reason=body.reason, dry_run=dry_run)
    return json_response(
        {**node.feature_levels.describe(), "edit": str(dot) if dot else None, "dry_run": dry_run, "changes": changes.json()}
    )


async def get_doctor(node: Node, _: Request) -> JsonResponse[DoctorJson]:
    """Return this node's problems, most severe first. The list is empty if there are none."""
    files = await check_files(node)
    return json_response(doctor_json(node, recommendations(node, files.recommendations), files.findings))


OPERATIONS = (
    Operation("GET", "/v1/members", get_members, "The nodes that belong to the cluster"),
    Operation("GET", "/v1/members/tokens", get_tokens, "The join tokens of this node"),
    Operation("POST", "/v1/members/tokens", post_token, "Create a join token", WRITE, TokenBody),
    Operation("DELETE", "/v1/members/tokens/{id}", delete_token, "Revoke a join token", WRITE),
    Operation(
        "DELETE",
        "/v1/members/{name}",
        delete_member,
        "Retire or evict a node permanently",
        WRITE,
        query=(*DRY_RUN_REASON, QueryParam("evict", ParameterKind.FLAG)),
    ),
    Operation(
        "PUT",
        "/v1/members/{name}/maintenance",
        put_maintenance,
        "Start or end maintenance for a node",
        WRITE,
        MaintenanceBody,
        query=DRY_RUN,
    ),
    Operation(
        "GET",
        "/v1/members/{name}/readiness",
        get_readiness,
        "Whether a new report shows a node without a problem, even if it is in maintenance",
        query=(QueryParam("request", ParameterKind.NUMBER),),
    ),
    Operation("GET", "/v1/members/reach", get_reach, "Which nodes can reach each other"),
    Operation("POST", "/v1/leave", post_leave, "Remove this node from the cluster", WRITE, LeaveBody, query=DRY_RUN),
    Operation("GET", "/v1/cluster/level", get_level, "The feature level of the cluster, and the levels that the nodes support"),
    Operation("PUT", "/v1/cluster/level", put_level, "Raise the feature level", WRITE, LevelBody, query=DRY_RUN),
    Operation("GET", "/v1/doctor", get_doctor, "The problems on this node and how to fix them"),
)
