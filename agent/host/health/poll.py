"""The loop that polls this host's multipath health and publishes it to the cluster."""

import asyncio
import contextlib
import time
from collections.abc import Callable, Mapping, Sequence

import msgspec
import structlog

from agent.base.clock_corrections import ClockCorrections
from agent.base.debounce import wait_for_event
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.connectivity import Connectivity, ConnectivityFilter, connectivity_cell, observe_connectivity
from agent.cluster.view.expiry.timers import boot_id
from agent.host.health.agent_facts import AgentFacts, FactsCellCache
from agent.host.health.arrival_grace import ArrivalGrace
from agent.host.health.baseline_exchange import BaselineExchange
from agent.host.health.boot_grace import BootGrace
from agent.host.health.duplicate_iqn import DuplicateIqnCheck
from agent.host.health.link_ages import LinkAgeTracker
from agent.host.health.link_order import LinkOrder, saved_link_order
from agent.host.health.map_format import MapFormat
from agent.host.health.path_questions import PathQuestions
from agent.host.health.poll_context import PollContextBuilder, UsageSource
from agent.host.health.poll_pacing import PollPacing
from agent.host.health.publisher import HealthPublisher
from agent.host.health.uevents import UeventWatcher
from agent.host.shared_state import HostState
from agent.host.storage.proxmox_luns import Monitored
from apply.cells.apply_outcome import ApplyState, apply_cell
from apply.cells.link_ages import Purpose
from apply.cells.multipath_map import MapDetail, no_paths
from apply.cells.path_reasons import PATH_REASONS_CELL
from apply.health.collect import HealthCollector
from apply.health.maps.inputs import PollContext, same_for_health
from apply.health.ports import PortCollector
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.cached_identity import CachedIdentities
from apply.host.io_counters import IoCounters
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.host.scsi.devices import ScsiDevices
from apply.host.sysfs import Sysfs
from apply.multipathd.backports import BackportProbe
from apply.multipathd.check_interval import CheckIntervalProbe
from apply.multipathd.client import MultipathdClient, MultipathdError
from apply.multipathd.facts import DaemonVersion
from apply.multipathd.reply_cache import ReplyCache
from gossip.events import Publish
from gossip.runner import Runner, boottime_ms
from store.codes.maps import NOT_COLLECTED
from store.errors import PathmeshError
from store.health.cells import MULTIPATH_APPLY, MULTIPATH_MAP, NODE_FACTS, Cell, changed_by_identity, mark_unknown
from store.kv import Records
from store.replica import feature_level

BOOT_GRACE_SECONDS = 120.0
"""The grace period after boot, while paths come up one by one. No baseline is learned, and nothing that has yet to appear is missing.

There is no grace period if the learning window is zero.
"""
MAX_POLL_DELAY_SECONDS = 30.0
"""How late a poll may be before the paths count as unobserved in the meantime."""

log = structlog.get_logger("host")


class PollLoop:
    """Loop that polls the host at a fixed interval, and immediately when woken."""

    def __init__(
        self,
        state: HostState,
        *,
        client: MultipathdClient,
        devices: Sysfs,
        scsi_devices: Callable[[], ScsiDevices],
        records: Records,
        view: ClusterView,
        runner: Runner,
        storages: Callable[[list[Cell]], list[Cell]],
        usage: UsageSource | None = None,
        io_counters: IoCounters | None = None,
        ports: PortCollector | None = None,
        identify_device: Callable[[str], str] = lambda _dev: "",
        notes: Callable[[], tuple[str, ...]] = tuple,
        check_notes: Callable[[], Sequence[str]] = tuple,
        initiators: DuplicateIqnCheck | None = None,
        monitored: Callable[[], Monitored] | None = None,
        reply_cache: ReplyCache | None = None,
        has_no_devices: Callable[[], bool] = lambda: False,
        on_presumed_detach: Callable[[str], None] = lambda _wwid: None,
        uptime: Callable[[], float] = lambda: boottime_ms() / 1000,
    ) -> None:
        """Create the loop. `storages(cells)` adds the users of each map and the cells of this node's storages to a poll.

        `monitored()` returns the LUNs to check. The default is those of the configuration.

        `check_notes()` returns the notes of the periodic checks, of which `initiators` is one on a real host. `uptime()` returns the
        seconds since boot. Without `usage`, the usage of all maps is unknown.
        `has_no_devices()` returns whether the host is simulated without block devices. `scsi_devices()` is called only to ask a
        suspect path for its WWID.
        """
        self._wrong_disks = WrongDiskTracker(CachedIdentities(devices))
        self._questions = PathQuestions(self._wrong_disks, scsi_devices, state.poll.set)
        self.collector = HealthCollector(
            client,
            records,
            self._context,
            devices=devices,
            nvme=NvmeSysfs(devices.root).scan,
            on_presumed_detach=on_presumed_detach,
            io_counters=io_counters,
            ports=ports,
            wrong_disks=self._wrong_disks,
            identify_device=identify_device,
            udev=CachedIdentities(devices).udev_properties,
            notes=notes,
            conversation=client.conversation,
            reply_cache=reply_cache,
        )
        self._state = state
        self._view = view
        self._contexts = PollContextBuilder(state, view, runner.engine, usage, monitored)
        self._engine = runner.engine
        self._add_storage_cells = storages
        self._usage = usage
        self.publisher = HealthPublisher(runner)
        self._cells: list[Cell] = []
        self._polled: Sequence[Cell] = ()
        self._last_report: tuple[ConfigView, list[Cell]] | None = None
        """The configuration that the last poll used and the cells that it published. None during a poll."""
        self._connectivity_filter = ConnectivityFilter()
        self._cached_connectivity_cell = connectivity_cell(self._connectivity_filter.connectivity, time.time())
        self._facts_cache = FactsCellCache()
        self._clock_corrections = ClockCorrections()
        self._format = MapFormat(self._engine, view)
        self._baselines = BaselineExchange(state.name, self._engine, view, self.collector, records)
        self._uptime = uptime
        self._boot_grace = BootGrace()
        self._arrival_grace = ArrivalGrace()
        self.link_ages = LinkAgeTracker(state.settings.poll_interval_ms / 1000 + MAX_POLL_DELAY_SECONDS, boot_id())
        self._saved_link_order = saved_link_order(records)
        self._has_no_devices = has_no_devices
        self.backports = BackportProbe(client, lambda: self.collector.facts.pid)
        self._check_interval = CheckIntervalProbe(client)
        self._last_requests: Mapping[str, int] = {}
        self._pacing = PollPacing()
        self._complete_maps: set[str] = set()
        """The maps that apply is waiting for and that had all their paths at the last poll."""
        self._initiators = initiators
        self._check_notes = check_notes
        self._uevents: UeventWatcher | None = None
        if state.settings.udev == "auto":
            self._uevents = UeventWatcher(
                state.poll.set, lambda: self._pacing.last_duration, on_device=self._on_device, on_listening=self._on_listening
            )

    def _on_device(self, kernel: str | None) -> None:
        self._wrong_disks.expire(kernel)
        if self._usage is not None:
            self._usage.on_device(kernel)

    def _on_listening(self, is_listening: bool) -> None:
        if self._usage is not None:
            self._usage.on_listening(is_listening)

    def on_change(self, change: Publish) -> None:
        """Track new incarnations of peers, and poll immediately if a peer needs another format, its baselines or a new poll."""
        if change.health and self._format.is_outdated(change.health):
            self._state.poll.set()
        if change.health and self._baselines.is_asked_by(change.health):
            self._state.poll.set()
        if change.health and self.link_ages.read_requests(self._engine.health.streams, set(change.health) - {self._state.name}):
            self._state.poll.set()

    def request_polls(self, purpose: Purpose = Purpose.FULL) -> int:
        """Ask all nodes, including this one, for a new poll. Return the number with which their reports answer the request."""
        self._state.poll.set()
        return self.link_ages.requests.new(purpose)

    def report_outcome(self, config: ConfigView) -> None:
        """Publish the outcome of an apply that left the host unchanged. Skip the poll if `config` affects no map's health."""
        if self._last_report is not None and self._state.outcome is not None:
            before, cells = self._last_report
            maps_pending = MULTIPATH_MAP in [cell.kind for cell in cells if cell.state == "pending"]  # possibly due to the old outcome
            if not maps_pending and same_for_health(before.model, config.model) and before.expected == config.expected:
                outcome_cell = apply_cell(self._state.outcome, time.time())
                index = next((index for index in reversed(range(len(cells))) if cells[index].kind == MULTIPATH_APPLY), len(cells))
                self._last_report = (config, [*cells[:index], outcome_cell, *cells[index + 1 :]])
                self.publisher.publish(self._format.encode(self._last_report[1]))
                return
        self._state.poll.set()

    def report_reasons(self, reasons: Sequence[Cell]) -> None:
        """Publish new reasons for the down paths of the last poll, without another poll. A poll in progress takes them itself."""
        if self._last_report is not None:
            config, cells = self._last_report
            self._last_report = (config, [*(cell for cell in cells if cell.key != PATH_REASONS_CELL), *reasons])
            self.publisher.publish(self._format.encode(self._last_report[1]))

    @property
    def connectivity(self) -> Connectivity:
        """This node's connectivity, as it is reported to its peers."""
        return self._connectivity_filter.connectivity

    def report_other_disk(self, wwid: str) -> None:
        """Check the paths of a map soon, because a command has found another disk behind it."""
        self._wrong_disks.report(wwid)
        self._state.poll.set()

    async def run(self) -> None:
        """Poll until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._poll_forever(), name="polls")
            group.create_task(self._questions.run(), name="path-questions")
            if self._uevents is not None:
                group.create_task(self._uevents.run(), name="kernel-events")

    async def _poll_forever(self) -> None:
        self.link_ages.resume(await self._saved_link_order.load(LinkOrder))
        while True:
            self._state.poll.clear()
            before = self._daemon_state()
            await self._poll()
            await self._saved_link_order.save(self.link_ages.order())
            self._questions.wake()
            if self._daemon_state() != before or self._has_recovered():
                self._state.apply.set()
            self._state.polled.set()
            await wait_for_event(self._state.poll, self._pause())

    def _pause(self) -> float:
        collector = self.collector
        until_problem, until_loss = collector.seconds_until_block_is_problem(), collector.seconds_until_loss_is_possible()
        return self._pacing.pause(self._state.settings, collector.facts.state, until_problem, until_loss)

    def _has_recovered(self) -> bool:
        """Return whether a map that apply is waiting for regained all its paths in this poll."""
        awaited, before = self._state.awaited_maps, self._complete_maps
        self._complete_maps = {cell.id for cell in self._cells if cell.id in awaited and _has_all_paths(cell)} if awaited else set()
        return not self._complete_maps <= before

    def _daemon_state(self) -> tuple[str, DaemonVersion | None, frozenset[str] | None]:
        """Return multipathd's state, version and back-ports, for detecting a different daemon. A busy daemon counts as running."""
        facts = self.collector.facts
        return "running" if facts.state == "busy" else facts.state, facts.version, self.backports.keywords

    async def _probe_daemon(self, requests: Mapping[str, int]) -> None:
        """Update the facts from multipathd's configuration if they are due. After an error, the next poll tries again.

        A new request for a poll confirms an answer of `ok-to-stop`, which must not depend on an outdated check interval.
        """
        daemon = self.collector.facts
        if daemon.state != "running":
            return
        with contextlib.suppress(MultipathdError):
            await self.backports.read(daemon.version)
        await self._check_interval.refresh((daemon.pid, requests), time.monotonic())

    async def _poll(self) -> None:
        """Poll the host once and publish the result. If polling fails, maps become unknown instead of keeping their old state."""
        self._last_report = None
        await self._view.prepare_config()
        corrected_by = self._clock_corrections.reported()  # before `wall`, or peers could take an old time for the corrected one
        started, wall, config = time.perf_counter(), time.time(), self._view.host_config
        await self._baselines.recover()
        requests = self.link_ages.requests.open(self._state.name)
        if requests != self._last_requests:  # a confirmed answer must not depend on an outdated route or WWID
            self._last_requests = requests
            self.collector.expire_port_facts()
            self._wrong_disks.expire()
        task_cells = self._state.tasks.cells
        observed = await self._collect(requests)
        self._pacing.plan_follow_ups(self._cells if observed else ())
        if self.collector.awaits_usage and self._usage is not None:
            self._usage.request_scan()
        if not self._cells:
            return  # no poll has succeeded yet, and a report without maps would mean that the host has none
        cells = self._cells_after_grace()
        report = [self._with_agent_facts(cell, wall, corrected_by) if cell.kind == NODE_FACTS else cell for cell in cells]
        now = boottime_ms() / 1000
        self.link_ages.record_poll(self._cells if observed else None, now)
        report.append(self.link_ages.cell(requests, now, wall, returned=self._view.san_watch.returns(), simulated=self._has_no_devices()))
        report += [self._connectivity_cell(), *self._baselines.offers(), *task_cells, *self._state.extra_cells]
        self.publisher.publish(self._format.encode(self._stamp_changed(report, wall)))
        self._last_report = (config, report) if config is self._view.host_config else None
        self._pacing.last_duration = time.perf_counter() - started

    async def _collect(self, requests: Mapping[str, int]) -> bool:
        """Replace the cells with those of a new poll. Return whether the paths were observed."""
        try:
            self._cells = await self.collector.poll()
            self._state.arriving = self.collector.arriving.keys()
            await self._probe_daemon(requests)
            return self.collector.facts.state == "running" or self._needs_no_daemon()
        except Exception as error:  # the loop must survive whatever the host's files and replies contain
            log.error("failed to collect path health", why=str(error), exc_info=not isinstance(error, PathmeshError))
            self._cells = [mark_unknown(cell, NOT_COLLECTED) if cell.kind in KINDS_WITH_PATHS else cell for cell in self._cells]
            return False

    def _cells_after_grace(self) -> list[Cell]:
        """Return the polled cells and those of the storages. Paths that are still arriving, or late after a boot, are not reported lost."""
        cells = self._arrival_grace.mask(self._cells, self.collector.arriving, self._uptime())
        cells = self._boot_grace.mask(self._add_storage_cells(cells), booting=self.is_booting(self._view.host_config))
        self._arrival_grace.record(cells)
        return cells

    def _needs_no_daemon(self) -> bool:
        """Return whether this host neither has nor needs multipathd. It may still have native NVMe paths."""
        return self._state.outcome is not None and self._state.outcome.state is ApplyState.NOT_APPLICABLE

    def _stamp_changed(self, cells: list[Cell], wall: float) -> list[Cell]:
        """Set `observed_at` to this poll's time on map cells that differ from the last poll. Unchanged maps keep their time."""
        fresh, self._polled = changed_by_identity(self._polled, cells), cells
        old = {cell.key for cell in (cells if fresh is None else fresh) if cell.kind == MULTIPATH_MAP and cell.observed_at < wall}
        return [msgspec.structs.replace(cell, observed_at=wall) if cell.key in old else cell for cell in cells] if old else cells

    def _may_learn(self, config: ConfigView) -> bool:
        """Return whether the currently visible paths may be learned."""
        return not self.is_booting(config) and self._state.name not in self._view.maintenance()

    def is_booting(self, config: ConfigView) -> bool:
        """Return whether the host booted so recently that paths may still be coming up."""
        return config.model.settings.learn_window_seconds > 0 and self._uptime() < BOOT_GRACE_SECONDS

    # -- inputs from the rest of the agent ----------------------------------------------------------------------------

    def _connectivity_cell(self) -> Cell:
        before = self._connectivity_filter.connectivity
        if self._connectivity_filter.observe(observe_connectivity(self._engine, boottime_ms())) != before:
            self._cached_connectivity_cell = connectivity_cell(self._connectivity_filter.connectivity, time.time())
        return msgspec.structs.replace(self._cached_connectivity_cell, observed_at=time.time())

    def _context(self) -> PollContext:
        learning = self._may_learn(self._view.host_config)
        return self._contexts.build(self._cells, learning=learning, has_outside_paths=self.collector.has_outside_paths)

    def _notes(self) -> list[str]:
        uevent_notes = [self._uevents.note] if self._uevents is not None and self._uevents.note else []
        return [*self._check_notes(), *uevent_notes, *self._state.extra_notes]

    def _with_agent_facts(self, facts: Cell, wall: float, clock_corrected_by: int) -> Cell:
        agent = AgentFacts(
            notes=self._notes(),
            level=feature_level.MAX_LEVEL,
            monitor_only=self._state.settings.monitor_only,
            asks_for_paths=self._baselines.is_asking,
            initiators=self._initiators.names if self._initiators is not None else (),
            keeps_find_multipaths=self._state.keeps_find_multipaths,
            backports=self.backports.keywords,
            check_interval=self._check_interval.seconds,
            clock_corrected_by=clock_corrected_by,
        )
        return self._facts_cache.extend(facts, agent, wall)


def _has_all_paths(cell: Cell) -> bool:
    """Return whether a map exists and all its paths are usable."""
    paths = cell.read(MapDetail).paths if cell.kind == MULTIPATH_MAP else no_paths()
    return paths["usable"] == paths["visible"] > 0
