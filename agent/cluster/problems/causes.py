"""The causes in the SAN with the guests that they affect, and the counts of each port, for the status, alerts and metrics."""

from functools import cache
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.impact.collect import impact_on_node
from agent.cluster.problems.san_errors import disks_on
from agent.cluster.san.faults.causes import Cause
from agent.cluster.view.cluster_view import ClusterView
from agent.responses.cells import ImpactJson
from agent.responses.status import OutageJson


class PortCounts(NamedTuple):
    """One node's paths through a host port or an array port."""

    id: str
    kind: str
    name: str
    paths: int
    down: int


def causes_json(view: ClusterView, evidence: Evidence) -> list[OutageJson]:
    """Return the causes, each with the storages and guests on its nodes."""
    planned = {outage.id for outage in evidence.outages.causes if outage.planned}
    return [{**cause.json(), "maintenance": cause.id in planned, "affects": _affects(view, evidence, cause)} for cause in view.san_causes()]


def affected_by(view: ClusterView, evidence: Evidence, cause_id: str) -> list[ImpactJson]:
    """Return the storages and guests that a cause affects on each node."""
    return next((_affects(view, evidence, cause) for cause in view.san_causes() if cause.id == cause_id), [])


def _affects(view: ClusterView, evidence: Evidence, cause: Cause) -> list[ImpactJson]:
    rows, lookup = evidence.luns.by_wwid, evidence.storages_on
    rows_of = cache(lambda wwids: [rows[wwid] for wwid in sorted(wwids) if wwid in rows])  # most nodes have the same LUNs
    return [
        impact_on_node(node, rows_of(frozenset(wwids)), lookup, disks_on(view, node, cause.direct))
        for node, wwids in sorted(cause.affected.items())
    ]


def port_counts(view: ClusterView, node: str) -> list[PortCounts]:
    """Return the counts of each port whose paths the node can observe now."""
    san, ports = view.san_index.snapshot_of(node), []
    for part in san.parts:
        links = [san.links[link] for link in part.links]
        if part.port and any(link.paths_up or link.paths_down for link in links):
            paths, down = sum(link.paths for link in links), sum(link.paths_down for link in links)
            ports.append(PortCounts(part.port, part.kind.value, part.name, paths, down))
    return ports
