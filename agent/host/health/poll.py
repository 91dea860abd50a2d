"""The loop that polls this host's multipath health and publishes it to the cluster.

1. `HealthCollector` returns the host's cells, and `DaemonProbes` reads multipathd's configuration if that is due.
2. `GracePeriods` masks the paths that are still expected to appear, and has the storages' cells added.
3. `AgentCells` and `LinkAgeTracker` add the agent's facts, its connectivity and the ages of the links.
4. `LastReport` publishes the result, and `PollPacing` chooses the pause before the next poll.
"""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence

import structlog

from agent.base.clock_corrections import ClockCorrections
from agent.base.debounce import wait_for_event
from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.connectivity import Connectivity
from agent.cluster.view.expiry.timers import boot_id
from agent.host.health.agent_cells import AgentCells
from agent.host.health.baseline_exchange import BaselineExchange
from agent.host.health.daemon_probes import DaemonProbes
from agent.host.health.duplicate_iqn import DuplicateIqnCheck
from agent.host.health.grace_periods import GracePeriods
from agent.host.health.last_report import LastReport
from agent.host.health.link_ages import LinkAgeTracker
from agent.host.health.link_order import LinkOrder, saved_link_order
from agent.host.health.path_questions import PathQuestions
from agent.host.health.poll_context import PollContextBuilder, UsageSource
from agent.host.health.poll_pacing import PollPacing
from agent.host.health.publisher import HealthPublisher
from agent.host.health.uevents import UeventWatcher
from agent.host.remembered.keeper import MemoryKeeper
from agent.host.shared_state import HostState
from agent.host.storage.proxmox_luns import Monitored
from agent.host.storage.saved_value import SavedValue
from apply.cells.apply_outcome import ApplyState
from apply.cells.link_ages import Purpose
from apply.cells.multipath_map import BLOCKED, MapDetail, no_paths
from apply.health.classify import SERVING
from apply.health.collect import HealthCollector
from apply.health.maps.inputs import PollContext
from apply.health.saved_history import SavedHistory
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.scsi.devices import ScsiDevices
from apply.multipathd.backports import BackportProbe
from apply.multipathd.client import MultipathdClient
from gossip.events import Publish
from gossip.runner import Runner, boottime_ms
from store.codes.finding import Note
from store.codes.maps import NOT_COLLECTED
from store.errors import PathmeshError
from store.health.cells import MULTIPATH_MAP, Cell, mark_unknown
from store.kv import Records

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
        collector: HealthCollector,
        wrong_disks: WrongDiskTracker,
        scsi_devices: Callable[[], ScsiDevices],
        records: Records,
        view: ClusterView,
        runner: Runner,
        storages: Callable[[list[Cell]], list[Cell]],
        usage: UsageSource,
        monitored: Callable[[], Monitored] | None,
        check_notes: Callable[[], Sequence[Note]],
        initiators: DuplicateIqnCheck | None,
        has_no_devices: Callable[[], bool],
        uptime: Callable[[], float] = lambda: boottime_ms() / 1000,
    ) -> None:
        """Create the loop. `collector` must get its context from the method `context`, and share `wrong_disks`.

        `storages(cells)` is `SlowReaders.add_cells`, which adds the maps' users and the other readers' cells to a poll. `monitored()`
        returns the LUNs to check. If it is None, they are those of the configuration.

        `check_notes()` returns the notes of the periodic checks, of which `initiators` is one on a real host. `has_no_devices()`
        returns whether the host is simulated without block devices. `uptime()` returns the seconds since boot. `scsi_devices()` is
        called only to ask a suspect path for its WWID.
        """
        self.collector = collector
        self._wrong_disks = wrong_disks
        self._questions = PathQuestions(wrong_disks, scsi_devices, state.poll.set)
        self._state = state
        self._view = view
        self._contexts = PollContextBuilder(state, view, runner.engine, usage, monitored)
        self._engine = runner.engine
        self._usage = usage
        self.publisher = HealthPublisher(runner)
        self._cells: list[Cell] = []
        self._clock_corrections = ClockCorrections()
        self._last_report = LastReport(view, self.publisher)
        self._baselines = BaselineExchange(state.name, self._engine, view, self.collector, records)
        self._grace = GracePeriods(view, storages, uptime)
        self.link_ages = LinkAgeTracker(state.settings.poll_interval_ms / 1000 + MAX_POLL_DELAY_SECONDS, boot_id())
        self._saved_link_order = saved_link_order(records)
        self._saved_history = SavedValue(records, "path-history", "paths", SavedHistory())
        self._memory = MemoryKeeper(state, view, records, boot_id())
        self._has_no_devices = has_no_devices
        self._probes = DaemonProbes(client, self.collector)
        self._last_requests: Mapping[str, int] = {}
        self._pacing = PollPacing()
        self._complete_maps: set[str] = set()
        """The maps that apply is waiting for and that had all their paths at the last poll."""
        self._working_kept_maps: set[str] = set()
        self._uevents: UeventWatcher | None = None
        if state.settings.udev == "auto":
            self._uevents = UeventWatcher(
                state.poll.set, lambda: self._pacing.last_duration, on_device=self._on_device, on_listening=usage.on_listening
            )
        self._agent_cells = AgentCells(
            state,
            self._engine,
            probes=self._probes,
            baselines=self._baselines,
            uevents=self._uevents,
            check_notes=check_notes,
            initiators=initiators,
        )

    def _on_device(self, kernel: str | None) -> None:
        self._wrong_disks.expire(kernel)
        self._usage.on_device(kernel)

    def on_change(self, change: Publish) -> None:
        """Track new incarnations of peers, and poll immediately if a peer needs its baselines or a new poll."""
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
        outcome = self._state.outcome
        is_published = outcome is not None and self._last_report.amend_outcome(config, outcome)
        if not is_published:
            self._state.poll.set()

    def report_reasons(self, reasons: Sequence[Cell]) -> None:
        """Publish new reasons for the down paths of the last poll, without another poll. A poll in progress takes them itself."""
        self._last_report.amend_reasons(reasons)

    def report_facts(self, facts: Sequence[Cell]) -> None:
        """Publish new facts of the audit without another poll. A poll that is due or in progress takes them itself."""
        if not self._state.poll.is_set():  # the rate limit of pushes would delay that poll's report
            self._last_report.amend_facts(facts)

    @property
    def backports(self) -> BackportProbe:
        """The probe for the keywords that were back-ported to this host's multipathd."""
        return self._probes.backports

    @property
    def connectivity(self) -> Connectivity:
        """This node's connectivity, as it is reported to its peers."""
        return self._agent_cells.connectivity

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
        boot = boot_id()
        self.collector.resume((await self._saved_history.load(SavedHistory)).in_boot(boot))
        await self._memory.load()
        while True:
            self._state.poll.clear()
            before = self._probes.daemon_state()
            await self._poll()
            await self._saved_link_order.save(self.link_ages.order())
            await self._saved_history.save(self.collector.path_history(boot))
            await self._memory.update()
            self._questions.wake()
            if self._probes.daemon_state() != before or self._has_recovered() | self._has_outage_changed():
                self._state.apply.set()
            self._state.polled.set()
            await wait_for_event(self._state.poll, self._pause())

    def _pause(self) -> float:
        collector = self.collector
        until_problem = collector.seconds_until_block_is_problem()
        until_loss = collector.seconds_until_loss_is_possible()
        return self._pacing.pause(self._state.settings, collector.facts.state, until_problem, until_loss)

    def _has_recovered(self) -> bool:
        """Return whether a map that apply is waiting for regained all its paths in this poll."""
        awaited = self._state.awaited_maps
        before = self._complete_maps
        self._complete_maps = {cell.id for cell in self._cells if cell.id in awaited and _has_all_paths(cell)} if awaited else set()
        return not self._complete_maps <= before

    def _has_outage_changed(self) -> bool:
        """Return whether a map that keeps its queueing has lost its last working path in this poll, or has got the first."""
        kept = self._state.outcome.kept_queueing if self._state.outcome else {}
        before = self._working_kept_maps
        self._working_kept_maps = {cell.id for cell in self._cells if cell.id in kept and _has_working_path(cell)} if kept else set()
        return any((wwid in before) != (wwid in self._working_kept_maps) for wwid in kept)

    async def _poll(self) -> None:
        """Poll the host once and publish the result. If polling fails, maps become unknown instead of keeping their old state."""
        self._last_report.begin_poll()
        await self._view.prepare_config()
        corrected_by = self._clock_corrections.reported()  # before `wall`, or peers could take an old time for the corrected one
        started = time.perf_counter()
        wall = time.time()
        config = self._view.host_config
        await self._baselines.recover()
        requests = self.link_ages.requests.open(self._state.name)
        if requests != self._last_requests:  # a confirmed answer must not depend on an outdated route or WWID
            self._last_requests = requests
            self.collector.expire_port_facts()
            self._wrong_disks.expire()
        task_cells = self._state.tasks.cells
        observed = await self._collect(requests)
        self._pacing.plan_follow_ups(self._cells if observed else ())
        if self.collector.awaits_usage:
            self._usage.request_scan()
        if not self._cells:
            return  # no poll has succeeded yet, and a report without maps would mean that the host has none
        cells = self._grace.apply(self._cells, self.collector.arriving)
        report = self._agent_cells.add_facts(cells, wall, corrected_by)
        now = boottime_ms() / 1000
        self.link_ages.record_poll(self._cells if observed else None, now)
        report.append(self.link_ages.cell(requests, now, wall, returned=self._view.san_watch.returns(), simulated=self._has_no_devices()))
        report.append(self._agent_cells.update_connectivity(boottime_ms()))
        report += [*self._baselines.offers(), *task_cells, *self._memory.cells, *self._state.extra_cells]
        self._last_report.publish(config, report, wall)
        self._pacing.last_duration = time.perf_counter() - started

    async def _collect(self, requests: Mapping[str, int]) -> bool:
        """Replace the cells with those of a new poll. Return whether the paths were observed."""
        try:
            self._cells = await self.collector.poll()
            self._state.arriving = self.collector.arriving.keys()
            await self._probes.refresh(requests)
            return self.collector.facts.state == "running" or self._needs_no_daemon()
        except Exception as error:  # the loop must survive whatever the host's files and replies contain
            log.error("failed to collect path health", why=str(error), exc_info=not isinstance(error, PathmeshError))
            self._cells = [mark_unknown(cell, NOT_COLLECTED) if cell.kind in KINDS_WITH_PATHS else cell for cell in self._cells]
            return False

    def _needs_no_daemon(self) -> bool:
        """Return whether this host neither has nor needs multipathd. It may still have native NVMe paths."""
        return self._state.outcome is not None and self._state.outcome.state is ApplyState.NOT_APPLICABLE

    def _may_learn(self, config: ConfigView) -> bool:
        """Return whether the currently visible paths may be learned."""
        return not self.is_booting(config) and self._state.name not in self._view.maintenance()

    def is_booting(self, config: ConfigView) -> bool:
        """Return whether the grace period after the host's boot still lasts."""
        return self._grace.is_booting(config)

    def context(self) -> PollContext:
        """Return the inputs of the collector's next poll."""
        learning = self._may_learn(self._view.host_config)
        return self._contexts.build(self._cells, learning=learning, has_outside_paths=self.collector.has_outside_paths)


def _has_working_path(cell: Cell) -> bool:
    paths = cell.read(MapDetail).path_list if cell.kind == MULTIPATH_MAP else ()
    return any(path.cls in SERVING and path.dev_state != BLOCKED for path in paths)


def _has_all_paths(cell: Cell) -> bool:
    """Return whether a map exists and all its paths are usable."""
    paths = cell.read(MapDetail).paths if cell.kind == MULTIPATH_MAP else no_paths()
    return paths["usable"] == paths["visible"] > 0
