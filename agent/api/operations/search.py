"""The API operation that searches for LUNs, guests and parts of the SAN."""

from functools import cache

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response
from agent.api.routes import Operation, QueryParam
from agent.cluster.view.queries.search import Hit, SearchJson, search
from agent.cluster.view.reported_cells import CellsSnapshot
from agent.cluster.view.san.path_labels import port_labeller
from agent.node import Node
from store.errors import UsageError, abbreviate_list
from store.limits import limit
from store.shell import shell_command
from store.threads import run_query

_MATCH_NOUNS = {"device": "device", "removed-device": "removed device", "volume": "volume group", "guest": "guest"}
_MAX_LISTED = 4


async def get_search(node: Node, request: Request) -> JsonResponse[SearchJson]:
    """Return the LUNs, guests and parts that match `q`. An empty query matches nothing."""
    text, max_chars = request.query_params.get("q", ""), limit("search_characters")
    if len(text) > max_chars:
        raise UsageError(
            f"q has {len(text)} characters, but the limit is {max_chars}", code="malformed", hint="Search for a single name or number"
        )
    result = await _search(node, text)
    label = cache(port_labeller(node.view))
    for hit in result["luns"]:
        if hit.by == "port" and label(hit.text) != hit.text:
            hit.label = label(hit.text)
    return json_response(result)


async def with_search_hint(node: Node, text: str, error: UsageError) -> UsageError:
    """Return the error for a text that is no LUN's name. If a search finds LUNs for the text, its hint lists them."""
    result = await _search(node, text[: limit("search_characters")])
    hits = [hit for hit in result["luns"] if hit.by in _MATCH_NOUNS]
    if not hits:
        return error
    names = [hit.alias or hit.wwid for hit in hits]
    matches = abbreviate_list([_describe(name, hit) for name, hit in zip(names, hits, strict=True)], _MAX_LISTED)
    command = shell_command("pathmesh", "lun", "show", names[0])
    return UsageError(error.message, code=error.code, hint=f"The text matches {matches}. Run `{command}`").with_parameters(
        **error.parameters
    )


def _describe(name: str, hit: Hit) -> str:
    place = f" on {abbreviate_list(hit.nodes, _MAX_LISTED)}" if hit.nodes else ""
    return f"{name} ({_MATCH_NOUNS[hit.by]} {hit.text}{place})"


async def _search(node: Node, text: str) -> SearchJson:
    async with node.search_lock:
        aliases = await node.history.aliases()
        san = await node.view.prepare_san()
        return await run_query(search, text, node.view.config.document, aliases, CellsSnapshot(node.view), san)


OPERATIONS = (
    Operation(
        "GET",
        "/v1/search",
        get_search,
        "Search for LUNs by name, former name, WWID, serial number, device, port, logical volume, guest or part",
        query=(QueryParam("q"),),
    ),
)
