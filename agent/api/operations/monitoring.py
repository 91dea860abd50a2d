"""API operations for monitoring systems. Their code is imported on first use, because many agents never need it."""

import asyncio
from importlib import import_module

from starlette.requests import Request
from starlette.responses import Response

from agent.api.requests import flag, json_response
from agent.api.routes import Operation, ParameterKind, Query
from agent.node import Node


async def get_check(node: Node, request: Request) -> Response:
    from agent.reports.check import check_document

    param = request.query_params.get
    return json_response(
        await check_document(node, lun=param("lun"), on=param("node"), storage=param("storage"), each=flag(request, "luns"))
    )


async def get_metrics(node: Node, _: Request) -> Response:
    return Response(await node.metrics.get(lambda: _metrics(node)), media_type="text/plain; version=0.0.4")


async def _metrics(node: Node) -> bytes:
    await asyncio.to_thread(import_module, "prometheus_client")  # import in a thread, to keep the event loop responsive
    from agent.reports.metrics import metrics_text

    return await metrics_text(node)


OPERATIONS = (
    Operation(
        "GET",
        "/v1/check",
        get_check,
        "`status`, `summary` and `values` for a monitoring plugin; with `luns` also of each LUN",
        query=(Query("lun"), Query("node"), Query("storage"), Query("luns", ParameterKind.FLAG)),
    ),
    Operation("GET", "/metrics", get_metrics, "This node's metrics, in Prometheus' text format", at_once=True),
)
