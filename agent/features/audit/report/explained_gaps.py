"""The links from a "not checked" to the problems that cause it. They change no answer, and only a terminal leaves such a gap out."""

from collections.abc import Sequence

from agent.cluster.diagnosis.grouped.problem import Problem
from agent.features.audit.checks.core.objects import PATH_DOWN
from agent.features.audit.model.check import NotChecked
from agent.features.audit.model.evidence import MAPS_UNKNOWN, AuditEvidence
from apply.cells.audit.peers import PeerFacts
from store.codes.entry import Severity
from store.codes.table import FOLLOWS_PATH_LOSS, HIDES_STATE, LACKS_DEVICE, NAMES_PATH_FAULT, STOPS_IO

_DOWN_PATH_CODES = FOLLOWS_PATH_LOSS | NAMES_PATH_FAULT | STOPS_IO | LACKS_DEVICE


def explaining_problems(gap: NotChecked, nodes: Sequence[str], problems: Sequence[Problem], evidence: AuditEvidence) -> list[str]:
    """Return the IDs of the problems that explain a gap, if they do so on all of these nodes."""
    problems = [problem for problem in problems if problem.severity is not Severity.INFO]
    by_node = [_of_daemon(gap, node, problems, evidence) or _of_paths(gap, node, problems, evidence) for node in nodes]
    return list(dict.fromkeys(problem.id for explaining in by_node for problem in explaining)) if all(by_node) else []


def _of_daemon(gap: NotChecked, node: str, problems: Sequence[Problem], evidence: AuditEvidence) -> list[Problem]:
    if node not in evidence.map_gaps:
        return []
    # All readers share one query of multipathd, and that of the settings needs nothing else. Its error is therefore multipathd's.
    if gap.cause != MAPS_UNKNOWN and gap.reported != evidence.reading(node, PeerFacts).error:
        return []
    return [problem for problem in problems if problem.code in HIDES_STATE and node in problem.nodes]


def _of_paths(gap: NotChecked, node: str, problems: Sequence[Problem], evidence: AuditEvidence) -> list[Problem]:
    if gap.cause != PATH_DOWN:
        return []
    subsystems = evidence.san.nodes[node].subsystems if node in evidence.san.nodes else {}
    unexplained, explaining = set(gap.luns), []
    for problem in problems:
        harmed = set(problem.places.get(node, ())) if not _DOWN_PATH_CODES.isdisjoint(problem.codes) else set()
        if luns := {lun for lun in gap.luns if lun in harmed or subsystems.get(lun) in harmed}:
            unexplained -= luns
            explaining.append(problem)
    return [] if unexplained else explaining
