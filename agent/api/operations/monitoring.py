"""API operations for monitoring systems."""

from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import JsonResponse, json_response, query_flag
from agent.api.routes import Operation, ParameterKind, QueryParam
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.cluster.problems.documents import problem_json
from agent.node import Node
from agent.reports.check import check_document, services_document
from agent.reports.headlines import headlines_json
from agent.reports.metrics import metrics_text
from agent.reports.problem_lookup import look_up_problem
from agent.responses.check_services import ServicesCheckJson
from agent.responses.headlines import HeadlinesJson
from agent.responses.problems import ProblemDetailsJson, ProblemsJson
from agent.responses.service import CheckJson
from store.errors import UsageError


async def get_check(node: Node, request: Request) -> JsonResponse[CheckJson]:
    param = request.query_params.get
    return json_response(
        await check_document(node, lun=param("lun"), on=param("node"), storage=param("storage"), per_lun=query_flag(request, "luns"))
    )


async def get_check_services(node: Node, request: Request) -> JsonResponse[ServicesCheckJson]:
    return json_response(await services_document(node, on=request.query_params.get("node")))


async def get_headlines(node: Node, _: Request) -> JsonResponse[HeadlinesJson]:
    return json_response(await headlines_json(node))


async def get_problems(node: Node, request: Request) -> JsonResponse[ProblemsJson]:
    name = request.query_params.get("node")
    if name is not None and name not in node.view.node_names():
        raise UsageError(f"the cluster has no node named {name[:80]!r}", code="not-found", hint="Run `pathmesh node ls` to list the nodes")
    listed = problem_list(await node.problems.current())
    problems = listed.problems if name is None else listed.on_node(name)
    return json_response({"problems": [problem_json(problem, node.problems) for problem in problems]})


async def get_problem(node: Node, request: Request) -> JsonResponse[ProblemDetailsJson]:
    """An ID of the audit, of an acceptance or of a problem that has changed is answered with `requested`. One that has ended gets a 404."""
    return json_response(await look_up_problem(node, request.path_params["id"]))


async def get_metrics(node: Node, _: Request) -> Response:
    return Response(await node.metrics_response.get(lambda: metrics_text(node)), media_type="text/plain; version=0.0.4")


OPERATIONS = (
    Operation(
        "GET",
        "/v1/check",
        get_check,
        "`status`, `summary` and `values` for a monitoring plugin; set `luns` to include each LUN",
        query=(QueryParam("lun"), QueryParam("node"), QueryParam("storage"), QueryParam("luns", ParameterKind.FLAG)),
    ),
    Operation(
        "GET",
        "/v1/check/services",
        get_check_services,
        "The check, with one service for each part of the SAN, node, LUN and storage",
        query=(QueryParam("node"),),
    ),
    Operation(
        "GET", "/v1/status/headlines", get_headlines, "The state, the counts, and the worst problems with the guests that they affect"
    ),
    Operation(
        "GET",
        "/v1/problems",
        get_problems,
        "The problems of the status; with `node`, that node's problems with their harm and severity there",
        query=(QueryParam("node"),),
    ),
    Operation("GET", "/v1/problems/{id}", get_problem, "One problem of the status, with its symptoms and paths"),
    Operation("GET", "/metrics", get_metrics, "This node's metrics, in Prometheus' text format", skip_startup_gate=True),
)
