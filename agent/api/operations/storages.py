"""API operations for storages: status, volumes, activation, creation of volume groups and approval of portals."""

from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request

from agent.api.requests import JsonResponse, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation, QueryParam
from agent.cluster.view.queries.lun_names import lun_names
from agent.node import Node
from agent.reports.storages import storages_json, volumes_json
from agent.responses.storages import (
    ActivatedGroupJson,
    ActivatedMapsJson,
    AllowedPortalsJson,
    CreatedGroupJson,
    LogicalVolumesJson,
    StoragesJson,
    VolumesJson,
)
from apply.config.login_portals import PORTAL_PREFIX, revocation_warnings
from apply.options.portals import MAX_PORTALS, canonical_approval
from store.errors import PathmeshError, UsageError
from store.limits import limit
from store.replica.auth.members import Role

VolumeNames = Annotated[list[Annotated[str, Meta(min_length=1, max_length=512)]], Meta(max_length=256)]


class ActivateBody(msgspec.Struct, forbid_unknown_fields=True):
    """Activate a storage or some of its volumes.

    A volume is a LUN, by any name or as `<storage>:<LUN>`. For a volume group, it is the name of a logical volume. `all` activates
    every logical volume of a volume group that is shared with other nodes. A logical volume that is active on another node is refused
    without `allow_active_elsewhere`, which is for a live migration, a cluster file system, or a failover after fencing.
    """

    volumes: VolumeNames = []
    all: bool = False
    allow_active_elsewhere: bool = False


class DeactivateBody(msgspec.Struct, forbid_unknown_fields=True):
    """Deactivate logical volumes of a volume group. An empty list deactivates all of them."""

    volumes: VolumeNames = []


class CreateGroupBody(msgspec.Struct, forbid_unknown_fields=True):
    """Create a volume group. List nodes in `ignore_nodes` only after verifying that they do not use the LUN. `reason` is logged.

    `overwrite_unknown_data` permits a LUN that is not blank, but has no known signature.
    """

    ignore_nodes: Annotated[list[Annotated[str, Meta(min_length=1, max_length=64)]], Meta(max_length=limit("members"))] = []
    overwrite_unknown_data: bool = False
    reason: Annotated[str, Meta(max_length=512)] = ""


class AllowBody(msgspec.Struct, forbid_unknown_fields=True):
    """Allow nodes to log in to iSCSI portals (`ADDRESS[:PORT]`), or to connect NVMe subsystems (`NQN@ADDRESS[:PORT]`).

    `revoke` forbids it, no matter who configured them.
    """

    portals: Annotated[list[Annotated[str, Meta(max_length=288)]], Meta(min_length=1, max_length=MAX_PORTALS)]
    revoke: bool = False
    reason: Annotated[str, Meta(max_length=512)] = ""


async def get_storages(node: Node, _: Request) -> JsonResponse[StoragesJson]:
    return json_response({"digest": node.view.config.digest, "node": node.identity.name, "storages": storages_json(node)})


async def get_volumes(node: Node, request: Request) -> JsonResponse[VolumesJson]:
    name = request.query_params.get("node", node.identity.name)
    if name not in node.view.node_names():
        raise UsageError(f"no node named {name[:80]!r}", code="malformed", hint="Run `pathmesh node ls` to list the nodes")
    return json_response(volumes_json(node, request.path_params["id"], name))


async def post_activate(node: Node, request: Request) -> JsonResponse[ActivatedMapsJson | ActivatedGroupJson]:
    body, dry_run = await body_as(request, ActivateBody), query_flag(request, "dry_run")
    name = request.path_params["id"]
    result = await node.host.storages.activate(
        name, _volumes(node, name, body), everything=body.all, allow_active_elsewhere=body.allow_active_elsewhere, dry_run=dry_run
    )
    return json_response(result)


def _volumes(node: Node, name: str, body: ActivateBody) -> list[str]:
    """Return the requested volumes. For a storage that offers multipath maps, LUN names are resolved to WWIDs."""
    storage = node.view.config.model.storages.get(name)
    if storage is None or not storage.offers_maps:
        return body.volumes
    names = lun_names(node.view)
    return [names.resolve_existing(volume.removeprefix(f"{name}:"), writing=True) for volume in body.volumes]


async def post_deactivate(node: Node, request: Request) -> JsonResponse[LogicalVolumesJson]:
    body = await body_as(request, DeactivateBody)
    return json_response(await node.host.storages.deactivate(request.path_params["id"], body.volumes))


async def post_create_vg(node: Node, request: Request) -> JsonResponse[CreatedGroupJson]:
    body, dry_run = await body_as(request, CreateGroupBody), query_flag(request, "dry_run")
    result = await node.host.storages.create_group(
        request.path_params["id"],
        dry_run=dry_run,
        ignored=body.ignore_nodes,
        overwrite_unknown_data=body.overwrite_unknown_data,
        reason=body.reason,
    )
    return json_response(result)


async def post_allow_portals(node: Node, request: Request) -> JsonResponse[AllowedPortalsJson]:
    body, dry_run = await body_as(request, AllowBody), query_flag(request, "dry_run")
    engine = node.runner.engine
    portals = {canonical_approval(word): word for word in body.portals}
    if "" in portals:
        message = f"{portals['']!r} is not a valid portal: expected an IP address with an optional port, for NVMe after `NQN@`"
        raise UsageError(message, code="malformed")
    if engine.member is None or engine.member.role is not Role.ADMIN:
        raise PathmeshError("only an admin node can allow or revoke portals", code="forbidden", hint="Run the command on an admin node")
    registers, value = engine.replica.registers, {"login": "no" if body.revoke else "yes"}
    keys = [PORTAL_PREFIX + portal for portal in portals]
    changes = {key: value for key in keys if registers.value(key) != value or registers.in_conflict(key)}
    policy = node.host.portals.cached()
    warnings = list(revocation_warnings(portals, policy)) if body.revoke and policy is not None else []
    edit = await node.writer.record(changes, reason=body.reason, dry_run=dry_run, over_conflict=True) if changes else None
    return json_response(
        {
            "portals": sorted(portals),
            "allowed": not body.revoke,
            "edit": str(edit) if edit else None,
            "dry_run": dry_run,
            "warnings": warnings,
        }
    )


OPERATIONS = (
    Operation("GET", "/v1/storages", get_storages, "Storages, their underlying devices and their state on each node"),
    Operation(
        "GET",
        "/v1/storages/{id}/volumes",
        get_volumes,
        "The volumes of a storage on a node, and what uses them",
        query=(QueryParam("node"),),
    ),
    Operation(
        "POST",
        "/v1/storages/{id}/activate",
        post_activate,
        "Activate a storage or some of its volumes on this node",
        WRITE,
        ActivateBody,
        query=DRY_RUN,
    ),
    Operation("POST", "/v1/storages/{id}/deactivate", post_deactivate, "Deactivate logical volumes on this node", WRITE, DeactivateBody),
    Operation(
        "POST",
        "/v1/storages/{id}/create-vg",
        post_create_vg,
        "Create a storage's volume group on its base volume",
        WRITE,
        CreateGroupBody,
        query=DRY_RUN,
    ),
    Operation("POST", "/v1/portals/allow", post_allow_portals, "Allow or forbid logins to portals", WRITE, AllowBody, query=DRY_RUN),
)
