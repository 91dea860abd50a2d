"""The index of all nodes' paths, from which the snapshot of the SAN is built.

The index is lazy: it groups the LUNs only when it is asked for the SAN. A map's pattern is computed once for
all LUNs in its situation, and a node whose reports did not change keeps its groups.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import Protocol

from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.faults.search import find_causes
from agent.cluster.san.faults.silent_nodes import FaultAges
from agent.cluster.san.faults.unconfirmed import with_unconfirmed_parts
from agent.cluster.san.gaps import ReportGap
from agent.cluster.san.graph import San
from agent.cluster.san.nvme_sources import ages_by_ends, nvme_sources, with_sources
from agent.cluster.san.parts import Link, Part
from agent.cluster.san.paths import Group, LinkTimes, PathState, Pattern, SanNode
from agent.cluster.san.patterns import direct_pattern, map_pattern, may_have_down_paths, subsystem_patterns, with_direct_ports
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.expiry.maintenance import Maintenance
from agent.cluster.view.reported_cells import ReportedCells
from apply.cells.link_ages import LINK_AGES_CELL, MAX_CHANGED_LINKS, LinkAges
from apply.cells.node_maps import NO_MAPS
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.ports import PortFacts
from apply.cells.situations import MapCell
from apply.health.nvme.luns import omits_losses
from store.codes.maps import MERGED_LUNS, PATHS_UNVERIFIED, WRONG_DISK
from store.health.cells import DIRECT_DISKS, NODE_FACTS, NVME_SUBSYSTEM, SAN_PORTS
from store.health.matrix import Freshness
from store.health.streams import StoredEntry, changed_entry_keys

_Key = tuple[str, str]
_MinPaths = tuple[int, Mapping[str, int]]
"""The default of `min-paths`, and the LUNs that have their own value."""
_NODE_KINDS = (DIRECT_DISKS, NODE_FACTS, SAN_PORTS, LINK_AGES_CELL[0])
_NO_REPORT = (ReportGap.NO_REPORT,)


class SanInputs(ReportedCells, Protocol):
    """The inputs of the index. `ClusterView` provides them."""

    @property
    def config(self) -> ConfigView: ...

    def freshness_by_node(self) -> dict[str, Freshness]: ...

    def maintenance(self) -> Mapping[str, Maintenance]: ...

    def excluded_nodes(self) -> frozenset[str]: ...


class _NodeIndex:
    """The patterns of one node."""

    def __init__(self, name: str, cells: ReportedCells) -> None:
        self._name = name
        self._cells = cells
        self._entries: Mapping[_Key, StoredEntry] = {}
        self._maps = NO_MAPS
        self._samples: list[MapCell] = []
        """One map in each situation."""
        self._unhealthy_subsystems: set[str] = set()
        self._with_omitted_losses: set[str] = set()
        self._subsystems: dict[str, tuple[dict[str, Pattern], bool]] = {}
        self._subsystem_of: dict[str, str] = {}
        self._direct: list[tuple[str, Pattern]] = []
        self._gaps: tuple[ReportGap, ...] = _NO_REPORT
        self._ports = PortFacts()
        self._link_times = LinkTimes()
        self._last_link_change = 0.0
        self._grouped: tuple[_MinPaths, tuple[Group, ...]] | None = None

    def update(self) -> None:
        """Read the cells that have changed."""
        entries = self._cells.entries(self._name)
        if entries is self._entries:
            return
        changed, self._entries = changed_entry_keys(self._entries, entries), entries
        was_complete = self._maps.complete
        if (maps := self._cells.maps(self._name)) is not self._maps:
            self._maps, self._grouped = maps, None
            self._samples = [maps.cells[wwids[0]] for wwids in maps.groups.values()]
        for kind, name in changed:
            if kind == NVME_SUBSYSTEM:
                self._decode_subsystem(name)
        if maps.complete != was_complete or any(kind in _NODE_KINDS for kind, _ in changed):
            self._decode_node_cells()

    def may_have_down_paths(self) -> bool:
        """Return False only if no path has failed or is lost."""
        return bool(self._unhealthy_subsystems) or any(map(may_have_down_paths, self._samples))

    def _decode_subsystem(self, nqn: str) -> None:
        self._grouped = None
        self._subsystems.pop(nqn, None)
        self._unhealthy_subsystems.discard(nqn)
        self._with_omitted_losses.discard(nqn)
        if (cell := self._cells.cell(self._name, NVME_SUBSYSTEM, nqn)) is not None:
            self._subsystems[nqn] = subsystem_patterns(cell)
            if may_have_down_paths(cell):
                self._unhealthy_subsystems.add(nqn)
            if omits_losses(cell.read(SubsystemDetail)):
                self._with_omitted_losses.add(nqn)

    def _decode_node_cells(self) -> None:
        facts, report = self._cells.node_facts(self._name), self._cells.direct_disks(self._name)
        direct = [(disk.wwid or disk.dev, direct_pattern(disk)) for disk in report.disks]
        if direct != self._direct:
            self._direct, self._grouped = direct, None
        before, self._ports = self._ports, with_direct_ports(self._cells.port_facts(self._name), report.disks)
        sources = nvme_sources(self._ports)
        if has_new_sources := sources != nvme_sources(before):
            self._grouped = None
        ages = self._cells.cell(self._name, *LINK_AGES_CELL)
        report_of_ages = ages.read(LinkAges) if ages is not None else LinkAges()
        if has_new_sources or report_of_ages.last_change != self._last_link_change:  # a repeated report must cause no new snapshot
            self._last_link_change = report_of_ages.last_change
            self._link_times = _link_times(report_of_ages, sources, ages.observed_at if ages is not None else 0)
        gaps = {
            ReportGap.NO_MULTIPATHD: facts.daemon not in ("running", "busy", "not-installed"),
            ReportGap.OMITTED_MAPS: facts.omits_maps,
            ReportGap.UNKNOWN_USERS: not report.complete and not report_of_ages.simulated,
        }
        self._gaps = tuple(gap for gap, applies in gaps.items() if applies)
        if self._cells.cell(self._name, NODE_FACTS, "node") is None:
            self._gaps = _NO_REPORT

    def snapshot(self, min_paths: _MinPaths, freshness: Freshness, *, maintenance: bool, left: bool) -> SanNode:
        """Return the node with its current groups."""
        if self._grouped is None or self._grouped[0] != min_paths:
            self._grouped = (min_paths, self._group(*min_paths))
            self._subsystem_of = {wwid: nqn for nqn, (patterns, _) in sorted(self._subsystems.items()) for wwid in patterns}
        truncated = not all(complete for _, complete in self._subsystems.values())
        gaps = (*self._gaps, ReportGap.OMITTED_NAMESPACES) if truncated else self._gaps
        gaps += (ReportGap.OMITTED_LOSSES,) if self._with_omitted_losses else ()
        gaps += (ReportGap.MERGED_LUNS,) if any(MERGED_LUNS in cell.reasons for cell in self._samples) else ()
        flags = {flag for cell in self._samples for flag in cell.situation.detail.flags}
        gaps += tuple(
            gap for flag, gap in ((WRONG_DISK, ReportGap.WRONG_DISK), (PATHS_UNVERIFIED, ReportGap.UNVERIFIED_PATHS)) if flag in flags
        )
        groups = self._grouped[1]
        if detaching := tuple(group for group in groups if group.pattern.detaching):
            groups = tuple(group for group in groups if not group.pattern.detaching)
        return SanNode(self._name, groups, freshness, maintenance, left, gaps, self._ports, self._subsystem_of, detaching, self._link_times)

    def _group(self, default: int, overrides: Mapping[str, int]) -> tuple[Group, ...]:
        luns: dict[Pattern, list[str]] = defaultdict(list)
        for sample in self._samples:
            by_minimum = defaultdict(list)
            for wwid in self._maps.groups[sample.situation]:
                by_minimum[overrides.get(wwid, default)].append(wwid)
            pattern = map_pattern(sample)
            for minimum, wwids in by_minimum.items():
                luns[pattern._replace(min_paths=min(pattern.min_paths, minimum))] += wwids
        sources = nvme_sources(self._ports)
        for wwid, pattern in (*self._direct, *(item for patterns, _ in self._subsystems.values() for item in patterns.items())):
            luns[with_sources(pattern, sources)].append(wwid)
        return tuple(Group(pattern, _shared_luns(frozenset(luns[pattern]))) for pattern in sorted(luns))


def _link_times(ages: LinkAges, sources: Mapping[str, str], reported_at: float) -> LinkTimes:
    """Return the ages in a form that does not depend on when they were reported."""
    links = [*ages.changed, *(ages.earlier or ())]
    if not links or len(links) > MAX_CHANGED_LINKS:
        return LinkTimes()
    latest = min(link.seconds for link in links)
    changed = {ends: round(age.seconds - latest, 0) for ends, age in ages_by_ends(links, sources).items()}
    return LinkTimes(changed, round((ages.earlier_others or ages.others) - latest, 0), reported_at - latest)


@lru_cache(maxsize=16)
def _shared_luns(luns: frozenset[str]) -> frozenset[str]:
    """Return an equal set if one was used recently. Most nodes have the same groups, and a set of 2,000 LUNs takes 128 kB."""
    return luns


def san_of_cells(cells: ReportedCells) -> San:
    """Return the SAN of hosts that have no agent and no configuration."""
    nodes = []
    for name in cells.node_names():
        index = _NodeIndex(name, cells)
        index.update()
        nodes.append(index.snapshot((1, {}), Freshness.FRESH, maintenance=False, left=False))
    return San(nodes)


class SanIndex:
    """The current snapshot of the SAN and its causes. Both remain the same objects until their inputs change."""

    def __init__(self, view: SanInputs) -> None:
        self._view = view
        self._nodes: dict[str, _NodeIndex] = {}
        self._min_paths: tuple[ConfigView, _MinPaths] | None = None
        self._san: San | None = None
        self._causes: tuple[San, ConfigView, Sequence[Part], list[Cause]] | None = None
        self._ages: Mapping[PathState, FaultAges] = {}
        self._with_unconfirmed: tuple[frozenset[Link], list[Cause]] | None = None

    def snapshot(self) -> San:
        """Return the current snapshot."""
        freshness, config = self._note_changes(), self._view.config
        maintenance, excluded = self._view.maintenance(), self._view.excluded_nodes()
        min_paths = self._current_min_paths(config)
        nodes = {
            name: index.snapshot(
                min_paths, freshness[name], maintenance=name in maintenance, left=name in excluded and name not in maintenance
            )
            for name, index in self._nodes.items()
        }
        if (
            self._san is None
            or self._san.nodes != nodes
            or (self._san.labels, self._san.confirmed) != (config.port_labels, config.confirmations)
        ):
            self._san = San(nodes.values(), config.port_labels, self._san, config.confirmations)
        return self._san

    def snapshot_of(self, name: str) -> San:
        """Return the SAN as one node sees it."""
        freshness, config = self._note_changes(), self._view.config
        if name not in self._nodes:
            return San(())
        node = self._nodes[name].snapshot(self._current_min_paths(config), freshness[name], maintenance=False, left=False)
        return San([node], config.port_labels)

    def _current_min_paths(self, config: ConfigView) -> _MinPaths:
        if self._min_paths is None or self._min_paths[0] is not config:
            own_values = {wwid: lun.min_paths for wwid, lun in config.model.luns.items() if lun.min_paths is not None}
            self._min_paths = (config, (config.model.settings.min_paths, own_values))
        return self._min_paths[1]

    def has_down_paths(self) -> bool:
        """Return whether a reachable node may have a failed or lost path. This builds no snapshot."""
        freshness = self._note_changes()
        return any(index.may_have_down_paths() and freshness[name] is Freshness.FRESH for name, index in self._nodes.items())

    def causes(
        self,
        find_recent: Callable[[list[Cause]], frozenset[Link]],
        in_maintenance: Sequence[Part],
        find_ages: Callable[[San], Mapping[PathState, FaultAges]],
    ) -> list[Cause]:
        """Return the current causes. The caller must not change the list.

        `find_recent` returns their links that have just failed. `find_ages` is `FaultAgeTracker.ages`.
        """
        if not self.has_down_paths():
            self._causes = self._with_unconfirmed = None
            return []
        san, config = self.snapshot(), self._view.config
        if (ages := find_ages(san)) != self._ages:
            self._ages = ages
            self._causes = None
        if self._causes is None or self._causes[0] is not san or self._causes[1] is not config or self._causes[2] != in_maintenance:
            self._causes = (san, config, in_maintenance, find_causes(san, config.command_name, in_maintenance, ages))
            self._with_unconfirmed = None
        causes = self._causes[3]
        if not (recent := find_recent(causes)):
            return causes
        if self._with_unconfirmed is None or self._with_unconfirmed[0] != recent:
            self._with_unconfirmed = (recent, with_unconfirmed_parts(san, causes, recent))
        return self._with_unconfirmed[1]

    def _note_changes(self) -> dict[str, Freshness]:
        """Bring the list of nodes and their cells up to date, and return each node's freshness."""
        freshness = self._view.freshness_by_node()
        if freshness.keys() != self._nodes.keys():
            self._nodes = {name: self._nodes.get(name) or _NodeIndex(name, self._view) for name in freshness}
        for index in self._nodes.values():
            index.update()
        return freshness
