"""The programs that mount file systems on demand, without a unit, and the places by which they are recognized."""

import re
from typing import NamedTuple

from agent.features.audit.layers.devices import Setup
from apply.volumes.boot.backing import PLUGIN_MOUNT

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


def runtime_of(place: str, platform: str) -> Mounter | None:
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
