"""The API operation that returns the recent throughput and latency of this node's links."""

from starlette.requests import Request

from agent.api.requests import JsonResponse, json_response
from agent.api.routes import Operation
from agent.cluster.san.parts import host_port_id
from agent.cluster.san.ports import path_ends
from agent.node import Node
from agent.responses.traffic import LinkTrafficJson, TrafficJson, TrafficPointJson
from apply.health.links.traffic import HISTORY_SECONDS, Interval, TrafficHistory


async def get_traffic(node: Node, _: Request) -> JsonResponse[TrafficJson]:
    return json_response(traffic_json(node.identity.name, node.host.link_traffic()))


def traffic_json(node: str, history: TrafficHistory) -> TrafficJson:
    """Return the history with the port IDs of `/v1/san`."""
    links: list[LinkTrafficJson] = []
    for path, intervals in sorted(history.links.items()):
        host_port, array_port = path_ends(path)
        points = [_point_json(interval, history.now) for interval in intervals]
        links.append({"host_port": host_port_id(node, host_port) or None, "array_port": array_port or None, "points": points})
    return {"node": node, "seconds": HISTORY_SECONDS, "links": links, "omitted": history.omitted}


def _point_json(interval: Interval, now: float) -> TrafficPointJson:
    seconds, io = interval.end - interval.start, interval.io
    return {
        "age_seconds": round(now - interval.end, 1),
        "seconds": round(seconds, 1),
        "bytes_per_second": round(io.size_bytes / seconds),
        "latency_seconds": round(io.ms / io.requests / 1000, 6) if io.requests else None,
    }


OPERATIONS = (Operation("GET", "/v1/san/traffic", get_traffic, "The throughput and latency of this node's links during the last hour"),)
