"""The API operation that sends a test alert from this node."""

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response, query_flag
from agent.api.routes import WRITE, Operation, ParameterKind, QueryParam
from agent.node import Node
from agent.responses.service import AlertTestJson
from store.codes.host import NO_ALERTS
from store.errors import UsageError


async def post_test_alert(node: Node, request: Request) -> JsonResponse[AlertTestJson]:
    if node.alerts is None:
        raise UsageError(f"the agent of {node.identity.name} was started without an alert destination", code=NO_ALERTS)
    results = await node.alerts.test(large=query_flag(request, "large"))
    return json_response({"node": node.identity.name, "destinations": results})


OPERATIONS = (
    Operation(
        "POST",
        "/v1/alerts/test",
        post_test_alert,
        "Send a test alert to each destination in this node's settings, and return the results",
        WRITE,
        query=(QueryParam("large", ParameterKind.FLAG),),
    ),
)
