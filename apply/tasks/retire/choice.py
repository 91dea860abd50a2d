"""The choice of the SCSI devices that a retirement deletes. This module does no I/O.

A device is deleted only if nothing holds it, it is not blocked, the kernel does not take it for another disk, and one of these applies:

1. It answers with the LUN's WWID.
2. The array answers that no LUN has its number.
3. It is silent, has the LUN's WWID cached, has a recorded address and target port, and has never answered as another disk.

The devices are deleted together or not at all. LVM ignores a physical volume that it sees on several paths, but activates the
volumes on a single one.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from apply.host.scsi.devices import ScsiDevice
from apply.tasks.inspection.paths import PathVerdict, is_listed_as_path
from apply.tasks.retire.record import RecordedPath, RetireRecord


class Choice(NamedTuple):
    """The decision about each device. `delete` is empty unless `obstacles` is."""

    delete: Sequence[ScsiDevice]
    other_disks: Sequence[ScsiDevice]
    """The former paths that lead to another disk now."""
    obstacles: Sequence[str]
    """A description of each device that may belong to the LUN but must not be deleted."""


def devices_to_ask(wwid: str, record: RetireRecord, disks: Iterable[ScsiDevice]) -> list[ScsiDevice]:
    """Return the disks that may be paths of the LUN."""
    return [disk for disk in disks if is_listed_as_path(wwid, disk) or any(path.is_device(disk) for path in record.paths)]


def choose_devices(wwid: str, record: RetireRecord, answers: Iterable[tuple[ScsiDevice, PathVerdict]]) -> Choice:
    """Decide about the `devices_to_ask`, given where each of them leads."""
    own, other_disks, obstacles = [], [], []
    for device, verdict in answers:
        if _is_other_disk(wwid, record, device, verdict):
            other_disks.append(device)
        elif obstacle := _obstacle(wwid, record, device, verdict):
            obstacles.append(f"{device.name} {obstacle}")
        else:
            own.append(device)
    return Choice(() if obstacles else own, other_disks, obstacles)


def _is_other_disk(wwid: str, record: RetireRecord, device: ScsiDevice, verdict: PathVerdict) -> bool:
    if verdict in (PathVerdict.SILENT, PathVerdict.UNMAPPED) and device.wwids and wwid not in device.wwids:
        return True
    if verdict is PathVerdict.SILENT:
        return RecordedPath.of(device) in record.reused
    return verdict is PathVerdict.OTHER_DISK


def _obstacle(wwid: str, record: RetireRecord, device: ScsiDevice, verdict: PathVerdict) -> str:
    if device.holders:
        return f"is held by {', '.join(device.holders)}"
    if device.is_blocked:
        return "is blocked, and its port or session may still return"
    if verdict is PathVerdict.UNVERIFIABLE:
        return "does not report the LUN's WWID, so it cannot be told from another disk"
    if device.wwids and wwid not in device.wwids:
        return "leads to the LUN, but the kernel lists it as another disk"
    if verdict is PathVerdict.SILENT and not (wwid in device.wwids and any(path.is_route_of(device) for path in record.paths)):
        return "does not respond, and its address, target port or cached WWID differs from the recorded paths"
    return ""
