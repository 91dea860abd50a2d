"""The cluster view: a materialized in-memory view of the configuration and the health matrix.

The view never reads the database. It is updated lazily in three steps. `on_change` only records what changed. When a reader
arrives, `_mark_dirty` finds the affected rows, and `_refresh` rebuilds them.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any

import msgspec
from msgspec import UNSET

from agent.diagnosis.rows import DIAGNOSERS, diagnosed_rows
from agent.view.config_text_cache import ConfigTextCache
from agent.view.config_view import ConfigView
from agent.view.expiry.maintenance import PREFIX as MAINTENANCE
from agent.view.expiry.maintenance import Maintenance
from agent.view.expiry.timers import ExpiryTimers
from agent.view.matrix.brief_json import brief_row, configured_fields
from agent.view.matrix.cell_json import StateSince, row_json
from agent.view.matrix.dirty_rows import DirtyRows
from agent.view.matrix.row_versions import RowChanges, RowKey, RowVersions
from agent.view.matrix.state_since import RowStateTimes
from agent.view.proxmox_storages import ReportedProxmoxStorages
from agent.view.reported_cells import ReportedCells
from agent.view.reported_volume_groups import ReportedVolumeGroups
from apply.config.model_cache import ModelCache
from apply.multipathd.topology import DaemonSnapshot
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.document import Options
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, STORAGE, CellView
from store.health.matrix import CellState, Freshness, Row, RowInputs
from store.health.streams import StoredEntry
from store.replica.auth.members import MemberState
from store.threads import run_in_thread

ROW_KINDS = tuple(DIAGNOSERS)
VIEW_BATCH_SIZE = 256
"""How many sections or cells are processed on the event loop without yielding. This blocks the loop for about 5 ms."""
_MAX_REFRESH_PASSES = 4
"""How many batched passes over all rows one reader makes. If changes keep arriving, the rest is rebuilt without yielding."""
_MAX_PREPARE_ATTEMPTS = 3
"""How often preparation is attempted while the configuration keeps changing."""


class ClusterView(ReportedCells):
    """This node's view of the cluster's configuration and health."""

    def __init__(self, engine: Engine, clock_offsets: Callable[[], Mapping[str, float]] = dict) -> None:
        """Create the view. `clock_offsets()` returns the known offsets of the peers' wall clocks, in seconds ahead."""
        self._engine = engine
        self._clock_offsets = clock_offsets
        self._config: ConfigView | None = None
        self.expiry_timers = ExpiryTimers(engine)
        """The local expiry times of maintenance windows and acceptances."""
        self.model_cache = ModelCache(lambda: engine.replica.registers.level)
        """Cache of typed models, for the current configuration and for proposed edits."""
        self.text_cache = ConfigTextCache()
        """Cache of the canonical texts of the same documents."""
        self.multipathd: DaemonSnapshot | None = None
        """The snapshot of the local multipathd from the last apply."""
        self.device_names: Callable[[], Mapping[str, str]] = dict
        """Returns the current local device names, each with the WWID of its LUN."""
        self._volume_groups = ReportedVolumeGroups()
        self._volume_groups.update(engine.health.streams)
        self.proxmox = ReportedProxmoxStorages()
        """The Proxmox VE storages that nodes report on LUNs."""
        self.proxmox.update(engine.health.streams)
        self._rows: dict[str, dict[str, Row]] = {kind: {} for kind in ROW_KINDS}
        self._json_cache: dict[tuple[str, str], bytes] = {}
        self._brief_cache: dict[tuple[str, str], bytes] = {}
        self.lun_status_cache: dict[str, tuple[bytes, tuple[str, ...]]] = {}
        """The status report's encoded form of each LUN row, by WWID. This class evicts outdated entries."""
        self._versions = RowVersions()
        self.state_times = RowStateTimes()
        self._tracker = DirtyRows(self, self.proxmox)
        self._changed_nodes = set(engine.health.streams)
        """The nodes whose health changed since the last `_mark_dirty`."""
        self._marked_version = -1
        self._marked_config: ConfigView | None = None
        self._freshness: dict[str, Freshness] = {}
        self._dirty: set[RowKey] = set()
        self._all_dirty = True
        self._nodes_without_cell: dict[RowKey, list[str]] = {}
        """The nodes without a cell, by row. Only these rows depend on whether a node has applied the configuration."""
        self._map_counts: Counter[tuple[str, CellState]] = Counter()
        self._newest_cache: dict[str, float] = {}
        self._needs_sort = False
        """Whether rows were added or removed since the last sort."""
        self._refresh_lock = asyncio.Lock()
        self._prepare_lock = asyncio.Lock()
        self._prepared: Mapping[str, Options] | None = None
        """The document that `prepare_config` processed last."""
        self._ordered: list[tuple[str, str]] = []
        self._last_reply_cache: dict[str, tuple[CellView | None, float | None]] = {}
        """By node: its facts cell, and the time of multipathd's last reply if multipathd is not responding."""
        self._left: frozenset[str] = frozenset()
        self._excluded: frozenset[str] = frozenset()
        self._version = 0
        self._previous_rows: dict[tuple[str, str], Row | None] | None = None
        """The previous values of the rows that changed since the last `pop_row_changes`. None while tracking is off."""

    # -- change notifications -----------------------------------------------------------------------------------------

    def on_change(self, change: Publish) -> None:
        """Record a change from the engine, without rebuilding anything."""
        if change.keys or change.settled:
            self.expiry_timers.on_change(change)
        if change.keys:
            self._config = None
        self._changed_nodes |= change.health
        if change.health:
            streams = self._engine.health.streams
            if self._volume_groups.update(streams, change.health) | self.proxmox.update(streams, change.health):
                self._config = None
        self._version += 1

    @property
    def version(self) -> int:
        """A counter that increases whenever anything that readers can see changes."""
        self._update_excluded()
        return self._version

    def _update_excluded(self) -> None:
        """Update the nodes that are excluded from roll-ups: those in maintenance and those that have left.

        This is checked on every read, because maintenance expires without a change notification.
        """
        in_maintenance = self.maintenance()  # must come first, because it may update `_left`
        excluded = self._left.union(in_maintenance)
        if excluded != self._excluded:
            self._excluded = excluded
            self._all_dirty = True
            self._version += 1

    # -- configuration ------------------------------------------------------------------------------------------------

    @property
    def config(self) -> ConfigView:
        """The current configuration."""
        if self._config is None:
            registry = self._engine.replica.registry
            members = [member.name for member in registry.active]
            fold, inferred = self._engine.replica.registers, self._volume_groups.groups
            self._config = ConfigView(fold, members, inferred, self.model_cache, self.proxmox.users, self.text_cache)
            self._left = frozenset(name for name, member in registry.by_name.items() if member.state is MemberState.LEFT)
        return self._config

    async def prepare_config(self) -> None:
        """Build the model and text of a large configuration in a worker thread. Await this before using either."""
        async with self._prepare_lock:
            for _ in range(_MAX_PREPARE_ATTEMPTS):
                config = self.config
                if len(config.document) <= VIEW_BATCH_SIZE or config.document is self._prepared:
                    return
                await run_in_thread(self._prepare, config)
                self._prepared = config.document

    def _prepare(self, config: ConfigView) -> None:
        self.model_cache(config.document, config.order)
        with suppress(UsageError):  # the document has no text form, and callers that need the text get the error
            self.text_cache(config.document)

    def maintenance(self) -> Mapping[str, Maintenance]:
        """Return the nodes that are currently in maintenance. They are still shown, but do not count in any roll-up."""
        now, config, active = time.time(), self.config, {}
        for name, written in config.maintenance.items():
            period = self.expiry_timers.local_period(MAINTENANCE + name, config.acks[MAINTENANCE + name][1])
            maintenance = written if period is None else Maintenance(written.reason, *period)
            if maintenance.is_active(now):
                active[name] = maintenance
        return active

    # -- the matrix ---------------------------------------------------------------------------------------------------

    @property
    def own_name(self) -> str:
        """The name of this node."""
        return self._engine.identity.name

    def node_names(self) -> list[str]:
        """Return the sorted names of all members that are not retired."""
        return [name for name, member in sorted(self._engine.replica.registry.by_name.items()) if member.state is not MemberState.RETIRED]

    def freshness_by_node(self) -> dict[str, Freshness]:
        """Return the current freshness of each listed member's reports."""
        now = boottime_ms()
        return {member_name: self._engine.freshness(member_name, now) for member_name in self.node_names()}

    def fresh_nodes(self) -> list[str]:
        """Return the sorted names of the members whose reports are fresh."""
        return [name for name, freshness in self.freshness_by_node().items() if freshness is Freshness.FRESH]

    def _published_freshness(self) -> dict[str, Freshness]:
        """Return each member's freshness as the engine last published it.

        The inputs of rows must not change without a notification, or the rows would never be corrected. For example, an agent that
        resumes after a pause would see all reports as stale, and would never be notified that they are fresh.
        """
        engine = self._engine
        return {name: engine.published_freshness(name) or engine.freshness(name, boottime_ms()) for name in self.node_names()}

    def rows(self, kind: str) -> Mapping[str, Row]:
        """Return the rows of one kind, keyed and sorted by id."""
        self._refresh()
        return self._rows.get(kind, {})

    def rows_including(self, node: str) -> Mapping[str, Mapping[str, Row]]:
        """Return all rows by kind, diagnosed as if `node` were not in maintenance. This shows an admin what is left to repair."""
        self._mark_dirty()
        reporters, expectations = self._freshness, self._tracker.expectations
        unsettled, excluded = self._tracker.unsettled, self._excluded - {node}
        rows = {}
        for kind in ROW_KINDS:
            sources = RowInputs({name: self.cells_of(name, kind) for name in reporters}, reporters, unsettled, excluded)
            rows[kind] = {row.id: row for row in diagnosed_rows(kind, sources, expectations.get(kind, {}))}
        return rows

    def encoded_rows(self, keys: Iterable[tuple[str, str]]) -> list[bytes]:
        """Return the JSON of the given rows. Each encoding is cached until its row changes."""
        return self._encode_rows(keys, self._json_cache, lambda row: row_json(row, self.seq))

    def brief_rows(self, keys: Iterable[tuple[str, str]]) -> list[bytes]:
        """Return the cached brief JSON of the given rows. See `agent.view.matrix.brief_json`."""

        def brief(row: Row) -> dict[str, Any]:
            return brief_row(row, configured_fields(self.config, row.kind, row.id), self.state_since(row.kind, row.id))

        return self._encode_rows(keys, self._brief_cache, brief)

    def _encode_rows(
        self, keys: Iterable[tuple[str, str]], cache: dict[tuple[str, str], bytes], to_json: Callable[[Row], dict[str, Any]]
    ) -> list[bytes]:
        self._refresh()
        encoded = []
        for key in keys:
            row_json_bytes = cache.get(key)
            if row_json_bytes is None:
                row_json_bytes = cache[key] = msgspec.json.encode(to_json(self._rows[key[0]][key[1]]))
            encoded.append(row_json_bytes)
        return encoded

    def changes_since(self, version: int) -> RowChanges | None:
        """Return the rows that changed since `version`, or None if that is no longer known."""
        self._refresh()
        return self._versions.since(version) if version <= self._version else None

    def row_keys(self) -> list[tuple[str, str]]:
        """Return the keys of all rows, ordered by kind and id."""
        self._refresh()
        return self._ordered

    def track_row_changes(self) -> None:
        """Start recording row changes for `pop_row_changes`, relative to the current rows."""
        self._refresh()
        self._previous_rows = {}

    def pop_row_changes(self) -> dict[tuple[str, str], tuple[Row | None, Row | None]]:
        """Return the old and new value of each row that changed since the last call. None stands for an absent row."""
        self._refresh()
        before, self._previous_rows = self._previous_rows or {}, {}
        keys = sorted(before, key=lambda key: (ROW_KINDS.index(key[0]), key[1]))
        pairs = ((key, (before[key], self._rows[key[0]].get(key[1]))) for key in keys)
        return {key: pair for key, pair in pairs if pair[0] != pair[1]}

    def state_since(self, kind: str, name: str) -> StateSince:
        """Return since when this node has seen the row in its current roll-up state."""
        return self.state_times.get((kind, name))

    def entries(self, node: str) -> Mapping[tuple[str, str], StoredEntry]:
        """Return the node's stream entries as received, including those marked absent."""
        stream = self._engine.health.streams.get(node)
        return stream.entries if stream is not None else {}

    def age_seconds(self, node: str) -> float | None:
        """Return the age of the node's latest report, or None if the node was never reachable."""
        stream = self._engine.health.streams.get(node)
        if stream is None or not stream.fresh:
            return None
        return 0.0 if stream is self._engine.health.own.stream else stream.age_ms(boottime_ms()) / 1000

    def host_age_seconds(self, node: str) -> float | None:
        """Return the age of the node's host data. It exceeds the age of the report while multipathd is not responding."""
        age, cell = self.age_seconds(node), self.cell(node, NODE_FACTS, "node")
        cached = self._last_reply_cache.get(node)
        if cached is None or cached[0] is not cell:  # called once per LUN, and cells are immutable
            answered = self.node_facts(node).answered
            cached = self._last_reply_cache[node] = (cell, None if answered is UNSET else answered)
        if age is None or cached[1] is None:
            return age
        return max(age, time.time() - (cached[1] - self._clock_offsets().get(node, 0.0)))

    def seq(self, node: str, kind: str, name: str) -> int:
        """Return the stream position at which the cell last changed, or 0 if there is no such cell."""
        stream = self._engine.health.streams.get(node)
        entry = stream.entries.get((kind, name)) if stream is not None else None
        return entry.seq if entry is not None else 0

    def map_counts(self, node: str) -> dict[str, int]:
        """Return the number of the node's maps in each state, in order of increasing severity. Zero counts are omitted."""
        self._refresh()
        return {state.value: count for state in CellState if (count := self._map_counts[node, state])}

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
        if self.version == self._marked_version:
            return
        config, tracker, reporters = self.config, self._tracker, self._published_freshness()
        touched: set[RowKey] = set()
        for node in self._changed_nodes:
            touched.update(tracker.update_cells(node))
            self._newest_cache.pop(node, None)
        self._changed_nodes.clear()
        if config is not self._marked_config:
            luns = tracker.update_luns(config)
            self._versions.mark_changed((key for key in luns if key[1] in self._rows[MULTIPATH_MAP]), self._version)
            touched.update(luns)
        for key in touched:  # the encodings contain more than the row, so they can change even if the row does not
            self._evict_encodings(key)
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
        tracker, dirty = self._tracker, sorted(islice(self._dirty, max_rows))
        for kind in ROW_KINDS:
            if ids := [name for k, name in dirty if k == kind]:
                cells = {node: self._raw_cells(node, kind, ids) for node in self._freshness}
                sources = RowInputs(cells, self._freshness, tracker.unsettled, self._excluded)
                rows = {row.id: row for row in diagnosed_rows(kind, sources, tracker.expectations.get(kind, {}), ids=ids)}
                for name in ids:
                    self._store_row((kind, name), rows.get(name))
        self._dirty.difference_update(dirty)
        if self._needs_sort and not self._dirty:  # readers always finish the remaining rows first
            self._rows = {kind: {name: rows[name] for name in sorted(rows)} for kind, rows in self._rows.items()}
            self._ordered = [(kind, name) for kind in ROW_KINDS for name in self._rows[kind]]
            self._needs_sort = False

    def _store_row(self, key: RowKey, row: Row | None) -> None:
        """Replace the stored row, or remove it if `row` is None."""
        kind, name = key
        before = self._rows[kind].get(name)
        if before == row:
            return
        if self._previous_rows is not None:
            self._previous_rows.setdefault(key, before)
        self._evict_encodings(key)
        self._nodes_without_cell.pop(key, None)
        self._needs_sort |= before is None or row is None
        if kind == MULTIPATH_MAP:
            self._map_counts.subtract(_node_states(before))
            self._map_counts.update(_node_states(row))
        if row is None:
            del self._rows[kind][name]
            self.state_times.remove(key)
            self._versions.mark_removed(key, self._version)
            return
        self._rows[kind][name] = row
        self._versions.mark_changed([key], self._version)
        if lacking := [node for node, effective in row.nodes.items() if effective.cell is None]:
            self._nodes_without_cell[key] = lacking
        self.state_times.update(before, row, time.time())

    def _evict_encodings(self, key: RowKey) -> None:
        self._json_cache.pop(key, None)
        self._brief_cache.pop(key, None)
        if key[0] == MULTIPATH_MAP:
            self.lun_status_cache.pop(key[1], None)

    def _raw_cells(self, node: str, kind: str, ids: list[str]) -> dict[str, CellView]:
        return {name: cell for name in ids if (cell := self.cell(node, kind, name)) is not None}


def _node_states(row: Row | None) -> list[tuple[str, CellState]]:
    return [(node, effective.state) for node, effective in row.nodes.items()] if row is not None else []
