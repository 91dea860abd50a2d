"""The detection of file systems on LUNs that have had errors since they were mounted.

Only ext4 has such a signal. Its error count is stored on disk, so it can include errors of earlier mounts.

    state of a mount   event                                        next state
    (new)              no errors, or the last is before the mount   sound
    (new)              the last error is after the mount            failed
    (new)              the order is unknown                         undated
    sound, undated     the count grows                              failed

A mount stays failed. Mount flags are not used: a stopped file system can show `rw`, and the agent's unit shows sound ones as `ro`.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Literal, NamedTuple

from msgspec import Struct

from apply.cells.audit.usable import FailedFileSystem
from apply.volumes.inventory.ext4 import Ext4Mounts
from apply.volumes.inventory.model import BlockDevice
from apply.volumes.inventory.reader import Inventory, describe_unread

SURVEY_SECONDS = 1800.0
"""How often all devices are surveyed. A request, a new ext4 mount and a new error also start a survey."""
ROUND_SCANS, MIN_MOUNTS_PER_SCAN = 12, 16
"""The mounts of a large host take turns. Each has its turn within this number of scans."""
CLOCK_TOLERANCE_SECONDS = 1.1
"""ext4 records whole seconds, from a coarse clock."""
MAX_MOUNT_POINTS = 8

UNDATED = "ext4 has recorded errors, but it is unknown whether they are older than the mount"
UNREADABLE = "the error count of ext4 cannot be read"
NO_SIGNAL = "does not show whether it has stopped"

State = Literal["sound", "failed", "undated"]


class MountRecord(Struct, frozen=True):
    """The state of one ext4 mount. `identity` is valid until the host reboots."""

    identity: int
    errors: int
    state: State


class _FileSystem(NamedTuple):
    device: BlockDevice
    kind: str
    luns: list[str]


class FileSystemMonitor:
    """The file systems on one host's maps. `remembered` is an earlier value of `mounts`, from the same boot."""

    def __init__(self, remembered: Mapping[str, MountRecord]) -> None:
        self.mounts = dict(remembered)
        """The ext4 mounts by kernel name."""
        self.failed: list[FailedFileSystem] = []
        self.unchecked: dict[str, set[str]] = {}
        """The WWIDs by reason."""
        self._identities: dict[str, int] = {}
        self._survey_at = float("-inf")
        self._next_turn = 0

    def scan(self, inventory: Inventory, now: float, wall: float, *, full: bool) -> None:
        """Update the results. `now` is in monotonic seconds, and `wall` in Unix seconds. Raises OSError if sysfs is unreadable."""
        identities = inventory.ext4.identities()
        if full or now >= self._survey_at or identities != self._identities or self._has_new_errors(inventory.ext4):
            self._survey(inventory, identities, wall)
            self._identities, self._survey_at = identities, now + SURVEY_SECONDS

    def _has_new_errors(self, ext4: Ext4Mounts) -> bool:
        start = self._next_turn if self._next_turn < len(self.mounts) else 0
        self._next_turn = start + max(MIN_MOUNTS_PER_SCAN, -(-len(self.mounts) // ROUND_SCANS))
        turn = list(self.mounts.items())[start : self._next_turn]
        return any(record.state != "failed" and ext4.error_count(kernel) != record.errors for kernel, record in turn)

    def _survey(self, inventory: Inventory, identities: Mapping[str, int], wall: float) -> None:
        booted_at = inventory.ext4.boot_time(wall)
        mounts, failed = {}, []
        unchecked: dict[str, set[str]] = defaultdict(set)
        for device, kind, luns in _file_systems(inventory):
            if kind != "ext4":
                unchecked[f"the file system ({kind}) {NO_SIGNAL}"].update(luns)
                continue
            identity, errors = identities.get(device.kernel), inventory.ext4.error_count(device.kernel)
            record = self.mounts.get(device.kernel)
            if record is not None and record.identity != identity:
                record = None
            if identity is None or errors is None:
                unchecked[UNREADABLE].update(luns)
            elif record is None:
                state = _date_errors(inventory.ext4, device.kernel, booted_at, wall) if errors else "sound"
                record = MountRecord(identity, errors, state)
            elif record.state != "failed":
                record = MountRecord(identity, errors, "failed" if errors > record.errors else record.state)
            if record is None:
                continue
            mounts[device.kernel] = record
            if record.state == "undated":
                unchecked[UNDATED].update(luns)
            elif record.state == "failed":
                node = f"/dev/mapper/{device.name}" if device.name else f"/dev/{device.kernel}"
                failed.append(FailedFileSystem(node, inventory.mount_points(device)[:MAX_MOUNT_POINTS], sorted(luns)))
        for reason in describe_unread(inventory.unread[:3]):
            unchecked[reason] = set()
        self.mounts, self.failed, self.unchecked = mounts, failed, dict(unchecked)


def _date_errors(ext4: Ext4Mounts, kernel: str, booted_at: float | None, wall: float) -> State:
    """Return the state of a mount that already has errors when it is first seen."""
    error_at, mount_uptime = ext4.last_error_time(kernel), ext4.mount_uptime(kernel)
    if not error_at or booted_at is None or error_at > wall + CLOCK_TOLERANCE_SECONDS:
        return "undated"
    earliest_mount = booted_at + (mount_uptime or 0.0)
    if error_at < earliest_mount - CLOCK_TOLERANCE_SECONDS:
        return "sound"
    return "failed" if mount_uptime is not None and error_at > earliest_mount else "undated"


def _file_systems(inventory: Inventory) -> list[_FileSystem]:
    """Return the file systems on the maps and on all devices above them."""
    file_systems: dict[str, _FileSystem] = {}
    for lun_map in inventory.mapper_devices():
        if not lun_map.is_map:
            continue
        stack = [lun_map, *inventory.above([lun_map])]
        # Unlike those of a map, the partitions of a RAID device are not its holders.
        for raid in [device for device in stack if device.kernel.startswith("md")]:
            partitions = inventory.with_partitions(raid.kernel)[1:]
            stack += [*partitions, *inventory.above(partitions)]
        for device in dict.fromkeys(stack):
            if kind := inventory.file_system_type(device):
                file_systems.setdefault(device.kernel, _FileSystem(device, kind, [])).luns.append(lun_map.wwid)
    return list(file_systems.values())
