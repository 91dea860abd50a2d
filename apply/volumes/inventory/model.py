"""Block devices, processes and uses, as the inventory returns them."""

import re
from collections.abc import Collection
from enum import StrEnum
from typing import NamedTuple

from apply.cells.guests import Guest, GuestType

MAP_UUID = re.compile(r"(?:part[0-9]+-)?mpath-(.+)", re.DOTALL)
_GUEST_VOLUME = re.compile(r"(?:snap_)?vm-([0-9]{1,9})-")
_PROBES = frozenset(
    {"multipathd", "multipath", "systemd-udevd", "(udev-worker)", "scsi_id", "blkid", "kpartx", "lsblk", "smartd", "smartctl", "sg_inq"}
    | {"lvm", "pvs", "vgs", "lvs", "pvscan", "vgscan", "lvscan"}
)
"""Programs that open a disk only to inspect it. On a failing path they can keep it open for minutes."""


class BlockDevice(NamedTuple):
    """A disk, a partition or a stacked device. `number` is `major:minor`, or empty if the device has just disappeared."""

    kernel: str
    number: str
    directory: str = ""
    """The sysfs directory, relative to the host's root."""
    holders: tuple[str, ...] = ()
    """The kernel names of the devices that are stacked directly on it."""
    partition: bool = False
    name: str = ""
    uuid: str = ""
    """The name and the UUID of a device-mapper device."""
    wwid: str = ""
    """The WWID of a map or of a partition map."""

    @property
    def is_map(self) -> bool:
        """Whether the device is a whole multipath map."""
        return bool(self.wwid) and not self.partition

    @property
    def is_thin_pool(self) -> bool:
        """Whether the device is the layer of an LVM thin pool on which its thin volumes are stacked."""
        return self.uuid.startswith("LVM-") and self.uuid.endswith("-tpool")

    @property
    def is_snapshot_store(self) -> bool:
        """Whether the device is the layer in which an LVM copy-on-write snapshot stores its changes."""
        return self.uuid.startswith("LVM-") and self.uuid.endswith("-cow")

    @property
    def volume(self) -> str:
        """The name of the logical volume, if the device is one."""
        return lv_in_dm_name(self.name) if self.uuid.startswith("LVM-") else ""

    @property
    def named_guest(self) -> Guest | None:
        """The Proxmox VE guest after which the volume is named. It need not exist, and another guest may use the volume."""
        match = _GUEST_VOLUME.match(self.volume)
        return Guest(id=int(match[1])) if match else None


class Process(NamedTuple):
    """A process with its short name. `scope` is its systemd scope or its container, if any."""

    pid: int
    name: str
    scope: str = ""
    guest: Guest | None = None
    is_agent: bool = False
    from_udev: bool = False
    """Whether it is a worker of udev, or a program that a rule has started."""

    @property
    def program(self) -> str:
        """The description in reports, such as `kvm 100`."""
        return f"{self.name} {self.scope}".strip() or "process"

    @property
    def is_multipathd(self) -> bool:
        """Whether it is multipathd, which keeps all paths open in order to check them."""
        return self.name == "multipathd"

    @property
    def is_probe(self) -> bool:
        """Whether it opens disks only to inspect them."""
        return self.is_agent or self.from_udev or self.name in _PROBES

    @property
    def in_container(self) -> bool:
        """Whether it belongs to a container of Proxmox VE or libvirt."""
        return self.guest is not None and (self.guest.type == GuestType.CONTAINER or self.scope.startswith("machine-lxc-"))

    @property
    def may_be_guest(self) -> bool:
        """Whether it may be a virtual machine, judging by its name."""
        return not self.name or self.name.startswith(("kvm", "qemu"))

    @property
    def runs_guest(self) -> bool:
        """Whether its name is that of a virtual machine, and not that of QEMU's tool for images."""
        return bool(self.name) and self.may_be_guest and self.name != "qemu-img"


class UseKind(StrEnum):
    """The ways in which the kernel can use a device, apart from stacking another device on it."""

    MOUNT = "mount"
    FOREIGN_MOUNT = "foreign-mount"
    """A file system that is mounted only in another namespace, or was unmounted lazily and is still busy."""
    SWAP = "swap"
    LOOP = "loop"
    ZFS = "zfs"
    JOURNAL = "journal"
    EXPORT = "export"


class Use(NamedTuple):
    """One use by the kernel. `name` is the mount point, the loop device, the pool or the export."""

    kind: UseKind
    name: str = ""

    @property
    def text(self) -> str:
        """The form in reports, which `apply.volumes.usage` defines."""
        if self.kind is UseKind.FOREIGN_MOUNT:
            return "mount:(another namespace)"
        return f"{self.kind}:{self.name}" if self.name else self.kind.value

    @property
    def description(self) -> str:
        """The form in messages. It completes "the device is"."""
        return _DESCRIPTIONS[self.kind].format(self.name)


_DESCRIPTIONS = {
    UseKind.MOUNT: "mounted on {}",
    UseKind.FOREIGN_MOUNT: "mounted in another namespace, such as a container",
    UseKind.SWAP: "used as swap",
    UseKind.LOOP: "the backing device of {}",
    UseKind.ZFS: "part of ZFS pool {}",
    UseKind.JOURNAL: "the external journal of a mounted file system",
    UseKind.EXPORT: "exported as {} by a target on this host",
}


def guests_on(device: BlockDevice, openers: Collection[Process], *, used_by_kernel: bool) -> tuple[list[Guest], bool]:
    """Return the guests that use a device, and whether it is certain that there are no others.

    Only a use by the kernel, such as a container's mount, is attributed by the volume's name. Such a guest has the type `UNKNOWN`.
    """
    guests = [process.guest for process in openers if process.guest is not None]
    all_named = not any(process.guest is None and process.may_be_guest for process in openers)
    if used_by_kernel and not guests and device.named_guest is not None:
        return [device.named_guest], all_named
    return guests, all_named and not used_by_kernel


def vg_in_dm_name(name: str) -> str:
    """Return the volume group in a device name of the form `group-volume`. libdevmapper doubles each `-` within the two parts."""
    return name.replace("--", "\0").partition("-")[0].replace("\0", "-")


def lv_in_dm_name(name: str) -> str:
    """Return the logical volume in a device name of the form `group-volume`."""
    return name.replace("--", "\0").partition("-")[2].replace("\0", "-")
