"""The evidence on a part of the cluster, for the same judge: some nodes, or some LUNs and storages. Pure."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from agent.diagnosis.cluster import Evidence
from agent.diagnosis.redundancy import WITH_PATHS, ranked
from apply.options.problems import Problem
from store.codes.finding import Finding
from store.codes.maps import LUN_SHRUNK, MERGED_LUNS
from store.codes.table import matters
from store.document import STORAGE_PREFIX, WWID_PREFIX
from store.health.cells import MULTIPATH_MAP, STORAGE
from store.health.matrix import ROLL_UP_SEVERITY, CellState, Expectation, Row, roll_up

_SECTIONS = {MULTIPATH_MAP: WWID_PREFIX, STORAGE: STORAGE_PREFIX}
_AT_RISK = frozenset({MERGED_LUNS, LUN_SHRUNK})
"""Whoever finds it, it is the matter of every node that has the LUN."""


def of_nodes(evidence: Evidence, nodes: Collection[str]) -> Evidence:
    """What concerns these nodes."""
    reporters = {name: reporter for name, reporter in evidence.reporters.items() if name in nodes}
    return replace(
        evidence,
        rows={
            kind: {name: _row_on(row, reporters) for name, row in rows.items() if any(node in row.nodes for node in nodes)}
            for kind, rows in evidence.rows.items()
        },
        reporters=reporters,
        notes={name: notes for name, notes in evidence.notes.items() if name in nodes},
        own=tuple(_findings_on(evidence.own, reporters)),
        recent=tuple(_findings_on(evidence.recent, reporters)),
    )


def of_node(evidence: Evidence, node: str) -> Evidence:
    """What is this node's alone: without the configuration's faults, which every node would tell."""
    return replace(of_nodes(evidence, (node,)), problems=(), conflicts=())


def _findings_on(findings: Collection[Finding], nodes: Collection[str]) -> Iterator[Finding]:
    for each in findings:
        if here := tuple(node for node in each.nodes if node in nodes):
            yield each._replace(nodes=here)
        elif nodes and each.code in _AT_RISK:
            yield each


def _row_on(row: Row, nodes: Collection[str]) -> Row:
    """A part is never worse than the whole. Who lacks the resource for a reason that matters and has no finding need not have it."""
    cells = {node: row.nodes[node] for node in nodes if node in row.nodes}
    findings = tuple(_findings_on(row.findings, cells))
    named = {node for each in findings for node in each.nodes}
    counted = {
        node: cell.state
        for node, cell in cells.items()
        if cell.state is not CellState.MISSING or node in named or not any(map(matters, cell.reasons))
    }
    state = roll_up(counted, Expectation(frozenset(counted), wanted=True))
    return ranked(Row(row.kind, row.id, min(state, row.state, key=ROLL_UP_SEVERITY.__getitem__), cells, findings))


def of_resources(evidence: Evidence, ids: Mapping[str, Collection[str]]) -> Evidence:
    """What concerns these resources, given by kind: their rows and sections, and whether their nodes are heard."""
    rows = {kind: {name: found[name] for name in ids.get(kind, ()) if name in found} for kind, found in evidence.rows.items()}
    nodes = {node for found in rows.values() for row in found.values() for node in row.nodes}
    keys = {prefix + name for kind, prefix in _SECTIONS.items() for name in ids.get(kind, ())}
    return Evidence(
        rows,
        {name: reporter for name, reporter in evidence.reporters.items() if name in nodes},
        problems=[problem for problem in evidence.problems if problem.key in keys],
        conflicts=[key for key in evidence.conflicts if key in keys],
        name_of=evidence.name_of,
    )


def lun_by_lun(evidence: Evidence) -> Iterator[tuple[Row, Evidence]]:
    """Each LUN and NVMe subsystem, with what concerns it."""
    problems: dict[str, list[Problem]] = {}
    for problem in evidence.problems:
        problems.setdefault(problem.key, []).append(problem)
    conflicts = set(evidence.conflicts)
    for kind in WITH_PATHS:
        for name, row in evidence.rows[kind].items():
            key = WWID_PREFIX + name
            near = replace(evidence, problems=problems.get(key, ()), conflicts=[key] if key in conflicts else ())
            yield row, of_resources(near, {kind: (name,)})
