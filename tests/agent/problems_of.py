"""The list of problems and its readers, wired as in `agent.wiring` for a stand-in of `Node`."""

from agent.cluster.diagnosis.cluster import diagnose_cluster
from agent.cluster.problems.collector import Problems
from agent.features.alerts.findings_by_node import ProblemCollector
from agent.features.alerts.loop import Alerts
from agent.reports.own_node.node_findings import own_findings
from agent.wiring.builder import problem_sources


def problems_of(node):
    return Problems(node.view, node.writer.hosts, lambda: own_findings(node), problem_sources())


def current_diagnosis(node):
    return diagnose_cluster(node.problems.snapshot())


def alert_collector(node):
    return ProblemCollector(node.problems, node.runner.engine)


def alerts_of(node, records):
    services = {"engine": node.runner.engine, "clock_offsets": node.clock_skew.offsets, "publish": node.host.set_extra_health}
    return Alerts(node.settings.alerts, node.identity, problems=node.problems, records=records, **services)
