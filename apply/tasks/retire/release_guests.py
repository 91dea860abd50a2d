"""The hypervisors' commands that make a guest let go of a dead LUN. Pathmesh only prints them.

A signal would end the guest behind its hypervisor's back, and take its other disks down with it.
"""

import re
from collections.abc import Callable
from xml.etree import ElementTree

from apply.cells.guests import GuestType
from apply.host.kernel.files import KernelFiles
from apply.tasks.retire.manual import DiscardingCommand
from apply.volumes.inventory.model import Process
from apply.volumes.inventory.processes import LIBVIRT_STATE, libvirt_pids
from store.shell import shell_command

_LIBVIRT_SCOPE = re.compile(r"machine-(?P<driver>qemu|lxc)-(?P<id>[0-9]+)-")
_HOT_PLUGGABLE_BUSES = frozenset({"virtio", "scsi", "usb"})

IsDead = Callable[[str], bool]
"""A test of whether a device node or a file is on the dead LUN."""


def guest_commands(process: Process, files: KernelFiles, is_dead: IsDead) -> list[str]:
    """Return the commands for the guest to which a process belongs. This call blocks."""
    if process.guest is None:
        return []
    if process.guest.type == GuestType.LIBVIRT:
        return _libvirt_commands(process, process.guest.name or "", files, is_dead)
    program = "pct" if process.guest.type == GuestType.CONTAINER else "qm"
    return [shell_command(program, "stop", str(process.guest.id))]


def _libvirt_commands(process: Process, name: str, files: KernelFiles, is_dead: IsDead) -> list[str]:
    scope = _LIBVIRT_SCOPE.match(process.scope)
    if scope and scope["driver"] == "lxc":
        return [DiscardingCommand(shell_command("virsh", "--connect", "lxc:///system", "destroy", scope["id"]))]
    # The name in a scope is shortened, so it may be that of another guest.
    if scope and libvirt_pids(files).get(name) != str(process.pid):
        return [shell_command("virsh", "shutdown", scope["id"])]
    domain = _running_domain(name, files)
    if name.isdecimal() or name.startswith("-"):  # virsh would take it for an ID or an option
        name = domain.findtext("uuid") or (scope["id"] if scope else "")
    return _domain_commands(name, domain, is_dead) if name else []


def _running_domain(name: str, files: KernelFiles) -> ElementTree.Element:
    """Return the live definition of a guest, which is empty if it cannot be read."""
    try:
        domain = ElementTree.fromstring(files.text(f"{LIBVIRT_STATE}/{name}.xml")).find("domain")
    except ElementTree.ParseError:
        domain = None
    return ElementTree.Element("domain") if domain is None else domain


def _domain_commands(name: str, domain: ElementTree.Element, is_dead: IsDead) -> list[str]:
    """Return the mildest commands that work. Only a guest that has lost its boot disk is powered off."""
    disks = [disk for disk in domain.iterfind("devices/disk") if _is_hard_disk(disk)]
    dead = [disk for disk in domain.iterfind("devices/disk") if any(map(is_dead, _sources(disk)))]
    if disks and min(disks, key=_boot_order) in dead:
        return [DiscardingCommand(shell_command("virsh", "destroy", name))]
    targets = [_detachable_target(disk) for disk in dead]
    if targets and all(targets):
        return [DiscardingCommand(shell_command("virsh", "detach-disk", name, target, "--live")) for target in targets]
    return [shell_command("virsh", "shutdown", name)]


def _is_hard_disk(disk: ElementTree.Element) -> bool:
    return disk.get("device", "disk") in ("disk", "lun")


def _sources(disk: ElementTree.Element) -> list[str]:
    """Return the paths of a disk and of its backing images."""
    return [source.get("dev") or source.get("file") or "" for source in disk.iter("source")]


def _boot_order(disk: ElementTree.Element) -> float:
    """Return a disk's rank for booting. If no disk has one, the guest boots from the first."""
    boot = disk.find("boot")
    order = boot.get("order", "") if boot is not None else ""
    return int(order) if order.isdecimal() else float("inf")


def _detachable_target(disk: ElementTree.Element) -> str:
    """Return the disk's name in the guest's definition, or an empty string if it cannot be removed from a running guest."""
    target = disk.find("target")
    if target is None or not _is_hard_disk(disk) or target.get("bus") not in _HOT_PLUGGABLE_BUSES:
        return ""
    return target.get("dev", "")
