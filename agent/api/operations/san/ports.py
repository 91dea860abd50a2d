"""API operations that change what the cluster knows about ports: their labels, confirmations, and the retirement of array ports."""

from typing import Annotated

import msgspec
from msgspec import Meta
from starlette.requests import Request

from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag
from agent.api.routes import DRY_RUN, WRITE, Operation
from agent.cluster.san.labels import PortLabel
from agent.cluster.view.san.path_labels import path_labels, sample_cells
from agent.edits.accept.port import forget_ports
from agent.edits.port_labels import label_ports, resolve_array_port
from agent.edits.san_confirmations import Action, change_confirmations
from agent.node import Node
from agent.responses.san import (
    ConfirmationChangeJson,
    ConfirmationJson,
    ForgottenPortsJson,
    LabelChangeJson,
    LabelJson,
    LabelsJson,
    PortLunJson,
)
from store.limits import limit

PortNames = Annotated[list[Annotated[str, Meta(max_length=512)]], Meta(min_length=1, max_length=limit("array_ports"))]


class LabelBody(msgspec.Struct, forbid_unknown_fields=True):
    """The labels to set on `ports`. An empty string removes a label, and a label that is omitted or null stays as it is."""

    ports: PortNames
    name: str | None = None
    controller: str | None = None
    fabric: str | None = None
    array: str | None = None
    reason: ReasonText = ""


class ConfirmationBody(msgspec.Struct, forbid_unknown_fields=True):
    """Confirm that the parts in `names` are `independent` or that the `labels` of these arrays are right, or `revoke` these IDs."""

    action: Action
    names: Annotated[list[Annotated[str, Meta(max_length=512)]], Meta(min_length=1, max_length=16)]
    reason: ReasonText = ""


class ForgetBody(msgspec.Struct, forbid_unknown_fields=True):
    """With `shown` (the hash that a dry run returned), the request is refused unless it changes exactly what that dry run listed."""

    ports: PortNames
    shown: str | None = None
    reason: ReasonText = ""


async def get_labels(node: Node, _: Request) -> JsonResponse[LabelsJson]:
    return json_response({"labels": [_label_json(port, label) for port, label in node.view.config.port_labels.items()]})


async def post_labels(node: Node, request: Request) -> JsonResponse[LabelChangeJson]:
    """Set or remove labels. The response lists the ports that change, each with all its labels afterwards."""
    body, dry_run = await body_as(request, LabelBody), query_flag(request, "dry_run")
    given = {field: text for field in PortLabel._fields if (text := getattr(body, field)) is not None}
    labels, edit, warnings = await label_ports(node.view, node.writer, body.ports, given, reason=body.reason, dry_run=dry_run)
    changed = [_label_json(port, label) for port, label in labels.items()]
    return json_response({"labels": changed, "warnings": warnings, "edit": str(edit) if edit else None, "dry_run": dry_run})


def _label_json(port: str, label: PortLabel) -> LabelJson:
    return {
        "port": port,
        "name": label.name or None,
        "controller": label.controller or None,
        "fabric": label.fabric or None,
        "array": label.array or None,
    }


async def post_confirmations(node: Node, request: Request) -> JsonResponse[ConfirmationChangeJson]:
    """Store or revoke confirmations. The response lists those that change."""
    body, dry_run = await body_as(request, ConfirmationBody), query_flag(request, "dry_run")
    messages, edit = await change_confirmations(node.view, node.writer, body.action, body.names, reason=body.reason, dry_run=dry_run)
    changed: list[ConfirmationJson] = [{"id": name, "message": message, "reason": body.reason} for name, message in messages.items()]
    return json_response({"confirmations": changed, "edit": str(edit) if edit else None, "dry_run": dry_run})


async def post_forget(node: Node, request: Request) -> JsonResponse[ForgottenPortsJson]:
    """Retire array ports. The response lists each affected LUN on each node under `accepted`, or under `left_out` with the reason."""
    body, dry_run = await body_as(request, ForgetBody), query_flag(request, "dry_run")
    san = await node.view.prepare_san()
    ports = sorted({resolve_array_port(san, text) for text in body.ports})
    labels = path_labels(node.view, sample_cells(node.view, node.view.node_names()))
    result = await forget_ports(node.view, node.writer, ports, reason=body.reason, shown=body.shown, dry_run=dry_run)
    config = node.view.config
    edits = [str(dot) for dot in result.edits]
    response: ForgottenPortsJson = {
        "ports": ports,
        "accepted": [],
        "left_out": [],
        "unknown_nodes": result.unknown_nodes,
        "shown": result.shown,
        "edit": edits[-1] if edits else None,
        "edits": edits,
        "dry_run": dry_run,
    }
    if labels:
        response["path_labels"] = labels
    for lun in result.luns:
        entry: PortLunJson = {"node": lun.node, "wwid": lun.wwid, "alias": config.command_aliases.get(lun.wwid)}
        if lun.obstacle:
            response["left_out"].append({**entry, "gone": lun.paths.given_up, "message": lun.obstacle})
        else:
            warning = lun.paths.warning(config.command_name(lun.wwid)) or None
            response["accepted"].append({**entry, "given_up": lun.paths.given_up, "paths": lun.paths.kept, "warning": warning})
    return json_response(response)


OPERATIONS = (
    Operation("GET", "/v1/san/labels", get_labels, "The labels of all ports, including ports that no longer exist"),
    Operation("POST", "/v1/san/labels", post_labels, "Set or remove the labels of ports", WRITE, LabelBody, query=DRY_RUN),
    Operation(
        "POST",
        "/v1/san/confirmations",
        post_confirmations,
        "Confirm facts that the hosts cannot see, or revoke that",
        WRITE,
        ConfirmationBody,
        query=DRY_RUN,
    ),
    Operation("POST", "/v1/san/forget", post_forget, "Stop expecting the paths to retired array ports", WRITE, ForgetBody, query=DRY_RUN),
)
