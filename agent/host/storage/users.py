"""The scans for the users of this host's maps, as the kernel shows them.

    scan            devices                  open counts   processes
    poll            those that changed       yes           if two polls see a new count, or after their pause
    after events    those that changed       no            if a namespace may have been released or removed
    path failure    those that changed       yes           yes, for guests
    request         all                      yes           yes

On a host with namespaces, a mount counts as an event. A swap area and a guest that starts on an active volume cause none,
so every poll reads the mounts and the open counts.
Tools probe a device after its events, so a scan after events reads no counts.

The guests on image files change no open count. They are taken from the shared scan of the processes, after its pause or a guest's end.

The kernel has no open count for an NVMe namespace, so it is derived from the shared scan of the processes.

Periodic scans use the caches of `UserScanner`. A check before a write or a deletion must not use them.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from agent.host.storage.guests.names import GuestNames
from agent.host.storage.guests.tracker import GuestTracker
from agent.host.storage.open_counts import OpenerTracker
from agent.host.storage.releases import ReleaseTracker
from apply.cells.guests import Guest, Guests
from apply.cells.nvme_subsystem import FORMER_SUFFIX
from apply.host.device_mapper import read_open_counts
from apply.host.run_command import ProgramRunner
from apply.volumes.inventory.device_cache import DeviceCache
from apply.volumes.inventory.open_files import OpenFileScanner
from apply.volumes.unannounced_use import UnannouncedUse, unannounced_use
from apply.volumes.unmounts import Unmounts
from apply.volumes.usage import OPEN_COUNTS_COMMAND, HostUsage, can_run_guests, parse_open_counts, scan_usage
from store.disk_read import DiskRead
from store.errors import UnavailableError
from store.threads import WorkerThread, run_in_own_thread

FULL_SCAN_POLLS = 30
"""The time between two readings of all devices, in poll intervals. They find the changes whose events were lost."""
OPEN_COUNT_TIMEOUT_SECONDS = 10.0
"""How long a scan waits for the kernel or for dmsetup. After that, the open counts are unknown."""
OWN_READERS_WAIT_SECONDS = 2.0
"""How long a poll waits for the agent's own programs to close devices before it reads the open counts."""


class UserScanner:
    """The last scan of the host below `root`. Without `programs`, the host is simulated, and has its open counts in a file."""

    def __init__(
        self,
        root: Path,
        programs: ProgramRunner | None,
        names: GuestNames | None,
        poll_seconds: float,
        monotonic: Callable[[], float],
        unmounts: Unmounts | None = None,
        on_unannounced_change: Callable[[], None] = lambda: None,
    ) -> None:
        self.devices = DeviceCache(root, FULL_SCAN_POLLS * poll_seconds, monotonic)
        self.open_files = OpenFileScanner(root, monotonic)
        """The host's other periodic readers share these two."""
        self.usage = HostUsage()
        self.uses: dict[str, tuple[str, ...]] = {}
        """The uses of each map, including its processes, by WWID."""
        self.uncertain: set[str] = set()
        """The maps that may have further uses."""
        self.unannounced = UnannouncedUse()
        self._on_unannounced_change = on_unannounced_change
        self.releases = ReleaseTracker(root, self.open_files, unmounts or Unmounts())
        self._monotonic = monotonic
        self._root = root
        self._programs = programs
        self._counts_file = root / "run" / "open-counts"
        self._counts: Mapping[str, int] = {}
        self._former: set[str] = set()
        self._released: set[str] = set()
        """The numbers of the namespaces' former devices at the last count, and of those that had no user."""
        self._count_thread = WorkerThread("open-counts", may_hang=True)
        self._count_query: asyncio.Future[dict[str, int] | None] | None = None
        """The last query of the kernel's open counts. It may outlast its scan."""
        self._lock = asyncio.Lock()
        self._openers = OpenerTracker(self.open_files)
        self._images: Mapping[str, Collection[Guest]] = {}
        self._guest_tracker = GuestTracker(names)
        self._hypervisor_check = DiskRead(partial(can_run_guests, root))
        self._has_hypervisor = True

    @property
    def guests(self) -> Mapping[str, Guests]:
        """The guests on each map, by WWID."""
        return self._guest_tracker.by_wwid

    @property
    def shows_users(self) -> bool:
        """Whether the host can be scanned. A simulated host can only after a LUN has had a user."""
        return self._programs is not None or self._counts_file.exists()

    async def resume(self, earlier: HostUsage) -> None:
        """Let the next scan look for the namespaces that an earlier run of the agent has seen."""
        async with self._lock:
            numbers = {device.number for device in self.usage.namespaces}
            unknown = (device for device in earlier.namespaces if device.number not in numbers)
            stacked = {wwid: (*self.usage.stacked.get(wwid, ()), *above) for wwid, above in earlier.stacked.items()}
            self.usage = replace(self.usage, namespaces=(*self.usage.namespaces, *unknown), stacked={**self.usage.stacked, **stacked})

    async def poll(self, *, full: bool = False) -> None:
        """Scan the devices and their open counts. A `full` scan uses no earlier result."""
        with suppress(TimeoutError):
            self._has_hypervisor = await self._hypervisor_check.latest()
        async with self._lock:
            if full:
                self.devices.expire()
                self.open_files.expire()
            usage, own_pids = await self._read_with_counts(OWN_READERS_WAIT_SECONDS, fresh=full)
            await self._openers.update(usage, self._counts, own_pids, fresh=full)
            await self._find_images(usage)
            self._store(usage)

    async def scan_devices(self) -> None:
        """Read the devices that have had events."""
        async with self._lock:
            usage = await self._scan(after_event=True)
            self._openers.follow_devices(usage)
            self._store(usage)

    async def scan_guests(self) -> None:
        """Read the devices that have had events, and find the guests that run now."""
        async with self._lock:
            usage, own_pids = await self._read_with_counts(0.0, fresh=True)
            if not usage.namespaces:  # otherwise their counts have just needed a scan of the processes
                self.open_files.expire()  # no open count reveals a new guest on a path device
            await self._openers.update_guests(usage, self._counts, own_pids)
            await self._find_images(usage)
            self._store(usage)

    async def stop(self) -> None:
        """Cancel the background work."""
        await self._guest_tracker.stop()

    async def _scan(self, *, after_event: bool = False) -> HostUsage:
        """Scan the devices. A former device of a namespace is forgotten once it has been counted without a user."""
        held = tuple(device for device in self.usage.namespaces if device.number not in self._released)
        before, started = replace(self.usage, namespaces=held), self._monotonic()

        def scan() -> HostUsage:
            usage = scan_usage(self._root, self.devices, before)
            self.releases.update(usage, started, after_event=after_event)
            return usage

        return await run_in_own_thread(scan)

    async def _find_images(self, usage: HostUsage) -> None:
        may_have_images = self._has_hypervisor and bool(usage.mounted)
        self._images = await run_in_own_thread(self.open_files.read_images, usage.mounted) if may_have_images else {}

    async def _count_namespaces(self, usage: HostUsage, *, fresh: bool) -> dict[str, int]:
        """Return the open counts of the namespaces, or an empty dict if some processes cannot be read."""
        if not usage.namespaces:
            return {}
        former = {device.number for device in usage.namespaces if device.wwid.endswith(FORMER_SUFFIX)}
        has_new_loss, self._former = not former <= self._former, former
        scan = await run_in_own_thread(lambda: self.open_files.read(fresh=fresh or has_new_loss))
        if scan.unread:
            return {}
        counts = {}
        for number in (device.number for device in usage.namespaces):
            has_hidden_mount = number in scan.mounted and number not in usage.mounted
            processes = sum(not process.is_probe for process in scan.openers.get(number, ()))
            counts[number] = usage.explained[number] + processes + has_hidden_mount
        return counts

    async def _read_with_counts(self, wait_seconds: float, *, fresh: bool) -> tuple[HostUsage, frozenset[int]]:
        """Update the open counts. Return the usage, and the agent's probes that still run after `wait_seconds`."""
        usage = await self._scan()
        own_pids = await self._programs.wait_for_readers(wait_seconds) if self._programs is not None else frozenset()
        before, self._counts = self._counts, await self._read_counts(usage)
        # Each holder keeps its device open, so a count also reveals a holder that came or went without an event.
        counted = (device for device in usage.all_devices if not device.kernel.startswith("nvme"))
        changed = [device for device in counted if before.get(device.number) not in (None, self._counts.get(device.number))]
        if changed and self.devices.is_listening:
            for device in changed:
                self.devices.expire(device.kernel)
            usage = await self._scan()
        self._counts = {**self._counts, **await self._count_namespaces(usage, fresh=fresh)}
        self._released = {number for number in self._former if self._counts.get(number) == 0 and not usage.unread}
        return usage, own_pids

    async def _read_counts(self, usage: HostUsage) -> dict[str, int]:
        """Return the open count of each device by device number, or an empty dict if they cannot be read."""
        if self._programs is None:
            return parse_open_counts(self._counts_file.read_text())
        numbers = {device.number for device in usage.all_devices if device.kernel.startswith("dm-")}
        if not numbers:
            return {}
        if self._count_query is not None and not self._count_query.done():
            return {}  # a thread that hangs in the kernel cannot be stopped, and further queries would pile up behind it
        query = self._count_query = self._count_thread.run(_ask_kernel, numbers, self._root)
        await asyncio.wait([query], timeout=OPEN_COUNT_TIMEOUT_SECONDS)
        if not query.done():
            return {}  # dmsetup would hang in the same ioctl
        if (counts := query.result()) is not None:
            return counts
        # dmsetup creates a missing control device, and knows the ioctl numbers of every architecture.
        try:
            output = await self._programs.run(*OPEN_COUNTS_COMMAND, seconds=OPEN_COUNT_TIMEOUT_SECONDS)
        except UnavailableError:
            return {}
        return {} if output.status else parse_open_counts(output.stdout)

    def _store(self, usage: HostUsage) -> None:
        self._guest_tracker.update(usage, self._openers, self._images, has_hypervisor=self._has_hypervisor)
        uses, opened, uncertain = dict(usage.uses), self._openers.uses, set()
        for device in usage.devices:
            uses[device.wwid] += opened.get(device.number, ())
            if usage.unread or device.number not in self._openers.counted:
                uncertain.add(device.wwid)
        self.usage, self.uses, self.uncertain = usage, uses, uncertain
        unannounced = unannounced_use(usage, self._openers.openers, self._openers.counted)
        if unannounced != self.unannounced:
            self.unannounced = unannounced
            self._on_unannounced_change()


def _ask_kernel(numbers: Collection[str], root: Path) -> dict[str, int] | None:
    """Return the open counts, or None if the control device is missing or refuses the query. This call blocks."""
    try:
        return read_open_counts(numbers, root)
    except OSError:
        return None
