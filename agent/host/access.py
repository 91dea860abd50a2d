"""The description of this host, from which all loops get their access to it.

    multipath.socket    storage_tools    polls read              tasks act on
    multipathd's        auto             this machine            this machine
    multipathd's        off              no users                this machine, without LVM
    another             off              the simulated host      the simulated host
    another             auto             this machine            the simulated host

Another socket may still lead to this machine's multipathd. Therefore the polls read this machine's sysfs unless the simulated host's root
exists when the agent starts, and the reconciler's guards read this machine unless that root has the `STANDALONE_FILE`, as in the demo.
"""

import asyncio
import os
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from functools import cache, cached_property, partial
from pathlib import Path

from agent.base.settings.schema import STANDALONE_FILE, Settings
from agent.cluster.view.exclusive_volumes import PeerVolumes
from agent.host.hba_ports import host_ports
from apply.files.host_paths import HostPaths
from apply.health.identify_paths import identify_path
from apply.host.cached_identity import CachedIdentities
from apply.host.io_counters import KernelIoCounters
from apply.host.names import host_names
from apply.host.nvme_controllers import NvmeControllers, ask_simulated
from apply.host.nvme_identify import ask_controller
from apply.host.run_command import HostProgramRunner, ProgramRunner
from apply.host.scsi.devices import Answer
from apply.host.scsi.kernel import KernelScsiDevices
from apply.host.scsi.simulated import SimulatedScsiDevices
from apply.host.stalled_devices import stalled_devices
from apply.host.sysfs import Sysfs
from apply.host.udev import NoUdev, Udev, UdevNotifier
from apply.multipathd.client import MultipathdClient
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.multipathd.facts import host_notes
from apply.multipathd.reply_cache import ReplyCache
from apply.multipathd.socket_activation import ADDRESSES
from apply.reconcile.host import ReconcileHost
from apply.tasks.context import TaskHost
from apply.tasks.inspect import LunInspector
from apply.tasks.inspection.guest_disks import read_guest_disks
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.tasks.inspection.stack import StackUsageCheck
from apply.tasks.resize_inspection import inspect_with_resize_risks
from apply.tasks.retire.stale_paths import stale_path_errors
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.activation.prediction import ActivationPredictor, Elsewhere
from apply.volumes.direct.disks import HostDisks
from apply.volumes.direct_use import direct_use, open_paths, paths_used_by_kernel
from apply.volumes.in_use import HostUsageCheck, UsageCheck
from apply.volumes.names.obstacles import HostRenameCheck
from store.codes.finding import Finding


class HostAccess:
    """The root, sysfs and programs of one node's host. In monitor mode, every component refuses changes."""

    def __init__(
        self,
        node: str,
        settings: Settings,
        client: MultipathdClient,
        on_other_disk: Callable[[str], None] = lambda wwid: None,
        peers: PeerVolumes | None = None,
    ) -> None:
        multipath, simulated_root = settings.multipath, settings.simulated_root
        self._node = node
        self._settings = settings
        self._client = client
        self._on_other_disk = on_other_disk
        self._peers = peers
        self.scanned = asyncio.Event()
        """Set by a rescan, and cleared when the examination of the disks without a map is scheduled."""
        self.is_real = multipath.socket in ADDRESSES
        """Only the socket's address decides. No other setting can make the agent of a simulated host delete this machine's disks."""
        self.has_tools = multipath.storage_tools == "auto"
        """Whether polls may read this machine's devices and run its storage programs."""
        self.polled_root = Path("/") if self.has_tools else simulated_root
        """The directory whose /sys and /proc show the users of disks, or None if they are not polled."""
        self.is_proxmox_host = self.polled_root is not None and (self.polled_root / "usr/bin/pmxcfs").exists()
        self.device_root = simulated_root if simulated_root and not self.is_real and os.path.lexists(simulated_root) else Path("/")
        """The directory whose /sys and /run describe the paths that multipathd lists."""
        self.sysfs = _sysfs_of(self.device_root)
        self.disks = cache(partial(HostDisks, identify=identify_path))
        """Returns the disks below one of these roots. The readers share them, so that each disk is identified once."""
        has_own_devices = self.device_root != Path("/") and os.path.lexists(self.device_root / STANDALONE_FILE)
        self.guarded_root = root = self.device_root if has_own_devices else Path("/")
        """The directory whose /dev, /sys, /proc and /etc the guards read."""
        self.paths = HostPaths(multipath.etc_dir, settings.node.state_dir, root / "dev/mapper", root / "sys", root, root / "etc/machine-id")
        self.programs = HostProgramRunner(read_only=multipath.monitor_only)
        self.in_use = self._usage_check(with_boot=True)

    def _usage_check(self, *, with_boot: bool) -> UsageCheck:
        if self.guarded_root == Path("/"):
            return HostUsageCheck(programs=self.programs, with_boot=with_boot)
        return StackUsageCheck(self.guarded_root, with_boot)

    def ports(self) -> set[str]:
        """Return the host's ports (see `host_ports`)."""
        return host_ports(None if self.guarded_root == Path("/") else self.guarded_root)

    def notes(self) -> tuple[str, ...]:
        """Return the codes of the host's conditions that may prevent multipathd from running."""
        return host_notes(self.guarded_root)

    def io_counters(self) -> KernelIoCounters | None:
        """Return the I/O counters of this machine, or those of a simulated host (see `apply.simulated.tree.io_counters`)."""
        return KernelIoCounters(self.polled_root) if self.polled_root is not None else None

    def daemon_control(self, reply_cache: ReplyCache | None = None) -> DaemonControl:
        """Return a new interface to multipathd. Each user needs its own, because it keeps the last snapshot."""
        timing = DaemonTiming(reconfigure=float(self._settings.multipath.reconfigure_timeout_seconds))
        return DaemonControl(self._client, timing, reply_cache=reply_cache, conversation=partial(self._client.conversation, patient=True))

    def _udev(self, programs: ProgramRunner) -> UdevNotifier:
        if self._settings.multipath.udev != "auto":
            return NoUdev()
        return Udev(programs, partial(paths_used_by_kernel, root=self.guarded_root))

    def reconcile_host(self, arriving: Callable[[], Collection[str]] = tuple) -> ReconcileHost:
        """Return the access for applies."""
        guarded = self.sysfs if self.guarded_root == self.device_root else _sysfs_of(self.guarded_root)
        read_guests = partial(read_guest_disks, self.device_root, self.programs.sibling(), self._settings.proxmox_dir)
        return ReconcileHost(
            node=self._node,
            read_only=self._settings.multipath.monitor_only,
            in_use=self.in_use,
            in_use_now=self._usage_check(with_boot=False),
            renames=HostRenameCheck(self.device_root, self.programs.sibling() if self.is_real else None, self.has_tools, read_guests),
            attached=guarded.attached_wwids,
            arriving=arriving,
            blocked=self._blocked_devices,
            stalled=partial(stalled_devices, self.io_counters()),
            silent_paths=self._silent_paths,
            udev_properties=CachedIdentities(self.sysfs).udev_properties,
            guest_disks=read_guests,
            udev=self._udev(self.programs),
            facts=self.sysfs,
            sizes=_sysfs_of(self.guarded_root),  # not `self.sysfs`, whose cache of sizes the poll uses from another thread
            direct_use=partial(direct_use, root=self.guarded_root),
            open_paths=partial(open_paths, root=self.guarded_root),
            stale_paths=self._stale_path_errors,
            activation=self.task_host.activation,
        )

    async def _silent_paths(self, names: Collection[str]) -> Collection[str]:
        """Return the SCSI disks among these that do not report their identity."""
        devices = self.task_host.devices
        disks = [disk for disk in await devices.disks() if disk.name in names]
        answers = await devices.identify(disks)
        return {disk.name for disk, identity in zip(disks, answers, strict=True) if identity.answer is not Answer.IDENTIFIED}

    def _blocked_devices(self) -> Collection[str]:
        self.sysfs.attached_disks()
        return self.sysfs.interrupted_disks()

    @cached_property
    def task_host(self) -> TaskHost:
        """The access for tasks, and for the check of stale paths."""
        settings, real, read_only = self._settings, self.is_real, self._settings.multipath.monitor_only
        # The periodic LVM query must not count as a user of a LUN. If it hangs on one LUN, it must not block the tasks of the others.
        runner = self.programs.sibling()
        root = Path("/") if real else settings.simulated_root or settings.node.state_dir / "simulated-host"
        devices = KernelScsiDevices(read_only=read_only) if real else SimulatedScsiDevices(self._client, read_only=read_only)
        programs = runner if real and self.has_tools else None
        daemon = self.daemon_control()
        hypervisors = Hypervisors(root, runner, settings.proxmox_dir, settings.storage_cfg, host_names=host_names(self._node))
        elsewhere: Elsewhere = dict if self._peers is None else self._peers.read
        predictor = ActivationPredictor(root, programs, programs and programs.sibling(), elsewhere)
        inspector = LunInspector(
            root=root, paths=self.paths, daemon=daemon, devices=devices, programs=programs, is_real=real, predictor=predictor
        )
        inspect = partial(inspect_with_resize_risks, inspector, hypervisors, programs)
        guard = ActivationGuard(node=self._node, elsewhere=elsewhere, inspect=inspect, root=root, programs=programs)
        if real and self._peers is not None:
            guard = replace(guard, await_reports=self._peers.await_reports)
        return TaskHost(
            node=self._node,
            read_only=read_only,
            paths=self.paths,
            root=root,
            daemon=daemon,
            devices=devices,
            controllers=NvmeControllers(root, read_only=read_only, ask=ask_controller if real else ask_simulated),
            udev=self._udev(runner) if real else NoUdev(),
            programs=programs,
            inspect=inspect,
            storage_cfg=settings.storage_cfg,
            report_other_disk=self._on_other_disk,
            request_examination=self.scanned.set,
            activation=guard,
        )

    async def _stale_path_errors(self, wwids: Collection[str], dead: Collection[str]) -> Mapping[str, Finding]:
        in_use = self.in_use if self.is_real else StackUsageCheck(self.task_host.root)
        return await stale_path_errors(self.task_host, in_use, wwids, dead)


def _sysfs_of(root: Path) -> Sysfs:
    return Sysfs(root / "sys", root / "run/udev/data")
