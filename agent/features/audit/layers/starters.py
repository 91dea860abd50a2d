"""The services of the programs that restore layers. Such a program is evidence only if the boot starts it. All calls block.

This applies to Pacemaker, the HA manager and the storages of Proxmox VE, libvirt's pools, platforms such as Kubernetes, and container
runtimes. A platform or a runtime without a known unit is taken to start.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from msgspec import structs

from agent.features.audit.layers.model import Layer
from agent.features.audit.layers.next_boot import NextBoot
from apply.cells.audit.boot import LIBVIRT, PROXMOX
from apply.cells.audit.layers import DOES_NOT_RETURN, RETURNS

_SERVICES: Mapping[str, Sequence[str]] = {
    PROXMOX: ("pvestatd",),
    "Kubernetes": (
        "kubelet",
        "k3s",
        "k3s-agent",
        "rke2-server",
        "rke2-agent",
        "k0sworker",
        "k0scontroller",
        "snap.microk8s.daemon-kubelite",
    ),
    "OpenStack": (
        "nova-compute",
        "openstack-nova-compute",
        "snap.openstack-hypervisor.nova-compute",
        "cinder-volume",
        "openstack-cinder-volume",
    ),
    "oVirt": ("vdsmd",),
    "docker": ("docker",),
    "containerd": ("containerd",),
    "incus": ("incus",),
    "lxd": ("lxd",),
}
"""The alternative services of each program. A program without any of them, such as one in a container, has no layer."""
_BY_HAND = "If you start it by hand on purpose, accept this warning. Otherwise:"


def program_starters(boot: NextBoot, program: str) -> list[Layer]:
    """Return the service of a hypervisor's storages, a platform or a container runtime. They also work for their socket's first client."""
    if program == LIBVIRT and boot.last.has_systemd:
        names: Sequence[str] = ("virtstoraged", "libvirtd")
    else:
        names = [name for name in _SERVICES.get(program, ()) if boot.units.exists(f"{name}.service")]
    return [best_service([boot.service(f"{name}.service", f"{name}.socket") for name in names], boot)] if names else []


def best_service(services: Sequence[Layer], boot: NextBoot) -> Layer:
    """Return the one of several alternatives that the host uses, or else the last."""
    return max(reversed(services), key=lambda layer: (layer.verdict.result == RETURNS, boot.units.exists(layer.name)))


def cluster_starter(boot: NextBoot, unit: str) -> Layer:
    """Return the service of a cluster manager. Many admins keep a node that was fenced from joining again by itself."""
    layer = boot.service(unit)
    if layer.verdict.result != DOES_NOT_RETURN:
        return layer
    return replace(layer, verdict=structs.replace(layer.verdict, cure=f"{_BY_HAND} {layer.verdict.cure}"))
