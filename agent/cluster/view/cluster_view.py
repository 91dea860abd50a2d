"""The cluster view: the current configuration and the nodes' reports, read from the engine and never from the database.

The view owns what is derived from both: `matrix` has the diagnosed rows, and `json_cache` their encoded forms.
"""

import asyncio
import math
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import suppress

from msgspec import UNSET

from agent.cluster.diagnosis.connections import ExplainedFailure
from agent.cluster.diagnosis.outages import Outages
from agent.cluster.san.faults.causes import Cause
from agent.cluster.san.graph import San
from agent.cluster.view.config_text_cache import ConfigTextCache
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX, SAN_MAINTENANCE_PREFIX, Maintenance
from agent.cluster.view.expiry.timers import ExpiryTimers
from agent.cluster.view.last_snapshot import LastSnapshot
from agent.cluster.view.matrix.json_cache import RowJsonCache
from agent.cluster.view.matrix.rows import VIEW_BATCH_SIZE, Matrix
from agent.cluster.view.replication_lag import ReplicationLag
from agent.cluster.view.reported_cells import ReportedCells
from agent.cluster.view.reported_storages import ReportedProxmoxLuns, ReportedProxmoxStorages, ReportedVolumeGroups
from agent.cluster.view.san.fault_ages import FaultAgeTracker
from agent.cluster.view.san.index import SanIndex
from agent.cluster.view.san.link_ages import LinkAgeArrivals, recent_failures
from agent.cluster.view.san.outages import SanOutages
from agent.cluster.view.san.report_times import ReportTimes
from agent.cluster.view.san.watch import MaintenanceWatch
from apply.cells.namespace_pages import SubsystemReader
from apply.cells.node_maps import NO_MAPS, MapReader, NodeMaps
from apply.config.model_cache import ModelCache
from apply.multipathd.topology import DaemonSnapshot
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import boottime_ms
from store.document import Options
from store.errors import UsageError
from store.health.cells import MULTIPATH_MAP, NODE_FACTS, CellView
from store.health.matrix import Freshness
from store.health.streams import StoredEntry
from store.replica.audit_user import audit_user_of
from store.replica.auth.members import MemberState
from store.replica.clocks import Dot
from store.threads import run_in_own_thread

_MAX_PREPARE_ATTEMPTS = 3
"""How often preparation is attempted while the configuration keeps changing."""
_FIRST_REPORT_SECONDS = 30.0
"""How long the causes wait for this node's first poll, which may hang."""


class ClusterView(ReportedCells):
    """This node's view of the cluster's configuration and health."""

    def __init__(
        self,
        engine: Engine,
        *,
        clock_offsets: Callable[[], Mapping[str, float]],
        last_snapshot: LastSnapshot,
        device_names: Callable[[], Mapping[str, str]],
        namespace_devices: Callable[[], Mapping[str, tuple[str, str]]],
        connection_failures: Callable[[], Mapping[str, ExplainedFailure]],
    ) -> None:
        """Create the view. `clock_offsets()` returns the known offsets of the peers' wall clocks, in seconds ahead."""
        self._engine = engine
        self._clock_offsets = clock_offsets
        self._last_snapshot = last_snapshot
        self._config: ConfigView | None = None
        self._map_readers: defaultdict[str, MapReader] = defaultdict(MapReader)
        self._subsystem_readers: defaultdict[str, SubsystemReader] = defaultdict(SubsystemReader)
        self.expiry_timers = ExpiryTimers(engine)
        """The local expiry times of maintenance windows and acceptances."""
        self.model_cache = ModelCache(lambda: engine.replica.registers.level)
        """Cache of the typed models of the current configuration and of proposed edits."""
        self.text_cache = ConfigTextCache()
        """Cache of the canonical texts of the same documents."""
        self.device_names = device_names
        """Returns the current local device names, each with the WWID of its LUN."""
        self.namespace_devices = namespace_devices
        """Returns the current local names of native NVMe namespaces, each with its NQN and its WWID."""
        self.connection_failures = connection_failures
        """Returns why this node's connections fail, by the name of the peer."""
        self.volume_groups = ReportedVolumeGroups()
        self.volume_groups.update(engine.health.streams)
        self.proxmox = ReportedProxmoxStorages()
        """The Proxmox VE storages that nodes report on LUNs."""
        self.proxmox.update(engine.health.streams)
        self._proxmox_luns = ReportedProxmoxLuns()
        self._proxmox_luns.update(engine.health.streams)
        self.link_age_arrivals = LinkAgeArrivals()
        self.report_times = ReportTimes(self)
        self._fault_ages = FaultAgeTracker(self, clock_offsets, self.report_times.age_seconds)
        self._started_at = time.monotonic()
        self.replication_lag = ReplicationLag(engine, self)
        self.matrix = Matrix(engine, self)
        self.json_cache = RowJsonCache(self.matrix, self, lambda: self.config, self.seq)
        self.san_index = SanIndex(self)
        self.san_outages = SanOutages(self)
        self.san_watch = MaintenanceWatch(self)
        self._prepare_lock = asyncio.Lock()
        self._prepared: Mapping[str, Options] | None = None
        """The document that `prepare_config` processed last."""
        self._last_reply_cache: dict[str, tuple[CellView | None, float | None]] = {}
        """By node: its facts cell, and the time of multipathd's last reply if multipathd is not responding."""
        self._left: frozenset[str] = frozenset()

    def on_change(self, change: Publish) -> None:
        """Record a change from the engine, without rebuilding anything."""
        self.expiry_timers.on_change(change)
        self.san_watch.on_change(change)
        self.report_times.on_change(change)
        if change.keys:
            self._config = None
        if change.health:
            streams = self._engine.health.streams
            for node in change.health:
                self.maps(node)  # on arrival, so that no reader has to decode the reports of all nodes at once
            self.link_age_arrivals.update(streams, change.health, boottime_ms() / 1000)
            if self.volume_groups.update(streams, change.health) | self.proxmox.update(streams, change.health):
                self._config = None
            if self._proxmox_luns.update(streams, change.health):
                self._config = None
        self.matrix.on_change(change)

    # -- configuration ------------------------------------------------------------------------------------------------

    def raw_edits(self) -> list[bytes]:
        """Return the encoded edits that the history still has."""
        return list(self._engine.replica.raw_edits())

    @property
    def config(self) -> ConfigView:
        """The current configuration."""
        if self._config is None:
            registry = self._engine.replica.registry
            members = [member.name for member in registry.active]
            registers, inferred = self._engine.replica.registers, self.volume_groups.groups
            self._config = ConfigView(
                registers,
                members,
                inferred,
                self.model_cache,
                self.proxmox.users,
                self.text_cache,
                requested=self._proxmox_luns.by_node,
                hold=self._engine.replica.hold,
            )
            self._left = frozenset(name for name, member in registry.by_name.items() if member.state is MemberState.LEFT)
        return self._config

    @property
    def host_config(self) -> ConfigView:
        """The configuration for this node's host, which is an earlier one while a trial holds the node."""
        return self.config.for_node(self.own_name)

    async def prepare_config(self) -> None:
        """Build the model and text of a large configuration in a worker thread. Await this before using either."""
        async with self._prepare_lock:
            for _ in range(_MAX_PREPARE_ATTEMPTS):
                config = self.config
                if len(config.document) <= VIEW_BATCH_SIZE or config.document is self._prepared:
                    return
                await run_in_own_thread(self._prepare, config)
                self._prepared = config.document

    def _prepare(self, config: ConfigView) -> None:
        if config.held is not config:
            self._prepare(config.held)
        self.model_cache(config.document, config.order)
        with suppress(UsageError):  # the document has no text form, and callers that need the text get the error
            self.text_cache(config.document)

    def maintenance(self) -> Mapping[str, Maintenance]:
        """Return the nodes that are currently in maintenance. They are still shown, but do not count in any roll-up."""
        config = self.config
        return self._active(config.maintenance, MAINTENANCE_PREFIX, lambda key: config.acks[key][1])

    def san_maintenance(self) -> Mapping[str, Maintenance]:
        """Return the parts of the SAN that are currently in maintenance, by ID."""
        return self._active(self.config.san_maintenance, SAN_MAINTENANCE_PREFIX, self.config.san.__getitem__)

    def _active(self, windows: Mapping[str, Maintenance], prefix: str, options_of: Callable[[str], Options]) -> dict[str, Maintenance]:
        """Return the windows that have not expired, with their times by the local clock."""
        now, active = time.time(), {}
        for name, written in windows.items():
            period = self.expiry_timers.local_period(prefix + name, options_of(prefix + name))
            maintenance = written if period is None else Maintenance(written.reason, *period)
            if maintenance.is_active(now):
                active[name] = maintenance
        return active

    def seconds_since_change(self, key: str) -> float:
        """Return the age of a section of the configuration by its author's clock, or infinity if there is no such section."""
        winner = self._engine.replica.registers.winner(key)
        return math.inf if winner is None else time.time() - winner.wall

    def person_of(self, dot: Dot) -> str | None:
        """Return the user who made an edit, or None if that is not recorded or the history has lost the edit."""
        return audit_user_of(self._engine.replica.signed(dot))

    def excluded_nodes(self) -> frozenset[str]:
        """Return the nodes that do not count in roll-ups: those in maintenance and those that have left."""
        in_maintenance = self.maintenance()  # must come first, because it may update `_left`
        return self._left.union(in_maintenance)

    # -- the SAN ------------------------------------------------------------------------------------------------------

    def san(self) -> San:
        """Return the current snapshot of the SAN. It remains the same object until something in it changes."""
        return self.san_index.snapshot()

    async def prepare_san(self) -> San:
        """Return the current snapshot like `san`, but build a large configuration in a worker thread."""
        await self.prepare_config()
        return self.san()

    def san_causes(self) -> list[Cause]:
        """Return the causes of the failed and lost paths. While all maps are healthy, this builds no snapshot."""
        if self._engine.health.awaits_first_report and time.monotonic() - self._started_at < _FIRST_REPORT_SECONDS:
            return []  # without this node's working paths, a wider part would be blamed
        in_maintenance = list(self.san_outages.parts_in_maintenance().values())
        causes = self.san_index.causes(lambda causes: recent_failures(self, causes), in_maintenance, self._fault_ages.ages)
        if not causes:
            self._fault_ages.forget()
        return causes

    def outages(self) -> Outages:
        """Return the causes that name a part of the SAN, with the findings that they and the parts in maintenance explain."""
        return self.san_outages.current()

    async def prepare_diagnosis(self) -> None:
        """Build the configuration and the changed rows without blocking the event loop, so that reading them is fast."""
        await self.prepare_config()
        await self.matrix.refresh_in_batches()

    # -- node reports -------------------------------------------------------------------------------------------------

    @property
    def own_name(self) -> str:
        """The name of this node."""
        return self._engine.identity.name

    @property
    def multipathd(self) -> DaemonSnapshot | None:
        """The snapshot of the local multipathd from the last apply."""
        return self._last_snapshot.value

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

    def entries(self, node: str) -> Mapping[tuple[str, str], StoredEntry]:
        """Return the node's stream entries as received, including those marked absent."""
        stream = self._engine.health.streams.get(node)
        return stream.entries if stream is not None else {}

    def maps(self, node: str) -> NodeMaps:
        """Return the node's last reported maps. They remain the same object until one of them changes."""
        if entries := self.entries(node):
            return self._map_readers[node].read(entries)
        self._map_readers.pop(node, None)
        return NO_MAPS

    def subsystems(self, node: str) -> Mapping[str, CellView]:
        """Return the node's last reported NVMe subsystems. Each remains the same object until it changes."""
        if entries := self.entries(node):
            return self._subsystem_readers[node].read(entries)
        self._subsystem_readers.pop(node, None)
        return {}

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
        if kind == MULTIPATH_MAP and (cell := self.maps(node).cells.get(name)) is not None:
            return cell.seq
        stream = self._engine.health.streams.get(node)
        entry = stream.entries.get((kind, name)) if stream is not None else None
        return entry.seq if entry is not None else 0
