"""The loop that finds the SAN disks that this host uses through a path device instead of a map."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence

import structlog
from msgspec.structs import replace

from agent.host.storage.guests.names import GuestNames, named_guests
from apply.cells.direct_disks import GUESTS_PER_DISK, DirectDisk, DirectDiskReport, PathlessStorage, direct_disk_cells
from apply.volumes.direct.scan import confirm_uses
from store.errors import PathmeshError
from store.health.cells import Cell

POLLS_PER_SCAN = 5
"""The time between scans in poll intervals. A use that ends within this time never becomes a problem."""
STALE_SECONDS = 90.0
"""How long the result of a scan is valid, but at least three times the time between scans."""

log = structlog.get_logger("host")


class DirectDiskLoop:
    """Loop that calls `scan(full)`, and then `on_change()` if the result has changed. A simulated host without devices returns None."""

    def __init__(
        self,
        scan: Callable[[bool], Awaitable[DirectDiskReport | None]],
        poll_seconds: float,
        on_change: Callable[[], None],
        monotonic: Callable[[], float] = time.monotonic,
        names: GuestNames | None = None,
    ) -> None:
        self._scan = scan
        self._interval = POLLS_PER_SCAN * poll_seconds
        self._on_change = on_change
        self._monotonic = monotonic
        self._names = names
        self._lock = asyncio.Lock()
        self._report: DirectDiskReport | None = None
        self._published: tuple[object, list[Cell]] = (None, [])
        """The last cells, and the inputs that they were built from."""
        self._scanned_at = monotonic()

    def cells(self, pathless: Sequence[PathlessStorage] = (), unread: Sequence[str] = ()) -> list[Cell]:
        """Return the cells to publish: none before the first scan, and the last result marked as unknown while scans fail or hang.

        `pathless` and `unread` are the part of the report that comes from storage.cfg.
        """
        if self._report is None and not pathless and not unread:
            return []
        report = self._report or DirectDiskReport((), False)
        current = report.complete and self._monotonic() - self._scanned_at <= max(STALE_SECONDS, 3 * self._interval)
        inputs = (report, current, pathless, unread, self._names.by_id if self._names is not None else None)
        if inputs != self._published[0]:
            disks = [self._with_names(disk) for disk in report.disks]
            self._published = (
                inputs,
                direct_disk_cells(disks, time.time(), current=current, pathless=pathless, unread=[*unread, *report.unread]),
            )
        return self._published[1]

    async def run(self) -> None:
        """Scan until cancelled."""
        try:
            while True:
                await self.run_once()
                await asyncio.sleep(self._interval)
        finally:
            if self._names is not None:
                await self._names.stop()

    async def run_once(self) -> None:
        """Scan once. A failure leaves the last result in place."""
        try:
            await self._update(full=False)
        except Exception as error:  # the loop must survive whatever the host's files contain
            log.error("failed to scan for disks without a map", why=str(error), exc_info=not isinstance(error, PathmeshError | OSError))

    async def refresh_users(self) -> None:
        """Scan all users now. A failure is raised."""
        await self._update(full=True)

    async def _update(self, *, full: bool) -> None:
        async with self._lock:
            report = await self._scan(full)
        if report is not None:
            report = report._replace(disks=confirm_uses(report.disks, self._report.disks if self._report is not None else ()))
            if self._names is not None:
                guests = (guest for disk in report.disks if disk.guests for guest in disk.guests.running or ())
                self._names.request(frozenset(guest.id for guest in guests if guest.id is not None))
        self._scanned_at = self._monotonic()
        if report != self._report:
            self._report = report
            self._on_change()

    def _with_names(self, disk: DirectDisk) -> DirectDisk:
        if not disk.guests:
            return disk
        return replace(disk, guests=named_guests(disk.guests.running or (), self._names, GUESTS_PER_DISK, complete=disk.guests.complete))
