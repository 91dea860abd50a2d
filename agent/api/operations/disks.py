"""API operations that clear a LUN's "data at risk" error by confirming that it is one disk or accepting its smaller size."""

from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, Access, Operation
from agent.diagnosis.disks import identity_of
from agent.edits.accept.disks import accept_size, confirm_disk
from agent.node import Node
from agent.view.lun_names import lun_names
from apply.health.disk_identity import DiskConfirmation


class ShownDisk(msgspec.Struct, forbid_unknown_fields=True):
    """The serial numbers and product names that a dry run returned."""

    serials: list[str]
    products: list[str]


class ConfirmDiskBody(msgspec.Struct, forbid_unknown_fields=True):
    """With `shown`, the request is refused unless the nodes still report exactly these values."""

    shown: ShownDisk | None = None
    reason: Annotated[str, Meta(max_length=4096)] = ""


class AcceptSizeBody(msgspec.Struct, forbid_unknown_fields=True):
    """With `size_bytes`, the request is refused unless the LUN has shrunk to exactly this size."""

    size_bytes: int | None = None
    reason: Annotated[str, Meta(max_length=4096)] = ""


async def post_confirm_disk(node: Node, request: Request) -> Response:
    """Confirm a disk. The response lists the confirmed values as `shown`, and each node's report as `nodes`."""
    body, dry_run = await body_as(request, ConfirmDiskBody), query_flag(request, "dry_run")
    wwid = lun_names(node.view).resolve_existing(request.path_params["wwid"], writing=True)
    shown = DiskConfirmation(frozenset(body.shown.serials), frozenset(body.shown.products)) if body.shown else None
    result = await confirm_disk(node.view, node.writer, wwid, shown=shown, reason=body.reason, dry_run=dry_run)
    nodes = {name: {key: sorted(values) for key, values in identity_of([disk])._asdict().items()} for name, disk in result.disks.items()}
    confirmed = {key: sorted(values) for key, values in result.confirmation._asdict().items()}
    edit = str(result.edit) if result.edit else None
    return json_response({"wwid": wwid, "shown": confirmed, "nodes": nodes, "edit": edit, "dry_run": dry_run})


async def post_accept_size(node: Node, request: Request) -> Response:
    """Accept a smaller size without resizing any map. The response has `size_bytes`, and each node's map size as `map_sizes`."""
    body, dry_run = await body_as(request, AcceptSizeBody), query_flag(request, "dry_run")
    wwid = lun_names(node.view).resolve_existing(request.path_params["wwid"], writing=True)
    result = await accept_size(node.view, node.writer, wwid, shown=body.size_bytes, reason=body.reason, dry_run=dry_run)
    edit = str(result.edit) if result.edit else None
    return json_response({"wwid": wwid, "size_bytes": result.size, "map_sizes": result.map_sizes, "edit": edit, "dry_run": dry_run})


OPERATIONS = (
    Operation(
        "POST",
        "/v1/luns/{wwid}/confirm-disk",
        post_confirm_disk,
        "Confirm that the serial numbers of a LUN belong to one disk",
        Access.WRITE,
        ConfirmDiskBody,
        query=DRY_RUN,
    ),
    Operation(
        "POST",
        "/v1/luns/{wwid}/accept-size",
        post_accept_size,
        "Accept the size to which a LUN has shrunk",
        Access.WRITE,
        AcceptSizeBody,
        query=DRY_RUN,
    ),
)
