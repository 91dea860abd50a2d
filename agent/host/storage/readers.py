"""The slow readers that add to this host's storages: the disks that are in use without a map, and the files of Proxmox VE."""

import time
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from agent.base.settings.schema import Settings
from agent.cluster.view.cluster_view import ClusterView
from agent.host.access import HostAccess
from agent.host.readers.runner import Job
from agent.host.shared_state import HostState
from agent.host.storage.direct_disks import DirectDiskReader
from agent.host.storage.guests.names import GuestNames
from agent.host.storage.poll import StorageLoop
from agent.host.storage.proxmox import ProxmoxMonitor
from agent.host.storage.proxmox_members import members_cell
from agent.host.storage.proxmox_polling import StorageCfgWatcher
from apply.cells.direct_disks import DirectDiskReport
from apply.health.identify_paths import identify_path
from apply.host.kernel.system import shows_devices
from apply.host.run_command import HostProgramRunner
from apply.syntax.proxmox_members import Members
from apply.volumes.direct.scan import DirectDiskScanner
from store.health.cells import Cell
from store.kv import Records
from store.threads import run_in_own_thread

_NOT_READ = "the setting proxmox.storage_cfg is empty"


class StorageReaders:
    """The two readers, either of which a host may lack. `mapped_paths()` is called in a worker thread."""

    def __init__(
        self,
        settings: Settings,
        state: HostState,
        *,
        access: HostAccess,
        view: ClusterView,
        records: Records,
        storage_loop: StorageLoop,
        mapped_paths: Callable[[], Mapping[str, str]],
    ) -> None:
        self._settings = settings
        self._state = state
        self._access = access
        self._storage_loop = storage_loop
        self._mapped_paths = mapped_paths
        self._proxmox = self._create_proxmox_monitor(view, records)
        self._direct_disks = self._create_direct_disk_reader()
        self.monitored = self._proxmox.requested.monitored if self._proxmox is not None else None
        """The function that adds the LUNs of Proxmox VE to those of the configuration, if its files are read."""
        self.has_no_devices = False
        """Whether this is a simulated host whose LUN file describes no user."""

    def _create_proxmox_monitor(self, view: ClusterView, records: Records) -> ProxmoxMonitor | None:
        """Return None if the settings name no storage.cfg."""
        storage_cfg, state, access = self._settings.storage_cfg, self._state, self._access
        if storage_cfg is None:
            return None
        watcher = StorageCfgWatcher(storage_cfg, HostProgramRunner(), records, state.poll.set, is_proxmox_host=access.is_proxmox_host)
        monitor_only = self._settings.multipath.monitor_only
        return ProxmoxMonitor(state.name, watcher, self._storage_loop, view, records, root=access.guarded_root, monitor_only=monitor_only)

    def _create_direct_disk_reader(self) -> DirectDiskReader | None:
        """Return None if this host's devices are not polled."""
        root, settings, wake_poll = self._access.polled_root, self._settings, self._state.poll.set
        if root is None:
            return None
        users = self._storage_loop.users  # its scans of devices and processes are shared, because they are expensive
        scanner = DirectDiskScanner(root, identify_path, users.open_files, users.devices, disks=self._access.disks(root))
        scan = partial(self._scan_direct_disks, root, scanner)
        names = GuestNames(settings.proxmox_dir, HostProgramRunner(), time.monotonic, wake_poll) if settings.proxmox_dir else None
        return DirectDiskReader(scan, settings.multipath.poll_interval_ms / 1000, wake_poll, names=names)

    def jobs(self) -> list[Job]:
        """Return the jobs of the readers that this host has."""
        jobs = []
        if self._direct_disks is not None:
            jobs.append(self._direct_disks.job)
        if self._proxmox is not None:
            jobs += self._proxmox.jobs
        return jobs

    async def load(self) -> None:
        """Load the stored state of Proxmox VE's storages. Call it before the first poll."""
        if self._proxmox is not None:
            await self._proxmox.load()

    async def stop(self) -> None:
        """Cancel the readings that run in the background."""
        if self._direct_disks is not None:
            await self._direct_disks.stop()

    def direct_disk_cells(self) -> list[Cell]:
        """Return the cells with the disks that are in use without a map, and with the storages that have no host paths."""
        if self._direct_disks is None:
            return []
        if self._proxmox is not None:
            return self._direct_disks.cells(*self._proxmox.pathless())
        return self._direct_disks.cells(unread=[f"storage.cfg ({_NOT_READ})"] if self._access.is_proxmox_host else ())

    def with_proxmox_cells(self, cells: list[Cell]) -> list[Cell]:
        """Return the cells of a poll, extended with the storages and the nodes of Proxmox VE."""
        if self._proxmox is not None:
            return [*self._proxmox.cells(cells), self._proxmox.members_cell(cells)]
        return [*cells, members_cell(Members(), error=_NOT_READ if self._access.is_proxmox_host else "")]

    async def _scan_direct_disks(self, root: Path, scanner: DirectDiskScanner, full: bool) -> DirectDiskReport | None:
        """Return the disks in use without a map, or None for a simulated host that does not show its devices."""
        report = None
        if shows_devices(root):
            own_pids = await self._access.programs.wait_for_readers(0.0)
            report = await run_in_own_thread(lambda: scanner.scan(self._mapped_paths(), own_pids, full=full))
        # A simulated host may show its disks although its LUN file describes no user.
        is_unused = report is None or (report.complete and not report.disks and not self._storage_loop.users.shows_users)
        self.has_no_devices = is_unused and not (self._access.is_real or self._access.has_tools)
        return report
