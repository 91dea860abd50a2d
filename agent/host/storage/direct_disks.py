"""The reader that finds the SAN disks that this host uses through a path device instead of a map."""

import time
from collections.abc import Awaitable, Callable, Sequence

from msgspec.structs import replace

from agent.host.readers.runner import Job
from agent.host.storage.guests.names import GuestNames, named_guests
from apply.cells.direct_disks import GUESTS_PER_DISK, DirectDisk, DirectDiskReport, PathlessStorage, direct_disk_cells
from apply.volumes.direct.scan import confirm_uses
from store.health.cells import Cell

POLLS_PER_SCAN = 5
"""The time between scans in poll intervals. A use that ends within this time never becomes a problem."""
STALE_SECONDS = 90.0
"""How long the result of a scan is valid, but at least three times the time between scans."""


class DirectDiskReader:
    """The last result of `scan(full)`, which a failure leaves in place. A simulated host without devices returns None.

    `on_change()` is called when the result changes. A requested scan is a full one, which uses no cached users.
    """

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
        self._report: DirectDiskReport | None = None
        self._published: tuple[object, list[Cell]] = (None, [])
        """The last cells, and the inputs that they were built from."""
        self._scanned_at = monotonic()
        self.job = Job("direct-disks", self._read, self._interval, on_request=True)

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

    async def stop(self) -> None:
        """Cancel the reading of the guests' names, which runs in the background."""
        if self._names is not None:
            await self._names.stop()

    async def _read(self, requested: bool) -> None:
        report = await self._scan(requested)
        if report is not None:
            report = report._replace(disks=confirm_uses(report.disks, self._report.disks if self._report is not None else ()))
            if self._names is not None:
                guests = (guest for disk in report.disks if disk.guests for guest in disk.guests.listed)
                self._names.request(frozenset(guest.id for guest in guests if guest.id is not None))
        self._scanned_at = self._monotonic()
        if report != self._report:
            self._report = report
            self._on_change()

    def _with_names(self, disk: DirectDisk) -> DirectDisk:
        if not disk.guests:
            return disk
        found = disk.guests
        named = named_guests(found.running or (), found.on_images or (), self._names, GUESTS_PER_DISK, complete=found.complete)
        return replace(disk, guests=named)
