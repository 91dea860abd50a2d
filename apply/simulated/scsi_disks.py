"""The SCSI disks of the simulated host: the paths of the LUN file, as changed by rescans, scans and deletions."""

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import count

from apply.simulated.attachment import Bus, ScsiNumbering, bus_of
from apply.simulated.lun_file import HostPortSpec, LunFile, LunSpec, PathCondition, PathSpec, Phase

SILENT, UNMAPPED = "silent", "unmapped"


@dataclass(slots=True)
class _Disk:
    """One path of the file, and the values that the kernel has cached for it. `lun` and `path` are the file's entries."""

    lun: LunSpec
    path: PathSpec
    instance: int
    wwid: str
    present: bool
    size_bytes: int | None = None
    """The size that the kernel read last, or None if it still has the file's."""
    offline: bool = False

    def as_seen(self) -> PathSpec:
        """Return the path as multipathd sees it."""
        path = self.path if self.size_bytes is None else replace(self.path, size_bytes=self.size_bytes)
        if self.offline:
            return replace(path, state=PathCondition.OFFLINE)
        return replace(path, state=PathCondition.FAULTY) if self.lun.array.unmapped and path.state.alive else path


class ScsiDisks:
    """The kernel's view of the LUN file. `luns` contains the devices that exist, with their cached sizes and WWIDs.

    `cut` contains the devices that do not reach the array, in addition to those that the file describes as down. The effect of a
    command shows in `luns` after the next `refresh`.
    """

    def __init__(self, file: LunFile, cut: Container[str]) -> None:
        self._file = file
        self._cut = cut
        self._instances = count(1)
        self._disks: dict[str, _Disk] = {}
        self._stale = False
        self.numbering = ScsiNumbering()
        self._follow_file()
        self.luns = tuple(self._visible_luns())

    @property
    def host_ports(self) -> Sequence[HostPortSpec]:
        return self._file.host_ports

    @property
    def paths(self) -> list[PathSpec]:
        """All paths of the file with their SCSI addresses, including those without a device."""
        return [disk.path for disk in self._disks.values()]

    def refresh(self) -> bool:
        """Read the file again, and return whether `luns` may have changed. Raises UsageError once for an invalid file."""
        if self._file.reread():
            self._follow_file()
        elif not self._stale:
            return False
        self.luns, self._stale = tuple(self._visible_luns()), False
        return True

    def instance(self, dev: str) -> int | None:
        """Return the number that distinguishes a device from earlier ones with its name, or None if it does not exist."""
        disk = self._disks.get(dev)
        return disk.instance if disk is not None and disk.present else None

    def was_deleted(self, dev: str) -> bool:
        """Return whether the file has this path, but the kernel has no device for it."""
        return dev in self._disks and not self._disks[dev].present

    def inquire(self, dev: str) -> tuple[str, str]:
        """Return how an existing device responds to an INQUIRY, and the WWID in the response, if any."""
        disk = self._disks[dev]
        if disk.offline or disk.path.phase.is_down or not disk.path.state.usable or dev in self._cut:
            return SILENT, ""
        if disk.lun.array.unmapped or disk.path.size_bytes == 0:
            return UNMAPPED, ""
        return "identified", disk.lun.array.reused_by or disk.lun.wwid

    def capacity(self, dev: str) -> int | None:
        """Return the size that the array reports to an existing device, or None if it reports none."""
        lun = self._disks[dev].lun
        return None if self.inquire(dev)[0] in (SILENT, UNMAPPED) else lun.array.size_bytes or lun.size_bytes

    def rescan(self, dev: str) -> None:
        """Read the size and the WWID of an existing device again. A device that is silent keeps both, and reports no error."""
        disk, (answer, wwid) = self._disks[dev], self.inquire(dev)
        if answer != SILENT:
            disk.size_bytes = self.capacity(dev) or 0
            disk.wwid = wwid or disk.wwid
            self._stale = True

    def take_offline(self, dev: str) -> None:
        """Make an existing device silent."""
        self._disks[dev].offline = self._stale = True

    def delete(self, dev: str) -> None:
        """Delete an existing device, even if it is in use."""
        self._disks[dev].present = self._disks[dev].offline = False
        self._stale = True
        if self._disks[dev].lun.array.rescanned:
            self._discover(dev)

    def scan(self) -> None:
        """Create a device for each path on which the array exports a LUN. Existing devices are neither changed nor removed."""
        for dev in self._disks:
            self._discover(dev)

    def _discover(self, dev: str) -> None:
        disk = self._disks[dev]
        if not disk.present and self.inquire(dev)[1]:
            disk.present, disk.instance = True, next(self._instances)
            self.rescan(dev)

    def _follow_file(self) -> None:
        """Adopt the file's entries. A path keeps its state while it stays in the file with the same WWID."""
        old, self._disks = self._disks, {}
        known_wwids = {disk.lun.wwid for disk in old.values()}
        numbered = self.numbering.number(self._file.luns, self._file.host_ports)
        for lun in self._file.luns:
            for path in (numbered[path.dev] for path in lun.paths):
                disk = old.get(path.dev)
                is_scanned = disk is not None and _is_scanned_at_login(disk.path, path)
                if disk is None or disk.lun.wwid != lun.wwid or _gets_new_device(disk.path.phase, path.phase):
                    disk = _Disk(lun, path, next(self._instances), lun.wwid, present=not lun.array.needs_scan)
                    reads_size = lun.wwid in known_wwids
                else:
                    # The kernel rescans the disks of an iSCSI session that recovers.
                    reads_size = path.protocol == "scsi:iscsi" and path.state.usable and not disk.path.state.usable
                    disk.present = disk.present or (disk.lun.array.needs_scan and not lun.array.needs_scan)
                    if (lun.size_bytes, path.size_bytes) != (disk.lun.size_bytes, disk.path.size_bytes):
                        disk.size_bytes = None
                    disk.lun, disk.path = lun, path
                self._disks[path.dev] = disk
                if path.phase is Phase.REMOVED:
                    disk.present = False
                elif is_scanned:
                    self._discover(path.dev)
                if reads_size and lun.array.size_bytes is not None:
                    self.rescan(path.dev)

    def _visible_luns(self) -> Iterator[LunSpec]:
        for lun in self._file.luns:
            paths: dict[str, list[PathSpec]] = {lun.wwid: []}
            for disk in (self._disks[path.dev] for path in lun.paths):
                if disk.present:
                    paths.setdefault(disk.wwid, []).append(disk.as_seen())
            own = tuple(paths.pop(lun.wwid))
            yield lun if own == lun.paths else replace(lun, paths=own)
            for wwid, moved in paths.items():
                yield replace(lun, wwid=wwid, paths=tuple(moved), open=False, users=None, removed=False)


def _gets_new_device(before: Phase, now: Phase) -> bool:
    """Return whether a path's device has been removed, even if the file has skipped that phase."""
    return before is Phase.REMOVED or (now.is_arriving and not before.is_arriving)


def _is_scanned_at_login(before: PathSpec, now: PathSpec) -> bool:
    """Return whether a path's target is scanned now. That follows each login of a remote port, and the first login of a session."""
    if now.phase.is_down:
        return False
    return before.phase is Phase.REMOVED or (before.phase.is_down and bus_of(now) is Bus.FC)
