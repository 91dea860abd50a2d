"""The diagnosis in the form of a Nagios plugin result: a status, a summary line and performance data. This module does no I/O."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from enum import IntEnum
from typing import NamedTuple

from agent.cluster.diagnosis.cluster import RESOURCE_KINDS, ClusterDiagnosis, Evidence, diagnose_cluster
from agent.cluster.diagnosis.impact.collect import impact_json
from agent.cluster.diagnosis.impact.text import describe_impact
from agent.cluster.diagnosis.rank import LAST_PATH_LABEL, is_last_path
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS, is_learning, path_counts, rank_affected_nodes, usable_paths
from apply.cells.multipath_map import MapDetail
from apply.health.classify import PathClass
from store.codes.entry import Code, Severity
from store.codes.maps import FLAG_CODES, MAP_CODES, NO_MAP_CODES, UNKNOWN_STATE_CODES
from store.errors import abbreviate_list, amount, list_nodes
from store.health.matrix import CellState, Freshness, RollUp, Row

_MAX_LISTED = 3
_MAX_CONDITIONS = 2
"""How many different conditions of one LUN the summary describes."""
_MAX_MESSAGE_CHARS = 200
_UNKNOWN_STATES = frozenset({RollUp.UNKNOWN, RollUp.PENDING})
_MAP_CODES = frozenset({*MAP_CODES.entries, *NO_MAP_CODES.entries, *UNKNOWN_STATE_CODES.entries, *FLAG_CODES.entries})
"""The codes that need no message next to a LUN's paths. With others, such as `io-failing`, the paths may look healthy."""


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


class _AffectedLun(NamedTuple):
    """A LUN with findings. `nodes` has the rank, the usable paths and the name of each affected node, worst first."""

    nodes: list[tuple[float, int, str]]
    row: Row

    def conditions(self) -> dict["_Condition", list[str]]:
        """Return the affected nodes, grouped by the LUN's condition on them, worst first."""
        groups: dict[_Condition, list[str]] = {}
        for _, usable, node in self.nodes:
            counts = path_counts(self.row.nodes[node])
            codes = tuple(finding.code for finding in self.row.findings if node in finding.nodes and finding.severity is not Severity.INFO)
            groups.setdefault(_Condition(usable, max(counts["expected"] or 0, counts["visible"]), codes), []).append(node)
        return groups


class _Condition(NamedTuple):
    """The paths and the problems of a LUN on one node."""

    usable: int
    total: int
    codes: tuple[Code, ...]


def diagnose_current(evidence: Evidence) -> ClusterDiagnosis:
    """Diagnose the cluster without the recent failures and what the maintenance of a part explains. Neither affects the status."""
    if evidence.recent or evidence.outages.maintenance:
        evidence = replace(evidence, recent=(), rows=evidence.outages.without_planned(evidence.rows))
    return diagnose_cluster(evidence)


def plugin_status(diagnosis: ClusterDiagnosis) -> PluginStatus:
    """Return the plugin status for a diagnosis. An unknown state never hides an error, and is never OK."""
    severities = {finding.severity for finding in diagnosis.findings}
    if Severity.ERROR in severities or diagnosis.state in (RollUp.PARTIAL, RollUp.FAILED):
        return PluginStatus.CRITICAL
    if diagnosis.state in _UNKNOWN_STATES:
        return PluginStatus.UNKNOWN
    return PluginStatus.WARNING if Severity.WARNING in severities or diagnosis.state is RollUp.DEGRADED else PluginStatus.OK


def check_cluster(evidence: Evidence, *, fold: bool = True) -> PluginResult:
    """Check the cluster. The summary lists the LUNs with the fewest usable paths first, then the other findings.

    With `fold`, a cause in the SAN replaces the findings that it explains, and comes first unless there is an error. Otherwise it
    follows them. LUNs with only one path left are listed whatever the status.
    """
    diagnosis = diagnose_current(evidence)
    rows = _lun_rows(evidence)
    paths = {row.id: _usable_by_node(row, evidence) for row in rows}
    values = _perfdata(evidence, diagnosis, rows, [usable for nodes in paths.values() for usable in nodes.values()])
    status = plugin_status(diagnosis)
    parts = _summary(evidence, diagnosis, fold=fold)
    if last := [
        f"{evidence.name_of(row.id)} on {where}" for row in rows if (where := _last_path_nodes(row, paths[row.id], evidence.node_count))
    ]:
        parts.append(f"{LAST_PATH_LABEL}: {abbreviate_list(last, _MAX_LISTED)}")
    if impact := describe_impact(impact_json(rows, evidence.storages_on), _MAX_LISTED, evidence.node_count):
        parts.append(impact)
    if learning := [evidence.name_of(row.id) for row in rows if any(is_learning(row.nodes[node]) for node in paths[row.id])]:
        parts.append(f"expected paths not learned yet: {learning[0] if len(learning) == 1 else f'{len(learning)} LUNs'}")
    if evidence.recent:
        parts.append(f"in the last hour: {abbreviate_list([finding.code for finding in evidence.recent], _MAX_LISTED)}")
    return PluginResult(status, "; ".join(parts), values)


def check_lun_health(row: Row, evidence: Evidence) -> PluginResult:
    """Check one LUN. An unused LUN is not OK if no node has a usable path to it."""
    status, summary, values = check_cluster(evidence, fold=False)
    if status is PluginStatus.OK and not any(usable_paths(row.nodes[node]) for node in evidence.reporters):
        status, summary = PluginStatus.UNKNOWN, f"{evidence.name_of(row.id)} is not in use and has no known usable path"
    return PluginResult(status, summary, {name: value for name, value in values.items() if not name.startswith("luns")})


def _usable_by_node(row: Row, evidence: Evidence) -> dict[str, int]:
    """Return the number of usable paths on each node where that number is relevant and known."""
    return {
        node: usable
        for node, cell in row.nodes.items()
        if node in evidence.reporters and _paths_matter(row, node) and (usable := usable_paths(cell)) is not None
    }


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


def _summary(evidence: Evidence, diagnosis: ClusterDiagnosis, *, fold: bool) -> list[str]:
    outages, status = evidence.outages, plugin_status(diagnosis)
    counted = outages.without_planned(evidence.rows)
    silenced = counted != evidence.rows
    notes = [f"ignored because of maintenance: paths through {abbreviate_list(outages.maintenance, _MAX_LISTED)}"] if silenced else []
    headlines = _headlines(evidence)
    if status is PluginStatus.OK:
        healthy = ["no problems outside maintenance"] if silenced else _healthy_summary(evidence, _lun_rows(evidence))
        return [*healthy, *headlines, *notes]
    if not (fold and headlines):
        rest = replace(evidence, rows=counted)
        return [*_problem_summary(rest, diagnosis, _lun_rows(rest)), *headlines, *notes]
    rest = replace(evidence, rows=outages.without_symptoms(counted))
    remaining = diagnose_current(rest)
    others = [] if plugin_status(remaining) is PluginStatus.OK else [*_problem_summary(rest, remaining, _lun_rows(rest))]
    return [*others, *headlines, *notes] if status is PluginStatus.CRITICAL else [*headlines, *others, *notes]


def _headlines(evidence: Evidence) -> list[str]:
    ids = {name for kind in RESOURCE_KINDS for name in evidence.rows[kind]}.union(*(error.ids for error in evidence.san_errors))
    causes = list(evidence.outages.affecting(ids, evidence.reporters.keys()))
    headlines = [outage.message.removesuffix(".") for outage in causes[:_MAX_LISTED]]
    if len(causes) > _MAX_LISTED:
        headlines.append(f"and {len(causes) - _MAX_LISTED} more causes")
    return headlines


def _lun_rows(evidence: Evidence) -> list[Row]:
    return [row for kind in KINDS_WITH_PATHS for row in evidence.rows[kind].values()]


def _healthy_summary(evidence: Evidence, rows: Sequence[Row]) -> list[str]:
    used = [row for row in rows if row.state is not RollUp.UNUSED]
    if not used:
        return [f"{evidence.name_of(rows[0].id)} is not in use" if len(rows) == 1 else "no LUN is in use"]
    subject = evidence.name_of(used[0].id) if len(used) == 1 else f"{len(used)} LUNs"
    nodes = [node for node in evidence.reporters if any(node in row.nodes and usable_paths(row.nodes[node]) for row in used)]
    where = nodes[0] if len(nodes) == 1 else f"{len(nodes)} nodes"
    return [f"{subject} healthy on {where}"]


def _problem_summary(evidence: Evidence, diagnosis: ClusterDiagnosis, rows: Sequence[Row]) -> Iterator[str]:
    affected = sorted(filter(None, map(_affected_lun, rows)), key=lambda lun: (*lun.nodes[0][:2], lun.row.id))
    yield from (evidence.label_paths(_describe_lun(lun, evidence)) for lun in affected[:_MAX_LISTED])
    if len(affected) > _MAX_LISTED:
        yield f"and {len(affected) - _MAX_LISTED} more"
    covered = {code for lun in affected[:_MAX_LISTED] for condition in [*lun.conditions()][:_MAX_CONDITIONS] for code in condition.codes}
    covered &= _MAP_CODES
    rest = [item for item in diagnosis.findings if item.severity is not Severity.INFO and item.code not in covered]
    yield from (f"{item.message[:_MAX_MESSAGE_CHARS]} ({item.code})" for item in rest[:_MAX_LISTED])
    if len(rest) > _MAX_LISTED:
        yield f"and {len(rest) - _MAX_LISTED} more problems (see pathmesh status)"
    if suspect := [name for name, freshness in evidence.reporters.items() if freshness is Freshness.SUSPECT]:
        yield f"no response from {abbreviate_list(suspect, _MAX_LISTED)}"
    elif not affected and not rest:
        names = [
            evidence.name_of(row.id) for kind in RESOURCE_KINDS for row in evidence.rows[kind].values() if row.state is diagnosis.state
        ]
        yield f"{'down on some nodes' if diagnosis.state is RollUp.PARTIAL else diagnosis.state}: {abbreviate_list(names, _MAX_LISTED)}"


def _affected_lun(row: Row) -> _AffectedLun | None:
    nodes = rank_affected_nodes(row)
    return _AffectedLun(nodes, row) if nodes else None


def _describe_lun(lun: _AffectedLun, evidence: Evidence) -> str:
    """Describe a LUN's worst conditions. Nodes are named together only if the same is true of each of them."""
    groups = list(lun.conditions().items())
    parts = [_describe_condition(lun.row, condition, nodes, evidence.node_count) for condition, nodes in groups[:_MAX_CONDITIONS]]
    if others := sum(len(nodes) for _, nodes in groups[_MAX_CONDITIONS:]):
        parts.append(f"other problems on {amount(others, 'more node')}")
    return f"{evidence.name_of(lun.row.id)} {', and '.join(parts)}"


def _describe_condition(row: Row, condition: _Condition, nodes: Sequence[str], node_count: int) -> str:
    cell = row.nodes[nodes[0]].cell
    detail = cell.read(MapDetail) if cell is not None else MapDetail()
    paths = f"{condition.usable} of {condition.total} paths" if condition.total else "no path"
    text = f"on {list_nodes(nodes, node_count, 1)}: {paths} ({', '.join(condition.codes)})"
    where = "" if len(nodes) == 1 else f" on {nodes[0]}"
    labelled = (("failed", detail.path_ids(PathClass.FAILED)), ("lost", detail.missing_paths), ("flapping", detail.flapping_paths or ()))
    sick = (("slow", detail.slow_paths or ()), ("erring", detail.erring_paths or ()))
    return text + "".join(f", {label}{where}: {abbreviate_list(ids, 1)}" for label, ids in (*labelled, *sick) if ids)
