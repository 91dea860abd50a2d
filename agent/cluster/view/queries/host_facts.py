"""The facts that this node and its peers report about their multipath-tools and LUNs, as input for validating an edit."""

from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from itertools import islice

from msgspec import UNSET

from agent.cluster.view.queries.lun_names import visible_wwids
from agent.cluster.view.reported_cells import CellsSnapshot, ReportedCells
from apply.cells.multipath_map import MapDetail, MapMeasures
from apply.cells.node_facts import NodeFacts, VisibleLun
from apply.cells.storage import PROXMOX_PREFIX, ProxmoxStorages
from apply.config.host_facts import ArrayModel, NodeTools, ReportedLun
from apply.host.identity.path_identity import parse_path_identity
from apply.multipathd.topology import DaemonSnapshot
from apply.options.option import ToolsVersion
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.syntax.effective_value import array_settings, effective_lun_settings
from apply.syntax.reader import EMPTY_CONF
from store.health.cells import MULTIPATH_MAP, PROXMOX_STORAGES, CellView
from store.health.detail import read_detail

MAX_REPORTS_PER_LUN = 32
"""The maximum number of nodes consulted about one LUN. The remaining nodes of a large cluster see it much the same way."""
_STATES_WITHOUT_MAP = frozenset({"missing", "absent"})
_NO_PATH = "##"
"""The vendor or product that multipathd prints for a map without paths."""


class LocalMultipathd:
    """Queries on one snapshot of multipathd, or on None if there is no snapshot. Expensive results are computed on first use."""

    def __init__(self, snapshot: DaemonSnapshot | None) -> None:
        self.snapshot = snapshot
        self._config = snapshot.config if snapshot is not None else EMPTY_CONF

    def array_model_of(self, wwid: str) -> tuple[str, str] | None:
        """Return the vendor and product of a LUN on this node."""
        return self._array_models.get(wwid)

    @cached_property
    def _array_models(self) -> Mapping[str, tuple[str, str]]:
        if self.snapshot is None:
            return {}
        models = {wwid: (lun.vendor, lun.product) for wwid, lun in self.snapshot.lun_paths.items()}
        models |= {wwid: (mpath.vend.strip(), mpath.prod.strip()) for wwid, mpath in self.snapshot.maps.items()}
        return {wwid: model for wwid, model in models.items() if all(model) and _NO_PATH not in model}

    @cached_property
    def arrays(self) -> Sequence[ArrayModel]:
        """The array models that are attached to this node, sorted by vendor and product."""
        maps = self.snapshot.maps if self.snapshot is not None else {}
        alua = {self._array_models.get(wwid) for wwid, mpath in maps.items() if "alua" in mpath.hwhandler.split()}
        revisions: dict[tuple[str, str] | None, set[str]] = {}
        for wwid, mpath in maps.items():
            revisions.setdefault(self._array_models.get(wwid), set()).add(mpath.revision)
        defaults = self._config.merged("defaults")
        overrides = self._config.merged("overrides")
        arrays = []
        for model in sorted({*self._array_models.values()}):
            revision = min(revisions[model]) if len(revisions.get(model, ())) == 1 else ""
            settings = array_settings(self._config, *model, revision)
            arrays.append(ArrayModel(*model, settings, model in alua, revision, defaults, overrides))
        return arrays

    @cached_property
    def _luns(self) -> Mapping[str, Mapping[str, str]]:
        return self._config.luns()

    def effective_settings(self, wwid: str) -> Mapping[str, str] | None:
        """Return the effective value of each keyword for a LUN, or None if the LUN is not on this node."""
        model = self.array_model_of(wwid)
        if model is None:
            return None
        array = next(array for array in self.arrays if (array.vendor, array.product) == model)
        return effective_lun_settings(self._config, array.settings, self._luns.get(wwid, {}))


class ReportedHostFacts:
    """Host facts from this node's copy of the reports of all displayed members. The reports may be out of date."""

    def __init__(self, reports: ReportedCells) -> None:
        self._reports = reports
        self._cached_daemon = LocalMultipathd(None)
        self._visible_by_node: dict[str, dict[str, VisibleLun]] | None = None
        """Each node's `visible_luns` by WWID. Only a snapshot keeps them, because its reports do not change."""

    def snapshot(self) -> "ReportedHostFacts":
        """Return a copy that is frozen at the current state, for use in a worker thread."""
        frozen = ReportedHostFacts(CellsSnapshot(self._reports))
        frozen._cached_daemon = self._daemon  # share the properties that are already cached
        frozen._visible_by_node = {}
        return frozen

    def oldest_tools(self) -> tuple[ToolsVersion, str] | None:
        """Return the oldest reported multipath-tools version and the first node that has it."""
        versions = [
            (version, node)
            for node in self._reports.node_names()
            if (version := parse_tools_version(self._reports.node_facts(node).tools_version)) is not None
        ]
        return min(versions, default=None)

    def node_tools(self) -> Sequence[NodeTools]:
        """Return the multipath-tools of all nodes, except those that report that the package is not installed."""
        return [
            NodeTools(node, parse_tools_version(facts.tools_version), None if facts.backports is UNSET else reported_backports(facts))
            for node in self._reports.node_names()
            if (facts := self._reports.node_facts(node)).daemon != "not-installed"
        ]

    def lun_reports(self, wwid: str) -> Sequence[ReportedLun]:
        """Return each node's report of a LUN, from the nodes that have a map for it or paths without a map."""
        return list(
            islice((report for node in self._reports.node_names() if (report := self._report_from(node, wwid))), MAX_REPORTS_PER_LUN)
        )

    def visible_wwids(self) -> Collection[str] | None:
        """Return the WWIDs of all LUNs that any node sees, or None if multipathd is not running on any node."""
        running = any(self._reports.node_facts(node).daemon in ("running", "busy") for node in self._reports.node_names())
        return visible_wwids(self._reports) if running else None

    def maps_except(self, wwids: Collection[str]) -> Mapping[str, Sequence[ReportedLun]]:
        """Return the reported maps of all LUNs except `wwids`, by WWID."""
        maps: dict[str, list[ReportedLun]] = {}
        for node in self._reports.node_names():
            for wwid, cell in self._reports.cells_of(node, MULTIPATH_MAP).items():
                if wwid not in wwids and cell.state not in _STATES_WITHOUT_MAP and len(maps.get(wwid, ())) < MAX_REPORTS_PER_LUN:
                    maps.setdefault(wwid, []).append(_reported_lun(node, wwid, cell))
        return maps

    def proxmox_storages(self) -> Mapping[str, Collection[str]]:
        """Return the names of the Proxmox VE storages on each LUN of any node, by WWID."""
        storages: dict[str, set[str]] = {}
        for node in self._reports.node_names():
            for cell in self._reports.cells_of(node, PROXMOX_STORAGES).values():
                for name, storage in cell.decoded().read(ProxmoxStorages).storages.items():
                    if storage.type == "iscsi":  # it is on no LUN, but logs in for all LUNs of its target
                        continue
                    for wwid in storage.luns:
                        storages.setdefault(wwid, set()).add(name.removeprefix(PROXMOX_PREFIX))
        return storages

    def nodes_keeping_find_multipaths(self) -> Sequence[str]:
        """Return the nodes that leave `find_multipaths` to their host's own files."""
        return [node for node in self._reports.node_names() if self._reports.node_facts(node).keeps_find_multipaths]

    def arrays(self) -> Sequence[ArrayModel]:
        """Return the array models that are attached to this node."""
        return self._daemon.arrays

    def visible_models(self) -> Collection[tuple[str, str]]:
        """Return the vendor and product of each LUN that has a map or several paths on any node."""
        models = set()
        for node in self._reports.node_names():
            models |= {(cell.inventory.vendor, cell.inventory.product) for cell in self._reports.maps(node).cells.values()}
            models |= {(lun.vendor, lun.product) for lun in self._reports.visible_luns(node) if lun.paths > 1}
        return models

    def array_of(self, wwid: str) -> ArrayModel | None:
        """Return the array model of a LUN. The LUN itself may be visible only on other nodes."""
        model = self._daemon.array_model_of(wwid) or next(((report.vendor, report.product) for report in self.lun_reports(wwid)), None)
        return next((array for array in self.arrays() if (array.vendor, array.product) == model), None)

    def in_effect(self, wwid: str) -> Mapping[str, str] | None:
        """Return the settings that this node's multipathd uses for a LUN."""
        return self._daemon.effective_settings(wwid)

    @property
    def _daemon(self) -> LocalMultipathd:
        if self._cached_daemon.snapshot is not self._reports.multipathd:
            self._cached_daemon = LocalMultipathd(self._reports.multipathd)
        return self._cached_daemon

    def _report_from(self, node: str, wwid: str) -> ReportedLun | None:
        cell = self._reports.cell(node, MULTIPATH_MAP, wwid)
        if cell is not None:
            return _reported_lun(node, wwid, cell)
        lun = self._visible_lun(node, wwid)  # for an unconfigured LUN, nodes report only the number of paths
        return None if lun is None else ReportedLun(node, lun.vendor, lun.product)

    def _visible_lun(self, node: str, wwid: str) -> VisibleLun | None:
        if self._visible_by_node is None:
            return next((lun for lun in self._reports.visible_luns(node) if lun.wwid == wwid), None)
        if node not in self._visible_by_node:
            self._visible_by_node[node] = {lun.wwid: lun for lun in reversed([*self._reports.visible_luns(node)])}
        return self._visible_by_node[node].get(wwid)


def _reported_lun(node: str, wwid: str, cell: CellView) -> ReportedLun:
    cell = cell.decoded()
    detail, devices = cell.read(MapDetail), read_detail(cell.measures, MapMeasures).devs
    return ReportedLun(
        node,
        detail.vendor,
        detail.product,
        tuple(sorted({name for name in devices.values() if name not in ("", "-")})),
        tuple(sorted({protocol for identity in devices if (protocol := parse_path_identity(identity).protocol)})),
        (detail.alias or wwid) if "path_list" in cell.detail and cell.state not in _STATES_WITHOUT_MAP else "",
    )


def reported_backports(facts: NodeFacts) -> frozenset[str]:
    """Return the back-ported keywords that a node reports, without those that this version does not know."""
    return frozenset(OPTIONS_BY_KEYWORD.keys() & (facts.backports or ()))


def parse_tools_version(text: str | None) -> ToolsVersion | None:
    """Parse a reported multipath-tools version. Returns None if the text is missing or is not a version."""
    parts = text.split(".") if text else []
    if not 2 <= len(parts) <= 3 or not all(part.isascii() and part.isdigit() and len(part) < 6 for part in parts):
        return None
    major, minor, patch = (int(part) for part in [*parts, "0"][:3])
    return major, minor, patch
