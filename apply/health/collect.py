"""The health collector: polls multipathd and sysfs, stores each map's expected paths, and returns a cell (health report) per LUN."""

import asyncio
import contextlib
import math
import time
import weakref
from collections.abc import Callable, Mapping, Sequence
from sys import intern
from typing import Protocol

from msgspec.structs import asdict, replace

from apply.cells.apply_outcome import apply_cell
from apply.cells.node_facts import VisibleLun
from apply.health.arrivals import ArrivalFacts, OutsidePaths
from apply.health.baseline import (
    Acceptance,
    Baseline,
    adopt_paths,
    apply_acceptance,
    decode_baseline,
    drop_unconfigured,
    durable_part,
    encode_baseline,
)
from apply.health.daemon_queries import DaemonPoller, PollReplies
from apply.health.links.traffic import TrafficHistory
from apply.health.maps.derive import DerivedCells, PollState, derive_map_cells
from apply.health.maps.inputs import PollContext, PollInputs
from apply.health.nvme.cells import nvme_baselines
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX
from apply.health.nvme.observer import SubsystemObserver
from apply.health.observation import PathKey
from apply.health.outside_paths import UdevProperties, find_claimed_paths, identify_outside_paths
from apply.health.ports import PortCollector
from apply.health.sick.monitor import PathIo, SickPathMonitor
from apply.health.transitions import TransitionWatcher
from apply.health.unconfigured_luns import LUNS_PER_CELL, MAX_VISIBLE_LUNS, overflow_cells, visible_luns
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.io_counters import IoCounters
from apply.host.kernel.access_states import AccessStates
from apply.host.kernel.nvme_records import NvmeScan
from apply.host.path_facts import IscsiSession, NoFacts, PathFacts
from apply.multipathd.facts import CommandClient, DaemonFacts, DaemonVersion, facts_cell, host_notes, read_version
from apply.multipathd.reply_cache import ReplyCache
from apply.multipathd.topology import sanitize
from store.codes.finding import encode_note
from store.codes.maps import SESSION_WITHOUT_PATH
from store.errors import abbreviate_list
from store.health.cells import Cell
from store.kv import Records
from store.threads import WorkerThread

BASELINES = "baseline"
NON_OPTIMIZED = "non-optimized"
"""The acceptance option that records that having no optimized path was also accepted."""
CANDIDATE_FLUSH_SECONDS = 60.0
"""How often the start times of candidate paths are persisted. A flapping path must not cause a disk flush on every poll."""


class DeviceFacts(PathFacts, ArrivalFacts, Protocol):
    """The kernel's information about block devices and iSCSI sessions."""

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]: ...

    def attached_disks(self, is_confirmed: Callable[[str, str], bool] | None = None) -> Mapping[str, str]: ...

    def sessions(self) -> tuple[IscsiSession, ...]: ...

    def interrupted_disks(self) -> dict[str, bool]: ...

    def access_state(self, dev: str) -> str: ...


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
    its native NVMe subsystems. `conversation` is passed to `DaemonPoller` and defaults to using `client` directly. Without
    `io_counters`, sick paths are not detected. Without `ports`, no facts about ports are reported. Without
    `wrong_disks`, the WWIDs of paths are not compared with those of their maps. `identify_device` is as in `identify_outside_paths`,
    and `udev` as in `find_claimed_paths`.
    """

    def __init__(
        self,
        client: CommandClient,
        records: Records,
        context: Callable[[], PollContext],
        *,
        devices: DeviceFacts | None = None,
        nvme: Callable[[], NvmeScan] = NvmeScan,
        on_presumed_detach: Callable[[str], None] = lambda _wwid: None,
        io_counters: IoCounters | None = None,
        ports: PortCollector | None = None,
        wrong_disks: WrongDiskTracker | None = None,
        identify_device: Callable[[str], str] = lambda _dev: "",
        udev: UdevProperties = lambda _dev: {},
        notes: Callable[[], tuple[str, ...]] = host_notes,
        conversation: Callable[[], contextlib.AbstractContextManager[CommandClient]] | None = None,
        reply_cache: ReplyCache | None = None,
        monotonic: Callable[[], float] = time.monotonic,
        wall: Callable[[], float] = time.time,
    ) -> None:
        self._client = client
        self._poller = DaemonPoller(conversation or (lambda: contextlib.nullcontext(client)), reply_cache or ReplyCache())
        self._worker = WorkerThread("health", may_hang=True)  # a dedicated thread, because a sysfs read may hang
        weakref.finalize(self, self._worker.shutdown)
        self._records = records
        self._context = context
        self._devices: DeviceFacts = devices or NoFacts()
        self._access_states = AccessStates(lambda dev: self._devices.access_state(dev))
        self._transitions = TransitionWatcher(io_counters)
        self._nvme = nvme
        self._ports = ports
        self._wrong_disks = wrong_disks
        self._identify_device = identify_device
        self._udev = udev
        self._subsystems = SubsystemObserver(on_presumed_detach)
        self._visible: list[VisibleLun] = []
        self._replies = PollReplies(None)
        self._notes = notes
        self._monotonic = monotonic
        self._wall = wall
        self._lock = asyncio.Lock()
        self._memory = PollState()
        self._outside = OutsidePaths()
        self._sick_paths = SickPathMonitor(io_counters) if io_counters is not None else None
        self._diskless_once: frozenset[IscsiSession] = frozenset()
        """The sessions that had no disk in the last poll. A session that has just logged in may still be scanning."""
        self._diskless_twice: tuple[IscsiSession, ...] = ()
        """The sessions that had no disk in two consecutive polls."""
        self._baselines: dict[str, Baseline] | None = None
        self._lagging_records: dict[str, Baseline] = {}
        """The stored version of each baseline whose candidates are not fully persisted yet."""
        self._flushed_at = monotonic()
        self._facts_cache: tuple[object, list[Cell]] = (None, [])
        """The inputs of the node's facts cells, and the cells built from them."""
        self.awaits_usage = False
        """Whether the last poll needs a new scan of the maps' users to tell a detach from a failure."""
        self.arriving: Mapping[str, int] = {}
        """The number of each LUN's devices that were arriving in the last poll."""
        self._lost_baselines: tuple[str, ...] = ()
        """The LUNs whose stored baselines were unreadable at startup."""

    @property
    def facts(self) -> DaemonFacts:
        """The state of the daemon in the last poll."""
        return self._poller.facts

    @property
    def has_outside_paths(self) -> bool:
        """Whether the last poll has found a path device outside its map."""
        return bool(self._outside)

    def seconds_until_block_is_problem(self) -> float:
        """Return when a poll would find the next blocked path out of time, or infinity. No kernel event announces that."""
        now = self._monotonic()
        return min((end - now for end in self._memory.observed.block_deadlines() if end > now), default=math.inf)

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

    def expire_port_facts(self) -> None:
        """Make the next poll read the ports, their routes and their ALUA states again."""
        self._access_states.request()
        if self._ports is not None:
            self._ports.expire()

    async def finish_poll(self) -> None:
        """Wait for the end of a poll that is in progress."""
        async with self._lock:
            return

    async def _poll(self, context: PollContext) -> list[Cell]:
        now, wall = self._monotonic(), self._wall()
        self._replies = replies = await self._poller.poll(now, wall)
        view = PollInputs(
            **asdict(replace(context, learning=context.learning and replies.fresh)),
            now=now,
            wall=wall,
            topology=replies.topology,
            failure=replies.failure,
            lun_paths=replies.lun_paths,
            sizes=replies.sizes,
            facts=self._devices,
            daemon_status=self.facts.doing,
            answered=self.facts.answered,
        )
        view, derived = await self._derive_and_persist(view)
        self._memory = derived.memory
        self.arriving = view.arriving
        subsystems = await self._subsystems.cells(view, await self._load_baselines(), self._persist_baselines, learning=context.learning)
        self.awaits_usage = derived.awaits_usage or self._subsystems.awaits_usage
        ports = await self._ports.cells(wall) if self._ports is not None else ()
        cells = [*derived.cells, *subsystems, *ports, *self._facts_cells(view, derived.truncated)]
        return [*cells, apply_cell(context.outcome, wall)] if context.outcome else cells

    def device_names(self) -> dict[str, str]:
        """Return the WWID behind each device name of the last poll: map names, `dm-N` names and path devices.

        The result is empty while the daemon does not respond, because names can move from one LUN to another.
        """
        replies = self._replies
        if replies.topology is None or replies.failure or not replies.fresh:
            return {}
        names = {last.name: wwid for wwid, entry in (self._baselines or {}).items() if (last := entry.attachment) and last.vanished}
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
        return self._sick_paths.figures() if self._sick_paths is not None else {}

    def link_traffic(self) -> TrafficHistory:
        """Return the recent I/O of this host's links."""
        now = self._monotonic()
        return self._sick_paths.traffic.history(now) if self._sick_paths is not None else TrafficHistory(now, {}, 0)

    async def tools_version(self) -> DaemonVersion | None:
        """Return the multipath-tools version to render for, querying the daemon if necessary. None means that it reports none.

        Raises MultipathdError. The configuration that the tools accept is then unknown, so nothing may be written.
        """
        return self.facts.version or await read_version(self._client)

    async def _derive_and_persist(self, view: PollInputs) -> tuple[PollInputs, DerivedCells]:
        """Return the inputs with the kernel's data added, and the derived cells."""
        current = _prepare_baselines(await self._load_baselines(), view)
        if self._ports is not None:
            await self._ports.load()
        view, derived = await self._worker.run(self._scan_and_derive, view, current)
        await self._persist_baselines(dict(derived.baselines))
        return view, derived

    def _scan_and_derive(self, view: PollInputs, baselines: Mapping[str, Baseline]) -> tuple[PollInputs, DerivedCells]:
        """Do all blocking work of a poll in one call, because switching threads is expensive."""
        view = self._add_access_states(self._add_kernel_data(view))
        view = identify_outside_paths(view, baselines, self._identify_device)
        view = find_claimed_paths(view, self._memory.cell_cache, self._identify_device, self._udev)
        monitor = self._sick_paths
        if monitor is not None and monitor.sick:
            view = replace(view, sick=monitor.sick)
        view, derived = self._derive_with_wrong_disks(view, baselines)
        if self._ports is not None:
            self._ports.scan(derived.memory.observed.maps, self._subsystems.scan.subsystems, derived.baselines, view.now)
        if monitor is None:
            return view, derived
        if view.topology is None or not view.topology.complete or not self._replies.fresh:
            monitor.pause()
        else:
            monitor.update(derived.memory.observed, view.now)
        if monitor.sick != view.sick:  # the monitor needs the paths of this poll, so its rare changes take a second pass
            view = replace(view, sick=monitor.sick)
            derived = derive_map_cells(view, self._memory, baselines)
        return view, derived

    def _derive_with_wrong_disks(self, view: PollInputs, baselines: Mapping[str, Baseline]) -> tuple[PollInputs, DerivedCells]:
        tracker = self._wrong_disks
        if tracker is None:
            return view, derive_map_cells(view, self._memory, baselines)
        topology = view.topology
        is_reliable = topology is not None and topology.complete and not topology.unreadable and self._replies.fresh
        if topology is not None and is_reliable:
            tracker.update(topology, view.lun_paths, view.now)
        view = replace(view, wrong=tracker.wrong)
        derived = derive_map_cells(view, self._memory, baselines)
        if is_reliable:
            tracker.review(derived.cells)
        return view, derived

    async def has_lost_baselines(self) -> bool:
        """Return whether any stored baseline was unreadable at startup."""
        async with self._lock:
            await self._load_baselines()
        return bool(self._lost_baselines)

    async def adopt(self, remembered: Mapping[str, tuple[str, ...]]) -> None:
        """Merge the baselines (by WWID) that peers remember for this node after it has lost its own."""
        async with self._lock:
            before = await self._load_baselines()
            merged = {wwid: adopt_paths(before.get(wwid, Baseline()), identities) for wwid, identities in remembered.items()}
            await self._persist_baselines({**before, **merged})

    def _add_kernel_data(self, view: PollInputs) -> PollInputs:
        """Return the inputs with the kernel's data added: the attached disks, and exact sizes in place of the daemon's rounded ones.

        A map's size is read before the sizes of its paths, so a concurrent resize can make the map appear too small but never too large.
        """
        exact = self._devices.map_sizes(view.topology.devices) if view.topology else {}
        sizes, paths = {**view.sizes, **exact} if exact else view.sizes, {}
        for wwid in exact:
            devices = view.lun_paths[wwid].hcil if wwid in view.lun_paths else ()
            paths[wwid] = {dev: size for dev in devices if (size := self._devices.path_size(dev))}
        self._subsystems.scan = self._nvme()
        self._visible = visible_luns(view.lun_paths, view.model.configured_wwids, view.facts, view.retired)
        sessions = self._devices.sessions()
        diskless = frozenset(session for session in sessions if not session.disks)
        self._diskless_twice, self._diskless_once = tuple(sorted(diskless & self._diskless_once)), diskless
        endpoints = tuple(sorted((session.target, session.portal) for session in sessions))
        disks = self._devices.attached_disks(lambda name, wwid: wwid in view.lun_paths and name in view.lun_paths[wwid].hcil)
        outside = self._outside.update(disks, view.topology, self._devices, view.now)
        return replace(
            view,
            sizes=sizes,
            path_sizes=paths,
            outside_map=outside.left_out,
            arriving=outside.arriving,
            attached=frozenset(disks.values()),
            sessions=endpoints,
            interrupted=self._devices.interrupted_disks(),
        )

    def _add_access_states(self, view: PollInputs) -> PollInputs:
        """Return the inputs with the ALUA states and the stuck paths. A request stays open until multipathd lists the maps."""
        topology = view.topology
        if topology is None:
            return view
        self._access_states.sweep((path.dev for mpath in topology.maps for _, path in mpath.paths()), view.now)
        flagged = self._access_states.update(path.dev for mpath in topology.maps for _, path in mpath.paths())
        by_wwid: dict[str, dict[str, str]] = {}
        for mpath in topology.by_wwid.values() if flagged else ():
            if states := {path.dev: flagged[path.dev] for _, path in mpath.paths() if path.dev in flagged}:
                by_wwid[mpath.uuid] = states
        stuck = self._transitions.update(topology.by_wwid, by_wwid, view.interrupted, view.now)
        return replace(view, access_states=by_wwid, stuck=stuck)

    def _facts_cells(self, view: PollInputs, truncated: int) -> list[Cell]:
        notes = [*self._notes()] if self.facts.state not in ("running", "busy") else []
        if view.topology is not None and view.topology.issues:
            notes.append(f"unexpected reply from multipathd: {sanitize(view.topology.issues[0])}")
        if self._diskless_twice:
            notes.append(_diskless_note(self._diskless_twice))
        if self._lost_baselines:
            notes.append(_lost_note(self._lost_baselines))
        omitted = truncated + self._other_omissions(view)
        visible = self._visible
        if len(visible) > MAX_VISIBLE_LUNS:
            notes.append(f"{len(visible) - MAX_VISIBLE_LUNS} more LUNs are visible")
        facts, wall = self.facts, view.wall
        inputs = (facts, notes, visible, omitted)
        if facts.state != "running" or inputs != self._facts_cache[0]:
            cell = facts_cell(facts, tuple(notes), visible[:LUNS_PER_CELL], wall, omitted)
            self._facts_cache = (inputs, [cell, *overflow_cells(visible, wall)])
        return [replace(cell, observed_at=wall) for cell in self._facts_cache[1]]

    def _other_omissions(self, view: PollInputs) -> int:
        """Return the least number of unidentified maps and of NVMe subsystems that this poll has no cell for."""
        omitted = self._subsystems.scan.omitted
        if view.topology is None or self.facts.state == "garbage":
            return omitted  # the daemon's state already shows that the maps are unknown
        return omitted + max(view.topology.without_wwid, 0 if view.topology.complete else 1)

    async def baselines(self) -> dict[str, Baseline]:
        """Return this node's baselines by WWID or NQN."""
        async with self._lock:
            return dict(await self._load_baselines())

    async def _load_baselines(self) -> dict[str, Baseline]:
        if self._baselines is None:
            stored = await self._records.load(BASELINES)
            decoded = {intern(wwid): decode_baseline(data) for wwid, data in stored.items()}
            self._lost_baselines = tuple(sorted(wwid for wwid, baseline in decoded.items() if baseline is None))
            self._baselines = {wwid: Baseline() if baseline is None else baseline for wwid, baseline in decoded.items()}
        return self._baselines

    async def _persist_baselines(self, after: dict[str, Baseline]) -> None:
        """Put new baselines into effect, and store those that have changed.

        Learning continues while the disk hangs. A crash would lose those paths, but until then their loss is noticed.
        """
        before = await self._load_baselines()
        now = self._monotonic()
        due = now - self._flushed_at >= CANDIDATE_FLUSH_SECONDS
        if before == after and not due:
            self._baselines = after
            return
        changed, lagging = {}, {}
        for wwid, baseline in after.items():
            stored = self._lagging_records.get(wwid) or before.get(wwid)
            needed = baseline if due or stored is None or stored is baseline else durable_part(baseline, stored)
            if needed != stored:
                changed[wwid] = encode_baseline(needed)
            if needed != baseline:
                lagging[wwid] = needed
        gone = before.keys() - after.keys()
        if changed or gone:
            await self._records.change(BASELINES, changed, gone)
        self._baselines, self._lagging_records = after, lagging
        if due:
            self._flushed_at = now


def _prepare_baselines(baselines: Mapping[str, Baseline], view: PollInputs) -> dict[str, Baseline]:
    """Drop the baselines of long-removed LUNs, and apply the acceptances. NVMe subsystems are never configured, so theirs are retained."""
    configured, result = view.model.enabled_wwids, dict(baselines)
    if not configured.issuperset(baselines) or any(entry.off or entry.attachment for entry in baselines.values()):
        result = drop_unconfigured(baselines, configured.union(nvme_baselines(baselines)), view.acceptances, view.wall)
    for wwid, acceptance in view.acceptances.items():
        if not wwid.startswith(ACCEPTANCE_PREFIX):  # `learn_nvme` applies those of namespaces.
            result[wwid] = apply_acceptance(result.get(wwid, Baseline()), acceptance, view.wall)
    return result


def _diskless_note(sessions: Sequence[IscsiSession]) -> str:
    names = abbreviate_list([f"{session.target} at {session.portal}" for session in sessions], 3)
    return encode_note(
        SESSION_WITHOUT_PATH,
        f"iSCSI sessions without any disk: {names}. Check the array's LUN masking, or run `iscsiadm -m session --rescan`",
    )


def _lost_note(lost: Sequence[str]) -> str:
    names = abbreviate_list([*map(sanitize, lost)], 3)
    return f"failed to read the learned paths when the agent started: {names}. They will be requested from other nodes or learned again"
