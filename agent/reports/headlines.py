"""The errors and causes of the status without its LUNs and nodes, so that the web page can reload them after every change."""

from agent.cluster.diagnosis.cluster import Evidence, diagnose_cluster
from agent.cluster.diagnosis.impact.collect import impact_on_node
from agent.cluster.problems.causes import causes_json
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.time_format import format_timestamp
from agent.node import Node
from agent.responses.headlines import HeadlineJson, HeadlinesJson
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import RollUp

MAX_ERRORS = 20
MAX_NAMES = 4


async def headlines_json(node: Node) -> HeadlinesJson:
    """Return the errors and causes that the status has now."""
    view = node.view
    evidence = await node.problems.current()
    errors = [finding for finding in diagnose_cluster(evidence).findings if finding.severity is Severity.ERROR]
    listed = [_headline(view, evidence, error) for error in errors[:MAX_ERRORS]]
    return {"errors": listed, "omitted": len(errors) - len(listed), "causes": causes_json(view)}


def _headline(view: ClusterView, evidence: Evidence, error: Finding) -> HeadlineJson:
    maps = evidence.rows[MULTIPATH_MAP] if error.about is Subject.LUN else {}
    rows = [maps[wwid] for wwid in error.ids if wwid in maps]
    down = [row for row in rows if row.state in (RollUp.FAILED, RollUp.PARTIAL)]
    first = min((view.matrix.state_since(row.kind, row.id) for row in down), default=None)
    affects = []
    for name in error.nodes if rows else ():
        disks = [disk for disk in view.direct_disks(name).disks if disk.wwid in error.ids]
        affects.append(impact_on_node(name, rows, evidence.storages_on, disks))
    return {
        "code": error.code,
        "message": error.message,
        "hint": error.instructions(),
        "names": [evidence.name_of(resource) for resource in error.ids[:MAX_NAMES]],
        "count": len(error.ids),
        "nodes": list(error.nodes),
        "since": None if first is None or first.before else format_timestamp(first.at),
        "affects": affects,
    }
