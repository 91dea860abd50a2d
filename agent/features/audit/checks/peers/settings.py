"""The comparison of the settings that are in effect for a LUN on its nodes."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping

from agent.cluster.view.queries.unapplied import kept_queueing
from agent.features.audit.checks.peers.compare import count_examined, has_map, outliers, shared_by_config, unchecked_maps, values_by_node
from agent.features.audit.model import steps
from agent.features.audit.model.check import NotChecked, Result, Warn, stating
from agent.features.audit.model.evidence import AuditEvidence
from agent.host.readers.subjects import REREADING
from apply.cells.apply_outcome import APPLY_ID, ApplyDetail, ApplyState
from apply.cells.audit.peers import QUEUEING_DISABLED, MapSettings, PeerFacts
from apply.cells.node_maps import NodeMaps
from apply.syntax.queueing import RETRIES
from store.grouping import group_by
from store.health.cells import MULTIPATH_APPLY

_NOT_SET = "not set"
_RESTORE_QUEUEING = "Unless you are removing a LUN from the node, run `multipathd restorequeueing maps`"


def settings_positions(facts: PeerFacts, maps: NodeMaps) -> dict[str, int | None]:
    """Return the position of each map's entry in `facts.settings`, or None if there is no entry for its array."""
    usual = {(entry.vendor, entry.product): position for position, entry in enumerate(facts.settings) if not entry.luns}
    positions = {wwid: usual.get((cell.inventory.vendor, cell.inventory.product)) for wwid, cell in maps.cells.items()}
    for position, entry in enumerate(facts.settings):
        positions.update(dict.fromkeys(entry.luns, position))
    return positions


def different_settings(evidence: AuditEvidence) -> Iterator[Result]:
    """Find the nodes on which a setting differs from that of most nodes."""
    yield from unchecked_maps(evidence)
    facts, mapped = evidence.facts(PeerFacts), values_by_node(evidence, has_map)
    columns = {}
    for node, own in facts.items():
        if evidence.reading(node, PeerFacts).error == REREADING:  # `Check.needs` reports it
            continue
        if _is_applying(evidence, node):
            yield NotChecked(node, "the node is applying a change", settle=steps.WAIT)
            continue
        positions = settings_positions(own, evidence.cells.maps(node))
        columns[node] = {wwid: positions[wwid] for wwid in mapped[node]}
        if unread := [wwid for wwid, position in columns[node].items() if position is None]:
            yield NotChecked(node, "the node has not read the settings of the map yet", unread, settle=steps.WAIT)
        disabled = {position for position, entry in enumerate(own.settings) if entry.values.get("no_path_retry") == QUEUEING_DISABLED}
        if disabled and (affected := [wwid for wwid, position in columns[node].items() if position in disabled]):
            yield Warn(node, "queueing is configured, but was disabled at run time", _RESTORE_QUEUEING, affected)
    compared: dict[str, set[str]] = defaultdict(set)
    keeping = _nodes_keeping_retries(evidence, columns)
    for entries, luns in shared_by_config(evidence, columns):
        settings = {node: facts[node].settings[position] for node, position in entries.items()}
        for excused, wwids in group_by(luns, lambda wwid: keeping.get(wwid, ())).items():
            yield from _differences(_comparable(settings, excused), wwids)
        for node in entries:
            compared[node].update(luns)
    yield from count_examined(evidence, compared)


def _is_applying(evidence: AuditEvidence, node: str) -> bool:
    """Return whether an apply is under way. A node whose apply has failed, or is overdue, keeps settings that really differ."""
    cell = evidence.cells.cell(node, MULTIPATH_APPLY, APPLY_ID)
    return cell is not None and not cell.reasons and cell.read(ApplyDetail).state == ApplyState.PENDING


def _nodes_keeping_retries(evidence: AuditEvidence, nodes: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Return the nodes on which each map keeps its `no_path_retry` on purpose, such as a root disk, by WWID."""
    keeping: dict[str, tuple[str, ...]] = {}
    for node in nodes:
        for wwid, kept in kept_queueing(evidence.cells, node).items():
            if kept.retries:
                keeping[wwid] = (*keeping.get(wwid, ()), node)
    return keeping


def _comparable(entries: Mapping[str, MapSettings], keeping: Collection[str]) -> dict[str, dict[str, str]]:
    """Return the values of each node, including those that are not set. The `keeping` nodes get no `no_path_retry`."""
    values = {node: {**entry.values, **dict.fromkeys(entry.unset or (), _NOT_SET)} for node, entry in entries.items()}
    for node in values.keys() & keeping:
        values[node].pop(RETRIES, None)
    return values


def _differences(settings: Mapping[str, Mapping[str, str]], luns: list[str]) -> Iterator[Warn]:
    first, *others = settings.values()
    if all(other == first for other in others):
        return
    for keyword in sorted(set[str]().union(*settings.values())):
        values = {node: own[keyword] for node, own in settings.items() if own.get(keyword) not in (None, QUEUEING_DISABLED)}
        for node, usual in outliers(values) if values else ():
            text = stating('{keyword} is "{value}", but "{usual}" on another node', keyword=keyword, value=values[node], usual=usual)
            yield Warn(node, text, luns=luns, key=f"{keyword}={values[node]}")
