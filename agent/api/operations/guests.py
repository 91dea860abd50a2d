"""The API operations that list the running guests and show one of them."""

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response
from agent.api.routes import Operation, QueryParam
from agent.node import Node
from agent.reports.guests.report import GuestReport
from agent.responses.guests import GuestDetailsJson, GuestListJson


async def _report(node: Node, called: str | None = None) -> GuestReport:
    await node.view.prepare_diagnosis()
    return GuestReport(node, called)


async def get_guests(node: Node, _: Request) -> JsonResponse[GuestListJson]:
    report = await _report(node)
    return json_response(await report.listing())


async def get_guest(node: Node, request: Request) -> JsonResponse[GuestDetailsJson]:
    """Return a guest by its ID or name. If several nodes have such a guest, `node` selects one."""
    text = request.path_params["guest"]
    report = await _report(node, text)
    return json_response(report.details(text, request.query_params.get("node")))


OPERATIONS = (
    Operation("GET", "/v1/guests", get_guests, "The running guests and their LUNs"),
    Operation(
        "GET", "/v1/guests/{guest}", get_guest, "One guest, and the nodes on which its LUNs are healthy", query=(QueryParam("node"),)
    ),
)
