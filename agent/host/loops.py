"""The facade that wires and runs this host's loops: apply, tasks, the polls and the slow readers.

The apply loop waits for the first health poll, because rendering depends on the installed tools. An apply that changes the
host is followed immediately by a poll. The poll loop wakes the apply loop when multipathd starts or stops.

Each part receives the parts that were built before it. Seven cycles remain, in which a part calls a later one through a method of `Host`:

    caller        later part    method              why that part is built later
    host access   poll loop     _report_other_disk  it reads the host through the access
    storage loop  slow readers  _wake_due_readers   they use the storage loop's scan of the devices
    storage loop  apply loop    _desired_config     it reports to the poll loop, which publishes the storages' cells
    collector     poll loop     _poll_context       it runs the collector
    slow readers  poll loop     _report_reasons     it publishes the readers' cells
    slow readers  poll loop     _report_facts       likewise
    slow readers  task loop     _retiring           it waits for the poll loop, which publishes the readers' cells

No constructor may call these methods.
"""

import asyncio
import os
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from agent.base.debounce import EDIT_DEBOUNCE_SECONDS, Debouncer
from agent.base.runtime_files import RuntimeFiles
from agent.base.settings.schema import Settings
from agent.base.statedir.applied_clock import AppliedClock
from agent.base.statedir.node_records import NodeRecords
from agent.cluster.events.log import EventLog
from agent.cluster.san.ports import path_ends
from agent.cluster.view.clock_skew import ClockSkew
from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.config_view import ConfigView
from agent.cluster.view.connectivity import Connectivity
from agent.cluster.view.exclusive_volumes import PeerVolumes
from agent.cluster.view.expiry.maintenance import MAINTENANCE_PREFIX
from agent.cluster.view.expiry.timers import boot_id
from agent.cluster.view.last_snapshot import LastSnapshot
from agent.cluster.view.queries.trials import canary_token
from agent.host.access import HostAccess
from agent.host.apply_loop import ApplyLoop
from agent.host.desired_state import DesiredStateBuilder
from agent.host.hba_ports import port_sysfs
from agent.host.health.duplicate_iqn import DuplicateIqnCheck
from agent.host.health.nvme_boot import NvmeBootCheck
from agent.host.health.path_reasons import ReasonReader
from agent.host.health.periodic_checks import PeriodicChecks, host_checks
from agent.host.health.poll import PollLoop
from agent.host.monitor_loop import MonitorLoop
from agent.host.mount_watcher import MountWatcher
from agent.host.new_polls import poll_all_nodes
from agent.host.readers.access import AuditAccess
from agent.host.readers.connections import CONNECTIONS
from agent.host.readers.map_names import MAP_NAMES
from agent.host.readers.snapshots import SharedSnapshot
from agent.host.readers.source import AuditHost, Source
from agent.host.readers.subjects import subject_readers
from agent.host.removal_gate import RemovalGate
from agent.host.render_preview import preview_json
from agent.host.shared_state import HostState
from agent.host.slow_readers import SlowReaders
from agent.host.storage.actions import StorageActions
from agent.host.storage.allowed_portals import AllowedPortals
from agent.host.storage.known_namespaces import KnownNamespaces
from agent.host.storage.poll import StorageLoop
from agent.host.storage.readers import StorageReaders
from agent.host.tasks.journal import TaskStore
from agent.host.tasks.loop import Cleanup, TaskLoop
from agent.responses.host import OwnRenderJson
from apply.cells.link_ages import Purpose
from apply.config.login_portals import PORTAL_PREFIX
from apply.config.model import Model
from apply.files.dropins import DropIns
from apply.files.find_multipaths import choose_find_multipaths
from apply.files.render import render_drop_ins
from apply.health.baseline import Baseline
from apply.health.collect import HealthCollector
from apply.health.links.traffic import TrafficHistory
from apply.health.maps.disk_risks import DISK_PREFIX, SIZE_PREFIX
from apply.health.maps.inputs import PollContext
from apply.health.nvme.standby import STANDBY_PREFIX
from apply.health.observation import PathKey
from apply.health.ports import PortCollector
from apply.health.sick.monitor import PathIo
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.cached_identity import CachedIdentities
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.multipathd.client import MultipathdClient
from apply.multipathd.reply_cache import ReplyCache
from apply.reconcile.reconciler import Reconciler
from apply.tasks.writes.guard import WriteGuard
from apply.volumes.inventory.device_cache import SharedDevices
from apply.volumes.names.model import Rename
from apply.volumes.unmounts import Unmounts
from gossip.engine import Engine
from gossip.events import Publish
from gossip.runner import Runner
from store.document import TRIAL_KEY
from store.health.cells import Cell
from store.kv import Records
from store.threads import run_in_thread


class Host:
    """The host side of one node."""

    def __init__(
        self,
        settings: Settings,
        *,
        records: NodeRecords,
        runtime_files: RuntimeFiles,
        crashes_in_loop: Callable[[], int],
        applied_clock: AppliedClock,
        view: ClusterView,
        last_snapshot: LastSnapshot,
        runner: Runner,
        events: EventLog,
        clock_skew: ClockSkew,
        readers: Sequence[Source],
        clean_up_tasks: Cleanup,
    ) -> None:
        multipath = settings.multipath
        engine = runner.engine
        name = view.own_name
        self.monitor_only = multipath.monitor_only
        """Whether this node is in monitor mode. Every component that can change the host is then created read-only."""
        self._settings = settings
        self._view = view
        self._events = events
        self._runtime_files = runtime_files
        self._state = HostState(name, multipath, crashes_in_loop=crashes_in_loop)

        # Access to the host.
        client = self._create_client()
        self._access = HostAccess(name, settings, client, self._report_other_disk, PeerVolumes(view))
        self._paths = self._access.paths
        self.root = self._access.guarded_root
        """The host's root directory, which is not / in the demo."""
        self.ports = self._access.ports
        self._unmounts = Unmounts()
        self._reply_cache = ReplyCache()
        self._removal_gate = RemovalGate(engine, applied_clock)

        # Path health.
        self._wrong_disks = WrongDiskTracker(CachedIdentities(self._access.sysfs))
        self._collector = self._create_collector(client, records.deferred)

        # Storages.
        self.portals = AllowedPortals(multipath.iscsi_portals, records.durable, view, engine, self._removal_gate)
        """The iSCSI portals at which this host may log in."""
        self._storage_loop = self._create_storage_loop(records.deferred)

        # Slow readers.
        self._storage_readers = self._create_storage_readers(records.deferred)
        polled_root = self._access.polled_root
        initiators = DuplicateIqnCheck(name, view, polled_root) if polled_root is not None else None
        nvme_boot = NvmeBootCheck(name, view, self.portals.revoked, Path("/"), monitor_only=self.monitor_only)
        self._checks = PeriodicChecks(host_checks(self._access, initiators, nvme_boot.notes, clock_skew), self._state.poll.set)
        self._readers = self._create_slow_readers(readers, records.deferred)

        # The main loops. Each uses the ones before it.
        self._poll_loop = self._create_poll_loop(client, records, runner, initiators)
        self.publisher = self._poll_loop.publisher
        self.tasks = self._create_task_loop(records.durable, engine, clean_up_tasks)
        self.apply_loop = self._create_apply_loop(records.durable, applied_clock, last_snapshot, engine)

        # The parts that call or wake the loops.
        poll_others = partial(poll_all_nodes, view, self, purpose=Purpose.STOP)  # this purpose needs the fewest readers
        self.storages = StorageActions(
            name, view, self._storage_loop, self._write_guard, self._removal_gate, poll_others, self.root, read_only=self.monitor_only
        )
        """The operations that an admin can request on this host's storages."""
        self._mounts = MountWatcher(settings.simulated_root or Path("/"), self._on_mounts_changed, self._unmounts)
        self._poll_soon = Debouncer(EDIT_DEBOUNCE_SECONDS, self._state.poll.set)
        self._storages_soon = Debouncer(EDIT_DEBOUNCE_SECONDS, self._storage_loop.wake)

    # -- construction -------------------------------------------------------------------------------------------------

    def _create_client(self) -> MultipathdClient:
        multipath = self._settings.multipath
        return MultipathdClient(
            multipath.socket,
            multipath.program,
            multipath.query_timeout_ms / 1000,
            daemon_timeout=lambda: _busy_timeout(self._view.host_config.model),
            read_only=self.monitor_only,
        )

    def _create_collector(self, client: MultipathdClient, records: Records) -> HealthCollector:
        access = self._access
        return HealthCollector(
            client,
            records,
            self._poll_context,
            devices=access.sysfs,
            nvme=NvmeSysfs(access.sysfs.root).scan,
            ports=PortCollector(port_sysfs(self._settings.simulated_root), records, path_ends),
            notes=access.notes,
            on_presumed_detach=self._record_presumed_detach,
            io_counters=access.io_counters(),
            wrong_disks=self._wrong_disks,
            identify_device=access.disks(access.device_root).running_identity,
            udev=CachedIdentities(access.sysfs).udev_properties,
            conversation=client.conversation,
            reply_cache=self._reply_cache,
        )

    def _create_storage_loop(self, records: Records) -> StorageLoop:
        return StorageLoop(
            self._state,
            self._view,
            self._access.programs if self._access.has_tools else None,
            allowed=self.portals.current,
            desired_config=self._desired_config,
            known_namespaces=KnownNamespaces(records, boot_id()),
            unmounts=self._unmounts,
            on_unannounced_change=self._wake_due_readers,
            simulated_root=self._settings.simulated_root,
            proxmox_dir=self._settings.proxmox_dir,
            storage_cfg=self._settings.storage_cfg,
        )

    def _create_storage_readers(self, records: Records) -> StorageReaders:
        return StorageReaders(
            self._settings,
            self._state,
            access=self._access,
            view=self._view,
            records=records,
            storage_loop=self._storage_loop,
            mapped_paths=self._collector.mapped_paths,
        )

    def _create_slow_readers(self, sources: Sequence[Source], records: Records) -> SlowReaders:
        audit_host = self._create_audit_host(records)
        return SlowReaders(
            self._view,
            self._storage_loop,
            checks=self._checks,
            subjects=subject_readers((*sources, CONNECTIONS, MAP_NAMES), audit_host, self._report_facts),
            reasons=ReasonReader(audit_host, self._retiring, self._report_reasons),
            storage_readers=self._storage_readers,
        )

    def _create_audit_host(self, records: Records) -> AuditHost:
        name = self._state.name
        view = self._view
        return AuditHost(
            name,
            self._settings,
            AuditAccess(self._access),
            view,
            records,
            SharedSnapshot(partial(self._access.daemon_control, self._reply_cache)),
            trial=lambda: canary_token(view.config, name),
            devices=SharedDevices(self._storage_loop.users.devices),
            san_entries=lambda: view.config.san,
            retired=lambda: self._state.tasks.retiring | self._state.tasks.retired,
            unmounts=self._unmounts,
            fresh_nodes=view.fresh_nodes,
            unannounced_use=lambda: self._storage_loop.users.unannounced,
            runtime_files=self._runtime_files,
        )

    def _create_poll_loop(
        self, client: MultipathdClient, records: NodeRecords, runner: Runner, initiators: DuplicateIqnCheck | None
    ) -> PollLoop:
        return PollLoop(
            self._state,
            client=client,
            collector=self._collector,
            wrong_disks=self._wrong_disks,
            scsi_devices=lambda: self._access.task_host.devices,
            records=records.deferred,
            view=self._view,
            runner=runner,
            storages=self._readers.add_cells,
            usage=self._storage_loop,
            monitored=self._storage_readers.monitored,
            check_notes=lambda: [*records.notes(), *self._checks.notes()],
            initiators=initiators,
            has_no_devices=lambda: self._storage_readers.has_no_devices,
        )

    def _create_task_loop(self, records: Records, engine: Engine, cleanup: Cleanup) -> TaskLoop:
        return TaskLoop(
            self._state,
            view=self._view,
            engine=engine,
            store=TaskStore(records),
            removal_gate=self._removal_gate,
            open_host=lambda: self._access.task_host,
            finish_poll=self._collector.finish_poll,
            is_booting=lambda: self._access.has_tools and self._poll_loop.is_booting(self._view.host_config),
            cleanup=cleanup,
        )

    def _create_apply_loop(self, records: Records, applied_clock: AppliedClock, last_snapshot: LastSnapshot, engine: Engine) -> ApplyLoop:
        multipath = self._settings.multipath
        reconciler = Reconciler(
            self._paths,
            self._access.daemon_control(self._reply_cache),
            records,
            host=replace(self._access.reconcile_host(lambda: self._state.arriving), on_rename=self._record_rename),
            cluster=engine.replica.cluster_id,
            accept_renames=multipath.accept_renames,
        )
        desired_states = DesiredStateBuilder(
            self._state,
            removal_gate=self._removal_gate,
            tools_version=self._collector.tools_version,
            backports=self._poll_loop.backports.read,
            host_files=self.host_files,
            find_multipaths=partial(choose_find_multipaths, self._paths, multipath.find_multipaths),
            retirements=self.tasks.open_retirements,
        )
        loop_class = MonitorLoop if self.monitor_only else ApplyLoop
        return loop_class(
            self._state,
            reconciler=reconciler,
            records=records,
            applied_clock=applied_clock,
            view=self._view,
            last_snapshot=last_snapshot,
            engine=engine,
            removal_gate=self._removal_gate,
            desired_states=desired_states,
            report_outcome=self._poll_loop.report_outcome,
            on_host_changed=self._readers.on_applied,
        )

    # -- the cycles (see the module's docstring) -----------------------------------------------------------------------

    def _report_other_disk(self, wwid: str) -> None:
        self._poll_loop.report_other_disk(wwid)

    def _wake_due_readers(self) -> None:
        self._readers.wake_due()

    async def _desired_config(self) -> ConfigView | None:
        return await self.apply_loop.desired_config()

    def _poll_context(self) -> PollContext:
        return self._poll_loop.context()

    def _report_reasons(self, cells: list[Cell]) -> None:
        self._poll_loop.report_reasons(cells)

    def _report_facts(self) -> None:
        self._poll_loop.report_facts(self._readers.fact_cells())

    async def _retiring(self) -> set[str]:
        """Return the LUNs whose retirement has begun on this host. Raises PathmeshError."""
        tasks = await self.tasks.open_retirements(self._view.config)
        return {task.wwid for task in tasks} | self._state.tasks.retiring | self._state.tasks.retired

    # -- callbacks of the loops ---------------------------------------------------------------------------------------

    def _record_presumed_detach(self, wwid: str) -> None:
        node = self._state.name
        message = f"LUN {wwid} on {node} was unmounted and removed in an unknown order, and counts as detached"
        self._events.append("detach-presumed", message, node=node, wwid=wwid)

    def _record_rename(self, rename: Rename) -> None:
        node = self._state.name
        message = f"the map of LUN {rename.wwid} on {node} was renamed from {rename.old} to {rename.new}"
        self._events.append("map-renamed", message, node=node, wwid=rename.wwid, old_name=rename.old, new_name=rename.new)

    def _on_mounts_changed(self) -> None:
        self._storage_loop.on_mounts_changed()
        self._readers.runner.on_mounts_changed()
        self.apply_loop.on_mounts_changed()

    def _write_guard(self, wwid: str, ignored: Collection[str]) -> WriteGuard:
        inspect = partial(self.tasks.inspect_before_write, wwid)
        name = self._view.config.model.name_of(wwid)
        return WriteGuard(host=self._access.task_host, wwid=wwid, name=name, inspect_everywhere=inspect, ignored=ignored)

    # -- the interface for the rest of the agent ----------------------------------------------------------------------

    async def baselines(self) -> Mapping[str, Baseline]:
        """Return the paths that this host expects, by WWID or NQN."""
        return await self._collector.baselines()

    def device_names(self) -> Mapping[str, str]:
        """Return the current device names, each with the WWID of its LUN."""
        return self._collector.device_names()

    def namespace_devices(self) -> Mapping[str, tuple[str, str]]:
        """Return the current names of native NVMe namespaces, each with its NQN and its WWID."""
        return self._collector.namespace_devices()

    def path_io(self) -> Mapping[PathKey, PathIo]:
        """Return the latest I/O figures of this host's paths, by WWID and path identity."""
        return self._collector.path_io()

    def link_traffic(self) -> TrafficHistory:
        """Return the recent I/O of this host's links."""
        return self._collector.link_traffic()

    def request_polls(self, purpose: Purpose = Purpose.FULL) -> int:
        """Ask all nodes for a new poll. Return the number with which their reports answer the request."""
        return self._poll_loop.request_polls(purpose)

    @property
    def last_poll_request(self) -> int:
        """The number that `request_polls` returned last."""
        return self._poll_loop.link_ages.requests.last

    def set_extra_health(self, cells: Sequence[Cell], notes: Sequence[str]) -> None:
        """Replace the additional cells and notes that every health report of this node includes."""
        state = self._state
        if (cells, notes) != (state.extra_cells, state.extra_notes):
            state.extra_cells = cells
            state.extra_notes = notes
            state.poll.set()

    def on_change(self, change: Publish) -> None:
        """Forward a change to the loops, and wake those that it affects."""
        self._poll_loop.on_change(change)
        self.apply_loop.on_change(change)
        self.tasks.on_change(change)
        self._readers.on_change(change)
        if change.keys or change.settled:
            self.portals.on_change(change)
            self._wake_for_edit(change)

    def _wake_for_edit(self, change: Publish) -> None:
        """Wake the polls that read one of the changed keys."""
        name = self._state.name
        read_by_poll = (
            f"ack/{name}/",
            DISK_PREFIX,
            SIZE_PREFIX,
            STANDBY_PREFIX,
            MAINTENANCE_PREFIX + name,
            "storage/",
            "member/",
            TRIAL_KEY,
        )
        read_by_storages = ("storage/", "wwid/", "member/", PORTAL_PREFIX, TRIAL_KEY)
        if any(key.startswith(read_by_poll) for key in change.keys):
            self._poll_soon.trigger()
        if any(key.startswith("storage/") for key in change.keys):
            self._storage_loop.on_storage_edit()
        if change.settled or any(key.startswith(read_by_storages) for key in change.keys):
            self._storages_soon.trigger()

    async def run(self) -> None:
        """Poll and apply until cancelled."""
        try:
            await self._storage_readers.load()
            await self.tasks.load()
            scans = (lambda _: self._storage_loop.refresh_users(), self._readers.refresh)
            async with asyncio.TaskGroup() as group:
                group.create_task(self._readers.runner.run(self._state.polled), name="readers")
                group.create_task(self._mounts.run(), name="mounts")
                group.create_task(self._poll_loop.link_ages.requests.serve(scans, self._state.poll.set), name="poll-requests")
                group.create_task(self.portals.run(), name="portals")
                group.create_task(self._poll_after_first_readings(), name="health")
                group.create_task(self.apply_loop.run(), name="apply")
                group.create_task(self.tasks.run(), name="tasks")
                group.create_task(self._storage_loop.run(), name="storages")
        finally:
            self.apply_loop.on_stop()
            await self._storage_readers.stop()

    async def _poll_after_first_readings(self) -> None:
        await self._readers.runner.wait_for_first_readings()
        await self._poll_loop.run()

    @property
    def connectivity(self) -> Connectivity:
        """This node's connectivity, as it is reported to its peers."""
        return self._poll_loop.connectivity

    def host_files(self) -> tuple[str, ...]:
        """Read the texts of this host's multipath configuration files that Pathmesh does not manage."""
        return tuple(self._paths.foreign_files().values())

    def written_files(self) -> list[Path]:
        """Return the files on this host that Pathmesh has created, including the leftovers of an interrupted apply."""
        ownership = [self._paths.ownership_file] if os.path.lexists(self._paths.ownership_file) else []
        return [*DropIns(self._paths.conf_dir, self._paths.backup_dir).existing_paths(), *ownership]

    async def render(self) -> OwnRenderJson:
        """Return the files that an apply would write, their diff against the current files, and the apply's other effects."""
        config = await self.apply_loop.desired_config() or self._view.host_config
        preview = await self.apply_loop.preview()
        version = self._collector.facts.version
        rendered = render_drop_ins(
            config.model,
            digest=config.apply_digest,
            tools_version=version,
            backports=self._poll_loop.backports.keywords or (),
            retained=preview.kept_names,
            host_files=await run_in_thread(self.host_files),
            pin_strict=not self._state.keeps_find_multipaths,
        )
        return await run_in_thread(preview_json, rendered, preview, self._paths, "monitor" if self.monitor_only else "manage")


def _busy_timeout(model: Model) -> float:
    """Return the seconds after which multipathd replies that it is busy, or 0 if `uxsock_timeout` is not configured."""
    return int(model.defaults.get("uxsock_timeout", "0")) / 1000
