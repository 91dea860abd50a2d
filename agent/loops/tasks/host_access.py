"""The operations' access to this host. `Host` imports this module on first use, so an idle agent does not load them."""

from functools import partial
from pathlib import Path

from agent.settings.schema import Settings
from apply.files.host_paths import HostPaths
from apply.host.run_command import HostProgramRunner
from apply.host.scsi.devices import ScsiDevices
from apply.host.scsi.kernel import KernelScsiDevices
from apply.host.scsi.simulated import SimulatedScsiDevices
from apply.host.udev import NoUdev, Udev
from apply.multipathd.client import MultipathdClient
from apply.multipathd.control import DaemonControl, DaemonTiming
from apply.multipathd.socket_activation import ADDRESSES
from apply.tasks.context import TaskHost
from apply.tasks.inspect import LunInspector
from apply.tasks.inspection.hypervisors import Hypervisors
from apply.tasks.resize_inspection import inspect_with_resize_risks


def open_task_host(node: str, settings: Settings, client: MultipathdClient, host_programs: HostProgramRunner) -> TaskHost:
    """Return the access to the real host if `client` leads to the real multipathd, and otherwise to the simulated host.

    Only the socket's address decides. No other setting can make the agent of a simulated host delete this machine's disks.
    """
    multipath = settings.multipath
    real, read_only = multipath.socket in ADDRESSES, multipath.monitor_only
    paths = HostPaths(multipath.etc_dir, settings.node.state_dir)
    # The periodic LVM query must not count as a user of a LUN. If it hangs on one LUN, it must not block the tasks of the others.
    runner = host_programs.sibling()
    root = Path("/") if real else settings.simulated_root or settings.node.state_dir / "simulated-host"
    devices: ScsiDevices = KernelScsiDevices(read_only=read_only) if real else SimulatedScsiDevices(client, read_only=read_only)
    programs = runner if real and multipath.storage_tools == "auto" else None
    timing = DaemonTiming(reconfigure=float(multipath.reconfigure_timeout_seconds))
    daemon = DaemonControl(client, timing, conversation=partial(client.conversation, patient=True))
    hypervisors = Hypervisors(root, runner, settings.proxmox_dir, settings.storage_cfg)
    inspector = LunInspector(root=root, paths=paths, daemon=daemon, devices=devices, programs=programs, hypervisors=hypervisors)
    return TaskHost(
        node=node,
        read_only=read_only,
        paths=paths,
        root=root,
        daemon=daemon,
        devices=devices,
        udev=Udev(runner) if real and multipath.udev == "auto" else NoUdev(),
        programs=programs,
        inspect=partial(inspect_with_resize_risks, inspector.inspect, programs, root, settings.storage_cfg),
        storage_cfg=settings.storage_cfg,
    )
