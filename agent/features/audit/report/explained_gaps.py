"""The links from a "not checked" to the problems that cause it. They change no answer, and only a terminal leaves such a gap out."""

from collections.abc import Sequence

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.features.audit.checks.core.objects import NO_WORKING_PATH
from agent.features.audit.checks.failover.times import UNKNOWN_QUEUEING
from agent.features.audit.checks.peers.groups import NO_PRIORITY
from agent.features.audit.facts import hidden_groups, mounts
from agent.features.audit.model.evidence import AuditEvidence
from agent.responses.audit import AuditGapJson, AuditReportJson
from apply.cells.audit.peers import PeerFacts
from apply.volumes.usable import failing_io
from store.codes.entry import Severity
from store.codes.table import FOLLOWS_PATH_LOSS, HIDES_STATE, LACKS_DEVICE, NAMES_PATH_FAULT, STOPS_IO

_DOWN_PATH_CODES = FOLLOWS_PATH_LOSS | NAMES_PATH_FAULT | STOPS_IO | LACKS_DEVICE
_DOWN_PATH_REASONS = (
    NO_WORKING_PATH.why,
    "the kernel has just blocked a path",
    NO_PRIORITY,
    UNKNOWN_QUEUEING,
    mounts.NO_PATH,
    hidden_groups.UNREADABLE,
    failing_io.NO_PATHS,
)
"""The reasons that follow from paths that are down. The gap of a layer has the layer's name in front."""


def link_gaps(report: AuditReportJson, problems: Sequence[Problem], evidence: AuditEvidence) -> None:
    """Give each gap the IDs of the problems that explain it, if they do so on all of its nodes."""
    problems = [problem for problem in problems if problem.severity is not Severity.INFO]
    for gap in (gap for check in report["checks"] for gap in check["not_checked"]) if problems else ():
        by_node = [_of_daemon(gap, node, problems, evidence) or _of_paths(gap, node, problems, evidence) for node in gap["nodes"]]
        if by_node and all(by_node):
            gap["problems"] = list(dict.fromkeys(problem.id for explaining in by_node for problem in explaining))


def _of_daemon(gap: AuditGapJson, node: str, problems: Sequence[Problem], evidence: AuditEvidence) -> list[Problem]:
    if node not in evidence.map_gaps:
        return []
    # All readers share one query of multipathd, and that of the settings needs nothing else. Its error is therefore multipathd's.
    reasons = (evidence.map_gaps[node].why, evidence.reading(node, PeerFacts).error)
    if not gap["reason"].endswith(tuple(filter(None, reasons))):
        return []
    return [problem for problem in problems if problem.code in HIDES_STATE and node in problem.nodes]


def _of_paths(gap: AuditGapJson, node: str, problems: Sequence[Problem], evidence: AuditEvidence) -> list[Problem]:
    if not gap["reason"].endswith(_DOWN_PATH_REASONS):
        return []
    subsystems = evidence.san.nodes[node].subsystems if node in evidence.san.nodes else {}
    unexplained, explaining = set(gap["luns"]), []
    for problem in problems:
        harmed = set(problem.places.get(node, ())) if not _DOWN_PATH_CODES.isdisjoint(problem.codes) else set()
        if luns := {lun for lun in gap["luns"] if lun in harmed or subsystems.get(lun) in harmed}:
            unexplained -= luns
            explaining.append(problem)
    return [] if unexplained else explaining
