"""The port that Prometheus scrapes. It requires no login, so it serves the metrics and no other part of the API."""

import socket
from collections.abc import Callable
from functools import partial

from starlette.applications import Starlette
from starlette.routing import Route

from agent.api.operations.monitoring import get_metrics
from agent.node import Node
from agent.web.serving import PortService
from store.codes.cluster import METRICS_FAILED


class MetricsService(PortService):
    """The service for `GET /metrics`."""

    description = "the page of metrics"

    def __init__(self, listen: str, port: Callable[[str], socket.socket], node: Node) -> None:
        super().__init__(listen, port, Starlette(routes=[Route("/metrics", partial(get_metrics, node))]), lambda: None)
        self._unserved = node.port_errors

    def _report_bind_error(self, reason: str) -> None:
        if reason:
            self._unserved[METRICS_FAILED] = f"metrics.listen {self._listen}: {reason}: the metrics are not served"
        else:
            self._unserved.pop(METRICS_FAILED, None)
