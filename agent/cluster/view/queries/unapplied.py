"""The parts of the configuration that have no effect on a node that has applied them: kept names, maps and queueing, and local values."""

from collections.abc import Iterator, Mapping, Sequence

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.apply_outcome import APPLY_ID, ApplyDetail
from apply.cells.audit.facts import read_facts
from apply.cells.audit.failover import FailoverFacts, Setting
from apply.cells.kept_queueing import Cause, KeptQueueing
from apply.cells.local_values import LocalValue, local_value_findings
from apply.cells.map_names import KeptName
from apply.options.multipath import PER_MAP
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject, finding
from store.codes.host import CHECKER_REJECTED, PRUNE_DEFERRED, QUEUEING_KEPT
from store.errors import abbreviate_list
from store.health.cells import AUDIT_FACTS, MULTIPATH_APPLY

_OF_ONE_MAP = frozenset({"alias", *(name.replace("-", "_") for name in PER_MAP)})


def apply_detail(cells: ReportedCells, node: str) -> ApplyDetail:
    """Return the outcome of the last apply that a node has reported."""
    cell = cells.cell(node, MULTIPATH_APPLY, APPLY_ID)
    return cell.read(ApplyDetail) if cell is not None else ApplyDetail()


def rejecting_nodes(view: ClusterView) -> dict[str, Mapping[str, int]]:
    """Return the applied clock of each node whose last report has a rejected path checker, also if it is silent now."""
    details = {node: apply_detail(view, node) for node in view.node_names()}
    rejecting = (node for node, detail in details.items() if any(error.code == CHECKER_REJECTED for error in detail.errors))
    return {node: details[node].applied_clock or {} for node in rejecting}


def kept_names(view: ClusterView, node: str) -> dict[str, KeptName]:
    """Return the names that a node keeps according to its last report, by WWID."""
    apply = apply_detail(view, node)
    kept = {item.wwid: item for item in apply.kept or ()}
    if not apply.kept_omitted:
        return kept
    model = view.config.for_node(node).model
    for wwid, cell in view.maps(node).cells.items():
        name = cell.inventory.map_name or wwid
        if wwid in model.enabled_wwids and name != model.name_of(wwid):
            kept.setdefault(wwid, KeptName(wwid, name, model.name_of(wwid), "the map or its name is in use"))
    return kept


def kept_queueing(cells: ReportedCells, node: str) -> dict[str, KeptQueueing]:
    """Return the queueing that a node's maps keep according to its last report, by WWID. See also `may_keep_more_queueing`."""
    apply = apply_detail(cells, node)
    if apply.kept_queueing:
        return {item.wwid: item for item in apply.kept_queueing}
    # The previous release keeps a time only during a conflict, and reports only a note.
    kept = {}
    for note in apply.notes:
        if note.code == QUEUEING_KEPT and note.wwid and (cell := cells.maps(node).cells.get(note.wwid)):
            kept[note.wwid] = KeptQueueing(note.wwid, cell.inventory.map_name or note.wwid, Cause.CONFLICT.value)
    return kept


def may_keep_more_queueing(cells: ReportedCells, node: str) -> bool:
    """Return whether `kept_queueing` may be incomplete. The previous release does not count the maps that have no note."""
    apply = apply_detail(cells, node)
    is_of_previous_release = not apply.kept_queueing and bool(kept_queueing(cells, node))
    return bool(apply.kept_queueing_omitted or is_of_previous_release)


def postponed_removals(cells: ReportedCells, node: str) -> dict[str, Finding]:
    """Return a note for each removed or disabled LUN whose map a node keeps, by WWID."""
    errors = apply_detail(cells, node).errors
    return {error.wwid: finding(PRUNE_DEFERRED, error.message) for error in errors if error.code == PRUNE_DEFERRED and error.wwid}


def local_values_of(view: ClusterView, node: str, wwid: str) -> list[LocalValue]:
    """Return the values that a configured LUN gets from a node's own files, for the options that a LUN can have."""
    return [value for value in reported_local_values(view, node, wwid) if value.keyword in _OF_ONE_MAP]


def reported_local_values(view: ClusterView, node: str, wwid: str) -> list[LocalValue]:
    """Return the values that a configured LUN gets from a node's own files, including those that only all maps can have."""
    lun = view.config.for_node(node).model.luns.get(wwid)
    if lun is None or not lun.enabled or wwid not in view.maps(node).cells:
        return []
    reported = apply_detail(view, node).local_values or ()
    shared = {value.keyword: value for value in reported if not value.wwids and value.keyword not in lun.options}
    own = {value.keyword: value for value in reported if wwid in value.wwids}
    return list((shared | own).values())


def audited_settings(cells: ReportedCells, node: str) -> dict[str, Sequence[Setting]]:
    """Return the settings that a node has read from multipathd since its last apply, by WWID."""
    facts, error = read_facts(cells.cell(node, AUDIT_FACTS, FailoverFacts.SUBJECT), FailoverFacts)
    settings: dict[str, Sequence[Setting]] = {}
    if facts is None or error:
        return settings
    for group in facts.groups:
        if group.array is not None:
            settings |= dict.fromkeys(group.luns, group.array.settings)
    return settings


def unapplied_findings(view: ClusterView, wwid: str) -> list[Finding]:
    """Return the notes about one LUN. Nodes that report the same share a note."""
    nodes_by_note: dict[Finding, list[str]] = {}
    for node in view.node_names():
        for note in _notes_of(view, node, wwid):
            nodes_by_note.setdefault(note, []).append(node)
    return [on_nodes(note, nodes)._replace(about=Subject.LUN, ids=(wwid,)) for note, nodes in nodes_by_note.items()]


def _notes_of(view: ClusterView, node: str, wwid: str) -> Iterator[Finding]:
    if kept := kept_names(view, node).get(wwid):
        yield kept.to_finding()
    if removal := postponed_removals(view, node).get(wwid):
        yield removal
    if queueing := kept_queueing(view, node).get(wwid):
        yield queueing.to_finding()._replace(severity=Severity.INFO)
    yield from local_value_findings(local_values_of(view, node, wwid))


def on_nodes(note: Finding, nodes: Sequence[str]) -> Finding:
    """Return a host's note with the nodes that it concerns."""
    return note._replace(message=f"on {abbreviate_list(nodes, 8)}: {note.message}", nodes=tuple(nodes))
