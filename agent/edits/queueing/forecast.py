"""The notes of a write about the maps that will keep their queueing, from the nodes' last reports.

Only a host decides (`apply.reconcile.harms.comparison`), so a note never refuses a write. The reports do not show the values that the
configuration hides, so the removal of a value counts as shorter. The rollout then shows what each host has decided.
"""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.unapplied import apply_detail, audited_settings, on_nodes
from agent.edits.queueing.settings import INTERVALS, ConfiguredQueueing, HostValues, affects_queueing, host_values
from apply.cells.kept_queueing import Cause, KeptQueueing, queueing_notes
from apply.cells.multipath_map import BLOCKED
from apply.cells.situations import MapCell, Situation
from apply.health.classify import SERVING
from apply.reconcile.harms.comparison import QueueingHarm, root_harm, stronger_harm
from apply.syntax.queueing import RETRIES, Queueing, queueing_of, retries_lasting, retry_count
from store.codes.entry import Severity
from store.codes.finding import Finding
from store.document import TASK_PREFIXES, TRIAL_KEY, Changes, Document
from store.replica.trials import OPEN, tokens_in

_SERIES_WITHOUT_KEEPING = "0.2"
MAX_NOTES = 3
"""The number of maps that get a note of their own, with its steps. One more note lists the others."""


def write_notes(view: ClusterView, parts: Sequence[Changes], after: Document) -> list[Finding]:
    """Return the notes about a write that is not committed yet. `parts` has the changes of each of its edits."""
    config = view.config
    changes = {key: value for part in parts for key, value in part.items()}
    if any(key.startswith(TASK_PREFIXES) for key in changes):  # a retirement has its own rule
        return []
    if TRIAL_KEY in changes:
        record = changes[TRIAL_KEY] or {}
        nodes = record.get("canaries", "").split() if tokens_in(record, OPEN) else view.node_names()
    elif any(affects_queueing(key, config.document.get(key), value) for key, value in changes.items()):
        nodes = [node for node in view.node_names() if not config.is_held(node)]
    else:
        return []
    return queueing_notes_for(view, nodes, after, config.level)


def queueing_notes_for(view: ClusterView, nodes: Collection[str], after: Document, level: int) -> list[Finding]:
    """Return the notes for the case that these nodes apply the document `after` at a feature level. Equal notes are merged."""
    fresh = view.fresh_nodes()
    nodes_by_item: dict[KeptQueueing, list[str]] = {}
    for node in sorted(nodes):
        facts = view.node_facts(node)
        if not facts.series or facts.series == _SERIES_WITHOUT_KEEPING or facts.monitor_only:
            continue
        for item in _kept_on(view, node, after, level, is_reachable=node in fresh):
            nodes_by_item.setdefault(item, []).append(node)
    ordered = sorted(nodes_by_item, key=KeptQueueing.rank)
    notes = [on_nodes(item.to_finding(), nodes_by_item[item]) for item in ordered[:MAX_NOTES]]
    if others := ordered[MAX_NOTES:]:
        [summary] = queueing_notes({item.name: item for item in others}.values(), 0)
        notes.append(on_nodes(summary, sorted({node for item in others for node in nodes_by_item[item]})))
    return [note._replace(severity=Severity.WARNING) for note in notes]


def _kept_on(view: ClusterView, node: str, after: Document, level: int, *, is_reachable: bool) -> Iterator[KeptQueueing]:
    """Yield what the maps of one node will keep. An unreachable node's outage may be over when the write arrives."""
    apply = apply_detail(view, node)
    maps = view.maps(node)
    roots = apply.root_queueing or {}
    kept = {item.wwid: item for item in apply.kept_queueing or ()}
    in_outage: set[str] = set()
    if is_reachable:
        in_outage.update(wwid for wwid, item in kept.items() if item.cause == Cause.OUTAGE)
        for situation, wwids in maps.groups.items():
            if _is_in_outage(situation):
                in_outage.update(wwids)
    cells = [maps.cells[wwid] for wwid in in_outage.union(roots) if wwid in maps.cells]
    if not cells:
        return
    old = ConfiguredQueueing(view.config.for_node(node).document, view.config.level)
    new = ConfiguredQueueing(after, level)
    audited = audited_settings(view, node)
    for cell in cells:
        host = host_values(cell.id, apply.local_values or (), audited.get(cell.id, ()))
        harm = _outage_harm(cell, host, old, new, kept.get(cell.id)) if cell.id in in_outage else None
        of_root = _root_harm(cell, host, old, new, roots[cell.id]) if cell.id in roots else None
        if of_root is not None:
            harm = stronger_harm(of_root, harm)
        if harm is not None:
            retries = retries_lasting(harm.least, harm.after.interval) if harm.shortens and harm.least.is_known else ""
            yield KeptQueueing(cell.id, cell.inventory.map_name or cell.id, harm.cause.value, retries, "no" if harm.flushes else "")


def _is_in_outage(situation: Situation) -> bool:
    """Return whether the maps in a situation queue I/O without a working path, and may be in use."""
    detail = situation.detail
    if detail.queueing not in ("on", "retry") or situation.fields.in_use is False:
        return False
    blocked = sum(path.cls in SERVING and path.dev_state == BLOCKED for path in detail.path_list)
    return detail.paths["active"] + detail.paths["marginal"] <= blocked


def _outage_harm(
    cell: MapCell, host: HostValues, old: ConfiguredQueueing, new: ConfiguredQueueing, kept: KeptQueueing | None
) -> QueueingHarm | None:
    """Compare the new settings with the queueing that the map has now."""
    is_reported = queueing_of(old.settings(cell, host)).retries > 0
    is_unlimited = cell.situation.detail.queueing == "on"
    if not is_reported:  # the map queues because of a value that no report shows, so assume the least that explains it
        host = host._replace(fallback={**host.fallback, RETRIES: "queue" if is_unlimited else "1"})
    settings, later = old.settings(cell, host), new.settings(cell, host)
    before, after = queueing_of(settings), queueing_of(later)
    if after.retries != math.inf and _loses_interval(settings, later):
        after = after._replace(is_known=False)
    if after == before:
        return None
    least = before._replace(is_known=is_reported or is_unlimited)
    if kept is not None and (retries := retry_count(kept.retries)):
        least = before._replace(retries=retries)
    return _if_harmful(QueueingHarm(Cause.OUTAGE, least, after))


def _loses_interval(before: Mapping[str, str], after: Mapping[str, str]) -> bool:
    return any(keyword in before and keyword not in after for keyword in INTERVALS)


def _root_harm(cell: MapCell, host: HostValues, old: ConfiguredQueueing, new: ConfiguredQueueing, seconds: int) -> QueueingHarm | None:
    """Compare the new settings with the `seconds` of the host's own files, where -1 means no limit."""
    own = queueing_of(host.fallback)
    least = Queueing(math.inf if seconds < 0 else seconds, interval=1, flushes=own.flushes)
    host = host._replace(fallback={**host.fallback, RETRIES: retries_lasting(least, own.interval)})
    after = queueing_of(new.settings(cell, host))
    if after == queueing_of(old.settings(cell, host)):
        return None
    return _if_harmful(root_harm(least, after, new.own_options(cell.id)))


def _if_harmful(harm: QueueingHarm) -> QueueingHarm | None:
    return harm if harm.is_real else None
