"""Components of the agent with inert stand-ins for the parts that a test does not pass.

The constructors have no such defaults, because a forgotten argument would silently switch off a safeguard in the product.
"""

import time

from agent.cluster.view.cluster_view import ClusterView
from agent.cluster.view.last_snapshot import LastSnapshot
from agent.edits.writer import EditWriter
from agent.host.health.poll import PollLoop
from agent.host.storage.known_namespaces import KnownNamespaces
from agent.host.storage.poll import StorageLoop
from apply.config.login_portals import PortalPolicy
from apply.health.collect import HealthCollector
from apply.health.maps.inputs import MapUsage
from apply.health.wrong_disks import WrongDiskTracker
from apply.host.cached_identity import CachedIdentities
from apply.host.kernel.nvme_records import NvmeScan
from apply.host.kernel.nvme_subsystems import NvmeSysfs
from apply.host.path_facts import NoFacts
from apply.host.udev import NoUdev
from apply.reconcile.host import ReconcileHost
from apply.volumes.activation.guard import ActivationGuard
from apply.volumes.names.guests import GuestDisks
from apply.volumes.names.model import RenameVerdict
from apply.volumes.unmounts import Unmounts
from gossip.connection_failures import ConnectionFailures
from gossip.events import LocalEdit
from gossip.runner import Runner
from scripts.memory_records import MemoryRecords


class NoPorts:
    """A `PortCollector` that reports no ports."""

    async def load(self):
        pass

    def expire(self):
        pass

    def scan(self, maps, subsystems, baselines, now):
        pass

    async def cells(self, wall):
        return []


class UnknownUsage:
    """A `UsageSource` that knows the users of no map."""

    def __init__(self):
        self.uses = {}
        self.map_usage = MapUsage()
        self.namespace_usage = MapUsage()

    def request_scan(self):
        pass

    def on_device(self, kernel):
        pass

    def on_listening(self, is_listening):
        pass


class NullUsageCheck:
    """A `UsageCheck` that finds no user of any map."""

    async def reason(self, wwid: str, name: str = "") -> str:
        return ""


class NullRenameCheck:
    """A `RenameCheck` that allows every rename."""

    async def verdicts(self, renames):
        return {rename.wwid: RenameVerdict() for rename in renames}

    async def users_of_paths(self, disks):
        return {}


class NoSizes:
    """A `KernelSizes` that knows no device, so that the sizes from multipathd count."""

    def map_sizes(self, maps):
        return {}

    def disks_except(self, devices):
        return {}


def make_reconcile_host(**parts):
    """Return a host without block devices, on which no check objects."""

    async def no_direct_use(devices):
        return ""

    async def no_guests():
        return GuestDisks()

    async def no_objections(*luns):
        return {}

    stand_ins = {
        "in_use": NullUsageCheck(),
        "in_use_now": parts.get("in_use", NullUsageCheck()),
        "renames": NullRenameCheck(),
        "blocked": tuple,
        "stalled": no_objections,
        "silent_paths": no_objections,
        "udev_properties": lambda device: {},
        "guest_disks": no_guests,
        "udev": NoUdev(),
        "facts": NoFacts(),
        "sizes": NoSizes(),
        "direct_use": no_direct_use,
        "open_paths": no_objections,
        "stale_paths": no_objections,
        "activation": ActivationGuard(),
    }
    return ReconcileHost(**stand_ins | parts)


def make_view(engine, **parts):
    """Return a view without a host, whose peers have no clock offsets and no failed connections."""
    stand_ins = {
        "clock_offsets": dict,
        "last_snapshot": LastSnapshot(),
        "device_names": dict,
        "namespace_devices": dict,
        "connection_failures": dict,
    }
    return ClusterView(engine, **stand_ins | parts)


def make_runner(engine, transport, log, **parts):
    """Return a runner without a recording or a watermark file, which refuses no write."""
    stand_ins = {"recording": None, "reserved": lambda: False, "refusal": lambda: None, "connection_failures": ConnectionFailures()}
    return Runner(engine, transport, log, **stand_ins | parts)


def make_writer(engine, runner, view, **parts):
    """Return a writer that knows no portals, asks no node for its names, and whose disk never hangs."""

    async def refresh_names():
        pass

    async def inspect(wwid, seconds):
        return {}

    stand_ins = {"portals": lambda: None, "refresh_names": refresh_names, "inspect": inspect, "hang_error": lambda: None}
    return EditWriter(engine, runner, view, **stand_ins | parts)


def make_collector(client, records, context, **parts):
    """Return a collector that reads nothing but the daemon's replies."""
    stand_ins = {"devices": NoFacts(), "nvme": NvmeScan, "ports": NoPorts(), "notes": tuple}
    return HealthCollector(client, records, context, **stand_ins | parts)


def make_poll_loop(state, *, client, devices, records, collector_parts=None, **parts):
    """Return a poll loop whose collector reads the sysfs `devices`, and also gets the `collector_parts`."""
    wrong_disks = WrongDiskTracker(CachedIdentities(devices))
    collector = make_collector(
        client,
        records,
        lambda: loop.context(),
        devices=devices,
        nvme=NvmeSysfs(devices.root).scan,
        wrong_disks=wrong_disks,
        udev=CachedIdentities(devices).udev_properties,
        conversation=client.conversation,
        **collector_parts or {},
    )
    stand_ins = {"usage": UnknownUsage(), "monitored": None, "check_notes": tuple, "initiators": None, "has_no_devices": lambda: False}
    loop = PollLoop(state, client=client, collector=collector, wrong_disks=wrong_disks, records=records, **stand_ins | parts)
    return loop


def make_storage_loop(state, view, programs, **parts):
    """Return a storage loop that may log in to no portal, follows the view's configuration, and has no files of Proxmox VE."""

    async def allowed():
        return PortalPolicy()

    async def desired_config():
        return view.host_config

    stand_ins = {
        "allowed": allowed,
        "desired_config": desired_config,
        "known_namespaces": KnownNamespaces(MemoryRecords(), "boot"),
        "unmounts": Unmounts(),
        "on_unannounced_change": lambda: None,
        "simulated_root": None,
        "proxmox_dir": None,
        "storage_cfg": None,
    }
    return StorageLoop(state, view, programs, **stand_ins | parts)


async def submit_edit(runner, changes, *, reason=""):
    """Create one edit without the writer's checks, and return its dot once it is durable and applied."""
    (dot,) = await runner.submit_parts([LocalEdit(0, changes, time.time(), reason)])
    return dot
