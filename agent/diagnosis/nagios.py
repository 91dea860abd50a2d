"""The diagnosis in the form of a Nagios plugin result: a status, a summary line and performance data. This module does no I/O."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from enum import IntEnum
from typing import NamedTuple

from agent.diagnosis.cluster import RESOURCES, Evidence, Judgement, judge
from agent.diagnosis.learning import is_learning
from agent.diagnosis.rank import LAST_PATH, is_last_path
from agent.diagnosis.redundancy import WITH_PATHS, ailing_nodes, path_counts, usable_paths
from apply.cells.multipath_map import MapDetail
from apply.health.classify import PathClass
from store.codes.entry import Code, Severity
from store.errors import listed
from store.health.matrix import CellState, Reporter, RollUp, Row

_NAMED = 3
_CONDITIONS = 2
"""How many different conditions of one LUN the summary describes."""
_MESSAGE_CHARACTERS = 200
_NOT_KNOWN = frozenset({RollUp.UNKNOWN, RollUp.PENDING})


class Status(IntEnum):
    """The exit statuses of a monitoring plugin."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


class Verdict(NamedTuple):
    """The result of a check. `summary` explains the status, and `values` are counts by name."""

    status: Status
    summary: str
    values: dict[str, int]


class _Ailing(NamedTuple):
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


def standing(evidence: Evidence) -> Judgement:
    """Diagnose the cluster without the recent failures, which do not affect the status."""
    return judge(replace(evidence, recent=()) if evidence.recent else evidence)


def status_of(diagnosis: Judgement) -> Status:
    """Return the plugin status for a diagnosis. An unknown state never hides an error, and is never OK."""
    severities = {finding.severity for finding in diagnosis.findings}
    if Severity.ERROR in severities or diagnosis.state in (RollUp.PARTIAL, RollUp.FAILED):
        return Status.CRITICAL
    if diagnosis.state in _NOT_KNOWN:
        return Status.UNKNOWN
    return Status.WARNING if Severity.WARNING in severities or diagnosis.state is RollUp.DEGRADED else Status.OK


def verdict(evidence: Evidence) -> Verdict:
    """Check the cluster. The summary lists the LUNs with the fewest usable paths first, then the other findings.

    LUNs with only one path left are listed whatever the status.
    """
    diagnosis = standing(evidence)
    rows = [row for kind in WITH_PATHS for row in evidence.rows[kind].values()]
    paths = {row.id: _paths(row, evidence) for row in rows}
    values = _values(evidence, diagnosis, rows, [usable for nodes in paths.values() for usable in nodes.values()])
    status = status_of(diagnosis)
    parts = _well(evidence, rows, values) if status is Status.OK else [*_faults(evidence, diagnosis, rows)]
    if last := [f"{evidence.name_of(row.id)} on {where}" for row in rows if (where := _on_last_path(row, paths[row.id]))]:
        parts.append(f"{LAST_PATH}: {listed(last, _NAMED)}")
    if learning := [evidence.name_of(row.id) for row in rows if any(is_learning(row.nodes[node]) for node in paths[row.id])]:
        parts.append(f"expected paths not learned yet: {learning[0] if len(learning) == 1 else f'{len(learning)} LUNs'}")
    if evidence.recent:
        parts.append(f"lately: {listed([finding.code for finding in evidence.recent], _NAMED)}")
    return Verdict(status, "; ".join(parts), values)


def lun_verdict(row: Row, evidence: Evidence) -> Verdict:
    """Check one LUN. An unused LUN is not OK if no node has a usable path to it."""
    status, summary, values = verdict(evidence)
    if status is Status.OK and not any(usable_paths(row.nodes[node]) for node in evidence.reporters):
        status, summary = Status.UNKNOWN, f"{evidence.name_of(row.id)}: not in use, and no usable path is known"
    return Verdict(status, summary, {name: value for name, value in values.items() if not name.startswith("luns")})


def _paths(row: Row, evidence: Evidence) -> dict[str, int]:
    """Return the number of usable paths by node, for the nodes where it is relevant and known."""
    return {
        node: usable
        for node, cell in row.nodes.items()
        if node in evidence.reporters and _needed(row, node) and (usable := usable_paths(cell)) is not None
    }


def _on_last_path(row: Row, paths: dict[str, int]) -> str:
    """Return a short list of the nodes that have only one usable path to the LUN, or an empty string."""
    nodes = [node for node, usable in paths.items() if is_last_path(row.nodes[node].state, usable)]
    return listed(sorted(nodes), 1) if nodes else ""


def _values(evidence: Evidence, diagnosis: Judgement, rows: Sequence[Row], paths: Sequence[int]) -> dict[str, int]:
    states, severities = Counter(row.state for row in rows), Counter(finding.severity for finding in diagnosis.findings)
    return {
        "luns": len(rows),
        **{f"luns_{state}": states[state] for state in (RollUp.DEGRADED, RollUp.PARTIAL, RollUp.FAILED, RollUp.UNKNOWN)},
        "nodes": len(evidence.reporters),
        "nodes_silent": sum(freshness is not Reporter.FRESH for freshness in evidence.reporters.values()),
        "errors": severities[Severity.ERROR],
        "warnings": severities[Severity.WARNING],
        **({"paths_min": min(paths)} if paths else {}),
    }


def _needed(row: Row, node: str) -> bool:
    """Return whether the node's path count for this LUN is relevant."""
    optional = row.nodes[node].state in (CellState.MISSING, CellState.UNEXPECTED)
    return not optional or any(node in finding.nodes for finding in row.findings)


def _well(evidence: Evidence, rows: Sequence[Row], values: dict[str, int]) -> list[str]:
    used = [row for row in rows if row.state is not RollUp.UNUSED]
    if not used:
        return [f"{evidence.name_of(rows[0].id)} is not in use" if len(rows) == 1 else "no LUN is in use"]
    subject = evidence.name_of(used[0].id) if len(used) == 1 else f"{len(used)} LUNs"
    where = next(iter(evidence.reporters)) if values["nodes"] == 1 else f"{values['nodes']} nodes"
    return [f"{subject} healthy on {where}"]


def _faults(evidence: Evidence, diagnosis: Judgement, rows: Sequence[Row]) -> Iterator[str]:
    affected = sorted(filter(None, map(_ailing, rows)), key=lambda lun: (*lun.nodes[0][:2], lun.row.id))
    yield from (_lun_words(lun, evidence.name_of(lun.row.id)) for lun in affected[:_NAMED])
    if len(affected) > _NAMED:
        yield f"and {len(affected) - _NAMED} more"
    covered = {code for lun in affected[:_NAMED] for condition in [*lun.conditions()][:_CONDITIONS] for code in condition.codes}
    rest = [item for item in diagnosis.findings if item.severity is not Severity.INFO and item.code not in covered]
    yield from (f"{item.message[:_MESSAGE_CHARACTERS]} ({item.code})" for item in rest[:_NAMED])
    if len(rest) > _NAMED:
        yield f"and {len(rest) - _NAMED} more: see pathmesh status"
    if suspect := [name for name, freshness in evidence.reporters.items() if freshness is Reporter.SUSPECT]:
        yield f"no answer from {listed(suspect, _NAMED)}"
    elif not affected and not rest:
        names = [evidence.name_of(row.id) for kind in RESOURCES for row in evidence.rows[kind].values() if row.state is diagnosis.state]
        yield f"{'down on some nodes' if diagnosis.state is RollUp.PARTIAL else diagnosis.state}: {listed(names, _NAMED)}"


def _ailing(row: Row) -> _Ailing | None:
    nodes = ailing_nodes(row)
    return _Ailing(nodes, row) if nodes else None


def _lun_words(lun: _Ailing, name: str) -> str:
    """Describe a LUN's worst conditions. Nodes are named together only if the same is true of each of them."""
    groups = list(lun.conditions().items())
    parts = [_condition_words(lun.row, condition, nodes) for condition, nodes in groups[:_CONDITIONS]]
    if others := sum(len(nodes) for _, nodes in groups[_CONDITIONS:]):
        parts.append(f"other problems on {others} more")
    return f"{name} {', and '.join(parts)}"


def _condition_words(row: Row, condition: _Condition, nodes: Sequence[str]) -> str:
    cell = row.nodes[nodes[0]].cell
    detail = cell.read(MapDetail) if cell is not None else MapDetail()
    down = [*(path.id for path in detail.path_list if path.cls == PathClass.FAILED and path.id), *detail.missing_paths]
    paths = f"{condition.usable} of {condition.total} paths" if condition.total else "no path"
    text = f"on {listed(nodes, 1)}: {paths} ({', '.join(condition.codes)})"
    where = "" if len(nodes) == 1 else f" on {nodes[0]}"
    labelled = (("down", down), ("flapping", detail.flapping_paths or ()))
    return text + "".join(f", {label}{where}: {listed(ids, 1)}" for label, ids in labelled if ids)
