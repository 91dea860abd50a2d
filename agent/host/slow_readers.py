"""The slow readers of this host as one group: what wakes them, and the cells that they add to a health poll."""

from collections.abc import Sequence

from agent.cluster.view.cluster_view import ClusterView
from agent.host.health.path_reasons import ReasonReader
from agent.host.health.periodic_checks import PeriodicChecks
from agent.host.readers.runner import ReaderRunner
from agent.host.readers.subjects import SubjectReader
from agent.host.storage.poll import StorageLoop
from agent.host.storage.readers import StorageReaders
from apply.cells.link_ages import Purpose
from apply.cells.node_facts import VisibleLun
from apply.cells.node_maps import NO_MAPS
from apply.config.login_portals import PORTAL_PREFIX
from gossip.events import Publish
from store.document import STORAGE_PREFIX
from store.health.cells import NVME_SUBSYSTEM, Cell


class SlowReaders:
    """All readers that are too slow for the health poll, and the runner of their jobs."""

    def __init__(
        self,
        view: ClusterView,
        storage_loop: StorageLoop,
        *,
        checks: PeriodicChecks,
        reasons: ReasonReader,
        subjects: Sequence[SubjectReader],
        storage_readers: StorageReaders,
    ) -> None:
        self._view = view
        self._storage_loop = storage_loop
        self._checks = checks
        self._reasons = reasons
        self._subjects = subjects
        self._storage_readers = storage_readers
        self.runner = ReaderRunner([*checks.jobs, reasons.job, *(subject.job for subject in subjects), *storage_readers.jobs()])
        self._own_maps = NO_MAPS
        self._own_luns: Sequence[VisibleLun] = ()
        self._own_subsystems: Sequence[object] = []

    async def refresh(self, purpose: Purpose) -> None:
        """Run the readers for a request. They must not see a fact that was read before it."""
        self._storage_loop.users.devices.expire()
        await self.runner.refresh(purpose=purpose)

    def on_change(self, change: Publish) -> None:
        """Wake the readers that a change of the cluster's configuration or health affects."""
        if any(key.startswith((STORAGE_PREFIX, PORTAL_PREFIX)) for key in change.keys):
            for job in self._checks.jobs_of_config:
                self.runner.wake(job)
        if self._view.own_name in change.health:
            self._follow_own_disks()
        if change.health or change.freshness:
            self.wake_due()

    def _follow_own_disks(self) -> None:
        """Notify the runner if this node's report has other maps, visible LUNs or NVMe subsystems than before."""
        view = self._view
        maps = view.maps(view.own_name)
        luns = view.node_facts(view.own_name).visible
        subsystems = [(nqn, cell.detail) for nqn, cell in view.cells_of(view.own_name, NVME_SUBSYSTEM).items()]
        has_changed = maps is not self._own_maps or luns != self._own_luns or subsystems != self._own_subsystems
        self._own_maps = maps
        self._own_luns = luns
        self._own_subsystems = subsystems
        if has_changed:
            self.runner.on_maps_changed()

    def wake_due(self) -> None:
        """Wake the readers of the subjects that are due."""
        for subject in self._subjects:
            if subject.is_due():
                self.runner.wake(subject.job)

    def on_applied(self) -> None:
        """Wake the readers whose facts an apply may have changed."""
        for subject in self._subjects:
            if subject.follows_apply:
                subject.on_applied()
                self.runner.wake(subject.job)

    def fact_cells(self) -> list[Cell]:
        """Return the cell of each subject of the audit."""
        return [subject.cell for subject in self._subjects]

    def add_cells(self, maps: Sequence[Cell]) -> list[Cell]:
        """Return the cells of a poll, extended with all storage information and the reasons of down paths."""
        if self._reasons.follow(maps):
            self.runner.wake(self._reasons.job)
        cells = [*self._storage_loop.cells(maps), *self._storage_readers.direct_disk_cells()]
        cells += self.fact_cells()
        cells += self._reasons.cells()
        return self._storage_readers.with_proxmox_cells(cells)
