"""API operations on LUNs: scanning, showing a LUN and its paths, and accepting changed paths, serial numbers or sizes.

The operations that add, change and remove a LUN's configuration are in `agent.api.operations.config_entries`.
"""

from collections.abc import Collection
from typing import Annotated, Any

import msgspec
from msgspec import UNSET, Meta
from starlette.requests import Request

from agent.api.operations.search import with_search_hint
from agent.api.requests import JsonResponse, ReasonText, body_as, json_response, query_flag, untyped_response
from agent.api.routes import DRY_RUN, WRITE, Operation, ParameterKind, QueryParam
from agent.cluster.diagnosis.cluster import resource_findings
from agent.cluster.diagnosis.disks import identity_of
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.diagnosis.grouping import group_findings, with_path_labels
from agent.cluster.diagnosis.impact.collect import impact_json
from agent.cluster.diagnosis.reached_luns import is_reached_by_others
from agent.cluster.diagnosis.reasons.documents import reasons_by_path
from agent.cluster.diagnosis.scope import scope_to_resources
from agent.cluster.view.matrix.cell_json import cell_json, map_json
from agent.cluster.view.queries.lun_names import find_namespace, find_namespace_device, lun_names, resolve_lun
from agent.cluster.view.queries.unapplied import unapplied_findings
from agent.cluster.view.san.path_labels import path_labels, sample_cells
from agent.cluster.view.san.reasons import current_reasons
from agent.edits.accept.adapter import accept_adapter
from agent.edits.accept.disks import accept_size, confirm_disk
from agent.edits.accept.namespaces import accept_namespaces, namespace_losses
from agent.edits.accept.paths import AcceptedPaths, accept_paths, lost_lun_hint, nodes_without
from agent.node import Node
from agent.reports.drift import lun_drift
from agent.reports.lun_users import lun_users_json
from agent.reports.lun_values import lun_values
from agent.reports.missing_disks import lun_absences, namespace_absences, no_map_json, port_gaps_json, unmapped_luns, with_disk_of_paths
from agent.reports.nvme import subsystem_json
from agent.reports.status import lun_json
from agent.responses.cells import LunPathsJson
from agent.responses.luns import (
    AcceptedAdapterJson,
    AcceptedPathsJson,
    AcceptedSizeJson,
    AdapterLunJson,
    ConfirmedDiskJson,
    LunUsersJson,
    NodeAcceptanceJson,
    ScanJson,
    VisibleLunJson,
)
from agent.responses.status import LunDetailsJson, SubsystemDetailsJson
from apply.cells.nvme_subsystem import FORMER_SUFFIX
from apply.cells.situations import split_cell
from apply.health.disk_identity import DiskConfirmation
from apply.health.unconfigured_luns import is_local
from store.codes.advice import steps_json
from store.codes.cluster import CONFLICTS
from store.codes.finding import Finding, Subject, finding
from store.document import DEFAULTS, WWID_PREFIX
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import EffectiveCell, RollUp, Row
from store.threads import run_in_thread


class ShownDisk(msgspec.Struct, forbid_unknown_fields=True):
    """The serial numbers and product names that a dry run returned."""

    serials: list[str]
    products: list[str]


class ConfirmDiskBody(msgspec.Struct, forbid_unknown_fields=True):
    """With `shown`, the request is refused unless the nodes still report exactly these values."""

    shown: ShownDisk | None = None
    reason: ReasonText = ""


class AcceptSizeBody(msgspec.Struct, forbid_unknown_fields=True):
    """With `size_bytes`, the request is refused unless the LUN has shrunk to exactly this size."""

    size_bytes: int | None = None
    reason: ReasonText = ""


class AcceptBody(msgspec.Struct, forbid_unknown_fields=True):
    """Accept the current paths as expected, on `nodes` or on all nodes that see a path.

    With `shown`, the request is refused unless each node has exactly these paths.
    """

    nodes: list[str] | None = None
    shown: dict[str, list[str]] | None = None
    reason: ReasonText = ""
    expires_seconds: Annotated[int, Meta(ge=1, le=10 * 365 * 86400)] | None = None


class AdapterBody(msgspec.Struct, forbid_unknown_fields=True):
    """With `shown` (the hash that a dry run returned), the request is refused unless it accepts exactly what that dry run listed."""

    shown: str | None = None
    reason: ReasonText = ""


async def get_scan(node: Node, _: Request) -> JsonResponse[ScanJson]:
    """List the LUNs that some node sees and that are not on the allow-list.

    `local` marks the nodes' local disks, which may have the same identifier on different nodes. `retired` marks a LUN that
    was retired on at least one of the nodes that see it.
    """
    allowed = {wwid for wwid, lun in node.view.config.model.luns.items() if lun.enabled}
    luns: dict[str, VisibleLunJson] = {}
    shared: set[str] = set()
    for name in node.view.node_names():
        for visible in node.view.visible_luns(name):
            if visible.wwid and visible.wwid not in allowed:
                lun = luns.setdefault(
                    visible.wwid, {"wwid": visible.wwid, "vendor": None, "product": None, "size_bytes": None, "nodes": {}}
                )
                lun["vendor"] = lun["vendor"] or visible.vendor or None
                lun["product"] = lun["product"] or visible.product or None
                lun["size_bytes"] = lun["size_bytes"] or visible.size_bytes or None
                lun["nodes"][name] = {"paths": visible.paths}
                if visible.retired:
                    lun["retired"] = True
                if not (is_local(visible.wwid, visible.paths) if visible.local is UNSET else visible.local):
                    shared.add(visible.wwid)
    for wwid in luns.keys() - shared:
        luns[wwid]["local"] = True
    scan: ScanJson = {"luns": [luns[wwid] for wwid in sorted(luns)]}
    if no_map := no_map_json(node.view, unmapped_luns(node.view)):
        scan["no_map"] = no_map
    if gaps := port_gaps_json(node.view):
        scan["without_luns"] = gaps
    return json_response(scan)


def _resolve_lun(node: Node, request: Request, nodes: list[str] | None = None, *, writing: bool = False) -> tuple[str, str]:
    """Return the WWID of the LUN or the NQN of the NVMe subsystem that the path names, and the WWID of a namespace if it names one."""
    text: str = request.path_params["wwid"]
    if text in node.view.matrix.rows(NVME_SUBSYSTEM):
        return text, ""
    if text not in node.view.matrix.rows(MULTIPATH_MAP) and (namespace := find_namespace(node.view, text)):
        return namespace
    # A change reaches other nodes too, where the name of a device can mean another namespace.
    if not writing and (namespace := find_namespace_device(node.view, text)):
        return namespace
    return resolve_lun(node.view, text, nodes, writing=writing), ""


async def get_lun(node: Node, request: Request) -> JsonResponse[LunDetailsJson | SubsystemDetailsJson]:
    view, (wwid, namespace) = node.view, _resolve_lun(node, request)
    await view.prepare_diagnosis()
    unmapped = unmapped_luns(view)
    if wwid not in view.matrix.rows(MULTIPATH_MAP):  # multipathd does not list the devices of a blacklisted LUN
        wwid = unmapped.with_device(view.own_name, request.path_params["wwid"].removeprefix("/dev/")) or wwid
    kind = NVME_SUBSYSTEM if wwid in view.matrix.rows(NVME_SUBSYSTEM) else MULTIPATH_MAP
    whole = node.problems.of_resources()
    # A storage's row decides whether a direct use is reported as that storage's problem.
    evidence = scope_to_resources(whole, {kind: (wwid,), STORAGE: whole.rows[STORAGE]})
    row = evidence.rows[kind].get(wwid)
    if row is None and evidence.direct:  # no node has a map of this LUN
        row = Row(MULTIPATH_MAP, wwid, RollUp.DEGRADED, {})
    if row is None and unmapped.sightings(wwid):
        if not query_flag(request, "unmapped"):  # scripts take this error to mean that the LUN has yet to be added
            message = f"LUN {wwid} is visible, but it is not configured and no node has a map for it"
            raise UsageError(message, code="not-found", hint="Run `pathmesh lun scan` for the reason and the next step")
        row = Row(MULTIPATH_MAP, wwid, RollUp.UNUSED, {})
    if row is None:
        text = request.path_params["wwid"]
        raise await with_search_hint(node, text, lun_names(view).not_found_error(text, may_be_new=True))
    own = [problem for problem in resource_findings(evidence) if problem.about is not Subject.STORAGE]
    findings = group_findings(own, str if kind == NVME_SUBSYSTEM else lambda _: "", evidence.aliases, evidence.node_count)
    findings += lun_drift(view, row) if kind == MULTIPATH_MAP else ()
    findings = problem_list(whole).with_reasons(evidence.with_problem_ids(findings))
    findings += unapplied_findings(view, wwid)
    findings += _conflicts_of(view.config.conflicts, wwid) if kind == MULTIPATH_MAP else ()
    problems = [item.json() for item in with_path_labels(findings, evidence.label_paths)]
    labels = path_labels(view, (effective.cell for effective in row.nodes.values()))
    if kind == NVME_SUBSYSTEM:
        absent = namespace_absences(view, wwid, namespace)
        rows = evidence.luns.of_subsystems[wwid]
        shown = (lun for name, lun in rows.items() if namespace in ("", name.removesuffix(FORMER_SUFFIX)))
        subsystem, affects = subsystem_json(view, row, rows), impact_json(shown, evidence.storages_on)
        return json_response(
            {
                "wwid": wwid,
                "namespace": namespace or None,
                **subsystem,
                "findings": problems,
                "affects": affects,
                "path_labels": labels,
                "not_visible": absent,
            }
        )
    lun, no_map = with_disk_of_paths(lun_json(node, row), unmapped), no_map_json(view, unmapped, wwid)
    absent = lun_absences(view, unmapped, wwid)
    values = lun_values(view, row)
    return json_response({**lun, "findings": problems, "path_labels": labels, "values": values, "no_map": no_map, "not_visible": absent})


def _conflicts_of(conflicts: Collection[str], wwid: str) -> list[Finding]:
    """Return a finding if the LUN's options are in doubt, because its own section or the defaults have conflicting changes."""
    keys = [key for key in (WWID_PREFIX + wwid, DEFAULTS) if key in conflicts]
    message = "{keys} " + ("has" if len(keys) == 1 else "have") + " conflicting changes, and the nodes use one of the versions"
    return [finding(CONFLICTS, message, about=Subject.LUN, ids=[wwid], keys=" and ".join(keys))] if keys else []


async def get_lun_paths(node: Node, request: Request) -> JsonResponse[LunPathsJson]:
    """Return a LUN's paths as each node last reported them. A cell whose state is unknown shows the last report, marked as such."""
    wwid, _ = _resolve_lun(node, request)
    row = node.view.matrix.row_with_paths(wwid)
    if row is None:
        raise lun_names(node.view).not_found_error(request.path_params["wwid"])
    kind, nodes, reasons = row.kind, {}, current_reasons(node.view, node.view.fresh_nodes())
    for name, effective in row.nodes.items():
        cell = effective.cell.decoded() if effective.cell is not None else None
        document = cell_json(EffectiveCell(effective.state, effective.reasons, cell), node.view.seq(name, kind, wwid))
        age = node.view.host_age_seconds(name)
        nodes[name] = {**document, **map_json(cell), "age_seconds": None if age is None else round(age, 1)}
        if reasons and effective.cell is not None:
            nodes[name]["path_reasons"] = reasons_by_path(reasons, name, wwid, split_cell(effective.cell).situation.detail)
    namespaces = {}
    if kind == NVME_SUBSYSTEM:
        namespaces["namespaces"] = subsystem_json(node.view, row, node.problems.of_resources().luns.of_subsystems[wwid])["namespaces"]
    return untyped_response({"kind": kind, "wwid": wwid, "nodes": nodes, **namespaces})


async def post_lun_users(node: Node, request: Request) -> JsonResponse[LunUsersJson]:
    """Ask every node for a LUN's users. This changes nothing, but makes all hosts read the LUN, and can take 30 seconds."""
    view = node.view
    text: str = request.path_params["wwid"]
    await view.prepare_diagnosis()
    wwid, namespace = _resolve_lun(node, request)
    is_native = wwid in view.matrix.rows(NVME_SUBSYSTEM)
    if not is_native and wwid not in view.matrix.rows(MULTIPATH_MAP):
        unmapped = unmapped_luns(view)
        wwid = unmapped.with_device(view.own_name, text.removeprefix("/dev/")) or wwid
        if not unmapped.sightings(wwid) and lun_names(view).find(wwid) is None:  # a mistyped name would have no users anywhere
            raise lun_names(view).not_found_error(text)
    return json_response(await lun_users_json(node, namespace or wwid, is_native=is_native))


async def post_confirm_disk(node: Node, request: Request) -> JsonResponse[ConfirmedDiskJson]:
    """Confirm a disk. The response lists the confirmed values as `shown`, and each node's report as `nodes`."""
    body, dry_run = await body_as(request, ConfirmDiskBody), query_flag(request, "dry_run")
    wwid = lun_names(node.view).resolve_existing(request.path_params["wwid"], writing=True)
    shown = DiskConfirmation(frozenset(body.shown.serials), frozenset(body.shown.products)) if body.shown else None
    result = await confirm_disk(node.view, node.writer, wwid, shown=shown, reason=body.reason, dry_run=dry_run)
    nodes = {name: {key: sorted(values) for key, values in identity_of([disk])._asdict().items()} for name, disk in result.disks.items()}
    confirmed = {key: sorted(values) for key, values in result.confirmation._asdict().items()}
    edit = str(result.edit) if result.edit else None
    return json_response(
        {
            "wwid": wwid,
            "alias": node.view.config.command_aliases.get(wwid),
            "shown": confirmed,
            "nodes": nodes,
            "edit": edit,
            "dry_run": dry_run,
        }
    )


async def post_accept_size(node: Node, request: Request) -> JsonResponse[AcceptedSizeJson]:
    """Accept a smaller size without resizing any map. The response has `size_bytes`, and each node's map size as `map_sizes`."""
    body, dry_run = await body_as(request, AcceptSizeBody), query_flag(request, "dry_run")
    wwid = lun_names(node.view).resolve_existing(request.path_params["wwid"], writing=True)
    result = await accept_size(node.view, node.writer, wwid, shown=body.size_bytes, reason=body.reason, dry_run=dry_run)
    edit = str(result.edit) if result.edit else None
    return json_response(
        {
            "wwid": wwid,
            "alias": node.view.config.command_aliases.get(wwid),
            "size_bytes": result.size,
            "map_sizes": result.map_sizes,
            "edit": edit,
            "dry_run": dry_run,
        }
    )


async def post_accept_paths(node: Node, request: Request) -> JsonResponse[AcceptedPathsJson]:
    body = await body_as(request, AcceptBody)
    wwid, namespace = _resolve_lun(node, request, body.nodes, writing=True)
    if namespace and body.nodes and nodes_without(node.view, namespace, body.nodes) == body.nodes:  # they may lack its subsystem too
        wwid = namespace
        namespace = ""
    options: dict[str, Any] = {
        "by": node.identity.name,
        "reason": body.reason,
        "expires_seconds": body.expires_seconds,
        "dry_run": query_flag(request, "dry_run"),
    }
    labels = path_labels(node.view, sample_cells(node.view, node.view.node_names()))
    # `shown` lists only paths, so a request that has it accepts no namespace that it does not name.
    with_namespaces = namespace or (wwid in node.view.matrix.rows(NVME_SUBSYSTEM) and body.shown is None)
    losses = namespace_losses(node.view, wwid, body.nodes, namespace) if with_namespaces else {}
    if namespace:
        accepted = AcceptedPaths({}, {}, None)
    else:
        accepted = await accept_paths(node.view, node.writer, wwid, body.nodes, shown=body.shown, **options)
        losses = {name: lost for name, lost in losses.items() if name in accepted.paths}
    dot = await accept_namespaces(node.writer, wwid, losses, **options) or accepted.edit
    row = node.view.matrix.rows(MULTIPATH_MAP).get(wwid)
    response: AcceptedPathsJson = {
        "accepted": [_acceptance_json(accepted, name, node.view.config.command_name(wwid), row) for name in accepted.paths],
        "left_out": [{"node": name, "code": code} for name, code in accepted.left_out.items()],
        "edit": str(dot) if dot else None,
        "dry_run": query_flag(request, "dry_run"),
    }
    if labels:
        response["path_labels"] = labels
    if losses:
        response["namespaces"] = [{"node": name, "given_up": lost.entries, "remaining": lost.unlisted} for name, lost in losses.items()]
    return json_response(response)


def _acceptance_json(accepted: AcceptedPaths, node: str, lun_name: str, row: Row | None) -> NodeAcceptanceJson:
    paths = accepted.paths[node]
    entry: NodeAcceptanceJson = {"node": node, "paths": list(paths.kept), "given_up": list(paths.given_up)}
    if paths.failing:
        entry["failing"] = list(paths.failing)
    if warning := paths.warning(lun_name):
        entry["warning"] = warning
    if node in accepted.still_expected:
        entry["still_expected"] = True
        entry["hint"] = lost_lun_hint(lun_name, is_reached=is_reached_by_others(row, [node]))
        entry["steps"] = steps_json(entry["hint"])
    return entry


async def post_accept_adapter(node: Node, request: Request) -> JsonResponse[AcceptedAdapterJson]:
    """Accept a replaced adapter. The response lists each affected LUN under `accepted`, or under `left_out` with the reason."""
    body, dry_run = await body_as(request, AdapterBody), query_flag(request, "dry_run")
    ports, baselines = await run_in_thread(node.host.ports), await node.host.baselines()
    labels = path_labels(node.view, sample_cells(node.view, [node.identity.name]))
    result = await accept_adapter(node.view, node.writer, baselines, ports, reason=body.reason, shown=body.shown, dry_run=dry_run)
    luns = node.view.config.model.luns
    edits = [str(dot) for dot in result.edits]
    response: AcceptedAdapterJson = {
        "node": node.identity.name,
        "accepted": [],
        "left_out": [],
        "shown": result.shown,
        "edit": edits[-1] if edits else None,
        "edits": edits,
        "dry_run": dry_run,
    }
    if labels:
        response["path_labels"] = labels
    for wwid, replacement in result.luns.items():
        entry: AdapterLunJson = {"wwid": wwid, "alias": (luns[wwid].alias or None) if wwid in luns else None, "new": replacement.new}
        if replacement.obstacle:
            response["left_out"].append({**entry, "gone": replacement.gone, "message": replacement.obstacle})
        else:
            response["accepted"].append({**entry, "given_up": replacement.gone, "paths": replacement.expected})
    return json_response(response)


OPERATIONS = (
    Operation(
        "POST",
        "/v1/luns/{wwid}/confirm-disk",
        post_confirm_disk,
        "Confirm that the serial numbers of a LUN belong to one disk",
        WRITE,
        ConfirmDiskBody,
        query=DRY_RUN,
    ),
    Operation(
        "POST",
        "/v1/luns/{wwid}/accept-size",
        post_accept_size,
        "Accept the size to which a LUN has shrunk",
        WRITE,
        AcceptSizeBody,
        query=DRY_RUN,
    ),
    Operation("POST", "/v1/luns/{wwid}/users", post_lun_users, "Ask every node for the volumes, mounts and processes on a LUN", WRITE),
    Operation("GET", "/v1/luns/scan", get_scan, "LUNs that are visible but not configured"),
    Operation(
        "GET", "/v1/luns/{wwid}/paths", get_lun_paths, "The paths on each node of a LUN, or of a native NVMe subsystem specified by its NQN"
    ),
    Operation(
        "POST",
        "/v1/luns/{wwid}/accept",
        post_accept_paths,
        "Accept a LUN's current paths as its expected paths",
        WRITE,
        AcceptBody,
        query=DRY_RUN,
    ),
    Operation(
        "POST",
        "/v1/adapters/accept",
        post_accept_adapter,
        "Stop expecting paths through ports that this node no longer has",
        WRITE,
        AdapterBody,
        query=DRY_RUN,
    ),
    Operation(
        "GET",
        "/v1/luns/{wwid}",
        get_lun,
        "One LUN, by WWID, alias or any other name, or one native NVMe subsystem; with `unmapped`, also a LUN that has only paths",
        query=(QueryParam("unmapped", ParameterKind.FLAG),),
    ),
)
