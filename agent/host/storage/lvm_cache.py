"""A cache of LVM's report on volume groups, and the policy for refreshing it.

LVM is queried when devices appear or disappear, when a LUN becomes readable again, when the configured groups change, when another
node reports a missing group, and otherwise periodically. It is not queried while any map or NVMe namespace blocks I/O or might do
so, because LVM would hang. While a path has only just been blocked, the last report stays valid.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

import structlog

from agent.cluster.diagnosis.redundancy import KINDS_WITH_PATHS
from agent.cluster.view.matrix.cell_json import blocks_io, map_problem_codes
from apply.cells.multipath_map import MapDetail
from apply.cells.nvme_subsystem import SubsystemDetail
from apply.cells.storage_lock import StorageLock
from apply.config.model import Storage
from apply.tasks.inspection.boot_volumes import needed_volumes
from apply.volumes.activation.surplus import read_surplus
from apply.volumes.lvm import Lvm
from apply.volumes.usage import HostUsage
from apply.volumes.vg_health import LvmState
from apply.volumes.vg_report import LvmReport
from store.codes.host import PROGRAM_MISSING
from store.codes.maps import IO_HANGS
from store.codes.storages import MAP_UNKNOWN
from store.errors import UnavailableError
from store.health.cells import NVME_SUBSYSTEM, Cell, CellView, is_repeated
from store.health.matrix import CellState
from store.threads import run_in_thread

LVM_REFRESH_POLLS = 6
"""The number of polls between LVM queries if this node has an `lvm` storage and few LUNs."""
LUNS_PER_POLL = 3
"""A query reads 128 kB of every LUN, so with more LUNs it waits one poll for this many, up to `LVM_IDLE_REFRESH_POLLS`."""
LVM_IDLE_REFRESH_POLLS = 30
"""The number of polls between LVM queries if it has none. The report is then only informational."""
_READABLE = frozenset({CellState.HEALTHY, CellState.UNEXPECTED, CellState.DEGRADED})

log = structlog.get_logger("host")


class _MapFacts(NamedTuple):
    state: str
    codes: frozenset[str] | None
    has_new_block: bool
    namespaces: tuple[tuple[str, str], ...] = ()
    """The WWID and the last known state of each namespace of a subsystem."""

    @property
    def hangs(self) -> bool:
        return bool(self.codes and blocks_io(self.codes))


def _facts_of(cell: CellView) -> _MapFacts:
    listed = cell.read(SubsystemDetail).namespaces if cell.kind == NVME_SUBSYSTEM else ()
    namespaces = tuple((namespace.wwid, namespace.state) for namespace in listed or ())
    return _MapFacts(cell.state, map_problem_codes(cell), cell.read(MapDetail).has_new_block, namespaces)


def may_block_io(cell: CellView) -> bool:
    """Return whether a read from a map, or from a namespace of a subsystem, may wait. LVM reads all of them."""
    facts = _facts_of(cell)
    return facts.hangs or facts.has_new_block or facts.codes is None


@dataclass(frozen=True)
class MapSummary:
    """A summary of this node's maps and NVMe namespaces, as far as they affect LVM. Nothing is known before the first poll.

    `blocks_io` means that a read from some map would hang. `has_unknown` means that some map's state has never been known.
    `readable` contains the LUNs whose map has a usable path. `has_new_block` means that a read may wait for a blocked path.
    """

    polled: bool = False
    blocks_io: bool = False
    has_unknown: bool = False
    readable: frozenset[str] = frozenset()
    has_new_block: bool = False
    hanging: frozenset[str] = frozenset()
    """The LUNs, subsystems and namespaces that block I/O."""
    cache: Mapping[str, tuple[Cell, _MapFacts]] = field(default_factory=dict, compare=False, repr=False)
    """Each map's cell and facts. They are cached because most are unchanged at the next poll."""

    def is_unchanged_by(self, cells: Iterable[Cell]) -> bool:
        """Return whether replacing the cached cells with these leaves the summary unchanged."""
        pairs = ((cell, *self.cache[cell.id]) for cell in cells if cell.kind in KINDS_WITH_PATHS)
        return all(is_repeated(cell, old) or _facts_of(cell) == facts for cell, old, facts in pairs)

    def updated(self, maps: Iterable[Cell]) -> "MapSummary":
        """Return the summary after another poll. A map that is currently unknown keeps its previous classification."""
        cached = {
            cell.id: old if (old := self.cache.get(cell.id)) and is_repeated(cell, old[0]) else (cell, _facts_of(cell)) for cell in maps
        }
        entries = cached.values()
        hanging, readable = set[str](), set[str]()
        for cell, facts in entries:
            if facts.hangs:
                hanging.update([cell.id], (wwid for wwid, state in facts.namespaces if state == CellState.FAILED))
            if cell.kind == NVME_SUBSYSTEM:
                readable.update(wwid for wwid, state in facts.namespaces if state in _READABLE)
            elif cell.state in _READABLE or (cell.state == CellState.UNKNOWN and cell.id in self.readable):
                readable.add(cell.id)
        return MapSummary(
            polled=True,
            blocks_io=bool(hanging),
            hanging=frozenset(hanging),
            has_unknown=any(facts.codes is None for _, facts in entries),
            has_new_block=any(facts.has_new_block for _, facts in entries),
            readable=frozenset(readable),
            cache=cached,
        )


def refresh_polls(luns: int, *, has_storage: bool) -> int:
    """Return the number of polls between two queries while nothing changes. Another node's change of a group causes no event here."""
    if not has_storage:
        return LVM_IDLE_REFRESH_POLLS
    return min(max(LVM_REFRESH_POLLS, luns // LUNS_PER_POLL), LVM_IDLE_REFRESH_POLLS)


class LvmCache:
    """The latest LVM state, kept from one storage poll to the next."""

    def __init__(self, lvm: Lvm, read_lock: Callable[[str], Awaitable[StorageLock]], root: Path) -> None:
        self._root = root
        self.state = LvmState()
        self._lvm = lvm
        self._read_lock = read_lock
        self._last_inputs: object = None
        """The inputs of the last query. If they change, LVM is queried again immediately."""
        self._polls_since_query = 0
        self._found_elsewhere: frozenset[str] = frozenset()

    def invalidate(self) -> None:
        """Force a query at the next poll."""
        self._last_inputs = None

    def note_found_elsewhere(self, storages: frozenset[str]) -> None:
        """Record the storages whose group only other nodes have. A new one forces a query, because its group may have just been created."""
        if not storages <= self._found_elsewhere:
            self.invalidate()
        self._found_elsewhere = storages

    def note_usage(self, usage: HostUsage) -> None:
        """Adopt the active volumes of a scan of the kernel."""
        self.state = replace(self.state, active=usage.active, direct=usage.direct, active_by_name=usage.active_by_name())

    async def refresh(self, usage: HostUsage, maps: MapSummary, storages: Sequence[Storage], shared: Collection[str]) -> None:
        """Query LVM if a query is due. `storages` are this node's `lvm` storages, and `shared` names the groups that other nodes
        use too.
        """
        self.note_usage(usage)
        wanted = sorted(storage.options.get("vgname", "") for storage in storages)
        if not await self._lvm.is_installed():
            self.state = LvmState(failure=PROGRAM_MISSING)
            return
        if not maps.polled or (not wanted and not usage.devices):
            return
        self._polls_since_query += 1
        inputs = (usage.fingerprint, wanted, maps.readable)
        has_storage = bool(wanted or self._found_elsewhere)
        if inputs == self._last_inputs and self._polls_since_query < refresh_polls(len(usage.uses), has_storage=has_storage):
            return
        if maps.blocks_io or maps.has_unknown:
            self.state = replace(self.state, failure=IO_HANGS if maps.blocks_io else MAP_UNKNOWN, hanging=maps.hanging)
            # Only a query clears the failure, and after the outage the inputs are usually the same as before it.
            self.invalidate()
            return
        if maps.has_new_block:
            return
        self._polls_since_query, self._last_inputs = 0, inputs
        try:
            report = await self._lvm.report()
            self.state = replace(self.state, report=report, failure="", readable=maps.readable)
        except UnavailableError as error:
            if self.state.failure != error.code:
                log.warning("failed to query LVM", code=error.code, why=error.message)
            self.state = replace(self.state, failure=error.code)
            return
        await self._read_autoactivation(report, shared)
        locks = await self._locks(report, shared, wanted)
        self.state = replace(self.state, locks=locks)

    async def _locks(self, report: LvmReport, shared: Collection[str], wanted: Collection[str]) -> dict[str, StorageLock]:
        """Return the locks of the groups that a hint may tell an admin to change, even if only another node has the problem."""
        names = {group.name for group in report.groups if group.name in shared and group.autoactivation}
        # After a restore, this node may lack a group, or not know yet that it is shared. Hints would then assume Proxmox VE.
        names |= {name for name in wanted if name and all(group.autoactivation for group in report.named(name))}
        names |= {device.group for device in report.devices if device.duplicate and device.group}
        return {name: await self._read_lock(name) for name in sorted(names)}

    async def _read_autoactivation(self, report: LvmReport, shared: Collection[str]) -> None:
        """Read what the boot activates in the shared groups. If that fails, the previous result stays."""
        groups = [matches[0] for name in sorted(shared) if len(matches := report.named(name)) == 1 and matches[0].autoactivation]
        try:
            needed = await run_in_thread(needed_volumes, self._root) if groups else set()
            surplus = await read_surplus(self._lvm, self._root, [group.name for group in groups], needed)
        except UnavailableError as error:
            log.info("failed to query LVM autoactivation", code=error.code, why=error.message)
            return
        at_boot = frozenset(group.uuid for group in groups if group.name in surplus.groups)
        self.state = replace(self.state, at_boot=at_boot, needed=surplus.needed, volume_list=surplus.volume_list)
