"""The diagnosis in the form of a Nagios plugin result: a status, a summary line and performance data. This module does no I/O."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from enum import IntEnum
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS, ClusterDiagnosis, Evidence, diagnose_cluster
from agent.cluster.diagnosis.grouped.listing import problem_list, problems_in
from agent.cluster.diagnosis.grouped.problem import Problem
from agent.cluster.diagnosis.grouped.text import impact_lines
from agent.cluster.diagnosis.learning import luns_being_learned
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL, is_last_path
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS, path_counts, rank_affected_nodes, usable_paths
from agent.cluster.diagnosis.scope import evidence_per_lun, likeness
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import WRONG_SIZE, SubsystemDetail
from apply.health.nvme.luns import namespace_cells
from store.codes.entry import Severity
from store.codes.maps import NAMESPACE_NOT_VISIBLE
from store.errors import abbreviate_list, amount, list_nodes
from store.health.cells import NVME_SUBSYSTEM
from store.health.matrix import CellState, EffectiveCell, Freshness, RollUp, Row
from store.wording import without_full_stop

_MAX_LISTED = 3
_MAX_MESSAGE_CHARS = 260
_UNKNOWN_STATES = frozenset({RollUp.UNKNOWN, RollUp.PENDING})


class PluginStatus(IntEnum):
    """The exit statuses of a monitoring plugin."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


class PluginResult(NamedTuple):
    """The result of a check. `summary` explains the status, and `values` are counts by name."""

    status: PluginStatus
    summary: str
    values: dict[str, int]


def diagnose_current(evidence: Evidence, complete: ClusterDiagnosis | None = None) -> ClusterDiagnosis:
    """Diagnose the cluster without the recent failures and what the maintenance of a part explains. Neither affects the status.

    Pass the diagnosis of the `complete` evidence if it is known. It is reused if there is nothing to leave out.
    """
    if evidence.recent or evidence.outages.maintenance:
        return diagnose_cluster(replace(evidence, recent=(), rows=evidence.outages.without_planned(evidence.rows, evidence.reporters)))
    return diagnose_cluster(evidence) if complete is None else complete


def plugin_status(diagnosis: ClusterDiagnosis) -> PluginStatus:
    """Return the plugin status for a diagnosis. An unknown state is never OK, and a silence turns no error into a warning."""
    severities = {finding.severity for finding in diagnosis.findings}
    if Severity.ERROR in severities or diagnosis.state in (RollUp.PARTIAL, RollUp.FAILED):
        return PluginStatus.CRITICAL
    if diagnosis.state in _UNKNOWN_STATES or diagnosis.hides_error:
        return PluginStatus.UNKNOWN
    return PluginStatus.WARNING if Severity.WARNING in severities or diagnosis.state is RollUp.DEGRADED else PluginStatus.OK


class Grade(NamedTuple):
    """The part of a check that names no LUN, so that LUNs with the same `likeness` share it."""

    state: RollUp
    status: PluginStatus
    values: Mapping[str, int]
    last_path_nodes: Sequence[str]
    """For each LUN, the nodes on which it has only one usable path."""
    fewest_paths: str
    """If there is one LUN, and a cause explains a problem of it: the nodes with the fewest paths, and their number."""


def grade_of(evidence: Evidence) -> Grade:
    """Return the grade of the cluster, or of a part of it."""
    diagnosis = diagnose_current(evidence)
    rows = _lun_rows(evidence)
    paths = [_usable_by_node(row, evidence) for row in rows]
    values = _perfdata(evidence, diagnosis, rows, [usable for nodes in paths for usable in nodes.values()])
    last = [_last_path_nodes(row, usable, evidence.node_count) for row, usable in zip(rows, paths, strict=True)]
    fewest = _describe_paths(rows[0], evidence) if len(rows) == 1 and evidence.outages.behind(evidence.rows) else ""
    return Grade(diagnosis.state, plugin_status(diagnosis), values, last, fewest)


def graded_luns(evidence: Evidence) -> Iterator[tuple[Row, Evidence, Grade]]:
    """Yield the results of `evidence_per_lun`, each with its grade. Only one of the LUNs that are alike is diagnosed."""
    grades: dict[object, Grade] = {}
    for row, part in evidence_per_lun(evidence):
        key = likeness(row, part)
        yield row, part, grades.get(key) or grades.setdefault(key, grade_of(part))


def check_cluster(evidence: Evidence, without_map: Collection[str] = (), grade: Grade | None = None) -> PluginResult:
    """Check the cluster, or a part of it. The summary lists the problems of the status, and the LUNs with only one path left.

    `without_map` are the LUNs that are in use through a path device. They have no row, or an unused one. Pass the `grade` if it is known.
    """
    grade = grade or grade_of(evidence)
    rows = _lun_rows(evidence)
    parts = _summary(evidence, grade, without_map)
    if last := [f"{evidence.name_of(row.id)} on {where}" for row, where in zip(rows, grade.last_path_nodes, strict=True) if where]:
        parts.append(f"{LAST_PATH_LABEL}: {abbreviate_list(last, _MAX_LISTED)}")
    if learning := list(map(evidence.name_of, luns_being_learned(rows, evidence.reporters, evidence.learning_nodes))):
        parts.append(f"expected paths not learned yet: {learning[0] if len(learning) == 1 else f'{len(learning)} LUNs'}")
    if lacking := _nodes_lacking_namespaces(evidence):
        parts.append(f"connected, but without some namespaces of other nodes: {abbreviate_list(lacking, _MAX_LISTED)}")
    if evidence.recent:
        parts.append(f"in the last hour: {abbreviate_list([finding.code for finding in evidence.recent], _MAX_LISTED)}")
    return PluginResult(grade.status, "; ".join(parts), dict(grade.values))


def lun_status(row: Row, evidence: Evidence, grade: Grade) -> PluginStatus:
    """Return the status of one LUN. An unused LUN is not OK if no node has a usable path to it."""
    return PluginStatus.UNKNOWN if grade.status is PluginStatus.OK and not _is_reachable(row, evidence) else grade.status


def check_lun_health(row: Row, evidence: Evidence, without_map: Collection[str] = (), grade: Grade | None = None) -> PluginResult:
    """Check one LUN. A cause in the SAN counts the paths of all LUNs, so the summary then begins with this LUN's own."""
    grade = grade or grade_of(evidence)
    status, summary, values = check_cluster(evidence, [row.id] if row.id in without_map else [], grade)
    if status is PluginStatus.OK and not _is_reachable(row, evidence):
        use = (
            "is in use without a map, so its path is not checked" if row.id in without_map else "is not in use and has no known usable path"
        )
        status, summary = PluginStatus.UNKNOWN, f"{evidence.name_of(row.id)} {use}"
    elif status is not PluginStatus.OK and grade.fewest_paths:
        summary = f"{evidence.name_of(row.id)} on {grade.fewest_paths}; {summary}"
    return PluginResult(status, summary, {name: value for name, value in values.items() if not name.startswith("luns")})


def check_luns(evidence: Evidence, without_map: Set[str]) -> Sequence[tuple[str, PluginResult]]:
    """Check each LUN, and return its ID with the result. Monitoring systems repeat this question far more often than its answer changes."""

    def check() -> list[tuple[str, PluginResult]]:
        return [(row.id, check_lun_health(row, part, without_map, grade)) for row, part, grade in graded_luns(evidence)]

    return problem_list(evidence).cached_answer(evidence, without_map, check)


def _nodes_lacking_namespaces(evidence: Evidence) -> list[str]:
    cells = (item for row in evidence.rows[NVME_SUBSYSTEM].values() for item in row.nodes.items())
    return sorted({node for node, cell in cells if node in evidence.reporters and NAMESPACE_NOT_VISIBLE in cell.reasons})


def _is_reachable(row: Row, evidence: Evidence) -> bool:
    return any(usable_paths(row.nodes[node]) for node in evidence.reporters)


def _describe_paths(row: Row, evidence: Evidence) -> str:
    """Describe the nodes on which a LUN has the fewest paths, if any needs attention."""
    counts = {node: path_counts(row.nodes[node]) for _, _, node in rank_affected_nodes(row)}
    if not counts:
        return ""
    shares = {node: (paths["usable"], max(paths["expected"] or 0, paths["visible"])) for node, paths in counts.items()}
    usable, total = fewest = next(iter(shares.values()))
    nodes = list_nodes([node for node, share in shares.items() if share == fewest], evidence.node_count, _MAX_LISTED)
    return f"{nodes}: {usable} of {total} paths"


def _usable_by_node(row: Row, evidence: Evidence) -> dict[str, int]:
    """Return the number of usable paths on each node where that number is relevant and known."""
    return {
        node: min([usable, *_usable_by_namespace(cell)])
        for node, cell in row.nodes.items()
        if node in evidence.reporters and _paths_matter(row, node) and (usable := usable_paths(cell)) is not None
    }


def _usable_by_namespace(effective: EffectiveCell) -> list[int]:
    """Return the usable paths of a subsystem's namespaces that have a path with the wrong size. Its controller still counts as live."""
    cell = effective.cell
    if cell is None or cell.kind != NVME_SUBSYSTEM:
        return []
    wwids = [item.wwid for item in cell.read(SubsystemDetail).namespaces or () if WRONG_SIZE in item.paths.values()]
    cells = namespace_cells(cell) if wwids else {}
    return [cells[wwid].read(MapDetail).paths["usable"] for wwid in wwids if wwid in cells]


def _last_path_nodes(row: Row, paths: dict[str, int], node_count: int) -> str:
    """Return a short list of the nodes that have only one usable path to the LUN, or an empty string."""
    nodes = [node for node, usable in paths.items() if is_last_path(row.nodes[node].state, usable)]
    return list_nodes(sorted(nodes), node_count, 1)


def _perfdata(evidence: Evidence, diagnosis: ClusterDiagnosis, rows: Sequence[Row], paths: Sequence[int]) -> dict[str, int]:
    states, severities = Counter(row.state for row in rows), Counter(finding.severity for finding in diagnosis.findings)
    return {
        "luns": len(rows),
        **{f"luns_{state}": states[state] for state in (RollUp.DEGRADED, RollUp.PARTIAL, RollUp.FAILED, RollUp.UNKNOWN)},
        "nodes": len(evidence.reporters),
        "nodes_silent": sum(freshness is not Freshness.FRESH for freshness in evidence.reporters.values()),
        "errors": severities[Severity.ERROR],
        "warnings": severities[Severity.WARNING],
        **({"paths_min": min(paths)} if paths else {}),
    }


def _paths_matter(row: Row, node: str) -> bool:
    """Return whether the node's path count for this LUN is relevant."""
    optional = row.nodes[node].state in (CellState.MISSING, CellState.UNEXPECTED)
    return not optional or any(node in finding.nodes for finding in row.findings)


def _summary(evidence: Evidence, grade: Grade, without_map: Collection[str]) -> list[str]:
    outages = evidence.outages
    silenced = outages.without_planned(evidence.rows, evidence.reporters) != evidence.rows
    notes = [f"ignored because of maintenance: paths through {abbreviate_list(outages.maintenance, _MAX_LISTED)}"] if silenced else []
    problems = [problem for problem in problems_in(evidence) if _is_listed(problem, grade.state)]
    parts = [describe_problem(problem) for problem in problems[:_MAX_LISTED]]
    if len(problems) > _MAX_LISTED:
        parts.append(f"and {amount(len(problems) - _MAX_LISTED, 'more problem')} (see pathmesh status)")
    if grade.status is PluginStatus.OK:
        parts[:0] = ["no problems outside maintenance"] if silenced else _healthy_summary(evidence, _lun_rows(evidence), without_map)
    elif not problems:
        rows = [row for kind in RESOURCE_KINDS for row in evidence.rows[kind].values() if row.state is grade.state]
        names = abbreviate_list([evidence.name_of(row.id) for row in rows], _MAX_LISTED)
        parts.append(f"{'down on some nodes' if grade.state is RollUp.PARTIAL else grade.state}: {names}")
    return [*parts, *notes]


def _is_listed(problem: Problem, state: RollUp) -> bool:
    """Return whether the summary has a problem. Mere information is there only if it names a cause or explains an unknown state."""
    if problem.severity is not Severity.INFO:
        return True
    return not problem.group.planned and (problem.outage is not None or state in _UNKNOWN_STATES)


def describe_problem(problem: Problem) -> str:
    """Return the message, the codes, the ID and the guests of a problem."""
    codes = f" ({', '.join(problem.notable_codes)})" if problem.notable_codes else ""
    text = f"{without_full_stop(problem.message)[:_MAX_MESSAGE_CHARS]}{codes} [{problem.id}]"
    return ". ".join([text, *impact_lines(problem.impact(), _MAX_LISTED)])


def _lun_rows(evidence: Evidence) -> list[Row]:
    return [row for kind in KINDS_WITH_PATHS for row in evidence.rows[kind].values()]


def _has_no_namespace(row: Row) -> bool:
    return row.kind == NVME_SUBSYSTEM and all(cell.state is CellState.ABSENT for cell in row.nodes.values())


def _healthy_summary(evidence: Evidence, rows: Sequence[Row], without_map: Collection[str]) -> list[str]:
    used = [row for row in rows if row.state is not RollUp.UNUSED and not _has_no_namespace(row)]
    direct = [f"{amount(len(without_map), 'LUN')} in use without a map"] if without_map else []
    if not used:
        return direct or [f"{evidence.name_of(rows[0].id)} is not in use" if len(rows) == 1 else "no LUN is in use"]
    subject = evidence.name_of(used[0].id) if len(used) == 1 else f"{len(used)} LUNs"
    nodes = [node for node in evidence.reporters if any(node in row.nodes and usable_paths(row.nodes[node]) for row in used)]
    where = nodes[0] if len(nodes) == 1 else f"{len(nodes)} nodes"
    return [f"{subject} healthy on {where}", *direct]
