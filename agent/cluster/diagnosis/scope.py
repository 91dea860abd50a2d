"""Filters that narrow the input of the diagnosis (`Evidence`) to some nodes, LUNs or storages, to diagnose part of the cluster."""

from collections.abc import Collection, Iterator, Mapping, Set
from dataclasses import replace

from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.grouping import case_of
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS, with_rank
from agent.cluster.diagnosis.san_errors import errors_of
from apply.cells.situations import split_cell
from store.codes.finding import Finding
from store.codes.table import FORBIDS_REASSURANCE, RISKS_DATA, needs_action
from store.document import STORAGE_PREFIX, WWID_PREFIX
from store.grouping import group_by
from store.health.cells import MULTIPATH_MAP, NVME_SUBSYSTEM, STORAGE
from store.health.matrix import ROLL_UP_SEVERITY, CellState, Expectation, Row, roll_up, worst

_KEY_PREFIXES = {MULTIPATH_MAP: WWID_PREFIX, STORAGE: STORAGE_PREFIX}


def scope_to_nodes(evidence: Evidence, nodes: Collection[str]) -> Evidence:
    """Return the evidence that concerns these nodes. A node in maintenance has only the errors that forbid reassurance."""
    reporters = {name: freshness for name, freshness in evidence.reporters.items() if name in nodes}
    in_maintenance = set(nodes) - reporters.keys()
    return replace(
        evidence,
        rows={
            kind: {name: _row_on(row, reporters, in_maintenance) for name, row in rows.items() if any(node in row.nodes for node in nodes)}
            for kind, rows in evidence.rows.items()
        },
        reporters=reporters,
        notes={name: notes for name, notes in evidence.notes.items() if name in nodes},
        direct={key: disks for key, disks in evidence.direct.items() if key[1] in reporters},
        own=tuple(_findings_on(evidence.own, reporters)),
        san_errors=[error for error in evidence.san_errors if error.node in nodes],
        contributed=tuple(_findings_on(evidence.contributed, reporters, in_maintenance)),
        recent=tuple(_findings_on(evidence.recent, reporters)),
    )


def scope_to_node(evidence: Evidence, node: str) -> Evidence:
    """Return the evidence for one node, without the configuration's problems, which every node would report."""
    return replace(scope_to_nodes(evidence, (node,)), problems=(), conflicts=())


def _findings_on(findings: Collection[Finding], nodes: Collection[str], in_maintenance: Collection[str] = ()) -> Iterator[Finding]:
    for finding in findings:
        also_counted = in_maintenance if finding.code in FORBIDS_REASSURANCE else ()
        if affected := tuple(node for node in finding.nodes if node in nodes or node in also_counted):
            yield finding if affected == finding.nodes else finding._replace(nodes=affected)
        elif nodes and finding.code in RISKS_DATA:
            yield finding


def _row_on(row: Row, nodes: Collection[str], in_maintenance: Set[str]) -> Row:
    """Restrict a row to these nodes. The result is never worse than the whole row.

    If the resource is absent on a node for a reason that needs action, but there is no finding, the node does not need it
    and is not counted.
    """
    cells = {node: row.nodes[node] for node in nodes if node in row.nodes}
    findings = tuple(_findings_on(row.findings, cells, in_maintenance))
    affected = {node for finding in findings for node in finding.nodes}
    cells |= {node: row.nodes[node] for node in sorted(affected & in_maintenance) if node in row.nodes}
    counted = {
        node: cell.state
        for node, cell in cells.items()
        if cell.state is not CellState.MISSING or node in affected or not any(map(needs_action, cell.reasons))
    }
    state = roll_up(counted, Expectation(frozenset(counted), wanted=True))
    return with_rank(Row(row.kind, row.id, min(state, row.state, key=ROLL_UP_SEVERITY.__getitem__), cells, findings))


def scope_to_resources(evidence: Evidence, ids: Mapping[str, Collection[str]]) -> Evidence:
    """Return the evidence for these resources, given by kind: their rows, their configuration sections and their nodes' freshness."""
    rows = {kind: {name: by_id[name] for name in ids.get(kind, ()) if name in by_id} for kind, by_id in evidence.rows.items()}
    nodes = {node for by_id in rows.values() for row in by_id.values() for node in row.nodes}
    direct = {key: disks for key, disks in evidence.direct.items() if key[0] in ids.get(MULTIPATH_MAP, ())}
    nodes.update(node for _, node in direct)
    hidden_errors = {node: failed for node, failed in evidence.hidden_errors.items() if not all(map(failed.isdisjoint, ids.values()))}
    nodes.update(hidden_errors)  # a node that used a LUN without a map is not in its row
    keys = {prefix + name for kind, prefix in _KEY_PREFIXES.items() for name in ids.get(kind, ())}
    namespaces = {wwid for nqn in ids.get(NVME_SUBSYSTEM, ()) for wwid in evidence.named_namespaces.get(nqn, ())}
    return Evidence(
        rows,
        {name: freshness for name, freshness in evidence.reporters.items() if name in nodes},
        problems=[problem for problem in evidence.problems if problem.key in keys],
        conflicts=[key for key in evidence.conflicts if key in keys],
        name_of=evidence.name_of,
        node_count=evidence.node_count,
        storages_on=evidence.storages_on,
        aliases=evidence.aliases,
        label_paths=evidence.label_paths,
        direct=direct,
        contributed=[
            item for item in evidence.contributed if item.wwid in ids.get(MULTIPATH_MAP, ()) or namespaces.intersection(item.luns)
        ],
        named_namespaces=evidence.named_namespaces,
        san_errors=list(errors_of(evidence.san_errors, [name for kind in KINDS_WITH_PATHS for name in ids.get(kind, ())])),
        setups=evidence.setups,
        outages=evidence.outages,
        distributions=evidence.distributions,
        file_owners=evidence.file_owners,
        excused_nodes=evidence.excused_nodes,
        hidden_errors=hidden_errors,
        last_stranded=evidence.last_stranded,
        learning_nodes=evidence.learning_nodes,
        grouped=evidence.grouped,
    )


def without_other_guests(evidence: Evidence, name: str) -> Evidence:
    """Return the evidence without the findings that are about other guests than the one with this name."""
    maps = {}
    for wwid, row in evidence.rows[MULTIPATH_MAP].items():
        findings = tuple(item for item in row.findings if concerns_guest(item, name))
        maps[wwid] = row if findings == row.findings else with_rank(Row(row.kind, row.id, row.state, row.nodes, findings))
    contributed = [item for item in evidence.contributed if concerns_guest(item, name)]
    return replace(evidence, rows={**evidence.rows, MULTIPATH_MAP: maps}, contributed=contributed)


def concerns_guest(item: Finding, name: str) -> bool:
    """Return whether a finding about a LUN concerns a guest on that LUN."""
    return not item.guests or any(name == named for _, named in item.guests)


def scope_to_disks(evidence: Evidence, wwids: Collection[str], storages: Collection[str]) -> Evidence:
    """Return the evidence for these LUNs, namespaces and storages. A subsystem keeps only the problems of these namespaces."""
    subsystems = {}
    for nqn, row in evidence.rows[NVME_SUBSYSTEM].items():
        if namespaces := [namespace for name, namespace in evidence.luns.of_subsystems[nqn].items() if name in wwids]:
            subsystems[nqn] = _subsystem_of(row, namespaces)
    rows = {**evidence.rows, NVME_SUBSYSTEM: subsystems}
    named = {nqn: {name for name in names if name in wwids} for nqn, names in evidence.named_namespaces.items()}
    narrowed = replace(evidence, rows=rows, named_namespaces=named)
    part = scope_to_resources(narrowed, {MULTIPATH_MAP: sorted(wwids), NVME_SUBSYSTEM: subsystems, STORAGE: storages})
    if not subsystems:
        return part
    lun_causes = [cause for cause in part.outages.lun_causes if any(wwid in wwids for wwid in cause.luns)]
    return replace(part, outages=replace(part.outages, lun_causes=lun_causes))


def _subsystem_of(row: Row, namespaces: Collection[Row]) -> Row:
    """Return the row of a subsystem as if it had only these namespaces."""
    affected = {(item.code, node) for namespace in namespaces for item in namespace.findings for node in item.nodes}
    findings = []
    for item in row.findings:
        if nodes := tuple(node for node in item.nodes if (item.code, node) in affected):
            findings.append(item._replace(nodes=nodes))
    return with_rank(Row(row.kind, row.id, worst(namespace.state for namespace in namespaces), row.nodes, tuple(findings)))


def evidence_per_lun(evidence: Evidence) -> Iterator[tuple[Row, Evidence]]:
    """Yield the row of each LUN and NVMe subsystem with the evidence that concerns it."""
    problems = group_by(evidence.problems, lambda problem: problem.key)
    conflicts = set(evidence.conflicts)
    without_sections = replace(evidence, problems=(), conflicts=())
    for kind in KINDS_WITH_PATHS:
        for name, row in evidence.rows[kind].items():
            key = WWID_PREFIX + name
            narrowed = without_sections
            if key in problems or key in conflicts:
                narrowed = replace(evidence, problems=problems.get(key, ()), conflicts=[key] if key in conflicts else ())
            yield row, scope_to_resources(narrowed, {kind: (name,)})


def likeness(row: Row, part: Evidence) -> tuple[object, ...]:
    """Return a key that is equal for two results of one `evidence_per_lun` only if their diagnoses differ in nothing but names."""
    has_more_than_its_row = part.problems or part.conflicts or part.direct or part.contributed or part.san_errors or part.hidden_errors
    if has_more_than_its_row or row.kind != MULTIPATH_MAP or any(item.ids != (row.id,) for item in row.findings):
        return row.kind, row.id
    cells = tuple(
        (node, effective.state, effective.reasons, effective.cell and split_cell(effective.cell).situation)
        for node, effective in row.nodes.items()
    )
    findings = tuple((case_of(item), item.nodes, item.cause, part.outages.standing_of(row.id, item.nodes)) for item in row.findings)
    return row.state, cells, findings
