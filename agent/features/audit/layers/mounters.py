"""The programs that mount file systems on demand, without a unit, and the places by which they are recognized."""

import re
from collections.abc import Collection, Sequence
from functools import cached_property
from typing import NamedTuple

from agent.features.audit.layers.devices import PROXMOX_STORAGE, Devices, Setup
from agent.features.audit.layers.model import Layer, not_checked, returns
from agent.features.audit.layers.starters import program_starters
from apply.cells.audit.boot import LIBVIRT, PROXMOX
from apply.cells.audit.layers import Verdict
from apply.host.kernel.mounts import Mount
from apply.volumes.boot.backing import PLUGIN_MOUNT
from apply.volumes.boot.login_owners import pool_mount_points

_OF_SYSTEM_CONTAINERS = re.compile(r"/lib/(?:lxc|lxd|incus)/|/storage-pools/|^/mnt/vzsnap")
"""The places of the runtimes that also activate their logical volumes."""
_OF_RUNTIMES = re.compile(r"/lib/(?:docker|containers|containerd)/")
"""The places where container runtimes mount on demand, in addition to `PLUGIN_MOUNT`."""
_OF_VOLUME_DRIVERS = re.compile(r"/(?:kubelet|kubernetes\.io|csi)/")
_NAMES_RUNTIME = re.compile(
    r"\b(?:container[ds]|crio|docker|incus|k[03]s|kata|kubelet|kubernetes|libvirt|lx[cd]|nomad|nova|rexray|rhev|vzsnap)"
)
_WITH_DAEMON = re.compile(r"/lib/(containerd|docker|incus|lxd)/")
_DATA_DIRECTORY = re.compile(r"/lib/(?:containerd|containers|docker|incus|kubelet|lxc|lxd)/[^/]+$")
"""The places where an admin gives a runtime its space. The runtime's own mounts are further down."""


class Mounter(NamedTuple):
    """A program that makes a mount without a unit."""

    name: str
    setup: Setup = Setup()
    """The layers below the mount that the program also sets up."""
    is_certain: bool = True
    """False if the place only resembles those of such a program, which is no evidence that the mount returns."""
    program: str = ""
    """The name under which `program_starters` has its service."""


class Mounters:
    """The programs that make mounts on one host. All methods block."""

    def __init__(self, devices: Devices, platform: str, pools_of_storages: Collection[str]) -> None:
        self._boot = devices.boot
        self._units = devices.boot.units
        self._inventory = devices.backings.inventory
        self._platform = platform
        self._pools_of_storages = pools_of_storages

    def of(self, place: str, mount: Mount | None) -> Mounter | None:
        """Return the program that makes a mount without a unit, if any."""
        if mount is not None and mount.kind == "zfs":
            if mount.source.partition("/")[0] in self._pools_of_storages:
                return Mounter(PROXMOX_STORAGE, Setup(activates=PROXMOX_STORAGE), program=PROXMOX)
            return Mounter("ZFS") if self._units.starts("zfs-mount.service") else None
        if place in self._pool_places:
            return Mounter("a pool of libvirt", program=LIBVIRT)
        if any(place == where or place.startswith(f"{where}/") for where in self._automounted):
            return Mounter("the automounter")
        return _runtime_of(place, self._platform)

    def verdict(self, mounter: Mounter) -> tuple[Verdict, Sequence[Layer]]:
        """Return the verdict on a mount that a program makes, and the service that this program needs."""
        if not mounter.is_certain:
            reason = f"it has no entry, but {mounter.name} may mount it"
            return not_checked("unknown-mounter", reason, "Check that a program mounts it on demand"), ()
        return returns(f"{mounter.name} mounts it"), program_starters(self._boot, mounter.program)

    @cached_property
    def _pool_places(self) -> Collection[str]:
        return pool_mount_points(self._boot.root)

    @cached_property
    def _automounted(self) -> list[str]:
        """The places of automount(8). Those of systemd have units."""
        if not self._units.starts("autofs.service"):
            return []
        return [mount.where for mount in self._inventory.mounts if mount.kind == "autofs" and mount.source != "systemd-1"]


def _runtime_of(place: str, platform: str) -> Mounter | None:
    """Return the platform or the container runtime that mounts its volumes at such a place. `platform` is the host's, if it has one."""
    if _DATA_DIRECTORY.search(place):
        return None
    if not _NAMES_RUNTIME.search(place):
        return Mounter("a volume plugin", is_certain=False) if PLUGIN_MOUNT.search(place) else None
    if place.startswith("/rhev/"):
        return Mounter("oVirt", Setup("oVirt"), program="oVirt")
    if _OF_VOLUME_DRIVERS.search(place):
        program = platform or "a volume driver"
        return Mounter(program, Setup(opens=program, may_activate=program), program=platform)
    runtime = match[1] if (match := _WITH_DAEMON.search(place)) else ""
    if _OF_SYSTEM_CONTAINERS.search(place):
        return Mounter("a container runtime", Setup(activates="a container runtime"), program=runtime)
    if PLUGIN_MOUNT.search(place) or _OF_RUNTIMES.search(place):
        return Mounter("a volume plugin or a container runtime", Setup(may_activate="a container runtime"), program=runtime)
    return None
