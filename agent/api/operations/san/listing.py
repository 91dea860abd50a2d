"""The API operations that list the parts of the SAN, and the LUNs that depend on one part."""

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response
from agent.api.routes import Operation, QueryParam
from agent.cluster.diagnosis.reasons.documents import add_reasons
from agent.cluster.san.listing import san_json
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.san.path_labels import path_labels, sample_cells
from agent.cluster.view.san.reasons import current_reasons
from agent.node import Node
from agent.responses.san import ConfirmationJson, OfflineSessionJson, PartLunsJson, SanJson
from store.errors import UsageError


async def san_document(node: Node) -> SanJson:
    """Return the parts, links, causes, proposals, confirmations and offline sessions."""
    san = await node.view.prepare_san()
    windows = node.view.san_maintenance()
    maintenance = {part.id: windows[key].json() for key, part in node.view.san_outages.parts_in_maintenance().items() if key in windows}
    confirmations: list[ConfirmationJson] = [
        {"id": name, "message": value.get("message", ""), "reason": value.get("reason", "")}
        for name, value in node.view.config.confirmations.items()
    ]
    labels = path_labels(node.view, sample_cells(node.view, san.nodes))
    causes = node.view.san_causes()
    document = san_json(san, causes, maintenance)
    add_reasons(document, causes, current_reasons(node.view, node.view.fresh_nodes()))
    _add_offline_sessions(document, node.view)
    return document | {"confirmations": confirmations, "path_labels": labels}


def _add_offline_sessions(document: SanJson, view: ClusterView) -> None:
    sessions: list[OfflineSessionJson] = []
    omitted = 0
    for name in sorted(view.fresh_nodes()):
        facts = view.node_facts(name)
        sessions += [{"node": name, "target": session.target, "portal": session.portal} for session in facts.offline_sessions or ()]
        omitted += facts.omitted_sessions or 0
    if sessions:
        document["offline_sessions"] = sessions
        document["omitted_sessions"] = omitted


async def get_san(node: Node, _: Request) -> JsonResponse[SanJson]:
    return json_response(await san_document(node))


async def get_san_luns(node: Node, request: Request) -> JsonResponse[PartLunsJson]:
    if not (text := request.query_params.get("part", "")):
        raise UsageError("the query parameter part is missing", code="malformed", hint="Specify the ID or the name of a part")
    san = await node.view.prepare_san()
    part = san.resolve(text)
    luns, nodes = san.luns_of(part), sorted({link.node for link in part.links})
    subsystems = {nqn for name in nodes for wwid, nqn in san.nodes[name].subsystems.items() if wwid in luns}
    return json_response({"luns": sorted(luns), "nodes": nodes, "subsystems": sorted(subsystems)})


OPERATIONS = (
    Operation("GET", "/v1/san", get_san, "The ports, controllers, fabrics and arrays, their links, and the causes of failed paths"),
    Operation(
        "GET",
        "/v1/san/luns",
        get_san_luns,
        "The LUNs and nodes that have a path through one part",
        query=(QueryParam("part", required=True),),
    ),
)
