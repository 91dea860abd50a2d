"""The reader of the LUNs that this host needs after a boot, and of those that did not come back.

Only a LUN that an agent has seen in use in an earlier boot can be missing, so an upgrade alone raises no problem.
"""

import math
import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence

import msgspec
import structlog
from msgspec.structs import replace

from agent.cluster.view.expiry.timers import read_clocks
from agent.features.audit.readers.boot_guests import read_boot_guests
from agent.features.audit.readers.mounts import fit_into_cell, read_boot_entries, shows_mounts
from agent.host.readers.source import READ_INTERVAL_SECONDS, AuditHost, Source, root_of
from agent.host.tasks.journal import RETIRED_PREFIX, TASKS_KIND
from apply.cells.audit.facts import read_facts
from apply.cells.audit.mounts import STARTING, AbsentLun, NeededLunFacts
from apply.health.identify_paths import identify_path
from apply.host.kernel.files import kernel_name
from apply.multipathd.topology import sanitize
from apply.tasks.inspection.boot_files import Reference
from apply.volumes.boot.backing import CLUSTER_FILE_SYSTEMS, Backings
from apply.volumes.boot.needs import NEEDS_RECORD, NEEDS_RECORD_KIND, Need, NeedKind, Scan, decode_needs, updated_needs
from apply.volumes.inventory.reader import Inventory, describe_unread
from store.codes.host import PROGRAM_FAILED
from store.errors import PathmeshError, UnavailableError
from store.health.cells import AUDIT_FACTS
from store.threads import run_in_thread

TICK_SECONDS = 10.0
"""How often the host is scanned while a LUN is late. Otherwise it is scanned when its maps change, and after `SCAN_SECONDS`."""
SCAN_SECONDS = 120.0
BOOT_SECONDS = 150.0
"""The uptime before which a LUN is only late. One unreachable portal delays open-iscsi by 120 s."""
BUSY_BOOT_SECONDS = 600.0
"""The same limit while udev has unprocessed events."""
LOGIN_SECONDS = 20.0
"""How long after the agent's start a LUN is only late, because the agent itself may log in."""
MAX_USERS = 3
TOO_MANY = "more LUNs are missing than the node can report"

log = structlog.get_logger("host")


class NeededLunReader:
    """The reader of the needs. It is the only writer of their record."""

    def __init__(self, host: AuditHost) -> None:
        self._host = host
        self._root = root_of(host)
        self._programs = host.access.programs.sibling()
        self._needs: list[Need] | None = None
        self._stored: list[Need] = []
        self._store_failed = False
        self._facts = NeededLunFacts()
        self._scanned_maps: object = None
        self._first_read_at: float | None = None
        self._scanned_at = self._guests_read_at = -math.inf
        self._guests: Sequence[Reference] = ()
        self._guests_unknown = ""

    async def read(self, requested: bool) -> NeededLunFacts:
        """Return the current facts."""
        host, now = self._host, time.monotonic()
        if self._first_read_at is None:
            self._first_read_at = now
        maps = host.cells.maps(host.node)
        is_waiting = any(lun.doubt == STARTING for lun in self._facts.absent)
        is_due = requested or is_waiting or maps is not self._scanned_maps or now - self._scanned_at >= SCAN_SECONDS
        if host.is_local or not is_due or not shows_mounts(host):
            return self._facts
        if self._needs is None:
            self._needs = self._stored = decode_needs((await host.records.load(NEEDS_RECORD_KIND)).get(NEEDS_RECORD, b""))
        clocks = read_clocks()
        absent = [need for need in self._needs if need.boot != clocks.boot]
        if requested or any(need.kind is NeedKind.GUEST for need in absent) or now - self._guests_read_at >= READ_INTERVAL_SECONDS:
            self._guests, self._guests_unknown = await read_boot_guests(host, self._programs)
            self._guests_read_at = now
        retired = await self._retired_luns()
        scan, unknown = await run_in_thread(self._scan, clocks.boot, retired, self._mounted_elsewhere() if absent else ())
        is_starting = self._is_starting(clocks.steady, now - self._first_read_at)
        needs = updated_needs(self._needs, scan)
        self._needs = [replace(need, reported=True) if _is_overdue(need, scan, is_starting) else need for need in needs]
        await self._store(self._needs)
        self._facts, self._scanned_maps, self._scanned_at = _facts(self._needs, scan, unknown), maps, now
        return self._facts

    def _is_starting(self, uptime: float, agent_seconds: float) -> bool:
        is_udev_busy = (self._root / "run/udev/queue").exists()
        return agent_seconds < LOGIN_SECONDS or uptime < (BUSY_BOOT_SECONDS if is_udev_busy else BOOT_SECONDS)

    async def _retired_luns(self) -> set[str]:
        records = await self._host.records.load(TASKS_KIND)
        return {name.removeprefix(RETIRED_PREFIX) for name in records if name.startswith(RETIRED_PREFIX)}

    def _mounted_elsewhere(self) -> set[tuple[str, str]]:
        cells, mounts = self._host.cells, set[tuple[str, str]]()
        for node in set(cells.node_names()) - {self._host.node}:
            if (cell := cells.cell(node, AUDIT_FACTS, NeededLunFacts.SUBJECT)) is not None:
                mounts.update((read_facts(cell, NeededLunFacts).facts or NeededLunFacts()).mounted)
                continue
            # An older version does not report the mounts on logical volumes, so any use may be the moved mount.
            for situation, wwids in cells.maps(node).groups.items():
                mounts.update((wwid, "") for wwid in wwids if situation.fields.in_use)
        return mounts

    def _scan(self, boot: str, retired: Collection[str], mounted_elsewhere: Collection[tuple[str, str]]) -> tuple[Scan, str]:
        """Return the state of the host, and the reason if it may have further needs. This call blocks."""
        backings = Backings(Inventory(self._root, self._host.devices), identify_path)
        entries, unread = read_boot_entries(self._root)
        users = [(NeedKind.ENTRY, item.device, item.entry.target) for item in entries if item.entry and item.entry.starts_at_boot]
        users += [(NeedKind.GUEST, item.device, item.guest) for item in self._guests]
        devices = {source: kernel for _, source, _ in users if (kernel := kernel_name(source, self._root))}

        def needs_of(kind: NeedKind, kernel: str, user: str, source: str = "") -> Iterator[Need]:
            for wwid in backings.of(kernel).luns:
                yield Need(wwid, kind, sanitize(user), boot, source, had_map=wwid in backings.mapped_luns)

        needs = {need for kind, source, user in users if source in devices for need in needs_of(kind, devices[source], user, source)}
        listed = {devices.get(source) for kind, source, _ in users if kind is NeedKind.ENTRY}
        for kernel, where in backings.own_mounts().items():
            if kernel not in listed:
                is_shared = backings.inventory.file_system_type(backings.inventory.device(kernel)) in CLUSTER_FILE_SYSTEMS
                needs.update(needs_of(NeedKind.SHARED_MOUNT if is_shared else NeedKind.MOUNT, kernel, where))
        mapped = backings.mapped_luns if self._needs else frozenset()
        has_unmapped = any(not need.had_map for need in self._needs or ())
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
        return scan, sanitize(next(filter(None, unknown.values()), ""))

    async def _store(self, needs: list[Need]) -> None:
        """Store the needs if they have changed. A failure must not hide the facts, and the next scan tries again."""
        if needs == self._stored:
            return
        try:
            await self._host.records.change(NEEDS_RECORD_KIND, {NEEDS_RECORD: msgspec.json.encode(needs)})
        except (PathmeshError, OSError) as error:
            if not self._store_failed:
                log.warning("failed to store the needed LUNs", why=str(error))
            self._store_failed = True
        else:
            self._stored, self._store_failed = needs, False


def _is_overdue(need: Need, scan: Scan, is_starting: bool) -> bool:
    return need.boot != scan.boot and not is_starting and need.kind not in scan.unread


def _facts(needs: Sequence[Need], scan: Scan, unknown: str) -> NeededLunFacts:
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
    )


SOURCES: tuple[Source, ...] = (Source(NeededLunFacts, NeededLunReader, interval=TICK_SECONDS, follows_maps=True),)
