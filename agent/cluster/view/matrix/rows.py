"""The health matrix, rebuilt incrementally: one row per resource, with its state on each node and the problems found in it.

The matrix is updated lazily in three steps. `on_change` and `follow_time` only record what changed. When a reader arrives, `_mark_dirty`
finds the affected rows, and `_refresh` rebuilds them.
"""

import asyncio
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Protocol

from msgspec.structs import replace

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.diagnosis.rows.builder import DIAGNOSERS, diagnosed_rows
from agent.cluster.diagnosis.rows.layouts import layout_of
from agent.cluster.diagnosis.rows.map_classes import MapRowBuilder
from agent.cluster.diagnosis.rows.outside_problems import RowEffect
from agent.cluster.view.clock_steps import ClockSteps
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.matrix.change_tracking import DirtyRows, RowChanges, RowKey, RowVersions
from agent.cluster.view.matrix.lun_naming import DisplayNames
from agent.cluster.view.matrix.state_since import RowStateTimes, StateSince
from agent.cluster.view.reported_cells import ReportedCells
from agent.cluster.view.reported_storages import ReportedProxmoxStorages
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.health.cells import MULTIPATH_MAP, STORAGE, CellView
from store.health.matrix import CellState, Freshness, Row, RowInputs, worst

ROW_KINDS = tuple(DIAGNOSERS)
VIEW_BATCH_SIZE = 256
"""How many sections or cells are processed on the event loop without yielding. This blocks the loop for about 5 ms."""
_MAX_REFRESH_PASSES = 4
"""How many batched passes over all rows one reader makes. If changes keep arriving, the rest is rebuilt without yielding."""


class MatrixInputs(ReportedCells, Protocol):
    """The inputs of the matrix. `ClusterView` provides them."""

    proxmox: ReportedProxmoxStorages

    @property
    def config(self) -> ConfigView: ...

    def excluded_nodes(self) -> frozenset[str]: ...


class Matrix:
    """The rows of all kinds, with their versions and the times at which they entered their states."""

    def __init__(self, engine: Engine, view: MatrixInputs) -> None:
        self._engine = engine
        self._view = view
        self.stale_listeners: list[Callable[[RowKey], None]] = []
        """Called with the key of each row whose JSON may have changed."""
        self._rows: dict[str, dict[str, Row]] = {kind: {} for kind in ROW_KINDS}
        self._versions = RowVersions()
        self.state_times = RowStateTimes()
        self._clock = ClockSteps()
        self._tracker = DirtyRows(view, view.proxmox)
        self._changed_nodes = set(engine.health.streams)
        """The nodes whose health changed since the last `_mark_dirty`."""
        self._marked_version = -1
        self._marked_config: ConfigView | None = None
        self._freshness: dict[str, Freshness] = {}
        self._dirty: set[RowKey] = set()
        self._all_dirty = True
        self._nodes_without_cell: dict[RowKey, list[str]] = {}
        """The nodes without a cell, by row. Only these rows depend on whether a node has applied the configuration."""
        self._map_builder: MapRowBuilder | None = None
        """The builder of the pass in progress, so that its batches share their classes. Any change discards it."""
        self._map_counts: dict[str, Counter[CellState]] = defaultdict(Counter)
        self._newest_cache: dict[str, float] = {}
        self._needs_sort = False
        """Whether rows were added or removed since the last sort."""
        self._refresh_lock = asyncio.Lock()
        self._ordered: list[RowKey] = []
        self._excluded: frozenset[str] = frozenset()
        self.outside_problems: Mapping[RowKey, RowEffect] = {}
        self._version = 0
        self._previous_rows: dict[RowKey, Row | None] | None = None
        """The previous values of the rows that changed since the last `pop_row_changes`. None while tracking is off."""

    def on_change(self, change: Publish) -> None:
        """Record a change from the engine, without rebuilding anything."""
        self._changed_nodes |= change.health
        self._version += 1

    @property
    def version(self) -> int:
        """A counter that increases whenever anything that readers can see changes. Call `follow_time` before you compare it."""
        return self._version

    def follow_time(self) -> None:
        """Record the changes that come without a notification: maintenance expires, and the wall clock steps."""
        excluded = self._view.excluded_nodes()
        if excluded != self._excluded:
            self._excluded = excluded
            self._all_dirty = True
            self._version += 1
        if step := self._clock.take(time.time()):
            self._follow_clock(step)

    def _follow_clock(self, step: float) -> None:
        self.state_times.shift(step)
        self._version += 1
        keys = [(kind, name) for kind, rows in self._rows.items() for name in rows]
        self._versions.mark_changed(keys, self._version)
        for key in keys:
            self._notify_stale(key)

    def rows(self, kind: str) -> Mapping[str, Row]:
        """Return the rows of one kind, keyed and sorted by id."""
        return self.rows_by_kind().get(kind, {})

    def row_with_paths(self, name: str) -> Row | None:
        """Return the row of the LUN or the NVMe subsystem with this ID."""
        rows = self.rows_by_kind()
        return next((rows[kind][name] for kind in reversed(KINDS_WITH_PATHS) if name in rows[kind]), None)

    def rows_by_kind(self) -> Mapping[str, Mapping[str, Row]]:
        """Return the rows of all kinds."""
        self._refresh()
        return self._rows

    def lun_names(self) -> DisplayNames:
        """Return the names of the LUNs. This rebuilds no row."""
        self._mark_dirty()
        return self._tracker.lun_names

    def set_outside_problems(self, problems: Mapping[RowKey, RowEffect]) -> None:
        """Record the problems that the rows' own diagnosis lacks, so that no reader of the matrix calls their LUNs healthy."""
        changed = {key for key, _ in problems.items() ^ self.outside_problems.items()}
        if not changed:
            return
        self.outside_problems = problems
        self._version += 1
        self._dirty |= changed
        self._versions.mark_changed((key for key in changed if key[1] in self._rows[key[0]]), self._version)
        for key in changed:
            self._notify_stale(key)

    def rows_including(self, node: str, keys: list[RowKey] | None = None) -> Mapping[str, Mapping[str, Row]]:
        """Return these rows, or all, by kind. They are diagnosed as if `node` were not in maintenance."""
        self._mark_dirty()
        excluded = self._excluded - {node}
        standing = self._standing(excluded)
        return self._build_rows(sorted(self._tracker.keys()) if keys is None else keys, standing, self._new_map_builder(standing))

    def rows_as_last_reported(self, silent: Iterable[str], keys: list[RowKey]) -> Mapping[str, Mapping[str, Row]]:
        """Return these rows by kind. They are diagnosed as if the last reports of the `silent` nodes were current."""
        self._mark_dirty()
        freshness = self._freshness | dict.fromkeys(self._freshness.keys() & silent, Freshness.FRESH)
        standing = RowInputs({}, freshness, self._tracker.unsettled, self._excluded, self._unpolled)
        return self._build_rows(keys, standing, self._new_map_builder(standing))

    def changes_since(self, version: int) -> RowChanges | None:
        """Return the rows that changed since `version`, or None if that is no longer known."""
        self._refresh()
        return self._versions.since(version) if version <= self._version else None

    def row_keys(self) -> list[RowKey]:
        """Return the keys of all rows, ordered by kind and id."""
        self._refresh()
        return self._ordered

    def track_row_changes(self) -> None:
        """Start recording row changes for `pop_row_changes`, relative to the current rows."""
        self._refresh()
        self._previous_rows = {}

    def pop_row_changes(self) -> dict[RowKey, tuple[Row | None, Row | None]]:
        """Return the old and new value of each row that changed since the last call. None stands for an absent row."""
        self._refresh()
        before, self._previous_rows = self._previous_rows or {}, {}
        keys = sorted(before, key=lambda key: (ROW_KINDS.index(key[0]), key[1]))
        pairs = ((key, (before[key], self._rows[key[0]].get(key[1]))) for key in keys)
        return {key: pair for key, pair in pairs if pair[0] != pair[1]}

    def state_since(self, kind: str, name: str) -> StateSince:
        """Return since when this node has seen the row in its current roll-up state."""
        return self.state_times.get((kind, name))

    def map_counts(self, node: str) -> dict[str, int]:
        """Return the number of the node's maps in each state, in order of increasing severity. Zero counts are omitted."""
        rows = self.rows(MULTIPATH_MAP).values()
        if not self._map_counts:
            for layout, count in Counter(map(layout_of, rows)).items():
                for name, effective in layout.cells.items():
                    self._map_counts[name][effective.state] += count
        return {state.value: count for state in CellState if (count := self._map_counts[node][state])}

    def observed_at(self, node: str) -> float:
        """Return the Unix time of the node's newest cell, or 0 if it has none."""
        self._mark_dirty()
        if (stream := self._engine.health.streams.get(node)) is None:
            return 0.0
        if node not in self._newest_cache:
            self._newest_cache[node] = max((cell.observed_at for cell in stream.cells()), default=0.0)
        return self._newest_cache[node]

    # -- rebuilding rows ----------------------------------------------------------------------------------------------

    @property
    def rows_per_batch(self) -> int:
        """The number of rows to process before yielding to the event loop."""
        return max(1, VIEW_BATCH_SIZE // max(1, len(self._freshness)))

    async def refresh_in_batches(self) -> None:
        """Rebuild dirty rows in batches until at most one batch is left, yielding to the event loop after each."""
        async with self._refresh_lock:
            self._mark_dirty()
            for _ in range(_MAX_REFRESH_PASSES * max(len(self._dirty), len(self._ordered)) // self.rows_per_batch):
                if len(self._dirty) <= self.rows_per_batch:
                    return
                self._refresh(self.rows_per_batch)
                await asyncio.sleep(0)
                self._mark_dirty()

    def _mark_dirty(self) -> None:
        """Mark the rows that the recorded changes affect as dirty."""
        self.follow_time()
        if self._version == self._marked_version:
            return
        config, tracker, reporters = self._view.config, self._tracker, self._published_freshness()
        self._map_builder = None
        touched: set[RowKey] = set()
        for node in self._changed_nodes:
            touched.update(tracker.update_cells(node))
            self._newest_cache.pop(node, None)
        self._changed_nodes.clear()
        luns = tracker.update_luns(config) if config is not self._marked_config else []
        luns += tracker.update_names()
        self._versions.mark_changed((key for key in luns if key[1] in self._rows[MULTIPATH_MAP]), self._version)
        touched.update(luns)
        for key in touched:  # the encodings contain more than the row, so they can change even if the row does not
            self._notify_stale(key)
        if config is not self._marked_config or any(kind == STORAGE for kind, _ in touched):
            touched.update(tracker.update_other_kinds(config))
        if flipped_nodes := tracker.update_unsettled(config, reporters):
            touched.update(key for key, nodes in self._nodes_without_cell.items() if any(node in flipped_nodes for node in nodes))
        if self._all_dirty or reporters != self._freshness:
            touched |= tracker.keys()
        self._dirty.update(key for key in touched if key[0] in DIAGNOSERS)
        self._marked_version, self._marked_config, self._freshness, self._all_dirty = self._version, config, reporters, False

    def _refresh(self, max_rows: int | None = None) -> None:
        """Rebuild the dirty rows, or at most `max_rows` of them."""
        self._mark_dirty()
        if not self._dirty:
            return
        dirty = sorted(islice(self._dirty, max_rows))
        standing = self._standing(self._excluded)
        builder = self._map_builder or self._new_map_builder(standing)
        rows = self._build_rows(dirty, standing, builder)
        for kind, name in dirty:
            self._store_row((kind, name), rows[kind].get(name))
        self._dirty.difference_update(dirty)
        self._map_builder = builder if self._dirty else None
        if self._needs_sort and not self._dirty:  # readers always finish the remaining rows first
            self._rows = {kind: {name: rows[name] for name in sorted(rows)} for kind, rows in self._rows.items()}
            self._ordered = [(kind, name) for kind in ROW_KINDS for name in self._rows[kind]]
            self._needs_sort = False

    def _build_rows(self, keys: list[RowKey], standing: RowInputs, map_builder: MapRowBuilder) -> dict[str, dict[str, Row]]:
        """Diagnose the rows with these keys, and return those that exist by kind and id."""
        by_kind = {}
        for kind in ROW_KINDS:
            ids, rows = [name for row_kind, name in keys if row_kind == kind], []
            if kind == MULTIPATH_MAP:
                rows = map_builder.rows(ids)
            elif ids:
                cells = {node: self._raw_cells(node, kind, ids) for node in self._freshness}
                inputs = replace(standing, cells=cells)
                rows = diagnosed_rows(kind, inputs, self._tracker.expectations.get(kind, {}), ids=ids)
            by_kind[kind] = {row.id: row for row in rows}
        return by_kind

    def _standing(self, excluded: frozenset[str]) -> RowInputs:
        """Return the inputs that all rows share, without cells."""
        return RowInputs({}, self._freshness, self._tracker.unsettled, excluded, self._unpolled)

    def _new_map_builder(self, standing: RowInputs) -> MapRowBuilder:
        return MapRowBuilder(standing, {node: self._view.maps(node) for node in self._freshness}, self._tracker.expectations[MULTIPATH_MAP])

    @property
    def _unpolled(self) -> tuple[str, ...]:
        """This node, until its first poll. Other nodes are shown with their last report instead."""
        own = self._engine.identity.name
        return (own,) if self._freshness.get(own) is Freshness.UNHEARD else ()

    def _published_freshness(self) -> dict[str, Freshness]:
        """Return each member's freshness as the engine last published it.

        The inputs of rows must not change without a notification, or the rows would never be corrected. For example, an agent that
        resumes after a pause would see all reports as stale, and would never be notified that they are fresh.
        """
        engine = self._engine
        return {name: engine.published_freshness(name) or engine.freshness(name, boottime_ms()) for name in self._view.node_names()}

    def _store_row(self, key: RowKey, row: Row | None) -> None:
        """Replace the stored row, or remove it if `row` is None."""
        kind, name = key
        if row is not None and key in self.outside_problems:
            row = replace(row, state=worst([row.state, self.outside_problems[key].best_state]))
        before = self._rows[kind].get(name)
        if before == row:
            return
        if self._previous_rows is not None:
            self._previous_rows.setdefault(key, before)
        self._notify_stale(key)
        self._nodes_without_cell.pop(key, None)
        self._needs_sort |= before is None or row is None
        if kind == MULTIPATH_MAP:
            self._map_counts.clear()
        if row is None:
            del self._rows[kind][name]
            self.state_times.remove(key)
            self._versions.mark_removed(key, self._version)
            return
        self._rows[kind][name] = row
        self._versions.mark_changed([key], self._version)
        if lacking := layout_of(row).nodes_without_cell:
            self._nodes_without_cell[key] = lacking
        self.state_times.update(before, row, time.time())

    def _notify_stale(self, key: RowKey) -> None:
        for listener in self.stale_listeners:
            listener(key)

    def _raw_cells(self, node: str, kind: str, ids: list[str]) -> dict[str, CellView]:
        return {name: cell for name in ids if (cell := self._view.cell(node, kind, name)) is not None}
