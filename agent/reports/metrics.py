"""Prometheus metrics for the cluster's problems and the health of this node's resources. An unknown value has no sample."""

import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from agent import __version__
from agent.cluster.diagnosis.cluster import Evidence
from agent.cluster.diagnosis.nagios import PluginStatus, diagnose_current, graded_luns, lun_status, plugin_status
from agent.cluster.diagnosis.scope import scope_to_node
from agent.cluster.problems.causes import PortCounts, port_counts
from agent.cluster.problems.collector import stale_view_reason
from agent.features.audit.acceptances.covers import Place
from agent.features.audit.checks.core.results import Outcome
from agent.features.audit.report.cluster import run_audit
from agent.node import Node
from agent.reports.check import scope_to_storage
from agent.reports.problem_metrics import PROBLEM_METRICS, problem_samples
from agent.reports.status import node_json
from agent.reports.storages import storages_json
from agent.responses.status import NodeJson
from agent.responses.storages import StorageJson
from apply.cells.apply_outcome import ApplyState
from apply.cells.multipath_map import MapDetail
from apply.cells.situations import MapCell, split_cell
from apply.config.model import Model
from apply.health.observation import PathKey
from apply.health.sick.monitor import PathIo
from store.codes.entry import Severity
from store.codes.finding import Finding, Subject
from store.health.cells import MULTIPATH_MAP
from store.health.matrix import CellState, EffectiveCell, Freshness, count_states
from store.threads import run_query

_STATUS_LEGEND = "0 OK, 1 warning, 2 critical, 3 unknown"
_PATH_METRICS = {
    "status": f"The status of the {{}} on this node: {_STATUS_LEGEND}.",
    "paths_usable": "Paths to the {} that this node can use.",
    "paths_expected": "Paths to the {} that this node should have.",
    "paths_failed": "Paths to the {} that are present but have failed.",
    "paths_missing": "Expected paths to the {} that are lost.",
}
METRICS = {
    "up": "Whether the agent responded.",
    "report_timestamp_seconds": "The Unix time at which these metrics were collected.",
    "build_info": "The versions of Pathmesh and multipath-tools.",
    **PROBLEM_METRICS,
    "node_status": f"The status of this node: {_STATUS_LEGEND}.",
    "node_maintenance": "Whether this node is in maintenance.",
    "node_monitor_mode": "Whether this node is in monitor mode, in which it does not change its host.",
    "node_apply_state": "The apply state of this host: 1 for the current state.",
    "node_luns": "LUNs of this node, by state.",
    "node_findings": "Problems on this node, by code.",
    "node_findings_other": "Problems of LUNs that neither a cause nor the LUN's status shows, and failures of the last hour, by code.",
    **{f"lun_{name}": words.format("LUN") for name, words in _PATH_METRICS.items()},
    "lun_paths_slow": "Paths to the LUN that are much slower than the other paths of their group.",
    "lun_paths_erring": "Paths to the LUN that have I/O errors or timeouts that the other paths of their group do not have.",
    "path_requests_per_second": "The reads and writes per second that the path completed between the last two samples.",
    "path_latency_seconds": "The mean duration of the path's reads and writes between the last two samples.",
    "path_errors": "The SCSI commands on the path that have ended with an error since its device appeared.",
    "path_timeouts": "The SCSI commands on the path that have timed out since its device appeared.",
    "node_findings_explained": "1 for each code whose problems on this node are all explained by causes in the SAN.",
    "lun_explained": "Whether causes in the SAN explain all problems of the LUN on this node.",
    "lun_size_bytes": "The size of the LUN as this node sees it.",
    **{f"subsystem_{name}": words.format("NVMe subsystem") for name, words in _PATH_METRICS.items()},
    "port_paths": "Paths of this node through the host port or array port, including failed and lost ones.",
    "port_paths_down": "Paths of this node through the port that have failed or are lost.",
    "cause_paths": "Paths of all nodes that are down because of this cause.",
    "cause_paths_sick": "Paths of all nodes that are slow, erring or flapping because of this cause.",
    "cause_paths_left": "The fewest usable paths that this cause has left to a LUN. A LUN that is down for another reason does not count.",
    "cause_maintenance": "Whether this cause concerns only parts in maintenance.",
    "storage_status": f"The status of the storage and its LUNs on this node: {_STATUS_LEGEND}.",
    "storage_size_bytes": "The size of the volume group.",
    "storage_free_bytes": "The free space in the volume group.",
    "storage_sessions": "iSCSI sessions of this node.",
    "storage_sessions_expected": "iSCSI sessions that this node should have.",
    "cluster_status": f"The status of the cluster, as this node sees it: {_STATUS_LEGEND}.",
    "cluster_luns": "LUNs of the cluster, by state.",
    "cluster_nodes": "Nodes that are not in maintenance.",
    "cluster_nodes_silent": "Nodes that are not in maintenance and from which this node has no current report.",
    "cluster_conflicts": "Sections of the configuration that have conflicting changes.",
    "cluster_findings": "Problems with the configuration, by code.",
    "cluster_audit_warnings": "Warnings of the audit in the whole cluster that have not been accepted.",
    "audit_warnings": "Warnings of the audit on this node that have not been accepted, by check.",
    "audit_not_checked": "Whether the check of the audit could not check this node completely.",
}
"""The help text of every gauge, by its name without the `pathmesh_` prefix."""


class _Scrape(Collector):
    """The samples of one scrape. If the node's view is `stale`, every status is reported as unknown."""

    def __init__(self, cluster: str, node: str, *, stale: bool) -> None:
        self.node, self.stale = node, stale
        self._labels = {"cluster": cluster, "node": node}
        self._families = {name: GaugeMetricFamily(f"pathmesh_{name}", text) for name, text in METRICS.items()}

    def add(self, name: str, value: float | None, /, **labels: str) -> None:
        self.add_all({name: value}, labels)

    def add_all(self, values: Mapping[str, float | None], labels: Mapping[str, str]) -> None:
        all_labels = {**self._labels, **labels}
        for name, value in values.items():
            if value is not None:
                family = self._families[name]
                family.add_sample(family.name, all_labels, value)

    def shown(self, status: PluginStatus) -> PluginStatus:
        return PluginStatus.UNKNOWN if self.stale else status

    def add_status(self, name: str, status: PluginStatus, /, **labels: str) -> None:
        self.add(name, self.shown(status), **labels)

    def add_findings(self, name: str, findings: Iterable[Finding]) -> None:
        counts = Counter((item.code, item.severity.value, item.about.value) for item in findings)
        for (code, severity, subject), count in counts.items():
            self.add(name, count, code=code, severity=severity, about=subject)

    def collect(self) -> list[GaugeMetricFamily]:
        return [family for family in self._families.values() if family.samples]


async def metrics_text(node: Node) -> bytes:
    """Return the metrics in version 0.0.4 of the text format. The text is rendered in a worker thread."""
    whole, name = await node.problems.copy(), node.identity.name
    scrape = _Scrape(node.identity.cluster_name, name, stale=bool(stale_view_reason(whole)))
    scrape.add("up", 1)
    scrape.add("report_timestamp_seconds", time.time())
    if name in node.view.node_names():
        _add_host_samples(scrape, node_json(node, name))
    if not scrape.stale:
        _add_port_samples(scrape, port_counts(node.view, name))
        _add_audit_samples(scrape, (await run_audit(node.view, whole)).outcomes)
    storages = [entry for entry in storages_json(node) if name in entry["status"]]
    return await run_query(_render, scrape, whole, node.view.config.model, storages, node.host.path_io)


def _render(
    scrape: _Scrape, whole: Evidence, model: Model, storages: Iterable[StorageJson], path_io: Callable[[], Mapping[PathKey, PathIo]]
) -> bytes:
    own = scope_to_node(whole, scrape.node)
    diagnosis = diagnose_current(own)
    scrape.add_status("node_status", plugin_status(diagnosis))
    scrape.add_findings("node_findings", diagnosis.findings)
    symptoms = {item.code for item in diagnosis.findings if item.cause}
    for code in symptoms.difference(item.code for item in diagnosis.findings if not item.cause):
        scrape.add("node_findings_explained", 1, code=code)
    shown = _add_lun_samples(scrape, whole, own, model, path_io())
    active_codes = {item.code for item in diagnosis.findings}
    recent = [item for item in whole.recent if item.code not in active_codes]
    scrape.add_findings("node_findings_other", [*(item for item in diagnosis.findings if _is_hidden(item, shown)), *recent])
    for storage in storages:
        _add_storage_samples(scrape, own, storage)
    _add_cluster_samples(scrape, whole)
    for sample in problem_samples(whole):
        scrape.add(sample.name, sample.value, **sample.labels)
    registry = CollectorRegistry()
    registry.register(scrape)
    return generate_latest(registry)


def _add_lun_samples(
    scrape: _Scrape, whole: Evidence, own: Evidence, model: Model, figures: Mapping[PathKey, PathIo]
) -> dict[str, PluginStatus]:
    """Add the samples of this node's LUNs and subsystems. Return the status of each LUN, unless the alert of a cause stands in for it."""
    shown = {}
    unexplained = whole.outages.without_symptoms(own.rows)[MULTIPATH_MAP]
    for row, part, grade in graded_luns(own):
        effective = whole.rows[row.kind][row.id].nodes[scrape.node]
        cell = split_cell(effective.cell) if effective.cell is not None else None
        detail = cell.situation.detail if cell is not None else MapDetail()
        kind, labels = "subsystem", {"nqn": row.id}
        values: dict[str, float | None] = {}
        status = lun_status(row, part, grade)
        if not part.reporters and status is not PluginStatus.CRITICAL:  # no reporters: this node is in maintenance
            status = PluginStatus.OK
        if row.kind == MULTIPATH_MAP:
            lun = model.luns.get(row.id)
            alias = lun.alias if lun else cell and cell.inventory.alias
            kind = "lun"
            labels = {"wwid": row.id, "alias": alias or row.id}
            values["lun_size_bytes"] = cell.inventory.size_bytes if cell is not None else None
            if effective.state not in (CellState.UNKNOWN, CellState.PENDING):
                values["lun_paths_slow"] = len(detail.slow_paths or ())
                values["lun_paths_erring"] = len(detail.erring_paths or ())
                if cell is not None and figures:
                    _add_io_samples(scrape, cell, figures, labels)
            is_explained = False
            if unexplained[row.id] is not row:
                is_explained = all(item.severity is Severity.INFO for item in unexplained[row.id].findings)
                values["lun_explained"] = is_explained
            if status is PluginStatus.CRITICAL or not is_explained:
                shown[row.id] = status
        values[f"{kind}_status"] = scrape.shown(status)
        for name, count in _path_samples(effective, detail).items():
            values[f"{kind}_paths_{name}"] = count
        scrape.add_all(values, labels)
    return shown


def _is_hidden(item: Finding, shown: Mapping[str, PluginStatus]) -> bool:
    """Return whether a problem of LUNs has no cause, and the status of one of them does not show it. A LUN without a map has no status."""
    if item.about is not Subject.LUN or item.cause or item.severity is Severity.INFO:
        return False
    sufficient = (PluginStatus.CRITICAL,) if item.severity is Severity.ERROR else (PluginStatus.CRITICAL, PluginStatus.WARNING)
    return not item.ids or any(shown.get(wwid) not in sufficient for wwid in item.ids)


def _add_host_samples(scrape: _Scrape, report: NodeJson) -> None:
    scrape.add("build_info", 1, version=__version__, tools_version=report["tools_version"] or "")
    scrape.add("node_maintenance", report["maintenance"])
    scrape.add("node_monitor_mode", report["mode"] == "monitor" if report["mode"] else None)
    for state in (*map(str, ApplyState), "unknown"):
        scrape.add("node_apply_state", report["apply"]["state"] == state, state=state)
    for cell_state in CellState:
        if cell_state is not CellState.ABSENT:
            scrape.add("node_luns", report["cells"].get(cell_state, 0), state=cell_state.value)


def _add_audit_samples(scrape: _Scrape, outcomes: Iterable[Outcome]) -> None:
    def is_here(places: list[Place]) -> bool:
        return not places or any(scrape.node in place.nodes for place in places)

    total = 0
    for outcome in outcomes:
        warnings = [item for item in outcome.warnings if item.acceptance is None]
        total += len(warnings)
        scrape.add("audit_warnings", sum(is_here(item.places) for item in warnings), code=outcome.check.code)
        scrape.add("audit_not_checked", any(map(is_here, outcome.not_checked.values())), code=outcome.check.code)
    scrape.add("cluster_audit_warnings", total)


def _add_port_samples(scrape: _Scrape, ports: Iterable[PortCounts]) -> None:
    for port in ports:
        labels = {"port": port.id, "kind": port.kind, "name": port.name}
        scrape.add("port_paths", port.paths, **labels)
        scrape.add("port_paths_down", port.down, **labels)


def _path_samples(cell: EffectiveCell, detail: MapDetail) -> dict[str, int | None]:
    if cell.state in (CellState.UNKNOWN, CellState.PENDING):
        return {}
    paths = detail.paths
    usable = 0 if cell.state is CellState.MISSING else paths["usable"]
    return {"usable": usable, "expected": paths["expected"], "failed": paths["failed"], "missing": len(detail.missing_paths)}


def _add_io_samples(scrape: _Scrape, cell: MapCell, figures: Mapping[PathKey, PathIo], labels: Mapping[str, str]) -> None:
    for path in cell.situation.detail.path_list:
        identity = cell.real_path(path.id)
        if (io := figures.get((cell.id, identity))) is not None:
            scrape.add_all({f"path_{name}": value for name, value in io._asdict().items()}, {**labels, "path": identity})


def _add_storage_samples(scrape: _Scrape, own: Evidence, storage: StorageJson) -> None:
    local, labels = storage["status"][scrape.node], {"storage": storage["id"], "type": storage["type"]}
    scrape.add_status("storage_status", plugin_status(diagnose_current(scope_to_storage(own, storage))), **labels)
    if local["state"] != CellState.UNKNOWN:
        group, sessions = local.get("vg", {}), local.get("sessions", {})
        scrape.add("storage_size_bytes", group.get("size_bytes"), **labels)
        scrape.add("storage_free_bytes", group.get("free_bytes"), **labels)
        scrape.add("storage_sessions", sessions.get("there"), **labels)
        scrape.add("storage_sessions_expected", sessions.get("expected"), **labels)


def _add_cluster_samples(scrape: _Scrape, whole: Evidence) -> None:
    if scrape.stale:
        return
    diagnosis = diagnose_current(whole)
    scrape.add("cluster_status", plugin_status(diagnosis))
    for state, count in count_states(whole.rows[MULTIPATH_MAP].values()).items():
        scrape.add("cluster_luns", count, state=state)
    for outage in whole.outages.behind(whole.rows):
        labels = {"cause": outage.id, "name": outage.name}
        # The series of a flapping part continues while it is down. Otherwise no rule's condition would last long enough.
        if outage.sick or (outage.flapping and not outage.planned):
            scrape.add("cause_paths_sick", outage.paths, **labels)
        if outage.sick:
            continue
        scrape.add("cause_paths", outage.paths, **labels)
        if not outage.remainder.is_charged_to_others:  # A zero would repeat the critical alert of the other fault.
            scrape.add("cause_paths_left", outage.own_paths_left, **labels)
        scrape.add("cause_maintenance", outage.planned, **labels)
    scrape.add("cluster_nodes", len(whole.reporters))
    scrape.add("cluster_nodes_silent", sum(freshness is not Freshness.FRESH for freshness in whole.reporters.values()))
    scrape.add("cluster_conflicts", len(whole.conflicts))
    scrape.add_findings("cluster_findings", (item for item in diagnosis.findings if not item.nodes))
