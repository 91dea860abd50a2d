"""The layers of the guests that are running or start at boot, and of the storages, as far as they are on LUNs.

A guest or a storage returns if its hypervisor's service starts after the login, mount or LUKS volume of each disk on a network. A running
guest that does not start at boot needs only its disks. A running libvirt guest's stored configuration must have the disks that it uses
now.

A guest is not checked if it starts after a login service that does not wait, such as `iscsiadm -W` or a daemon for NVMe, unless its
hypervisor waits for the device or the mount.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from agent.features.audit.layers.devices import LIBVIRT_POOL, PROXMOX_STORAGE, Devices, Setup
from agent.features.audit.layers.hypervisors import guest_starter, high_availability, start_verdict
from agent.features.audit.layers.model import Layer, fails, not_checked, returns
from agent.features.audit.layers.mounts import Mounts
from agent.features.audit.layers.starters import program_starters
from agent.features.audit.layers.wires import Wires
from apply.cells.audit.layers import Kind
from apply.multipathd.topology import sanitize
from apply.syntax.storage_cfg import ProxmoxStorage
from apply.tasks.inspection.boot_files import Reference
from apply.volumes.boot.entries import present_device
from apply.volumes.boot.login_owners import pool_groups
from apply.volumes.inventory.model import lv_in_dm_name, vg_in_dm_name
from store.codes.audit.mounts import GUEST_DISK_UNSTABLE
from store.grouping import group_by

_VOLUME = re.compile(r"/dev/([^/]+)/([^/]+)")
_SAVE_DISK = (
    "Add the disk with `virsh edit`, or define the guest again. If a program attaches the disk after each start, accept this warning"
)
_WRITE_CONFIGURATIONS = ("OpenStack", "oVirt")
"""The platforms that write a guest's configuration, and the names of its disks, again at each start."""


class Hypervisor(NamedTuple):
    """The disks of a host's guests, its enabled storages of Proxmox VE, and the reason if there may be more."""

    disks: Sequence[Reference] = ()
    storages: Sequence[ProxmoxStorage] = ()
    unknown: str = ""


class Guests:
    """The guests and storages of one host. All methods block."""

    def __init__(self, devices: Devices, mounts: Mounts, wires: Wires, hypervisor: Hypervisor, platform: str) -> None:
        self._devices = devices
        self._boot = devices.boot
        self._mounts = mounts
        self._wires = wires
        self._hypervisor = hypervisor
        self._platform = platform

    def guests(self) -> Iterator[Layer]:
        """Yield the layer of each guest that has a disk on a LUN."""
        by_guest = group_by(dict.fromkeys(self._hypervisor.disks), lambda disk: disk.guest)
        for guest, disks in sorted(by_guest.items()):
            # The name by which a running guest has opened a disk does not matter if it gets another at its next start.
            lost = self._unsaved(disks)
            below = [layer for disk in disks if (lost or not disk.is_unsaved) and (layer := self._disk(disk)) is not None]
            if not below:
                continue
            below += high_availability(self._boot, guest)
            if self._platform in _WRITE_CONFIGURATIONS:
                below += program_starters(self._boot, self._platform)
            if lost:
                problem = f"it runs with the disk {sanitize(lost)}, which its stored configuration lacks"
                yield Layer(Kind.GUEST, sanitize(guest), fails("unsaved-disk", problem, _SAVE_DISK), below)
            elif disks[0].on_demand:
                yield Layer(Kind.GUEST, sanitize(guest), returns("it does not start at boot, but when it is asked to"), below)
            else:
                yield self._started_at_boot(guest, disks, below)

    def storages(self, own_groups: Collection[tuple[str, str]]) -> Iterator[Layer]:
        """Yield the layer of each storage on a LUN. `own_groups` are the ID and the volume group of Pathmesh's storages."""
        for storage in self._hypervisor.storages:
            below: list[Layer | None] = []
            if storage.type == "iscsi":
                below += [layer for session, layer in self._wires.sessions if session.target.lower() == storage.target.lower()]
            elif storage.subsysnqn:
                below += self._wires.controllers.of_subsystem(storage.subsysnqn)
            elif storage.vgname:
                below.append(self._devices.group(storage.vgname, Setup()))
            elif storage.type == "zfspool":
                below.append(self._devices.pool(storage.pool.partition("/")[0], Setup(activates=PROXMOX_STORAGE)))
            if layers := [layer for layer in below if layer is not None]:
                yield Layer(Kind.STORAGE, sanitize(storage.id), returns("it is enabled for this node in storage.cfg"), layers)
        listed = {storage.vgname for storage in self._hypervisor.storages}
        for name, group in sorted(own_groups):
            if group not in listed and (layer := self._devices.group(group, Setup())) is not None:
                yield Layer(Kind.STORAGE, sanitize(name), returns("it is in the cluster's configuration"), [layer])

    def _unsaved(self, disks: Sequence[Reference]) -> str:
        """Return a disk on a LUN that a guest has now, but would not get under any name at its next start."""
        if self._platform in _WRITE_CONFIGURATIONS:
            return ""
        stored = {present_device(disk.device, self._boot.root) for disk in disks if not disk.is_unsaved and disk.device.startswith("/dev/")}
        for disk in disks:
            is_renamed = disk.device.startswith("/dev/") and present_device(disk.device, self._boot.root) in stored - {""}
            if disk.is_unsaved and not is_renamed and self._disk(disk) is not None:
                return disk.device
        return ""

    def _started_at_boot(self, guest: str, disks: Sequence[Reference], below: Sequence[Layer]) -> Layer:
        """Return the layer of a guest with autostart. `session-not-persistent` warns of a login that no unit makes in time."""
        starter = guest_starter(self._boot, guest)
        if starter is None:
            return Layer(Kind.GUEST, sanitize(guest), returns("the host has no hypervisor, so the guest does not run now either"), below)
        inventory, numbers = self._devices.backings.inventory, {}
        for disk in disks:
            kernel = present_device(disk.device, self._boot.root) if disk.device.startswith("/dev/") else ""
            if self._devices.of(kernel) is not None:
                numbers[disk.device] = inventory.device_or_partition(kernel).number
        return Layer(Kind.GUEST, sanitize(guest), start_verdict(self._boot, guest, starter, below, numbers), [starter, *below])

    def _disk(self, disk: Reference) -> Layer | None:
        path, devices = disk.device, self._devices
        if not path.startswith("/dev/"):
            return self._mounts.holding(path)
        if path.startswith("/dev/zvol/"):
            return devices.pool(path.split("/")[3], Setup(activates=PROXMOX_STORAGE if self._has_storage(disk) else ""))
        kernel = present_device(path, self._boot.root)
        if disk.on_demand and self._platform in _WRITE_CONFIGURATIONS:
            return devices.of(kernel, Setup(self._platform))
        group, volume = self._volume_of(path, kernel)
        setup = Setup()
        if self._has_storage(disk):
            setup = Setup(activates=PROXMOX_STORAGE)
        elif disk.guest.startswith("libvirt") and group in self._pool_groups:
            setup = Setup(activates=LIBVIRT_POOL)
        if kernel:
            return devices.named(path, "", setup, key=f"{disk.guest} {path}", code=GUEST_DISK_UNSTABLE)
        if group and (layer := devices.volume(group, volume, setup)) is not None:
            return layer
        if not disk.on_demand and path.startswith(("/dev/disk/", "/dev/mapper/")):
            verdict = not_checked("missing", "it does not exist now", "Restore the device, or correct the guest's configuration")
            return Layer(Kind.NAME, sanitize(path), verdict)
        return None

    def _has_storage(self, disk: Reference) -> bool:
        return any(storage.id == disk.storage for storage in self._hypervisor.storages)

    def _volume_of(self, path: str, kernel: str) -> tuple[str, str]:
        """Return the group and the name of the logical volume that a path stands for, if any."""
        if kernel:
            device = self._devices.backings.inventory.device(kernel)
            return vg_in_dm_name(device.name) if device.volume else "", device.volume
        match = _VOLUME.fullmatch(path)
        if match and match[1] == "mapper":
            return vg_in_dm_name(match[2]), lv_in_dm_name(match[2])
        return (match[1], match[2]) if match else ("", "")

    @cached_property
    def _pool_groups(self) -> Collection[str]:
        return pool_groups(self._boot.root)
