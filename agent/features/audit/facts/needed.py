"""The reader of the LUNs and mounts that this host needs after a boot, and of those that did not come back, or came back as a copy.

Only a LUN or a mount that an agent has seen before a boot or an outage can be missing, so an upgrade alone raises no problem.
"""

import math
import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from agent.cluster.view.expiry.timers import read_clocks
from agent.features.audit.acceptances.covers import Acceptances
from agent.features.audit.facts.boot_guests import read_boot_guests
from agent.features.audit.facts.missing_mounts import BootMounts
from agent.features.audit.facts.mounts import is_name_of_content, read_boot_entries, shows_mounts
from agent.features.audit.model.cell_size import fit_into_cell
from agent.features.audit.model.copy_warning import copy_warning
from agent.features.audit.model.namespaces import NodeNamespaces
from agent.host.readers.source import READ_INTERVAL_SECONDS, AuditHost, Source, root_of
from agent.host.tasks.journal import RETIRED_PREFIX, TASKS_KIND
from apply.cells.audit.facts import read_facts
from apply.cells.audit.mounts import OUTAGE_MARK, STARTING, AbsentLun, CopiedContent, MissingMount, NeededLunFacts, ReturnFacts
from apply.health.identify_paths import identify_path
from apply.host.kernel import disks
from apply.multipathd.topology import sanitize
from apply.tasks.inspection.boot_files import Reference
from apply.volumes.boot.backing import CLUSTER_FILE_SYSTEMS, Backings
from apply.volumes.boot.boot_mounts import BOOT_MOUNTS_RECORD, BootMount, BootState, updated_mounts
from apply.volumes.boot.contents import find_contents
from apply.volumes.boot.entries import present_device
from apply.volumes.boot.needs import NEEDS_RECORD, NEEDS_RECORD_KIND, Need, NeedKind, Scan, decode_list, updated_needs
from apply.volumes.boot.origins import ORIGINS_RECORD, Origin, Sighting, updated_origins
from apply.volumes.inventory.reader import Inventory, describe_unread
from apply.volumes.unmounts import Unmounts
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.health.cells import AUDIT_FACTS
from store.threads import run_in_thread, run_scan

TICK_SECONDS = 10.0
"""How often the host is scanned while a LUN is late. Otherwise it is scanned when its maps or mounts change, and after `SCAN_SECONDS`."""
SCAN_SECONDS = 120.0
BOOT_SECONDS = 150.0
"""The uptime before which a LUN is only late. One unreachable portal delays open-iscsi by 120 s."""
BUSY_BOOT_SECONDS = 600.0
"""The same limit while udev has unprocessed events. For a mount, it also applies while systemd waits for the remote file systems."""
LOGIN_SECONDS = 20.0
"""How long after the agent's start a LUN is only late, because the agent itself may log in."""
MOUNT_SECONDS = 5.0
"""How long systemd may take to start a mount whose source has appeared."""
MAX_USERS = 3
TOO_MANY = "more LUNs are missing than the node can report"
TOO_MANY_FAULTS = "more mounts are missing, or more volumes have a copy, than the node can report"
IN_PROGRESS = "the file system is being checked or mounted"


class _Memory(NamedTuple):
    """The contents of the reader's records."""

    needs: list[Need]
    origins: list[Origin]
    mounts: list[BootMount]


class _HostState(NamedTuple):
    """The result of one scan. `unknown` is the reason if the host may have further needs."""

    scan: Scan
    unknown: str
    sightings: Mapping[str, Sighting]
    mounts: BootMounts
    unread_disks: Sequence[str]
    """The reasons why `sightings` may lack a copy."""


class NeededLunReader:
    """The reader of the needs. It is the only writer of their records."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()
        self._unmounts = host.unmounts or Unmounts()
        self._is_loaded = False
        self._memory = self._stored = _Memory([], [], [])
        self._facts = NeededLunFacts(returned=ReturnFacts())
        self._scanned_inputs: tuple[object, object] = (None, None)
        self._first_read_at: float | None = None
        self._scanned_at = self._guests_read_at = -math.inf
        self._mountable_since: dict[str, float] = {}
        """When the source of each missing mount was first seen, and the boot no longer held the mount back."""
        self._guests: Sequence[Reference] = ()
        self._guests_unknown = ""

    async def read(self, requested: bool) -> NeededLunFacts:
        """Return the current facts."""
        host, now = self._host, time.monotonic()
        if self._first_read_at is None:
            self._first_read_at = now
        maps, san_entries = host.cells.maps(host.node), host.san_entries()
        other_inputs = (san_entries, NodeNamespaces(host.cells, host.node).working, self._unmounts.changes)
        has_changed = maps is not self._scanned_inputs[0] or other_inputs != self._scanned_inputs[1]
        is_due = requested or _is_waiting(self._facts) or has_changed or now - self._scanned_at >= SCAN_SECONDS
        if host.is_local or not is_due or not shows_mounts(host):
            return self._facts
        if not self._is_loaded:
            await self._load()
        clocks = read_clocks()
        absent = [need for need in self._memory.needs if need.boot != clocks.boot]
        if requested or any(need.kind is NeedKind.GUEST for need in absent) or now - self._guests_read_at >= READ_INTERVAL_SECONDS:
            self._guests, self._guests_unknown = await read_boot_guests(host, self._programs)
            self._guests_read_at = now
        retired = await self._retired_luns()
        state = await run_scan(self._scan, clocks.boot, retired, self._mounted_elsewhere() if absent else ())
        is_booting = self._is_booting(clocks.steady)
        is_starting = is_booting or now - self._first_read_at < LOGIN_SECONDS
        origins, copies = self._find_copies(state, Acceptances(san_entries), is_booting)
        replaced = {origin.original for origin in origins if _is_replaced(origin, state.sightings)}
        scan = state.scan._replace(replaced=replaced)
        needs = updated_needs(self._memory.needs, scan)
        needs = [replace(need, reported=True) if _is_overdue(need, scan, is_starting) else need for need in needs]
        mounts, missing = await run_in_thread(self._find_missing_mounts, state, needs, copies, clocks.steady, is_starting)
        self._memory = _Memory(needs, origins, mounts)
        await self._store()
        self._facts = _facts(needs, scan, state.unknown, _return_facts(state, len(mounts), missing, copies))
        self._scanned_inputs, self._scanned_at = (maps, other_inputs), now
        return self._facts

    async def _load(self) -> None:
        stored = defaultdict(bytes, await self._host.records.load(NEEDS_RECORD_KIND))
        needs, origins = decode_list(stored[NEEDS_RECORD], list[Need]), decode_list(stored[ORIGINS_RECORD], list[Origin])
        self._memory = self._stored = _Memory(needs, origins, decode_list(stored[BOOT_MOUNTS_RECORD], list[BootMount]))
        self._is_loaded = True

    def _is_booting(self, uptime: float) -> bool:
        is_udev_busy = (self._root / "run/udev/queue").exists()
        return uptime < (BUSY_BOOT_SECONDS if is_udev_busy else BOOT_SECONDS)

    def _find_copies(self, state: _HostState, acceptances: Acceptances, is_booting: bool) -> tuple[list[Origin], list[CopiedContent]]:
        """Return the origins to remember, and the contents that have a copy or have moved. An accepted move changes the original."""
        origins, copies = [], []
        for origin in updated_origins(self._memory.origins, state.sightings, state.scan.boot, is_booting=is_booting):
            seen = state.sightings.get(origin.content)
            content = _copied_content(origin, seen, is_booting)
            if content is not None and content.strayed and self._is_accepted(content, acceptances):
                origin = Origin(origin.content, (content.successor,), "", origin.place)
                content = _copied_content(origin, seen, is_booting)
            origins.append(origin)
            if content is not None:
                copies.append(content)
        return origins, copies

    def _is_accepted(self, content: CopiedContent, acceptances: Acceptances) -> bool:
        found = copy_warning(self._host.node, content)
        return found is not None and all(acceptance is not None for _, acceptance in acceptances.split(*found))

    def _find_missing_mounts(
        self, state: _HostState, needs: Sequence[Need], copies: Sequence[CopiedContent], uptime: float, is_starting: bool
    ) -> tuple[list[BootMount], list[MissingMount]]:
        """Return the mounts to remember, and the facts of the missing ones. This call blocks."""
        scan, now = state.scan, time.monotonic()
        was_unwatched = self._scanned_at == -math.inf and uptime >= BOOT_SECONDS
        states = state.mounts.states(was_unwatched=was_unwatched, kept_source=self._unmounts.kept_source)
        self._unmounts.watch_sources(state.mounts.sources_by_place())
        has_ended_mount = any(
            mount.disks and not states[mount.target].is_mounted for mount in self._memory.mounts if mount.target in states
        )
        boot = BootState(scan.boot, uptime, set(disks.inodes(self._root / "sys").values()) if has_ended_mount else ())
        needed = {need.wwid for need in needs}
        mounts = updated_mounts(self._memory.mounts, states, boot, is_complete=NeedKind.ENTRY not in scan.unread, needed_luns=needed)
        # systemd removes this file after the remote file systems. Each unreachable portal can hold them back for 120 s.
        is_held_back = uptime < BUSY_BOOT_SECONDS and (self._root / "run/nologin").exists()
        luns_with_copies = {wwid for content in copies for wwid in (*content.luns, content.original)}
        before, self._mountable_since, missing = self._mountable_since, {}, []
        for index, mount in enumerate(mounts):
            if mount.boot == scan.boot:
                continue
            is_late = is_starting or is_held_back
            if state.mounts.has_source(mount.target) and not is_held_back:
                since = self._mountable_since[mount.target] = before.get(mount.target, now)
                is_late |= now - since < MOUNT_SECONDS
            if mount.boot.startswith(scan.boot + OUTAGE_MARK):
                is_late = False  # this boot has already mounted it, and nothing will do so again
            doubt = "" if mount.reported else STARTING if is_late else IN_PROGRESS if state.mounts.is_in_progress(mount.target) else ""
            if doubt == IN_PROGRESS:
                del self._mountable_since[mount.target]
            # While its LUN is absent, that is the problem. systemd may still be waiting when the LUN arrives.
            has_luns = all(need.boot == scan.boot for need in needs if need.wwid in mount.luns)
            mounts[index] = replace(mount, reported=mount.reported or (has_luns and not doubt))
            missing.append(replace(state.mounts.describe(mount, luns_with_copies), doubt=doubt or ("" if has_luns else STARTING)))
        return mounts, missing

    async def _retired_luns(self) -> set[str]:
        records = await self._host.records.load(TASKS_KIND)
        return {name.removeprefix(RETIRED_PREFIX) for name in records if name.startswith(RETIRED_PREFIX)}

    def _mounted_elsewhere(self) -> set[tuple[str, str]]:
        cells, mounts = self._host.cells, set[tuple[str, str]]()
        for node in set(cells.node_names()) - {self._host.node}:
            if (cell := cells.cell(node, AUDIT_FACTS, NeededLunFacts.SUBJECT)) is not None:
                mounts.update((read_facts(cell, NeededLunFacts).facts or NeededLunFacts()).mounted)
        return mounts

    def _scan(self, boot: str, retired: Collection[str], mounted_elsewhere: Collection[tuple[str, str]]) -> _HostState:
        """Return the state of the host. This call blocks."""
        backings = Backings(Inventory(self._root, self._host.devices), identify_path)
        entries, unread = read_boot_entries(self._root)
        users = [(NeedKind.ENTRY, item.device, item.entry.target) for item in entries if item.entry and item.entry.starts_at_boot]
        users += [(NeedKind.GUEST, item.device, item.guest) for item in self._guests]
        devices = {source: kernel for _, source, _ in users if (kernel := present_device(source, self._root))}

        def needs_of(kind: NeedKind, kernel: str, user: str, source: str = "") -> Iterator[Need]:
            for wwid in backings.of(kernel).luns:
                yield Need(wwid, kind, sanitize(user), boot, source, had_map=wwid in backings.mapped_luns)

        needs = {need for kind, source, user in users if source in devices for need in needs_of(kind, devices[source], user, source)}
        listed = {devices[source]: user for kind, source, user in users if kind is NeedKind.ENTRY and source in devices}
        for kind, source, user in users:
            if kind is NeedKind.ENTRY and source not in devices and user in backings.mounts:
                needs.update(needs_of(kind, backings.mounts[user], user, source))  # the next boot will miss this mount
        for kernel, where in backings.own_mounts().items():
            if kernel not in listed:
                is_shared = backings.inventory.file_system_type(backings.inventory.device(kernel)) in CLUSTER_FILE_SYSTEMS
                needs.update(needs_of(NeedKind.SHARED_MOUNT if is_shared else NeedKind.MOUNT, kernel, where))
        mapped = backings.mapped_luns if self._memory.needs else frozenset()
        has_unmapped = any(not need.had_map for need in self._memory.needs)
        if gaps := describe_unread(backings.inventory.unread):
            raise UnavailableError(gaps[0], code=PROGRAM_FAILED)  # a LUN or a mount would seem to be gone
        unknown = {NeedKind.ENTRY: ", ".join(describe_unread(unread)), NeedKind.GUEST: self._guests_unknown}
        scan = Scan(
            boot=boot,
            needs=needs,
            named={(kind, source) for kind, source, _ in users},
            existing=devices.keys(),
            unread={kind for kind, reason in unknown.items() if reason},
            mapped=mapped,
            visible=backings.visible_luns() if has_unmapped else (),
            retired=retired,
            mounted_elsewhere=mounted_elsewhere,
        )
        sightings = find_contents(backings, listed, {kernel for source, kernel in devices.items() if is_name_of_content(source)})
        mounts = BootMounts(backings, (item.entry for item in entries if item.entry))
        return _HostState(
            scan, sanitize(next(filter(None, unknown.values()), "")), sightings, mounts, describe_unread(backings.inventory.unread)
        )

    async def _store(self) -> None:
        """Store the records that have changed."""
        memory = self._memory
        records = zip((NEEDS_RECORD, ORIGINS_RECORD, BOOT_MOUNTS_RECORD), memory, self._stored, strict=True)
        changed = {name: msgspec.json.encode(value) for name, value, stored in records if value != stored}
        if not changed:
            return
        await self._host.records.change(NEEDS_RECORD_KIND, changed)
        self._stored = memory


def _is_waiting(facts: NeededLunFacts) -> bool:
    """Return whether the facts may change soon without a change of the maps."""
    returned = facts.returned or ReturnFacts()
    absent = {lun.wwid for lun in facts.absent}
    awaits_mount = any(absent.isdisjoint(mount.luns) for mount in returned.missing)
    return awaits_mount or any(lun.doubt == STARTING for lun in facts.absent) or any(item.is_late for item in returned.copies)


def _is_replaced(origin: Origin, sightings: Mapping[str, Sighting]) -> bool:
    return origin.content in sightings and not sightings[origin.content].used.isdisjoint(origin.strayed)


def _copied_content(origin: Origin, seen: Sighting | None, is_booting: bool) -> CopiedContent | None:
    if seen is None or (len(seen.luns) == 1 and seen.luns.isdisjoint(origin.strayed)):
        return None
    strayed = sorted(seen.luns.intersection(origin.strayed))
    return CopiedContent(
        content=origin.content,
        luns=sorted(seen.luns),
        original=origin.original,
        used=sorted(seen.used),
        strayed=strayed,
        since=origin.boot if strayed else "",
        place=seen.place,
        group=seen.group,
        is_named_by_content=seen.is_named_by_content,
        is_late=is_booting and bool(strayed) and origin.original not in seen.luns,
    )


def _return_facts(state: _HostState, mounts: int, missing: Sequence[MissingMount], copies: Sequence[CopiedContent]) -> ReturnFacts:
    listed_mounts = fit_into_cell(missing, lambda mount: not mount.doubt, share=0.1)
    listed_copies = fit_into_cell(copies, lambda content: bool(content.strayed), share=0.1)
    unknown = state.unknown if NeedKind.ENTRY in state.scan.unread else sanitize(next(iter(state.unread_disks), ""))
    if len(listed_mounts) < len(missing) or len(listed_copies) < len(copies):
        unknown = TOO_MANY_FAULTS
    return ReturnFacts(mounts, listed_mounts, len(state.sightings), listed_copies, unknown)


def _is_overdue(need: Need, scan: Scan, is_starting: bool) -> bool:
    return need.boot != scan.boot and not is_starting and need.kind not in scan.unread


def _facts(needs: Sequence[Need], scan: Scan, unknown: str, returned: ReturnFacts) -> NeededLunFacts:
    by_lun = defaultdict(list)
    for need in needs:
        if need.boot != scan.boot:
            by_lun[need.wwid].append(need)
    absent = []
    for wwid, of_lun in by_lun.items():
        is_unread = all(need.kind in scan.unread for need in of_lun)
        doubt = "" if any(need.reported for need in of_lun) else unknown if is_unread else STARTING
        absent.append(AbsentLun(wwid, sorted({need.user for need in of_lun})[:MAX_USERS], of_lun[0].boot, doubt))
    listed = fit_into_cell(absent, lambda lun: not lun.doubt, share=0.5)
    mounted = sorted({(need.wwid, need.user) for need in scan.needs if need.kind is NeedKind.MOUNT})
    return NeededLunFacts(
        present=len({need.wwid for need in scan.needs}),
        absent=listed,
        mounted=fit_into_cell(mounted, bool, share=0.25),
        unknown=TOO_MANY if len(listed) < len(absent) else unknown,
        returned=returned,
    )


SOURCES: tuple[Source, ...] = (
    Source(NeededLunFacts, NeededLunReader, interval=TICK_SECONDS, follows_maps=True, follows_mounts=True, before_first_poll=True),
)
