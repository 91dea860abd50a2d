"""The health collector: polls multipathd and sysfs, stores each map's expected paths, and returns a cell (health report) per LUN.

1. `DaemonPoller` queries multipathd, and `PrioritizerProbe` its configuration if a priority has changed.
2. In a worker thread, `KernelReader` adds the kernel's data, and `MapObserver` derives the maps' cells and their new baselines.
3. `BaselineStore` saves the baselines.
4. `SubsystemObserver`, `PortCollector` and `FactsCells` add the cells of the NVMe subsystems, the ports and the node.
"""

import asyncio
import contextlib
import math
import time
import weakref
from collections.abc import Callable, Mapping

from msgspec.structs import asdict, replace

from apply.cells.apply_outcome import apply_cell
from apply.health.baseline import Acceptance, Baseline, adopt_paths, apply_acceptance, drop_unconfigured
from apply.health.baseline_store import BaselineStore
from apply.health.daemon_queries import DaemonPoller, PollReplies
from apply.health.facts_cells import FactsCells
from apply.health.kernel_reader import DeviceFacts, KernelReader
from apply.health.links.traffic import TrafficHistory
from apply.health.map_observer import MapObserver
from apply.health.maps.derive import DerivedCells
from apply.health.maps.inputs import PollContext, PollInputs
from apply.health.nvme.cells import nvme_baselines
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX
from apply.health.nvme.observer import SubsystemObserver
from apply.health.observation import PathKey
from apply.health.outside_paths import UdevProperties
from apply.health.ports import PortCollector
from apply.health.prioritizer_probe import PrioritizerProbe
from apply.health.saved_history import SavedHistory
from apply.health.sick.monitor import PathIo
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.io_counters import IoCounters
from apply.host.kernel.nvme_records import NvmeScan
from apply.multipathd.facts import CommandClient, DaemonFacts, DaemonVersion, read_version
from apply.multipathd.reply_cache import ReplyCache
from store.health.cells import Cell
from store.kv import Records
from store.threads import WorkerThread

BASELINES = "baseline"
NON_OPTIMIZED = "non-optimized"
"""The acceptance option that records that having no optimized path was also accepted."""


def parse_acceptance(options: Mapping[str, str], dot: str) -> Acceptance:
    """Parse the acceptance in an `ack/<node>/<wwid>` section, which was written by the edit `dot`."""
    expires = options.get("expires", "")
    identities = tuple(line for line in options.get("paths", "").splitlines() if line)
    seconds = float(expires) if expires.replace(".", "", 1).isdecimal() else 0.0
    non_optimized = options.get(NON_OPTIMIZED) == "yes"
    return Acceptance(dot, identities, seconds, options.get("reason", ""), options.get("by", ""), non_optimized=non_optimized)


class HealthCollector:
    """Polls the health of one host.

    `context` is called once per poll. `monotonic` and `wall` return seconds. `devices` inspects the real host, and `nvme` returns
    its native NVMe subsystems. `notes` returns the conditions that may prevent multipathd from running.

    `pathmesh audit --local` polls only once, and omits the optional arguments. `conversation` is passed to `DaemonPoller` and defaults
    to using `client` directly. Without `io_counters`, sick paths are not detected. Without `wrong_disks`, the WWIDs of paths are not
    compared with those of their maps. `identify_device` is as in `identify_outside_paths`, and `udev` as in `find_claimed_paths`.
    """

    def __init__(
        self,
        client: CommandClient,
        records: Records,
        context: Callable[[], PollContext],
        *,
        devices: DeviceFacts,
        nvme: Callable[[], NvmeScan],
        ports: PortCollector,
        notes: Callable[[], tuple[str, ...]],
        on_presumed_detach: Callable[[str], None] = lambda _wwid: None,
        io_counters: IoCounters | None = None,
        wrong_disks: WrongDiskTracker | None = None,
        identify_device: Callable[[str], str] = lambda _dev: "",
        udev: UdevProperties = lambda _dev: {},
        conversation: Callable[[], contextlib.AbstractContextManager[CommandClient]] | None = None,
        reply_cache: ReplyCache | None = None,
        monotonic: Callable[[], float] = time.monotonic,
        wall: Callable[[], float] = time.time,
    ) -> None:
        self._client = client
        self._poller = DaemonPoller(conversation or (lambda: contextlib.nullcontext(client)), reply_cache or ReplyCache())
        self._worker = WorkerThread("health", may_hang=True)  # a dedicated thread, because a sysfs read may hang
        weakref.finalize(self, self._worker.shutdown)
        self._prioritizers = PrioritizerProbe(client, self._worker)
        self._context = context
        self._baselines = BaselineStore(records, BASELINES, monotonic)
        self._kernel = KernelReader(devices, io_counters)
        self._maps = MapObserver(io_counters, wrong_disks, identify_device, udev)
        self._nvme = nvme
        self._subsystems = SubsystemObserver(on_presumed_detach)
        self._ports = ports
        self._facts_cells = FactsCells(self._kernel, self._baselines, notes)
        self._monotonic = monotonic
        self._wall = wall
        self._lock = asyncio.Lock()
        self._replies = PollReplies(None)
        self.awaits_usage = False
        """Whether the last poll needs a new scan of the maps' users to tell a detach from a failure."""
        self.arriving: Mapping[str, int] = {}
        """The number of each LUN's devices that were arriving in the last poll."""

    @property
    def facts(self) -> DaemonFacts:
        """The state of the daemon in the last poll."""
        return self._poller.facts

    @property
    def has_outside_paths(self) -> bool:
        """Whether the last poll has found a path device outside its map."""
        return self._kernel.has_outside_paths

    def seconds_until_block_is_problem(self) -> float:
        """Return when a poll would find the next blocked path out of time, or infinity. No kernel event announces that."""
        return self._maps.seconds_until_block_is_problem(self._monotonic())

    def seconds_until_loss_is_possible(self) -> float:
        """Return the shortest time in which an NVMe controller could fail and be given up, or infinity. 0 leaves no time for a poll."""
        controllers = (controller for subsystem in self._subsystems.scan.subsystems for controller in subsystem.controllers)
        return min((controller.loss_seconds for controller in controllers if controller.loss_seconds), default=math.inf)

    async def poll(self) -> list[Cell]:
        """Return this node's current cells: its maps, its apply state and its facts.

        Never raises because of the daemon's replies or their absence.
        """
        async with self._lock:
            return await self._poll(self._context())

    def path_history(self, boot: str) -> SavedHistory:
        """Return the history of the paths for the next run in this boot. No poll may be in progress."""
        history = replace(self._maps.history(), subsystems=self._subsystems.histories())
        return history if history == SavedHistory() else replace(history, boot=boot)

    def resume(self, saved: SavedHistory) -> None:
        """Continue with the history of an earlier run in this boot. Call this before the first poll."""
        self._maps.resume(saved)
        self._subsystems.resume(saved.subsystems)

    def expire_port_facts(self) -> None:
        """Make the next poll read the ports, their routes and their ALUA states again."""
        self._kernel.expire_access_states()
        self._ports.expire()

    async def finish_poll(self) -> None:
        """Wait for the end of a poll that is in progress."""
        async with self._lock:
            return

    async def _poll(self, context: PollContext) -> list[Cell]:
        now = self._monotonic()
        wall = self._wall()
        replies = await self._poller.poll(now, wall)
        self._replies = replies
        view = PollInputs(
            **asdict(replace(context, learning=context.learning and replies.fresh)),
            now=now,
            wall=wall,
            topology=replies.topology,
            failure=replies.failure,
            lun_paths=replies.lun_paths,
            sizes=replies.sizes,
            facts=self._kernel.devices,
            daemon_status=self.facts.doing,
            answered=self.facts.answered,
            prioritizers=await self._prioritizers.read(replies, context.outcome.applied if context.outcome else ""),
        )
        view, derived = await self._derive_and_persist(view)
        self._maps.remember(derived)
        self.arriving = view.arriving
        subsystems = await self._subsystems.cells(view, await self._baselines.load(), self._baselines.save, learning=context.learning)
        self.awaits_usage = derived.awaits_usage or self._subsystems.awaits_usage
        ports = await self._ports.cells(wall)
        facts = self._facts_cells.build(view, self.facts, derived.truncated + self._subsystems.scan.omitted)
        cells = [*derived.cells, *subsystems, *ports, *facts]
        return [*cells, apply_cell(context.outcome, wall)] if context.outcome else cells

    def device_names(self) -> dict[str, str]:
        """Return the WWID behind each device name of the last poll: map names, `dm-N` names and path devices.

        The result is empty while the daemon does not respond, because names can move from one LUN to another.
        """
        replies = self._replies
        if replies.topology is None or replies.failure or not replies.fresh:
            return {}
        names = {last.name: wwid for wwid, entry in self._baselines.current.items() if (last := entry.attachment) and last.vanished}
        names |= {dev: wwid for wwid, lun_paths in replies.lun_paths.items() for dev in lun_paths.hcil}
        names |= {path.dev: mpath.uuid for mpath in replies.topology.maps for _, path in mpath.paths()}
        return names | {name: mpath.uuid for mpath in replies.topology.maps for name in (mpath.sysfs, mpath.name) if name}

    def namespace_devices(self) -> dict[str, tuple[str, str]]:
        """Return the NQN and the WWID behind the device name of each native NVMe namespace at the last poll."""
        subsystems = self._subsystems.scan.subsystems
        return {namespace.dev: (subsystem.nqn, namespace.wwid) for subsystem in subsystems for namespace in subsystem.namespaces}

    def mapped_paths(self) -> dict[str, str]:
        """Return the WWID of each path device that was in a map at the last poll. The result is empty if the daemon did not respond."""
        topology = self._replies.topology
        return {path.dev: mpath.uuid for mpath in topology.maps for _, path in mpath.paths()} if topology is not None else {}

    def path_io(self) -> dict[PathKey, PathIo]:
        """Return the latest I/O figures of this host's paths. They change constantly, so they are not part of any cell."""
        return self._maps.path_io()

    def link_traffic(self) -> TrafficHistory:
        """Return the recent I/O of this host's links."""
        return self._maps.link_traffic(self._monotonic())

    async def tools_version(self) -> DaemonVersion | None:
        """Return the multipath-tools version to render for, querying the daemon if necessary. None means that it reports none.

        Raises MultipathdError. The configuration that the tools accept is then unknown, so nothing may be written.
        """
        return self.facts.version or await read_version(self._client)

    async def _derive_and_persist(self, view: PollInputs) -> tuple[PollInputs, DerivedCells]:
        """Return the inputs with the kernel's data added, and the derived cells."""
        current = _prepare_baselines(await self._baselines.load(), view)
        await self._ports.load()
        view, derived = await self._worker.run(self._scan_and_derive, view, current)
        await self._baselines.save(dict(derived.baselines))
        return view, derived

    def _scan_and_derive(self, view: PollInputs, baselines: Mapping[str, Baseline]) -> tuple[PollInputs, DerivedCells]:
        """Do all blocking work of a poll in one call, because switching threads is expensive."""
        with self._kernel.devices.shared_listing():
            view = self._kernel.add_sizes(view)
            self._subsystems.scan = self._nvme()
            view = self._kernel.add_disks(view)
            view = self._kernel.add_access_states(view)
            view, derived = self._maps.derive(view, baselines, is_fresh=self._replies.fresh)
            self._ports.scan(derived.memory.observed.maps, self._subsystems.scan.subsystems, derived.baselines, view.now)
            return self._maps.update_sick_paths(view, derived, baselines, is_fresh=self._replies.fresh)

    async def has_lost_baselines(self) -> bool:
        """Return whether any stored baseline was unreadable at startup."""
        async with self._lock:
            await self._baselines.load()
        return bool(self._baselines.lost)

    async def adopt(self, remembered: Mapping[str, tuple[str, ...]]) -> None:
        """Merge the baselines (by WWID) that peers remember for this node after it has lost its own."""
        async with self._lock:
            before = await self._baselines.load()
            merged = {wwid: adopt_paths(before.get(wwid, Baseline()), identities) for wwid, identities in remembered.items()}
            await self._baselines.save({**before, **merged})

    async def baselines(self) -> dict[str, Baseline]:
        """Return this node's baselines by WWID or NQN."""
        async with self._lock:
            return dict(await self._baselines.load())


def _prepare_baselines(baselines: Mapping[str, Baseline], view: PollInputs) -> dict[str, Baseline]:
    """Drop the baselines of long-removed LUNs, and apply the acceptances. NVMe subsystems are never configured, so theirs are retained."""
    configured = view.model.enabled_wwids
    result = dict(baselines)
    if not configured.issuperset(baselines) or any(entry.off or entry.attachment for entry in baselines.values()):
        result = drop_unconfigured(baselines, configured.union(nvme_baselines(baselines)), view.acceptances, view.wall)
    for wwid, acceptance in view.acceptances.items():
        if not wwid.startswith(ACCEPTANCE_PREFIX):  # `learn_nvme` applies those of namespaces.
            result[wwid] = apply_acceptance(result.get(wwid, Baseline()), acceptance, view.wall)
    return result
