"""The health collector, which polls multipathd and sysfs, persists the path baselines, and returns this node's cells."""

import asyncio
import contextlib
import time
import weakref
from collections.abc import Callable, Collection, Mapping, Sequence
from operator import attrgetter
from sys import intern
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from apply.cells.apply_outcome import ApplyOutcome, ages, apply_cell
from apply.cells.node_facts import VisibleLun
from apply.config.expected_nodes import ExpectedNodes
from apply.config.model import Model
from apply.health.baseline import Acceptance, Baseline, accept, adopt, decode, encode, ended, to_keep
from apply.health.classify import PathMemory
from apply.health.daemon_queries import Answers, Questions
from apply.health.holddown import Shown, as_shown, hold
from apply.health.maps.derive import Derived, Memory, derive
from apply.health.maps.disk_risks import DiskAcceptance
from apply.health.maps.inputs import HostView
from apply.health.maps.paths_outside_map import OutsidePaths
from apply.health.nvme.cells import NvmeKey, Subsystem, nvme_baselines, observe_nvme
from apply.health.nvme.learning import learn_nvme
from apply.health.nvme.namespaces import ACCEPTANCE_PREFIX
from apply.health.path_history import FLAP_FAILURES
from apply.health.unconfigured_luns import MOST, PER_CELL, more_cells, visible_luns
from apply.host.iscsi_sessions import IscsiSession
from apply.host.path_facts import NoFacts, PathFacts
from apply.multipathd.facts import Asks, DaemonFacts, Version, facts_cell, host_notes, read_version
from apply.multipathd.reply_cache import Readings
from apply.multipathd.topology import clean
from store.codes.maps import SESSION_WITHOUT_PATH
from store.document import beyond
from store.errors import PathmeshError, listed
from store.health.cells import Cell
from store.kv import Records
from store.worker_thread import Worker

BASELINES = "baseline"
NON_OPTIMIZED = "non-optimized"
"""The acceptance option that records that having no optimized path was also accepted."""
WAITS_SECONDS = 60.0
"""How often the start times of candidate paths are persisted. A flapping path must not cause a disk flush on every poll."""


class DeviceFacts(PathFacts, Protocol):
    """The kernel's information about block devices and iSCSI sessions."""

    def map_sizes(self, maps: Mapping[str, str]) -> Mapping[str, int]: ...

    def path_size(self, dev: str) -> int | None: ...

    def attached_disks(self) -> Mapping[str, str]: ...

    def sessions(self) -> tuple[IscsiSession, ...]: ...


class Context(Struct, frozen=True):
    """The inputs that the rest of the agent supplies for a poll.

    The mappings are keyed by WWID. `acceptances` are the accepted paths of this node's LUNs. `allowed_since` is when a LUN entered
    the allow-list (unix seconds). `peer_sizes` are the path counts that other nodes expect, and `peer_priorities` the highest
    priority that any of them knows. `learning` is False during maintenance and shortly after boot.
    """

    node: str
    model: Model
    expected: Mapping[str, ExpectedNodes] = {}
    outcome: ApplyOutcome | None = None
    acceptances: Mapping[str, Acceptance] = {}
    allowed_since: Mapping[str, float] = {}
    peer_sizes: Mapping[str, tuple[int, ...]] = {}
    peer_priorities: Mapping[str, int] = {}
    learning: bool = True
    flap_failures: int = FLAP_FAILURES
    disk_acceptances: Mapping[str, DiskAcceptance] = {}


def acceptance_of(options: Mapping[str, str], dot: str) -> Acceptance:
    """Parse the acceptance in an `ack/<node>/<wwid>` section, which was written by the edit `dot`."""
    expires = options.get("expires", "")
    identities = tuple(line for line in options.get("paths", "").splitlines() if line)
    seconds = float(expires) if expires.replace(".", "", 1).isdecimal() else 0.0
    return Acceptance(
        dot, identities, seconds, options.get("reason", ""), options.get("by", ""), non_optimized=options.get(NON_OPTIMIZED) == "yes"
    )


class HealthCollector:
    """Polls the health of one host.

    `context` is called once per poll. `monotonic` and `wall` return seconds. `devices` inspects the real host, and `nvme` returns
    its native NVMe subsystems. `conversation` is passed to `DaemonPoller` and defaults to using `client` directly.
    """

    def __init__(
        self,
        client: Asks,
        records: Records,
        context: Callable[[], Context],
        *,
        devices: DeviceFacts | None = None,
        nvme: Callable[[], tuple[Subsystem, ...]] = tuple,
        notes: Callable[[], tuple[str, ...]] = host_notes,
        conversation: Callable[[], contextlib.AbstractContextManager[Asks]] | None = None,
        readings: Readings | None = None,
        monotonic: Callable[[], float] = time.monotonic,
        wall: Callable[[], float] = time.time,
    ) -> None:
        self._client = client
        self._questions = Questions(conversation or (lambda: contextlib.nullcontext(client)), readings or Readings())
        self._worker = Worker("health")  # a dedicated thread, because a sysfs read may hang
        weakref.finalize(self, self._worker.end)
        self._records = records
        self._context = context
        self._devices: DeviceFacts = devices or NoFacts()
        self._nvme = nvme
        self._subsystems: tuple[Subsystem, ...] = ()
        self._visible: list[VisibleLun] = []
        self._told = Answers(None)
        self._nvme_memory: Mapping[NvmeKey, PathMemory] = {}
        self._nvme_shown: dict[str, Shown] = {}
        self._notes = notes
        self._monotonic = monotonic
        self._wall = wall
        self._one_at_a_time = asyncio.Lock()
        self._memory = Memory()
        self._outside = OutsidePaths()
        self._idle: frozenset[IscsiSession] = frozenset()
        """The sessions that had no disk in the last poll. A session that has just logged in may still be scanning."""
        self._bare: tuple[IscsiSession, ...] = ()
        """The sessions that had no disk in two consecutive polls."""
        self._baselines: dict[str, Baseline] | None = None
        self._behind: dict[str, Baseline] = {}
        """The stored version of each baseline whose candidates are not fully persisted yet."""
        self._caught_up = monotonic()
        self._facts: tuple[object, list[Cell]] = (None, [])
        """The inputs of the node's facts cells, and the cells built from them."""
        self._applied: tuple[ApplyOutcome, Cell] | None = None
        self._lost: tuple[str, ...] = ()
        """The LUNs whose stored baselines were unreadable at startup."""

    @property
    def facts(self) -> DaemonFacts:
        """The state of the daemon in the last poll."""
        return self._questions.facts

    async def poll(self) -> list[Cell]:
        """Return this node's current cells: its maps, its apply state and its facts.

        Never raises because of the daemon's replies or their absence. If the baselines cannot be loaded or stored, nothing is
        learned and the facts report the error.
        """
        async with self._one_at_a_time:
            return await self._poll(self._context())

    async def _poll(self, context: Context) -> list[Cell]:
        now, wall = self._monotonic(), self._wall()
        self._told = replies = await self._questions.ask(now, wall)
        view = HostView(
            node=context.node,
            now=now,
            wall=wall,
            model=context.model,
            expected=context.expected,
            topology=replies.topology,
            failure=replies.failure,
            seen=replies.seen,
            sizes=replies.sizes,
            facts=self._devices,
            outcome=context.outcome,
            allowed_since=context.allowed_since,
            peer_sizes=context.peer_sizes,
            peer_priorities=context.peer_priorities,
            flap_failures=context.flap_failures,
            disk_acceptances=context.disk_acceptances,
            learning=context.learning and replies.fresh,
            doing=self.facts.doing,
            answered=self.facts.answered,
        )
        view, derived, error = await self._derived(view, context.acceptances)
        self._memory = derived.memory
        nvme = await self._observe_nvme(view, context.acceptances, learning=context.learning and not error)
        cells = [*derived.cells, *nvme, *self._facts_cells(view, derived.truncated, error)]
        return [*cells, self._apply_cell(context.outcome, view.wall)] if context.outcome else cells

    def _apply_cell(self, outcome: ApplyOutcome, wall: float) -> Cell:
        if self._applied is None or self._applied[0] is not outcome or ages(outcome):
            self._applied = (outcome, apply_cell(outcome, wall))
        return replace(self._applied[1], observed_at=wall)

    def device_names(self) -> dict[str, str]:
        """Return the WWID behind each device name of the last poll: map names, `dm-N` names and path devices.

        The result is empty while the daemon does not respond, because names can move from one LUN to another.
        """
        replies = self._told
        if replies.topology is None or replies.failure or not replies.fresh:
            return {}
        names = {dev: wwid for wwid, lun_paths in replies.seen.items() for dev in lun_paths.hcil}
        names |= {path.dev: mpath.uuid for mpath in replies.topology.maps for _, path in mpath.paths()}
        return names | {name: mpath.uuid for mpath in replies.topology.maps for name in (mpath.sysfs, mpath.name) if name}

    async def tools_version(self) -> Version | None:
        """Return the multipath-tools version to render for, querying the daemon if necessary. None means that it reports none.

        Raises MultipathdError. The configuration that the tools accept is then unknown, so nothing may be written.
        """
        return self.facts.version or await read_version(self._client)

    async def _derived(self, view: HostView, acceptances: Mapping[str, Acceptance]) -> tuple[HostView, Derived, str]:
        """Return the inputs with the kernel's data added, the derived cells, and a message if the baselines could not be persisted.

        The next poll retries after such an error.
        """
        try:
            before = await self._known_baselines()
        except PathmeshError as error:
            return *await self._worker.run(self._look_and_derive, replace(view, learning=False), {}), error.message
        current = _accepted(_of_today(before, view, acceptances), acceptances, view.wall)
        view, derived = await self._worker.run(self._look_and_derive, view, current)
        try:
            await self._remember(before, dict(derived.baselines))
        except PathmeshError as error:
            return view, await self._worker.run(derive, replace(view, learning=False), self._memory, before), error.message
        return view, derived, ""

    def _look_and_derive(self, view: HostView, baselines: Mapping[str, Baseline]) -> tuple[HostView, Derived]:
        """Do all blocking work of a poll in one call, because switching threads is expensive."""
        view = self._looked_at(view)
        return view, derive(view, self._memory, baselines)

    async def _observe_nvme(self, view: HostView, acceptances: Mapping[str, Acceptance], *, learning: bool) -> list[Cell]:
        """Return the cells of the native NVMe subsystems. Their controllers are learned like the paths of a LUN."""
        if self._baselines is None:
            return []  # the baselines could not be loaded, so neither overwrite them nor report anything as healthy
        before = self._baselines
        if not self._subsystems and not nvme_baselines(beyond(before, view.model.enabled)):
            return []
        after = learn_nvme(before, self._subsystems, acceptances, view.model.settings, view.wall, learning=learning)
        with contextlib.suppress(PathmeshError):  # the update takes effect only when a later poll has stored it
            await self._remember(before, after)
        observed = observe_nvme(self._subsystems, self._baselines, self._nvme_memory, view.now, view.wall)
        self._nvme_memory = observed.memory
        self._nvme_shown = {
            cell.id: hold(self._nvme_shown.get(cell.id), cell, view.now, flap_failures=view.flap_failures) for cell in observed.cells
        }
        return [as_shown(cell, self._nvme_shown[cell.id], view.wall) for cell in observed.cells]

    async def lost(self) -> bool:
        """Return whether any stored baseline was unreadable at startup. Raises PathmeshError if the records cannot be loaded."""
        async with self._one_at_a_time:
            await self._known_baselines()
        return bool(self._lost)

    async def adopt(self, known: Mapping[str, tuple[str, ...]]) -> None:
        """Merge the baselines (by WWID) that peers remember for this node after it has lost its own."""
        async with self._one_at_a_time:
            before = await self._known_baselines()
            merged = {wwid: adopt(before.get(wwid, Baseline()), identities) for wwid, identities in known.items()}
            await self._remember(before, {**before, **merged})

    def _looked_at(self, view: HostView) -> HostView:
        """Return the inputs with the kernel's data added: the attached disks, and exact sizes in place of the daemon's rounded ones.

        A map's size is read before the sizes of its paths, so a concurrent resize can make the map appear too small but never too large.
        """
        exact = self._devices.map_sizes(view.topology.devices) if view.topology else {}
        sizes, paths = {**view.sizes, **exact} if exact else view.sizes, {}
        for wwid in exact:
            devices = view.seen[wwid].hcil if wwid in view.seen else ()
            paths[wwid] = {dev: size for dev in devices if (size := self._devices.path_size(dev))}
        self._subsystems = self._nvme()
        self._visible = visible_luns(view.seen, view.model.luns, view.facts)
        sessions = self._devices.sessions()
        diskless = frozenset(session for session in sessions if not session.disks)
        self._bare, self._idle = tuple(sorted(diskless & self._idle)), diskless
        endpoints = frozenset((session.target, session.portal) for session in sessions)
        disks = self._devices.attached_disks()
        outside = self._outside.update(disks, view.topology, self._devices.path_size, view.now)
        return replace(view, sizes=sizes, path_sizes=paths, outside_map=outside, attached=frozenset(disks.values()), sessions=endpoints)

    def _facts_cells(self, view: HostView, truncated: int, fault: str) -> list[Cell]:
        notes = [*self._notes()] if self.facts.state not in ("running", "busy") else []
        if view.topology is not None and view.topology.issues:
            notes.append(f"multipathd's answer: {clean(view.topology.issues[0])}")
        if self._bare:
            notes.append(_bare_note(self._bare))
        if fault:
            notes.append(f"learned paths could not be kept: {fault}")
        if self._lost:
            notes.append(_lost_note(self._lost))
        if truncated:
            notes.append(f"{truncated} maps are not reported")
        visible = self._visible
        if len(visible) > MOST:
            notes.append(f"{len(visible) - MOST} more LUNs are visible")
        facts, wall = self.facts, view.wall
        inputs = (facts, notes, visible)
        if facts.state != "running" or inputs != self._facts[0]:
            self._facts = (inputs, [facts_cell(facts, tuple(notes), visible[:PER_CELL], wall), *more_cells(visible, wall)])
        return [replace(cell, observed_at=wall) for cell in self._facts[1]]

    async def baselines(self) -> dict[str, Baseline]:
        """Return this node's baselines by WWID or NQN."""
        async with self._one_at_a_time:
            return dict(await self._known_baselines())

    async def _known_baselines(self) -> dict[str, Baseline]:
        if self._baselines is None:
            stored = await self._records.load(BASELINES)
            decoded = {intern(wwid): decode(data) for wwid, data in stored.items()}
            self._lost = tuple(sorted(wwid for wwid, baseline in decoded.items() if baseline is None))
            self._baselines = {wwid: Baseline() if baseline is None else baseline for wwid, baseline in decoded.items()}
        return self._baselines

    async def _remember(self, before: Mapping[str, Baseline], after: dict[str, Baseline]) -> None:
        """Persist the changed baselines before they are reported, so that a restart never forgets a path announced as expected."""
        now = self._monotonic()
        due = now - self._caught_up >= WAITS_SECONDS
        if before == after and not due:
            self._baselines = after
            return
        changed, lagging = {}, {}
        for wwid, baseline in after.items():
            stored = self._behind.get(wwid) or before.get(wwid)
            needed = baseline if due or stored is None or stored is baseline else to_keep(baseline, stored)
            if needed != stored:
                changed[wwid] = encode(needed)
            if needed != baseline:
                lagging[wwid] = needed
        gone = before.keys() - after.keys()
        if changed or gone:
            await self._records.change(BASELINES, changed, gone)
        self._baselines, self._behind = after, lagging
        if due:
            self._caught_up = now


def _of_today(baselines: Mapping[str, Baseline], view: HostView, acceptances: Collection[str]) -> dict[str, Baseline]:
    """Return the baselines without those of long-removed LUNs. NVMe subsystems are never configured, so theirs are all retained."""
    configured = view.model.enabled
    if configured.issuperset(baselines) and not any(map(attrgetter("off"), baselines.values())):
        return dict(baselines)
    return ended(baselines, configured.union(nvme_baselines(baselines)), acceptances, view.wall)


def _accepted(baselines: Mapping[str, Baseline], acceptances: Mapping[str, Acceptance], now: float) -> dict[str, Baseline]:
    result = dict(baselines)
    for wwid, acceptance in acceptances.items():
        if not wwid.startswith(ACCEPTANCE_PREFIX):  # `learn_nvme` applies those of namespaces.
            result[wwid] = accept(result.get(wwid, Baseline()), acceptance, now)
    return result


def _bare_note(bare: Sequence[IscsiSession]) -> str:
    names = listed([f"{session.target} at {session.portal}" for session in bare], 3)
    return f"{SESSION_WITHOUT_PATH}: logged in without any disk: {names}; the array's masking, or a rescan: iscsiadm -m session --rescan"


def _lost_note(lost: Sequence[str]) -> str:
    names = listed([*map(clean, lost)], 3)
    return f"the learned paths could not be read at the agent's start: {names}; the others are asked, and what they lack is learned anew"
