"""The loop that looks at what stands on this host's maps: volume groups, mounts, iSCSI sessions.

What files and device-mapper tell is read at every look; LVM is asked now and then (`agent.loops.storage.lvm_cache`).
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import msgspec
import structlog

from agent.loops.debounce import woken
from agent.loops.shared_state import HostState
from agent.loops.storage.iscsi_discovery_auth import IscsiDiscoveries
from agent.loops.storage.iscsi_logins import IscsiLogins, Way, targets
from agent.loops.storage.lvm_cache import GroupLooks, MapsNow
from agent.loops.storage.open_counts import Openers
from agent.view.cluster_view import Picture
from agent.view.config_view import ConfigView
from agent.view.remote_usage import groups_elsewhere
from apply.cells.multipath_map import with_uses
from apply.cells.storage import FoundGroups, StorageDetail
from apply.config.expected_nodes import nodes_of
from apply.config.expected_portals import is_on, target_of
from apply.config.login_portals import Allowed
from apply.config.model import Model, Storage
from apply.host.iscsi_sessions import sessions
from apply.host.run_command import Programs
from apply.options.option import Scope
from apply.volumes import chap_file
from apply.volumes.lvm import Lvm
from apply.volumes.usage import HostUse, look, with_groups
from apply.volumes.vg_health import Known, group_cell, groups_on, wanted_groups
from store.codes.storages import STORAGES_NOT_LOOKED_AT
from store.errors import PathmeshError, UnavailableError
from store.health.cells import MULTIPATH_MAP, STORAGE, STORAGE_GROUPS, Cell, content_hash, not_seen, renewed
from store.limits import limit

OPEN_SECONDS = 10.0
OWN_SECONDS = 2.0
"""How long a look waits for programs of our own that have devices open, before openers are counted."""
OLD_SECONDS = 90.0
"""What a look found counts no longer than so many seconds, and three looks, after it began: one may wait for LVM."""

log = structlog.get_logger("host")


async def _no_portals() -> Allowed:
    return Allowed()


class StorageLoop:
    """Looks in a steady rhythm, and at once when it is woken."""

    def __init__(
        self,
        state: HostState,
        picture: Picture,
        programs: Programs | None,
        *,
        allowed: Callable[[], Awaitable[Allowed]] = _no_portals,
        wanted: Callable[[], Awaitable[ConfigView | None]] | None = None,
        root: Path = Path("/"),
        monotonic: Callable[[], float] = time.monotonic,
        wall: Callable[[], float] = time.time,
    ) -> None:
        """`programs` None = this host is not looked at (`multipath.storage_tools = off`). `allowed()` says where it may log in,
        `wanted()` for which configuration, where that is not the cluster's: see `ApplyLoop.wanted`.
        """
        self.lvm = Lvm(programs, root) if programs is not None else None
        self._state = state
        self._picture = picture
        self._programs = programs
        self._allowed = allowed
        self._wanted = wanted
        self._interval = state.settings.poll_interval_ms / 1000
        self._root = root
        self._monotonic = monotonic
        self._wall = wall
        self._use = HostUse()
        self._groups = GroupLooks(self.lvm) if self.lvm is not None else None
        self._maps = MapsNow()
        self._polled: Sequence[Cell] = ()
        self._made: dict[tuple[str, str], Cell] = {}
        self._made_with: object = None
        """The cells of the last poll, what was made of them, and with which uses."""
        self._used: dict[str, tuple[object, tuple[str, ...], dict[str, Any]]] = {}
        """By WWID: a detail, uses, and both together, which stays the same object as long as they do."""
        self._uses: dict[str, tuple[str, ...]] = {}
        self._openers = Openers(root)
        self._begun = monotonic()
        self._looked = -math.inf
        """When the look began of which the cells and uses tell, in monotonic seconds."""
        self._cells: list[Cell] = []
        self._targets: frozenset[str] | None = None
        self._logins = IscsiLogins(state.storages, monotonic, root)
        self._discoveries = IscsiDiscoveries(monotonic, root)

    def wake(self, *, anew: bool = False) -> None:
        """Look at once; `anew`: ask LVM and log in again too, whatever was found a moment ago."""
        if anew:
            if self._groups is not None:
                self._groups.anew()
            self._logins.ask()
        self._state.storages.set()

    @property
    def direct(self) -> Mapping[str, frozenset[tuple[str, str]]]:
        """The disks that active logical volumes used without a map at the last look, by group uuid."""
        return self._use.direct

    @property
    def known(self) -> Known | None:
        """What LVM said last; None where this host is not looked at."""
        return self._groups.known if self._groups is not None else None

    @property
    def targets(self) -> frozenset[str] | None:
        """The iSCSI targets (names in lower case) that this host is logged in to; None if that was not looked at."""
        return self._targets

    @property
    def numbers(self) -> Mapping[str, str]:
        """The WWID by device number of each map and partition at the last look."""
        return self._use.numbers()

    @property
    def polled(self) -> bool:
        """Whether this node has looked at its maps since the start."""
        return self._maps.polled

    @property
    def hanging(self) -> bool:
        """Whether a map here has no paths and queues, or is suspended: what reads from it never ends."""
        return self._maps.hanging

    @property
    def unsure(self) -> bool:
        """Whether of a map here it was never known how it fares."""
        return self._maps.unsure

    @property
    def readable(self) -> frozenset[str]:
        """The LUNs that have a map here with a usable path."""
        return self._maps.readable

    @property
    def old(self) -> bool:
        """Whether what the last look found is too old to count."""
        return self._programs is not None and self._old(max(self._looked, self._begun))

    def _old(self, looked: float) -> bool:
        return self._monotonic() - looked > max(OLD_SECONDS, 3 * self._interval)

    def cells(self, maps: Sequence[Cell]) -> list[Cell]:
        """The cells of a poll with what stands on each map (`used_by`), and after them the cells of this node's storages.

        A map without `used_by` is one of which it is not known whether anything uses it.
        """
        before, told = self._maps, not self._old(self._looked)
        fresh = renewed(self._polled, maps) if before.polled and self._made_with == (self._uses, told) else None
        if fresh is None or not before.holds_with(fresh):
            self._maps = before.then([cell for cell in maps if cell.kind == MULTIPATH_MAP])
        made = {cell.key: self._with_uses(cell, told) for cell in (maps if fresh is None else fresh)}
        self._made = made if fresh is None else self._made | made
        self._polled, self._made_with = tuple(maps), (self._uses, told)
        if not before.polled or self._maps.readable != before.readable:
            self._state.storages.set()  # LVM waits for this
        return [*self._made.values(), *(self._not_looked_at() if self.old else self._cells)]

    async def run(self) -> None:
        """Look until cancelled."""
        if self._programs is None or self._groups is None:
            return
        try:
            while True:
                self._state.storages.clear()
                try:
                    await self._look(self._programs, self._groups)
                except Exception as fault:  # the host's files are not in our hands; the loop must go on whatever they hold
                    log.error("storages not looked at", why=str(fault), exc_info=not isinstance(fault, PathmeshError))
                await woken(self._state.storages, self._interval)
        finally:
            await self._logins.stop()
            await self._discoveries.stop()

    # -- looking ------------------------------------------------------------------------------------------------------

    async def _look(self, programs: Programs, groups: GroupLooks) -> None:
        config = (await self._wanted() if self._wanted is not None else None) or self._picture.config
        looked, model = self._monotonic(), self._picture.config.model
        here = self._here()
        self._use = await asyncio.to_thread(look, self._root)
        own = await programs.readers(OWN_SECONDS)
        await self._openers.look(self._use, await _open_counts(self._use, programs), own)
        on_groups = [storage for storage in here if storage.type == Scope.LVM]
        await groups.look(self._use, self._maps, on_groups, self._shared(model, on_groups))
        found = await asyncio.to_thread(sessions, self._root)
        self._targets = frozenset(target for target, _, _ in found)
        # A node that is not yet, or no longer, a member of the cluster does nothing by itself.
        ours = [each for each in config.model.storages.values() if self._state.name in config.members and is_on(each, self._state.name)]
        credentials = await asyncio.to_thread(chap_file.read, self._state.settings.chap_file)
        allowed = await self._allowed()
        self._logins.begin(ours, found, programs, credentials, allowed)
        self._discoveries.begin(targets(ours, allowed), programs, credentials)
        self._take(model, here, groups.known, found, looked)

    def _here(self) -> list[Storage]:
        return [storage for storage in self._picture.config.model.storages.values() if is_on(storage, self._state.name)]

    def _shared(self, model: Model, storages: Sequence[Storage]) -> frozenset[str]:
        """The volume groups of these storages that other nodes have too."""
        others = self._picture.config.members - {self._state.name}
        return frozenset(storage.options.get("vgname", "") for storage in storages if nodes_of(storage, model, others))

    def _take(self, model: Model, here: Sequence[Storage], known: Known, found: Mapping[Way, int], looked: float) -> None:
        """Take what a look found that began at `looked` as the present state, and tell if it is another one."""
        groups, copies = groups_on(known, model)
        numbers = self._use.numbers()
        opened = {numbers[number]: uses for number, uses in self._openers.found.items() if number in numbers}
        uses = with_groups({wwid: (*found, *opened.get(wwid, ())) for wwid, found in self._use.uses.items()}, groups, copies)
        unsure = {wwid for number, wwid in numbers.items() if number not in self._openers.counted}
        uses = {wwid: found for wwid, found in uses.items() if found or wwid not in unsure}
        cells = []
        for storage in here:
            target = target_of(storage)
            if storage.type == Scope.LVM:
                cells.append(group_cell(storage, model, known, self._wall(), self._elsewhere(storage, known)))
            elif target is not None:
                cells.append(self._logins.cell(storage, target, found, self._wall()))
        inferred = wanted_groups(model, groups)
        if inferred:
            told = FoundGroups(dict(sorted(inferred.items())[: limit("inferred_groups")]))
            cells.append(Cell(STORAGE_GROUPS, "groups", "healthy", (), told.told(), {}, self._wall()))
        moved = uses != self._uses or [*map(content_hash, cells)] != [*map(content_hash, self._cells)]
        self._uses, self._cells, self._looked = uses, cells, looked
        if moved:
            self._used.clear()
            self._state.poll.set()

    def _elsewhere(self, storage: Storage, known: Known) -> dict[str, Sequence[str]]:
        """Which other nodes have a volume group that is missing here, and on which LUNs. For one that is there nobody is looked at."""
        if known.report is None or known.report.named(storage.options.get("vgname", "")):
            return {}
        return {node: told.on for node, told in groups_elsewhere(self._picture, self._state.name, storage.id).items()}

    def _not_looked_at(self) -> list[Cell]:
        """The cells once looks fail, or do not end: nobody knows, and what was seen last stands beside it."""
        found = {cell.id: cell for cell in self._cells if cell.kind == STORAGE}
        for storage in self._here():
            if storage.type == Scope.LVM or target_of(storage) is not None:
                found.setdefault(storage.id, Cell(STORAGE, storage.id, "unknown", (), StorageDetail(storage.type).told(), {}, self._wall()))
        stale = (not_seen(cell, STORAGES_NOT_LOOKED_AT) for cell in found.values())
        return [*stale, *(cell for cell in self._cells if cell.kind != STORAGE)]

    def _with_uses(self, cell: Cell, told: bool) -> Cell:
        uses = self._uses.get(cell.id) if cell.kind == MULTIPATH_MAP else None
        if uses is None or not (uses or told):
            return cell
        known = self._used.get(cell.id)
        if known is None or known[0] is not cell.detail or known[1] != uses:
            known = self._used[cell.id] = (cell.detail, uses, with_uses(cell, uses).detail)
        return msgspec.structs.replace(cell, detail=known[2])


async def _open_counts(use: HostUse, programs: Programs) -> dict[str, int]:
    """How often each device of device-mapper is open, by number; empty if that cannot be told."""
    if not use.devices:
        return {}
    argv = ("dmsetup", "info", "--columns", "--noheadings", "--separator", " ", "-o", "major,minor,open")
    try:
        output = await programs.run(*argv, seconds=OPEN_SECONDS)
    except UnavailableError:
        return {}
    rows = (line.split() for line in output.stdout.splitlines()) if not output.status else ()
    return {f"{row[0]}:{row[1]}": int(row[2]) for row in rows if len(row) == 3 and all(word.isdecimal() for word in row)}
