"""The index of all nodes' paths, from which the snapshot of the SAN is built.

The index is lazy. Until it is asked for the SAN or refreshed, it decodes no cell and only notes which cells are unhealthy.
It decodes each changed cell once, and a node whose patterns did not change keeps its groups.
"""

import asyncio
from collections import defaultdict
from collections.abc import Mapping
from itertools import islice
from typing import Protocol

from agent.san.causes import Cause, find_causes
from agent.san.gaps import Gap
from agent.san.graph import San
from agent.san.nvme_sources import nvme_sources, with_sources
from agent.san.paths import Group, Pattern, SanNode
from agent.san.patterns import direct_pattern, map_pattern, may_have_down_paths, subsystem_patterns, with_direct_ports
from agent.view.config_view import ConfigView
from agent.view.expiry.maintenance import Maintenance
from agent.view.matrix.rows import VIEW_BATCH_SIZE
from agent.view.reported_cells import ReportedCells
from apply.cells.link_ages import LINK_AGES_CELL, LinkAges
from apply.cells.ports import PortFacts
from store.codes.maps import MERGED_LUNS
from store.health.cells import DIRECT_DISKS, MULTIPATH_MAP, NODE_FACTS, NVME_SUBSYSTEM, SAN_PORTS
from store.health.matrix import Freshness
from store.health.streams import StoredEntry, changed_entry_keys

_Key = tuple[str, str]
_MinPaths = tuple[int, Mapping[str, int]]
"""The default of `min-paths`, and the LUNs that have their own value."""
_LUN_KINDS = (MULTIPATH_MAP, NVME_SUBSYSTEM)
_NODE_KINDS = (DIRECT_DISKS, NODE_FACTS, SAN_PORTS, LINK_AGES_CELL[0])
_NO_REPORT = (Gap.NO_REPORT,)
_MAX_BATCHES = 256
"""How often one reader yields to the event loop. If changes keep arriving, the rest is decoded without yielding."""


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
        self.unhealthy: set[_Key] = set()
        """The cells that may contain a down path."""
        self._pending: set[_Key] | None = None
        """The cells that changed since they were decoded. None until the first one is needed."""
        self._maps: dict[str, Pattern] = {}
        self._shared: dict[Pattern, Pattern] = {}
        """One object for each pattern, so that a LUN costs only its entry in `_maps`."""
        self._merged: set[str] = set()
        """The maps whose paths lead to different disks. It is unknown which of these paths reach the data."""
        self._subsystems: dict[str, tuple[dict[str, Pattern], bool]] = {}
        self._subsystem_of: dict[str, str] = {}
        self._direct: list[tuple[str, Pattern]] = []
        self._gaps: tuple[Gap, ...] = _NO_REPORT
        self._ports = PortFacts()
        self._grouped: tuple[_MinPaths, tuple[Group, ...]] | None = None

    def note_changes(self) -> None:
        """Find the cells that changed, without decoding them."""
        entries = self._cells.entries(self._name)
        if entries is self._entries:
            return
        for key in changed_entry_keys(self._entries, entries):
            if key[0] in _LUN_KINDS and key in entries and may_have_down_paths(entries[key].cell):
                self.unhealthy.add(key)
            else:
                self.unhealthy.discard(key)
            if self._pending is not None:
                self._pending.add(key)
        self._entries = entries

    @property
    def backlog(self) -> int:
        """The number of cells that the next snapshot has to decode."""
        return len(self._entries if self._pending is None else self._pending)

    def decode(self, max_cells: int | None = None) -> int:
        """Decode the changed cells, or at most `max_cells` of them, and return their number. Call `note_changes` first."""
        if self._pending is None:
            self._pending = set(self._entries)
        keys = list(islice(self._pending, max_cells))
        for kind, name in keys:
            if kind == MULTIPATH_MAP:
                self._decode_map(name)
            elif kind == NVME_SUBSYSTEM:
                self._decode_subsystem(name)
        if any(kind in _NODE_KINDS for kind, _ in keys):
            self._decode_node_cells()
        self._pending = self._pending.difference(keys)  # a new set, because a set never shrinks
        return len(keys)

    def _decode_map(self, wwid: str) -> None:
        cell = self._cells.cell(self._name, MULTIPATH_MAP, wwid)
        pattern = map_pattern(cell) if cell is not None else None
        if cell is not None and MERGED_LUNS in cell.reasons:
            self._merged.add(wwid)
        else:
            self._merged.discard(wwid)
        if pattern != self._maps.get(wwid):
            self._grouped = None
            if pattern is None:
                del self._maps[wwid]
            else:
                self._maps[wwid] = self._shared.setdefault(pattern, pattern)

    def _decode_subsystem(self, nqn: str) -> None:
        self._grouped = None
        self._subsystems.pop(nqn, None)
        if (cell := self._cells.cell(self._name, NVME_SUBSYSTEM, nqn)) is not None:
            self._subsystems[nqn] = subsystem_patterns(cell)

    def _decode_node_cells(self) -> None:
        facts, report = self._cells.node_facts(self._name), self._cells.direct_disks(self._name)
        direct = [(disk.wwid or disk.dev, direct_pattern(disk)) for disk in report.disks]
        if direct != self._direct:
            self._direct, self._grouped = direct, None
        before, self._ports = self._ports, with_direct_ports(self._cells.port_facts(self._name), report.disks)
        if nvme_sources(before) != nvme_sources(self._ports):
            self._grouped = None
        ages = self._cells.cell(self._name, *LINK_AGES_CELL)
        is_simulated = ages is not None and ages.read(LinkAges).simulated
        gaps = {
            Gap.NO_MULTIPATHD: facts.daemon not in ("running", "busy", "not-installed"),
            Gap.OMITTED_MAPS: facts.omits_maps,
            Gap.UNKNOWN_USERS: not report.complete and not is_simulated,
        }
        self._gaps = tuple(gap for gap, applies in gaps.items() if applies)
        if self._cells.cell(self._name, NODE_FACTS, "node") is None:
            self._gaps = _NO_REPORT

    def snapshot(self, min_paths: _MinPaths, freshness: Freshness, *, maintenance: bool, left: bool) -> SanNode:
        """Return the node with its current groups."""
        self.decode()
        if self._grouped is None or self._grouped[0] != min_paths:
            self._grouped = (min_paths, self._group(*min_paths))
            self._subsystem_of = {wwid: nqn for nqn, (patterns, _) in sorted(self._subsystems.items()) for wwid in patterns}
        truncated = not all(complete for _, complete in self._subsystems.values())
        gaps = (*self._gaps, Gap.OMITTED_NAMESPACES) if truncated else self._gaps
        gaps += (Gap.MERGED_LUNS,) if self._merged else ()
        groups = self._grouped[1]
        if detaching := tuple(group for group in groups if group.pattern.detaching):
            groups = tuple(group for group in groups if not group.pattern.detaching)
        return SanNode(self._name, groups, freshness, maintenance, left, gaps, self._ports, self._subsystem_of, detaching)

    def _group(self, default: int, overrides: Mapping[str, int]) -> tuple[Group, ...]:
        by_object: dict[tuple[int, int], list[str]] = defaultdict(list)  # hashing a pattern for each LUN would take much longer
        for wwid, pattern in self._maps.items():
            by_object[id(pattern), overrides.get(wwid, default)].append(wwid)
        luns: dict[Pattern, list[str]] = defaultdict(list)
        self._shared = {}
        for (_, minimum), wwids in by_object.items():
            pattern = self._maps[wwids[0]]
            self._shared[pattern] = pattern
            luns[pattern._replace(min_paths=min(pattern.min_paths, minimum))] += wwids
        sources = nvme_sources(self._ports)
        for wwid, pattern in (*self._direct, *(item for patterns, _ in self._subsystems.values() for item in patterns.items())):
            luns[with_sources(pattern, sources)].append(wwid)
        return tuple(Group(pattern, frozenset(luns[pattern])) for pattern in sorted(luns))


class SanIndex:
    """The current snapshot of the SAN and its causes. Both remain the same objects until their inputs change."""

    def __init__(self, view: SanInputs) -> None:
        self._view = view
        self._nodes: dict[str, _NodeIndex] = {}
        self._min_paths: tuple[ConfigView, _MinPaths] | None = None
        self._san: San | None = None
        self._causes: tuple[San, ConfigView, list[Cause]] | None = None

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
        """Return the SAN as one node sees it. The cells of the other nodes are not decoded."""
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
        """Return whether a reachable node may have a failed or lost path. This decodes no cell."""
        freshness = self._note_changes()
        return any(index.unhealthy and freshness[name] is Freshness.FRESH for name, index in self._nodes.items())

    def has_large_backlog(self) -> bool:
        """Return whether the next snapshot has to decode more than one batch of cells."""
        self._note_changes()
        return sum(index.backlog for index in self._nodes.values()) > VIEW_BATCH_SIZE

    def may_have_causes(self) -> bool:
        """Return False only if there is no cause.

        The causes are not computed if there were some at the last call of `causes`, or if that would decode more than one batch of
        cells and block the event loop.
        """
        had_causes = self._causes is not None and bool(self._causes[2])
        return self.has_down_paths() and (had_causes or self.has_large_backlog() or bool(self.causes()))

    def causes(self) -> list[Cause]:
        """Return the current causes. The caller must not change the list."""
        if not self.has_down_paths():
            self._causes = None
            return []
        san, config = self.snapshot(), self._view.config
        if self._causes is None or self._causes[0] is not san or self._causes[1] is not config:
            self._causes = (san, config, find_causes(san, config.command_name))
        return self._causes[2]

    async def refresh_in_batches(self) -> None:
        """Decode the changed cells, yielding to the event loop between batches, so that the next `snapshot` is fast."""
        for _ in range(_MAX_BATCHES):
            self._note_changes()
            budget = VIEW_BATCH_SIZE
            for index in self._nodes.values():
                budget -= index.decode(budget) if budget else 0
            if budget:
                return
            await asyncio.sleep(0)

    def _note_changes(self) -> dict[str, Freshness]:
        """Bring the list of nodes and of their changed cells up to date, and return each node's freshness."""
        freshness = self._view.freshness_by_node()
        if freshness.keys() != self._nodes.keys():
            self._nodes = {name: self._nodes.get(name) or _NodeIndex(name, self._view) for name in freshness}
        for index in self._nodes.values():
            index.note_changes()
        return freshness
