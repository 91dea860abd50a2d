"""Drift: LUNs whose maps have different names or queueing on different nodes.

Drift is information. It is kept out of the cluster's diagnosis, so it cannot affect a state, an alert or an exit status.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from operator import attrgetter

from agent.cluster.diagnosis.rows.layouts import Layout, inventories_of, layout_of
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.queries.display_names import display_names
from apply.cells.apply_outcome import ApplyDetail, ApplyState
from apply.cells.situations import split_cell
from store.codes.entry import Code
from store.codes.finding import Finding, Subject, finding
from store.codes.finding_json import FindingJson
from store.codes.maps import NAMES_DIFFER, QUEUEING_DIFFERS, RECOVERING
from store.codes.table import CODE_TABLE
from store.errors import abbreviate_list
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP
from store.health.matrix import CellState, Row
from store.limits import limit

_MAX_LISTED = 3
_ALIAS = attrgetter("alias")
_HAS_MAP = frozenset({CellState.HEALTHY, CellState.DEGRADED, CellState.FAILED, CellState.UNEXPECTED})
_QUEUEING_TEXTS = {"on": "unlimited", "retry": "limited", "off": "off", "none": "off"}

Differences = tuple[tuple[Code, Mapping[str, str]], ...]
"""The settings on which the maps of one LUN disagree: the code of each, and its value on each node."""


def status_drift(view: ClusterView) -> list[FindingJson]:
    """Return the drift for the status."""
    cache, rows = view.json_cache, view.matrix.rows(MULTIPATH_MAP)
    differences = [(row.id, found) for row in _drift_candidates(rows.values()) if (found := map_differences(row))][: limit("drift_luns")]
    findings = list(drift_findings(differences, changing_nodes(view), view.maintenance(), cache.shown_drift)) if differences else []
    cache.shown_drift = frozenset((item.wwid, item.code) for item in findings)
    return [item._replace(message=f"{display_names(view).short(item.wwid)}: {item.message}").json() for item in findings]


def _drift_candidates(rows: Iterable[Row]) -> Iterator[Row]:
    """Yield the LUNs for which the nodes report more than one name or queueing mode. Usually there is none."""
    modes: dict[Layout, set[str]] = {}
    for row in rows:
        if (layout := layout_of(row)) not in modes:
            modes[layout] = {split_cell(item.cell).situation.detail.queueing for item in row.nodes.values() if item.cell is not None}
        if len(modes[layout]) > 1 or len(set(map(_ALIAS, inventories_of(row)))) > 1:
            yield row


def lun_drift(view: ClusterView, row: Row) -> list[Finding]:
    """Return the drift of one LUN."""
    differences = [(row.id, map_differences(row))]
    return list(drift_findings(differences, changing_nodes(view), view.maintenance(), view.json_cache.shown_drift))


def map_differences(row: Row) -> Differences:
    """Return each node's value of the settings on which the current maps of a LUN disagree.

    A map without a usable path reports its queueing as `off` once its retries are used up, so its queueing is not compared.
    """
    names, queueing = {}, {}
    for node, effective in row.nodes.items():
        if effective.cell is not None and effective.state in _HAS_MAP:
            cell = split_cell(effective.cell)
            names[node], detail = cell.inventory.alias or row.id, cell.situation.detail
            if detail.queueing in _QUEUEING_TEXTS and detail.paths["usable"] and RECOVERING not in effective.reasons:
                queueing[node] = _QUEUEING_TEXTS[detail.queueing]
    return tuple((code, values) for code, values in ((NAMES_DIFFER, names), (QUEUEING_DIFFERS, queueing)) if len(set(values.values())) > 1)


def drift_findings(
    differences: Iterable[tuple[str, Differences]],
    changing: Collection[str],
    excluded: Collection[str],
    shown: Collection[tuple[str, Code]],
) -> Iterator[Finding]:
    """Yield the drift of these LUNs, ignoring the `excluded` nodes.

    The `changing` nodes count only for drift that was `shown` before, by WWID and code. A rollout thus neither creates nor hides drift.
    """
    for wwid, settings in differences:
        for code, values in settings:
            nodes_by_value: dict[str, list[str]] = {}
            for node, value in sorted(values.items()):
                if node not in excluded and (node not in changing or (wwid, code) in shown):
                    nodes_by_value.setdefault(value, []).append(node)
            if len(nodes_by_value) > 1:
                yield _drift_finding(code, wwid, nodes_by_value)


def changing_nodes(view: ClusterView) -> set[str]:
    """Return the nodes that are held, are applying a change, or have applied another version of the configuration than this node knows."""
    cells = ((node, view.cell(node, MULTIPATH_APPLY, "config")) for node in view.node_names())
    details = {node: cell.read(ApplyDetail) for node, cell in cells if cell is not None}
    return {
        node
        for node, detail in details.items()
        if detail.state in (ApplyState.PENDING, ApplyState.HELD)
        or view.config.is_held(node)
        or (detail.state == ApplyState.IN_SYNC and detail.applied != view.config.apply_digest)
    }


def _drift_finding(code: Code, wwid: str, nodes_by_value: Mapping[str, list[str]]) -> Finding:
    parts = [f"{value} on {abbreviate_list(nodes, _MAX_LISTED)}" for value, nodes in nodes_by_value.items()]
    more = f"; and {len(parts) - _MAX_LISTED} more" if len(parts) > _MAX_LISTED else ""
    message = CODE_TABLE[code].description + ": {values}"
    affected = sorted(node for nodes in nodes_by_value.values() for node in nodes)
    return finding(code, message, about=Subject.LUN, ids=(wwid,), nodes=affected, values="; ".join(parts[:_MAX_LISTED]) + more)
