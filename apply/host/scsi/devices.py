"""The interface to the SCSI disks of a host, which the real kernel and the simulated host both implement."""

from collections.abc import Sequence
from enum import StrEnum
from typing import NamedTuple, Protocol


class ScsiDevice(NamedTuple):
    """A SCSI disk as the kernel has it cached. Reading it sends no command to the array."""

    name: str
    """The kernel name, such as `sdc`. The kernel reuses these names immediately."""
    address: str
    """The SCSI address `host:channel:target:lun`. Host numbers can change at a reboot or a new iSCSI login."""
    target_port: str
    """A stable identifier of the array port, or empty if it is unknown."""
    wwids: frozenset[str]
    """Every WWID that multipath-tools could derive from the cached identification page, and the one that udev assigned."""
    size_bytes: int
    state: str
    """The kernel's device state, such as `running` or `transport-offline`."""
    holders: tuple[str, ...]
    """The device-mapper UUIDs, or else the kernel names, of the devices that are stacked on the disk or on its partitions."""
    vendor: str = ""
    product: str = ""
    wwid: str = ""
    """The WWID that multipath-tools would use. It is one of `wwids`."""
    instance: int = 0
    """A number that differs if the device was deleted and another one has received its name and address."""

    @property
    def is_blocked(self) -> bool:
        """Whether the kernel holds the device's I/O, because its port or session may still return. Nothing is known about its LUN."""
        return self.state in ("blocked", "created-blocked")


class Answer(StrEnum):
    """How a device responded to the question which disk it is."""

    IDENTIFIED = "identified"
    UNMAPPED = "unmapped"
    """The array reports that no LUN has this number (sense 5/25/00, or the peripheral qualifier says so)."""
    SILENT = "silent"


class Identity(NamedTuple):
    """The response of a device. `wwids` has the form of `ScsiDevice.wwids`, and is empty unless the answer is `IDENTIFIED`."""

    answer: Answer
    wwids: frozenset[str] = frozenset()
    is_stand_in: bool = False
    """Whether the device is ready although it reports that no disk is connected. LIO answers so for an unmapped LUN 0."""


class ScsiDevices(Protocol):
    """The SCSI disks of a host. No method blocks the event loop, and each returns within a bounded time, even if a device hangs.

    Methods raise PathmeshError, and those that change the host raise MonitorModeError in monitor mode. Those that change devices skip a
    device that is no longer the one that was listed.
    """

    async def disks(self) -> Sequence[ScsiDevice]:
        """Return all SCSI disks."""

    async def map_size(self, wwid: str) -> int | None:
        """Return the exact size of a LUN's map in bytes, or None if the kernel has no such map."""

    async def identify(self, devices: Sequence[ScsiDevice]) -> Sequence[Identity]:
        """Ask all devices in parallel which disk they lead to now, and return the responses in the same order."""

    async def capacities(self, devices: Sequence[ScsiDevice]) -> Sequence[int | None]:
        """Ask all devices in parallel for the LUN's present size in bytes, without changing the cached size. None means no answer."""

    async def rescan(self, devices: Sequence[ScsiDevice]) -> None:
        """Make the kernel read the sizes again. A dead path also succeeds, so callers must read the sizes back."""

    async def scan_hosts(self) -> Sequence[str]:
        """Scan all SCSI hosts and iSCSI sessions for new LUNs. Return a message for each host or session that was not scanned."""

    async def take_offline(self, devices: Sequence[ScsiDevice]) -> None:
        """Make the devices reject all I/O. Unlike a deletion, this does not make multipathd load a new table."""

    async def delete(self, devices: Sequence[ScsiDevice]) -> None:
        """Delete the devices in parallel. Callers must list the disks again to see the result."""


def attribute_file(address: str, name: str, attribute: str) -> str:
    """Return the path of a disk's attribute for a printed command. It exists only while a disk has both this address and this name."""
    return f"/sys/class/scsi_device/{address}/device/block/{name}/{attribute}"
