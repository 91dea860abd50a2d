"""Operations on storages: how they fare, their volumes, and what this node is asked to do with them."""

from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import body_as, flag, json_response
from agent.api.routes import DRY, Access, Operation, Query
from agent.node import Node
from agent.reports.storages import storages_json, volumes_json
from agent.view.lun_names import lun_names
from apply.config.login_portals import PORTAL_PREFIX
from apply.options.portals import MOST, canonical_portal
from store.errors import PathmeshError, UsageError
from store.limits import limit
from store.replica.auth.members import Role

Volumes = Annotated[list[Annotated[str, Meta(min_length=1, max_length=512)]], Meta(max_length=256)]


class ActivateBody(msgspec.Struct, forbid_unknown_fields=True):
    """Activate a storage, or some of its volumes: LUNs by any name, or `<storage>:<LUN>`; of a volume group names of logical volumes.

    `all`: every logical volume of a group that other nodes have too.
    """

    volumes: Volumes = []
    all: bool = False


class DeactivateBody(msgspec.Struct, forbid_unknown_fields=True):
    """Deactivate logical volumes of a volume group; all if none is named."""

    volumes: Volumes = []


class CreateGroupBody(msgspec.Struct, forbid_unknown_fields=True):
    """Make a volume group. `ignore_nodes` are nodes of which somebody made sure that they do not use the LUN; `reason` is logged."""

    ignore_nodes: Annotated[list[Annotated[str, Meta(min_length=1, max_length=64)]], Meta(max_length=limit("members"))] = []
    reason: Annotated[str, Meta(max_length=512)] = ""


class AllowBody(msgspec.Struct, forbid_unknown_fields=True):
    """Let nodes log in at iSCSI portals, each `ADDRESS` or `ADDRESS:PORT`; with `revoke` no longer, whoever named them."""

    portals: Annotated[list[Annotated[str, Meta(max_length=64)]], Meta(min_length=1, max_length=MOST)]
    revoke: bool = False
    reason: Annotated[str, Meta(max_length=512)] = ""


async def get_storages(node: Node, _: Request) -> Response:
    return json_response({"digest": node.picture.config.digest, "node": node.birth.name, "storages": storages_json(node)})


async def get_volumes(node: Node, request: Request) -> Response:
    name = request.query_params.get("node", node.birth.name)
    if name not in node.picture.node_names():
        raise UsageError(f"node {name[:80]!r}: there is no such node", code="malformed", hint="see `pathmesh node ls`")
    return json_response(volumes_json(node, request.path_params["id"], name))


async def post_activate(node: Node, request: Request) -> Response:
    body, dry_run = await body_as(request, ActivateBody), flag(request, "dry_run")
    name = request.path_params["id"]
    return json_response(await node.host.storages.activate(name, _volumes(node, name, body), everything=body.all, dry_run=dry_run))


def _volumes(node: Node, name: str, body: ActivateBody) -> list[str]:
    """The volumes that are named, those of a storage of maps by their WWIDs."""
    storage = node.picture.config.model.storages.get(name)
    if storage is None or not storage.offers_maps:
        return body.volumes
    names = lun_names(node.picture)
    return [names.existing(volume.removeprefix(f"{name}:"), writing=True) for volume in body.volumes]


async def post_deactivate(node: Node, request: Request) -> Response:
    body = await body_as(request, DeactivateBody)
    return json_response(await node.host.storages.deactivate(request.path_params["id"], body.volumes))


async def post_create_vg(node: Node, request: Request) -> Response:
    body, dry_run = await body_as(request, CreateGroupBody), flag(request, "dry_run")
    acts = node.host.storages
    answer = await acts.create_group(request.path_params["id"], dry_run=dry_run, ignored=body.ignore_nodes, reason=body.reason)
    return json_response(answer)


async def post_allow(node: Node, request: Request) -> Response:
    body, dry_run = await body_as(request, AllowBody), flag(request, "dry_run")
    engine, portals = node.runner.engine, {canonical_portal(word): word for word in body.portals}
    if "" in portals:
        raise UsageError(f"{portals['']!r} is no portal: it must be an IP address, with or without a port", code="malformed")
    if engine.member is None or engine.member.role is not Role.ADMIN:
        raise PathmeshError("only a node with the role admin may allow or revoke portals", code="forbidden", hint="do it on an admin node")
    fold, value = engine.replica.fold, {"login": "no" if body.revoke else "yes"}
    changes = {PORTAL_PREFIX + portal: value for portal in portals if fold.value(PORTAL_PREFIX + portal) != value}
    edit = await node.writer.record(changes, reason=body.reason, dry_run=dry_run) if changes else None
    return json_response({"portals": sorted(portals), "allowed": not body.revoke, "edit": str(edit) if edit else None, "dry_run": dry_run})


W = Access.WRITE
OPERATIONS = (
    Operation("GET", "/v1/storages", get_storages, "Storages, what they stand on and how they fare on each node"),
    Operation(
        "GET", "/v1/storages/{id}/volumes", get_volumes, "The volumes of a storage on a node, and who uses them", query=(Query("node"),)
    ),
    Operation(
        "POST",
        "/v1/storages/{id}/activate",
        post_activate,
        "Make a storage or volumes of it ready on this node",
        W,
        ActivateBody,
        query=DRY,
    ),
    Operation("POST", "/v1/storages/{id}/deactivate", post_deactivate, "Deactivate logical volumes on this node", W, DeactivateBody),
    Operation(
        "POST", "/v1/storages/{id}/create-vg", post_create_vg, "Make a storage's volume group on its base", W, CreateGroupBody, query=DRY
    ),
    Operation("POST", "/v1/portals/allow", post_allow, "Let nodes log in at iSCSI portals, or no longer", W, AllowBody, query=DRY),
)
