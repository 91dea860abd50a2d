"""The API operations that read the incidents."""

import math
import time

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response, query_int
from agent.api.routes import Operation, ParameterKind, QueryParam
from agent.base.times.parse import parse_time
from agent.cluster.diagnosis.grouped.listing import problem_list
from agent.features.incidents.follow_up import safe_steps
from agent.features.incidents.query import Query, list_incidents, show_incident, summarize_incidents
from agent.features.incidents.reasons import next_step
from agent.node import Node
from agent.responses.incidents import IncidentDetailJson, IncidentsJson, IncidentSummaryJson
from store.codes.advice import steps_json
from store.errors import UsageError

FILTERS = tuple(map(QueryParam, ("lun", "node", "guest", "part")))
_RANGE = (QueryParam("since"), QueryParam("until"))
_DEFAULT_LISTED, _MAX_LISTED = 100, 1000


def read_query(request: Request, start: str = "since") -> Query:
    """Return the range and the filters of a request. `start` is the name of the parameter that begins the range."""
    now = time.time()
    since, until = _time(request, start, now, 0.0), _time(request, "until", now, math.inf)
    if since > until:
        raise UsageError(f"{start} is later than until", code="malformed")
    return Query(since, until, **{item.name: request.query_params.get(item.name, "").strip() for item in FILTERS})


def _time(request: Request, name: str, now: float, default: float) -> float:
    if (text := request.query_params.get(name)) is None:
        return default
    try:
        return max(0.0, parse_time(text, now, is_end=name == "until"))
    except ValueError as error:
        raise UsageError(f"{name}: {text[:40]!r}: {error}", code="malformed") from None


async def get_incidents(node: Node, request: Request) -> JsonResponse[IncidentsJson]:
    most = query_int(request, "limit", _DEFAULT_LISTED, _MAX_LISTED)
    return json_response(await list_incidents(node.incidents, read_query(request), most))


async def get_incident_summary(node: Node, request: Request) -> JsonResponse[IncidentSummaryJson]:
    return json_response(await summarize_incidents(node.incidents, read_query(request)))


async def get_incident(node: Node, request: Request) -> JsonResponse[IncidentDetailJson]:
    incident = await show_incident(node.incidents, request.path_params["id"].lower())
    if incident["end"] is None:
        advice = next_step(incident, problem_list(await node.problems.current()).problems)
        incident["hint"], incident["steps"] = advice.text or None, steps_json(advice)
    if incident.get("follow_up"):
        incident["follow_up"] = safe_steps(incident, problem_list(await node.problems.current()).problems)
    return json_response(incident)


OPERATIONS = (
    Operation(
        "GET",
        "/v1/incidents",
        get_incidents,
        "The incidents and unobserved periods between two times",
        query=(*_RANGE, *FILTERS, QueryParam("limit", ParameterKind.NUMBER)),
    ),
    Operation("GET", "/v1/incidents/summary", get_incident_summary, "The totals for each part and guest", query=(*_RANGE, *FILTERS)),
    Operation("GET", "/v1/incidents/{id}", get_incident, "The course of one incident"),
)
