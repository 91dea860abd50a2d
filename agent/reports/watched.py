"""The numbers of nodes, LUNs, paths and guests, which the web page's Overview shows without loading the matrix."""

from collections import Counter, defaultdict
from collections.abc import Sequence

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouped.affected import harmed_disks, lost_disks
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.guests import RunningGuest, running_guests
from agent.node import Node
from agent.responses.headlines import WatchedJson
from apply.cells.nvme_subsystem import FORMER_SUFFIX
from gossip.runner import boottime_ms
from store.codes.entry import Severity
from store.health.cells import MULTIPATH_MAP


def watched_json(node: Node, evidence: Evidence, problems: Sequence[Problem]) -> WatchedJson:
    """Return the counts by state. `problems` are all problems of the evidence."""
    return {
        "nodes": _nodes(node),
        "luns": Counter(row.state.value for wwid, row in evidence.luns.by_wwid.items() if not wwid.endswith(FORMER_SUFFIX)),
        "paths": _paths(node.view),
        "guests": _guests(node.view, problems),
    }


def _nodes(node: Node) -> Counter[str]:
    now, in_maintenance = boottime_ms(), node.view.maintenance()
    return Counter("maintenance" if name in in_maintenance else node.members.status_of(name, now) for name in node.view.node_names())


def _paths(view: ClusterView) -> Counter[str]:
    counts = Counter[str]()
    for link in view.san().links.values():
        counts.update(up=link.paths_up, down=link.paths_down, unknown=link.paths - link.paths_up - link.paths_down)
    return +counts


def _guests(view: ClusterView, problems: Sequence[Problem]) -> Counter[str]:
    harmed, lost = defaultdict[str, set[str]](set), defaultdict[str, set[str]](set)
    for problem in problems:
        if problem.severity is Severity.INFO:
            continue
        for node in problem.places:
            harmed[node] |= harmed_disks(problem, node)
        for node in problem.places_without_disk:
            lost[node] |= lost_disks(problem, node)
    counts = Counter[str]()
    for guest in running_guests(view, view.fresh_nodes()):
        if not guest.current:
            counts["unknown"] += 1
        elif not lost[guest.node].isdisjoint(guest.luns):
            counts["no-access"] += 1
        elif not harmed[guest.node].isdisjoint(guest.luns) or _has_degraded_map(view, guest):
            counts["affected"] += 1
        else:
            counts["running"] += 1
    return counts


def _has_degraded_map(view: ClusterView, guest: RunningGuest) -> bool:
    """Check the maps themselves. A maintenance hides their problems, but the list of guests still shows their state."""
    cells = (view.cell(guest.node, MULTIPATH_MAP, wwid) for wwid in guest.maps)
    return any(cell is not None and cell.state == "degraded" for cell in cells)
