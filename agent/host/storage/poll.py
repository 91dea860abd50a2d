"""The loop that polls the users of this host's maps: volume groups, mounts, iSCSI sessions and NVMe controllers.

The kernel is read in every poll, after events and after path failures (see `agent.host.storage.users`). LVM is queried less often (see
`agent.host.storage.lvm_cache`), and never directly after an event, because its probes could make the next step of a detach fail.

A poll runs `UserScanner`, `VolumeGroups` and `LoginStarter` in this order, and updates `PublishedUsers`. `CellAnnotator` then adds those
users to the cells of each health poll.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

import msgspec
import structlog

from agent.base.debounce import Debouncer, wait_for_event
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.host.shared_state import HostState
from agent.host.storage.cell_annotator import CellAnnotator
from agent.host.storage.guests.names import GuestNames
from agent.host.storage.known_namespaces import KnownNamespaces
from agent.host.storage.login_starter import LoginStarter
from agent.host.storage.lvm_cache import LvmCache, MapSummary
from agent.host.storage.published_users import PublishedUsers
from agent.host.storage.users import UserScanner
from agent.host.storage.volume_groups import VolumeGroups
from apply.cells.storage import DiscoveredVolumeGroups, StorageDetail
from apply.config.expected_portals import is_enabled_on
from apply.config.login_portals import PortalPolicy, login_target_of
from apply.config.model import Model, Storage
from apply.config.nvme_targets import nvme_target_of
from apply.health.maps.inputs import MapUsage
from apply.host.kernel.iscsi import count_iscsi_sessions
from apply.host.run_command import HostProgramRunner, ProgramRunner
from apply.options.option import Scope
from apply.tasks.storage_lock import read_storage_lock
from apply.volumes.direct.scan import PROBE_SECONDS
from apply.volumes.lvm import Lvm
from apply.volumes.unmounts import Unmounts
from apply.volumes.usage import HostUsage
from apply.volumes.vg_health import LvmState, groups_by_lun, groups_for_inference
from store.codes.storages import STORAGES_NOT_LOOKED_AT
from store.errors import PathmeshError
from store.health.cells import STORAGE, STORAGE_GROUPS, Cell, content_hash, mark_unknown
from store.limits import limit
from store.threads import run_in_own_thread

CHANGE_DELAY_SECONDS = 0.2
"""The delay between an event or a path failure and the scan, so that the health poll and its report come first."""
CHANGE_PAUSE_FACTOR = 20
"""The pause after such a scan as a multiple of its duration, up to the poll interval. It bounds the cost of a storm of events."""
STORAGE_STALE_SECONDS = 90.0
"""How long after its start a poll's result is valid, but at least three intervals. A poll may have to wait for LVM."""

log = structlog.get_logger("host")


class StorageLoop:
    """Loop that polls the storages at a fixed interval, and immediately when woken."""

    def __init__(
        self,
        state: HostState,
        view: ClusterView,
        programs: ProgramRunner | None,
        *,
        allowed: Callable[[], Awaitable[PortalPolicy]],
        desired_config: Callable[[], Awaitable[ConfigView | None]],
        known_namespaces: KnownNamespaces,
        unmounts: Unmounts,
        on_unannounced_change: Callable[[], None],
        simulated_root: Path | None,
        proxmox_dir: Path | None,
        storage_cfg: Path | None,
        root: Path = Path("/"),
        monotonic: Callable[[], float] = time.monotonic,
        wall: Callable[[], float] = time.time,
    ) -> None:
        """Create the loop. If `programs` is None, the host is not polled (`multipath.storage_tools = off`).

        `allowed()` returns the portals at which the host may log in. `desired_config()` returns the configuration for logins, which
        can differ from the cluster's (see `ApplyLoop.desired_config`). With `simulated_root`, only the users of maps are polled, from
        that directory. The names of guests are read from `proxmox_dir`, and the storage locks from `storage_cfg`.
        """
        self.lvm = Lvm(programs, root) if programs is not None else None
        self._state = state
        self._view = view
        self._programs = programs
        self._known_namespaces = known_namespaces
        self._interval = state.settings.poll_interval_ms / 1000
        self._root = simulated_root or root
        self._simulated = simulated_root is not None
        self._monotonic = monotonic
        self._wall = wall
        read_lock = partial(read_storage_lock, HostProgramRunner(), root, storage_cfg)
        self._volume_groups = VolumeGroups(state.name, view, LvmCache(self.lvm, read_lock, root)) if self.lvm is not None else None
        self._logins = LoginStarter(state, view, allowed, desired_config, self._root, storage_cfg, monotonic)
        self._published = PublishedUsers()
        self._annotator = CellAnnotator(self._published, self._on_path_lost)
        self._missing_storages: frozenset[str] = frozenset()
        self._scan_requested_at = -math.inf
        names = GuestNames(proxmox_dir, HostProgramRunner(), monotonic, self.wake) if proxmox_dir is not None else None
        self.users = UserScanner(self._root, programs, names, self._interval, monotonic, unmounts, on_unannounced_change)
        self._changes = Debouncer(CHANGE_DELAY_SECONDS)
        self._has_path_failed = False
        self._created_at = monotonic()
        self._polled_at = -math.inf
        """The monotonic start time of the poll that produced the current cells and uses."""
        self._cells: list[Cell] = []
        self.targets: frozenset[str] | None = None
        """The lower-case names of the iSCSI targets that this host is logged in to, or None if they were not polled."""

    def wake(self, *, force: bool = False) -> None:
        """Poll immediately. With `force`, also query LVM and retry logins, regardless of recent results."""
        if force:
            if self._volume_groups is not None:
                self._volume_groups.invalidate()
            self._logins.retry_now()
        self._state.storages.set()

    def look_for_groups(self, storages: frozenset[str]) -> None:
        """Record the storages of Proxmox VE whose group LVM's last report lacks. Another node's new group causes no event here."""
        if not storages <= self._missing_storages:
            self.wake()
        self._missing_storages = storages

    def request_scan(self) -> None:
        """Poll all devices immediately, and trigger a health poll afterwards even if the result is unchanged."""
        self.users.devices.expire()
        self._scan_requested_at = self._monotonic()
        self._state.storages.set()

    def on_listening(self, is_listening: bool) -> None:
        """Record whether this machine's kernel events arrive. They say nothing about a simulated host."""
        self.users.devices.set_listening(is_listening and not self._simulated)

    def on_device(self, kernel: str | None) -> None:
        """Schedule the reading of a device that has had an event, or of all devices if events were lost."""
        self.users.devices.expire(kernel)
        if self.users.devices.is_listening and (kernel is None or kernel.startswith(("dm-", "nvme"))):
            self._changes.trigger()

    def on_mounts_changed(self) -> None:
        """Schedule a scan, because a namespace's use must be seen before its removal."""
        if self.usage.namespaces:
            self._changes.trigger()

    def on_storage_edit(self) -> None:
        """Make the next poll scan the processes, because a disconnect may follow a storage's removal within seconds.

        The cached scan may still list a process that has ended since, such as the `vgchange` that released a namespace.
        """
        if self.usage.namespaces:
            self.users.open_files.expire()

    async def refresh_users(self) -> None:
        """Scan and publish the users of all maps and the active volumes now, even if a poll is waiting for LVM. A failure is raised."""
        if not self._can_scan:
            return
        before = self.users.uses
        await self.users.poll(full=True)
        if self.users.uncertain or self.users.uses != before:  # a second scan distinguishes a new user from a probe
            await asyncio.sleep(PROBE_SECONDS)
            await self.users.poll()
        cells = self._cells
        if self._volume_groups is not None:
            cells = self._volume_groups.with_usage(cells, self._view.host_config.model, self.usage, self._wall())
        self._publish(cells, self._polled_at)

    @property
    def _can_scan(self) -> bool:
        return (self._programs is not None or self._simulated) and self.users.shows_users

    @property
    def maps(self) -> MapSummary:
        """The state of the maps at the last health poll."""
        return self._annotator.maps

    @property
    def usage(self) -> HostUsage:
        """The users of the maps at the last scan."""
        return self.users.usage

    @property
    def uses(self) -> Mapping[str, tuple[str, ...]]:
        """The users of each map whose usage is known, by WWID."""
        return self._published.uses

    @property
    def map_usage(self) -> MapUsage:
        """Which maps are in use. If the last poll is too old, no map is known to be unused."""
        usage = self._published.map_usage
        if self._is_too_old(self._polled_at):
            return msgspec.structs.replace(usage, in_use={wwid: True for wwid, in_use in usage.in_use.items() if in_use})
        return usage

    @property
    def namespace_usage(self) -> MapUsage:
        """Which namespaces are in use, or were at their removal. If the last scan is too old, that is unknown."""
        usage = self._published.namespace_usage
        return MapUsage() if usage.scanned_at is None or self._is_too_old(usage.scanned_at) else usage

    @property
    def lvm_state(self) -> LvmState | None:
        """The latest LVM state, or None if this host is not polled."""
        return self._volume_groups.state if self._volume_groups is not None else None

    @property
    def is_stale(self) -> bool:
        """Whether the result of the last poll is too old to be trusted."""
        return self._programs is not None and self._is_too_old(max(self._polled_at, self._created_at))

    def _is_too_old(self, started: float) -> bool:
        return self._monotonic() - started > max(STORAGE_STALE_SECONDS, 3 * self._interval)

    def cells(self, maps: Sequence[Cell]) -> list[Cell]:
        """Return the cells of a health poll with each map's users (`used_by`) added, followed by the cells of this node's storages.

        If a map has no `used_by`, its usage is unknown.
        """
        before = self.maps
        annotated = self._annotator.annotate(maps, is_current=not self._is_too_old(self._polled_at))
        if not before.polled or self.maps.readable != before.readable:
            self._state.storages.set()  # the LVM query depends on this
        storage_cells = self._stale_cells() if self.is_stale else self._cells
        return [*annotated, *storage_cells]

    async def run(self) -> None:
        """Poll until cancelled."""
        if self._programs is None and not self._simulated:
            return
        await self.users.resume(await self._known_namespaces.load())
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._poll_forever(), name="storage-polls")
                group.create_task(self._follow_changes(), name="device-changes")
        finally:
            await self._logins.cancel_attempt()
            await self.users.stop()
            await self._logins.stop()

    # -- polling ------------------------------------------------------------------------------------------------------

    async def _poll_forever(self) -> None:
        while True:
            self._state.storages.clear()
            try:
                if self._programs is not None and self._volume_groups is not None:
                    await self._poll(self._programs, self._volume_groups)
                else:
                    await self._poll_simulated_host()
                await self._known_namespaces.save(self.usage)
            except Exception as error:  # the loop must survive whatever the host's files contain
                log.error("failed to poll storages", why=str(error), exc_info=not isinstance(error, PathmeshError))
            await wait_for_event(self._state.storages, self._interval)

    async def _follow_changes(self) -> None:
        """Scan after events and path failures, even while a poll waits for LVM. The result keeps the age of the last poll."""
        while True:
            await self._changes.wait()
            started = self._monotonic()
            has_path_failed = self._has_path_failed
            self._has_path_failed = False
            try:
                if self._can_scan:
                    await (self.users.scan_guests() if has_path_failed else self.users.scan_devices())
                    self._publish(self._cells, self._polled_at)
                    await self._known_namespaces.save(self.usage)
            except Exception as error:  # as above
                log.error("failed to scan the users of maps", why=str(error), exc_info=not isinstance(error, PathmeshError))
            self._changes.pause(min(CHANGE_PAUSE_FACTOR * (self._monotonic() - started), self._interval))

    def _on_path_lost(self) -> None:
        self._has_path_failed = True
        self._changes.trigger()

    async def _poll(self, programs: ProgramRunner, volume_groups: VolumeGroups) -> None:
        started = self._monotonic()
        model = self._view.host_config.model
        local_storages = self._local_storages()
        await self.users.poll()
        await volume_groups.refresh(model, local_storages, self.usage, self.maps, self._missing_storages)
        session_counts = await run_in_own_thread(count_iscsi_sessions, self._root)
        self.targets = frozenset(target for target, _, _ in session_counts)
        await self._logins.read_controllers(local_storages)
        await self._logins.update(programs, session_counts)
        volume_groups.update_history()
        self._store_result(model, local_storages, volume_groups, started)

    async def _poll_simulated_host(self) -> None:
        """Poll the users of a simulated host's maps, if it shows them, and its NVMe controllers. It has no LVM and no iSCSI."""
        started = self._monotonic()
        storages = self._local_storages()
        targets = [(storage, target) for storage in storages if (target := nvme_target_of(storage)) is not None]
        if targets:
            await self._logins.read_controllers(storages)
            await self._logins.read_approvals()
        cells = [self._logins.cell(storage, target, self._wall()) for storage, target in targets]
        if self.users.shows_users:
            await self.users.poll()
            self._publish(cells, started)
        elif [*map(content_hash, cells)] != [*map(content_hash, self._cells)]:
            self._cells = cells
            self._state.poll.set()

    def _local_storages(self) -> list[Storage]:
        return [storage for storage in self._view.host_config.model.storages.values() if is_enabled_on(storage, self._state.name)]

    def _store_result(self, model: Model, local_storages: Sequence[Storage], volume_groups: VolumeGroups, started: float) -> None:
        """Derive the uses and the storages' cells from the poll that began at `started`, and publish them."""
        lvm_state = volume_groups.state
        groups, copies, twins = groups_by_lun(lvm_state, model)
        cells = []
        for storage in local_storages:
            target = login_target_of(storage)
            if storage.type == Scope.LVM:
                cells.append(volume_groups.cell(storage, model, lvm_state, self._wall()))
            elif target is not None:
                cells.append(self._logins.cell(storage, target, self._wall()))
        inferred = groups_for_inference(model, groups)
        if inferred:
            reported = DiscoveredVolumeGroups(dict(sorted(inferred.items())[: limit("inferred_groups")]))
            cells.append(Cell(STORAGE_GROUPS, "groups", "healthy", (), reported.to_plain(), {}, self._wall()))
        self._published.record_groups((groups, copies, twins))
        self._publish(cells, started)

    def _publish(self, cells: list[Cell], started: float) -> None:
        """Store the latest uses and the cells of the poll that began at `started`. Trigger a health poll if they changed."""
        users_changed = self._published.update(self.users, self._annotator.polled, started)
        has_changed = users_changed or [*map(content_hash, cells)] != [*map(content_hash, self._cells)]
        was_requested = self._scan_requested_at > self._polled_at
        self._cells = cells
        self._polled_at = started
        if has_changed:
            self._annotator.clear_details()
        if has_changed or was_requested:
            self._state.poll.set()

    def _stale_cells(self) -> list[Cell]:
        """Return the cells to publish when polls fail or hang. Each storage is unknown, with its last known state attached."""
        cells_by_id = {cell.id: cell for cell in self._cells if cell.kind == STORAGE}
        for storage in self._local_storages():
            if storage.type == Scope.LVM or login_target_of(storage) is not None:
                unknown = Cell(STORAGE, storage.id, "unknown", (), StorageDetail(storage.type).to_plain(), {}, self._wall())
                cells_by_id.setdefault(storage.id, unknown)
        stale = (mark_unknown(cell, STORAGES_NOT_LOOKED_AT) for cell in cells_by_id.values())
        return [*stale, *(cell for cell in self._cells if cell.kind != STORAGE)]
