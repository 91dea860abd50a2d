"""The API operation that searches for LUNs, guests and parts of the SAN."""

from functools import cache

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response
from agent.api.routes import Operation, QueryParam
from agent.cluster.view.queries.search import SearchJson, search
from agent.cluster.view.reported_cells import CellsSnapshot
from agent.cluster.view.san.path_labels import port_labeller
from agent.node import Node
from store.errors import UsageError
from store.limits import limit
from store.threads import run_query


async def get_search(node: Node, request: Request) -> JsonResponse[SearchJson]:
    """Return the LUNs, guests and parts that match `q`. An empty query matches nothing."""
    text, max_chars = request.query_params.get("q", ""), limit("search_characters")
    if len(text) > max_chars:
        raise UsageError(
            f"q has {len(text)} characters, but the limit is {max_chars}", code="malformed", hint="Search for a single name or number"
        )
    async with node.search_lock:
        aliases = await node.history.aliases()
        san = await node.view.prepare_san()
        result = await run_query(search, text, node.view.config.document, aliases, CellsSnapshot(node.view), san)
    label = cache(port_labeller(node.view))
    for hit in result["luns"]:
        if hit.by == "port" and label(hit.text) != hit.text:
            hit.label = label(hit.text)
    return json_response(result)


OPERATIONS = (
    Operation(
        "GET",
        "/v1/search",
        get_search,
        "Search for LUNs by name, former name, WWID, serial number, device, port, guest or part",
        query=(QueryParam("q"),),
    ),
)
