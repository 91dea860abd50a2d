"""API operations for the cluster status, nodes, apply, and the liveness and readiness probes."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import starmap
from typing import Any

import msgspec
from starlette.requests import Request

from agent.api.requests import JsonResponse, body_as, etag_header, json_response, query_flag, query_int
from agent.api.routes import WRITE, Operation, ParameterKind, QueryParam
from agent.api.startup_gate import is_caught_up
from agent.cluster.diagnosis.cluster import resource_findings, rowless_findings
from agent.cluster.diagnosis.direct_use import names_direct_use
from agent.cluster.diagnosis.grouping import group_findings
from agent.cluster.diagnosis.scope import scope_to_resources
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.matrix.cell_json import cell_json, map_json
from agent.cluster.view.queries.host_facts import parse_tools_version, reported_backports
from agent.cluster.view.san.path_labels import path_labels, sample_cells
from agent.cluster.view.single_flight import join_json_array
from agent.node import Node
from agent.reports.status import grouped_status_body, node_apply_json, node_json, status_body
from agent.responses.cells import MapListJson
from agent.responses.history import TraceJson
from agent.responses.host import ApplyResultJson, ApplyStateJson, OwnRenderJson, PeerRenderJson
from agent.responses.service import AliveJson, ReadyJson
from agent.responses.status import GroupedStatusJson, NodeJson, NodesJson, StatusJson
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import split_cell
from apply.files.render import render_drop_ins
from apply.health.observation import PathKey
from apply.health.sick.monitor import PathIo
from store.codes.cluster import JOINING, LEFT, NAME_TAKEN
from store.errors import UnavailableError, UsageError
from store.health.cells import MULTIPATH_MAP, STORAGE, CellView
from store.health.matrix import EffectiveCell, Freshness, effective_cell
from store.threads import run_query


class ApplyBody(msgspec.Struct, forbid_unknown_fields=True):
    """Apply the configuration. `allow_removals` is the consent to the removals, renames and shorter queueing for which the node waits."""

    allow_removals: bool = False


async def get_status(node: Node, _: Request) -> JsonResponse[StatusJson]:
    return JsonResponse(await node.status_response.get(lambda: status_body(node)))


async def get_grouped_status(node: Node, _: Request) -> JsonResponse[GroupedStatusJson]:
    return JsonResponse(await node.grouped_status_response.get(lambda: grouped_status_body(node)))


# -- nodes -----------------------------------------------------------------------------------------------------------


async def get_nodes(node: Node, _: Request) -> JsonResponse[NodesJson]:
    view, evidence = node.view, node.problems.of_resources()
    of_direct_uses = scope_to_resources(evidence, {MULTIPATH_MAP: [wwid for wwid, _ in evidence.direct], STORAGE: evidence.rows[STORAGE]})
    direct = evidence.with_problem_ids(item for item in resource_findings(of_direct_uses) if names_direct_use(item, evidence.direct))
    error_codes = {error.template.code for error in evidence.san_errors}
    errors = [problem for problem in rowless_findings(evidence) if problem.code in error_codes]
    return json_response(
        {
            "nodes": [node_json(node, name) for name in view.node_names()],
            "direct_use": [problem.json() for problem in group_findings(direct, view.config.model.alias_or_wwid, evidence.aliases)],
            "san_errors": [problem.json() for problem in group_findings(errors, evidence.name_of, evidence.aliases)],
        }
    )


async def get_node(node: Node, request: Request) -> JsonResponse[NodeJson]:
    return json_response(node_json(node, _require_node(node.view, request.path_params["name"])))


async def get_node_maps(node: Node, request: Request) -> JsonResponse[MapListJson]:
    await node.view.prepare_diagnosis()
    name = _require_node(node.view, request.path_params["name"])
    labels = path_labels(node.view, sample_cells(node.view, [name]))
    entries = map_entries(node, name, priorities=query_flag(request, "priorities"))
    return JsonResponse(await encode_maps(node.view, name, entries, path_labels=labels))


async def encode_maps(view: ClusterView, name: str, entries: Iterable[dict[str, Any]], **more: object) -> bytes:
    """Return a node's `map_entries` with the state of its report, and further fields. Other requests are answered meanwhile."""
    reporter = {"node": name, "reporter": view.freshness_by_node()[name].value, "age_seconds": view.age_seconds(name)}
    head = msgspec.json.encode(reporter)[:-1] + b',"maps":['
    tail = b"]," + msgspec.json.encode(more)[1:] if more else b"]}"
    return await join_json_array(head, map(msgspec.json.encode, entries), tail)


def map_entries(node: Node, name: str, *, priorities: bool = False, with_users: bool = False) -> Iterator[dict[str, Any]]:
    """Return a node's maps as the matrix shows them. Those of an unreachable node are unknown, and include the last report.

    The entries are built on demand, and describe the moment of this call.
    """
    view = node.view
    freshness = view.freshness_by_node()[name]
    figures = node.host.path_io() if name == node.identity.name else {}  # the figures of other nodes are not replicated
    maps = []
    for wwid, row in view.matrix.rows(MULTIPATH_MAP).items():
        diagnosed = row.nodes.get(name)
        if diagnosed is not None and diagnosed.cell is not None:
            maps.append((diagnosed, diagnosed.cell, view.seq(name, MULTIPATH_MAP, wwid)))

    def entry(diagnosed: EffectiveCell, reported: CellView, seq: int) -> dict[str, Any]:
        cell = reported.decoded()
        inventory = split_cell(reported).inventory
        outdated = effective_cell(reported, freshness, expected=False, settled=True) if freshness is not Freshness.FRESH else None
        document = {
            "wwid": cell.id,
            "alias": inventory.alias or None,
            "vendor": inventory.vendor or None,
            "product": inventory.product or None,
            "size_bytes": inventory.size_bytes or None,
            **cell_json(outdated or diagnosed, seq),
            **map_json(cell, priorities=priorities),
        }
        if figures:
            _add_path_io(document, figures)
        if with_users:
            users = cell.read(MapDetail).used_by if freshness is Freshness.FRESH else msgspec.UNSET
            document["used_by"] = None if users is msgspec.UNSET else users
        return document

    return starmap(entry, maps)


def _add_path_io(entry: dict[str, Any], figures: Mapping[PathKey, PathIo]) -> None:
    for path in (path for group in entry["path_groups"] for path in group["paths"]):
        if (io := figures.get((entry["wwid"], path.get("id")))) is not None:
            path["io"] = io._asdict()


def _require_node(view: ClusterView, name: str) -> str:
    if name not in view.node_names():
        raise UsageError(f"no node named {name[:80]!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
    return name


# -- apply, tracing and probes ----------------------------------------------------------------------------------------


async def _render_for_node(view: ClusterView, name: str) -> PeerRenderJson:
    """Render the configuration for the multipath-tools version that a node reported, or else for the newest version.

    Only that node knows its files on disk. The result therefore has no `diff`, and omits the settings that the node retains for
    maps in use. Raises `UsageError` (`not-found`) for an unknown node.
    """
    _require_node(view, name)
    config, reported = view.config.for_node(name), view.node_facts(name).tools_version
    version = parse_tools_version(reported)
    pin_strict = not view.node_facts(name).keeps_find_multipaths
    rendered = await run_query(
        render_drop_ins,
        config.model,
        digest=config.apply_digest,
        tools_version=version,
        backports=reported_backports(view.node_facts(name)),
        pin_strict=pin_strict,
    )
    return {
        "other_node": name,
        "tools_version": reported if version else None,
        "files": {file: output.content.decode() for file, output in sorted(rendered.files.items())},
        "diff": None,
        "skipped": [problem.problem_json() for problem in rendered.skipped],
    }


async def get_render(node: Node, request: Request) -> JsonResponse[OwnRenderJson | PeerRenderJson]:
    name = request.query_params.get("node", node.identity.name)
    return json_response(await (node.host.render() if name == node.identity.name else _render_for_node(node.view, name)))


async def get_apply(node: Node, _: Request) -> JsonResponse[ApplyStateJson]:
    return json_response({"apply": node_apply_json(node.view, node.identity.name)})


async def post_apply(node: Node, request: Request) -> JsonResponse[ApplyResultJson]:
    return await _apply_now(node, request, may_harm=False)


async def post_forced_apply(node: Node, request: Request) -> JsonResponse[ApplyResultJson]:
    return await _apply_now(node, request, may_harm=True)


async def _apply_now(node: Node, request: Request, *, may_harm: bool) -> JsonResponse[ApplyResultJson]:
    body = await body_as(request, ApplyBody)
    loop = node.host.apply_loop
    outcome = await loop.apply_now(may_harm=may_harm, allow_removals=body.allow_removals)
    return json_response({"apply": outcome, "withheld": list(loop.withheld)})


async def get_trace(node: Node, request: Request) -> JsonResponse[TraceJson]:
    """Return when edits were committed and health was received here, for measuring propagation delay between nodes on one host.

    Times are CLOCK_MONOTONIC nanoseconds.
    """
    after = query_int(request, "after", 0, 2**53, least=0)
    entries = [t for t in node.runner.traces if t.cursor > after]
    return json_response(
        {"entries": [{"cursor": t.cursor, "what": t.what, "name": t.name, "monotonic_ns": t.monotonic_ns} for t in entries]}
    )


async def get_healthz(_: Node, __: Request) -> JsonResponse[AliveJson]:
    return json_response({"ok": True})


async def get_readyz(node: Node, _: Request) -> JsonResponse[ReadyJson]:
    """Report readiness. A node is ready once it knows its own membership, so that it serves the cluster's state and not an empty one."""
    engine = node.runner.engine
    if engine.name_taken:
        node.runner.require_writable()  # The other holder of the name may be this node with other keys.
        raise UnavailableError("another node is using this node's name", code=NAME_TAKEN)
    if node.departure.left:
        raise UnavailableError("this node has left the cluster", code=LEFT)
    if engine.member is None:
        raise UnavailableError("this node is joining and has not received the cluster's configuration yet", code=JOINING)
    return json_response(
        {"ready": True, "node": node.identity.name, "caught_up": is_caught_up(engine)}, etag_header(node.view.config.digest)
    )


OPERATIONS = (
    Operation("GET", "/v1/status", get_status, "The status of the cluster", skip_startup_gate=True),
    Operation(
        "GET", "/v1/status/grouped", get_grouped_status, "The status of the cluster, with equal LUNs in groups", skip_startup_gate=True
    ),
    Operation("GET", "/v1/nodes", get_nodes, "All nodes and their status"),
    Operation("GET", "/v1/nodes/{name}", get_node, "One node"),
    Operation(
        "GET",
        "/v1/nodes/{name}/maps",
        get_node_maps,
        "A node's maps, path groups and paths; with `priorities`, also the path priorities and the active group",
        query=(QueryParam("priorities", ParameterKind.FLAG),),
    ),
    Operation(
        "GET",
        "/v1/render",
        get_render,
        "The files that a node would write; for this node, also the diff and the other actions of an apply",
        query=(QueryParam("node"),),
    ),
    Operation("GET", "/v1/apply", get_apply, "This node's apply state"),
    Operation("POST", "/v1/apply", post_apply, "Apply the configuration again now", WRITE, ApplyBody),
    Operation(
        "POST",
        "/v1/apply/force",
        post_forced_apply,
        "Apply the configuration again now, even if this damages a map with a size mismatch",
        WRITE,
        ApplyBody,
    ),
    Operation(
        "GET", "/v1/trace", get_trace, "The times at which changes arrived on this node", query=(QueryParam("after", ParameterKind.NUMBER),)
    ),
    Operation("GET", "/healthz", get_healthz, "Whether the agent responds", skip_startup_gate=True),
    Operation("GET", "/readyz", get_readyz, "Whether the agent has the cluster's state, and is `caught_up` with the other nodes"),
)
