"""The state that a retirement keeps in the task's journal. This module does no I/O."""

from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from apply.host.scsi.devices import ScsiDevice
from store.kv import decode_json


class RecordedPath(msgspec.Struct, frozen=True):
    """One path device. Its name is not recorded, because the kernel gives the name to the next disk that appears."""

    address: str
    target_port: str
    instance: int

    @classmethod
    def of(cls, device: ScsiDevice) -> "RecordedPath":
        """Return the record of a device."""
        return cls(device.address, device.target_port, device.instance)

    def is_device(self, device: ScsiDevice) -> bool:
        """Return whether this is the very device that was recorded."""
        return self.instance != 0 and (self.address, self.instance) == (device.address, device.instance)

    def is_route_of(self, device: ScsiDevice) -> bool:
        """Return whether the device has the recorded address and target port. Without a known port, it must be the recorded device."""
        same = (self.address, self.target_port) == (device.address, device.target_port)
        return same and (bool(self.target_port) or self.is_device(device))


class RetireRecord(msgspec.Struct, frozen=True):
    """The record of one retirement on one node. Each flag is saved before the change that it describes."""

    started: bool = False
    """Whether the checks have passed once, and the paths are recorded."""
    boot_id: str = ""
    """The boot in which the paths were recorded. Their host numbers mean nothing in another one."""
    paths: tuple[RecordedPath, ...] = ()
    reused: tuple[RecordedPath, ...] = ()
    """The devices that have answered as another disk. They are left alone even if they stop answering."""
    ended_queueing: bool = False
    """Whether the LUN was found dead in this boot, so that its queueing may be ended and its stale devices deleted."""
    disallowed: bool = False
    """Whether the task removed the LUN from the allow-list."""
    foreign_entry: bool = False
    """Whether the allow-list had an entry that Pathmesh did not write."""
    offline: tuple[RecordedPath, ...] = ()
    """The stale devices that the task has set offline. They can no longer answer, but must still be deleted."""

    def with_paths(self, boot_id: str, devices: Iterable[ScsiDevice], *, has_map: bool) -> "RetireRecord":
        """Return the record with the LUN's present paths. The list is final once the map is gone, until the host reboots."""
        paths = tuple(map(RecordedPath.of, devices))
        if not self.started or boot_id != self.boot_id:
            return replace(self, started=True, boot_id=boot_id, paths=paths, reused=(), offline=())
        return replace(self, paths=tuple(dict.fromkeys((*self.paths, *paths)))) if has_map else self

    def with_reused(self, devices: Iterable[ScsiDevice]) -> "RetireRecord":
        """Return the record with these devices marked as paths of another disk."""
        return replace(self, reused=tuple(dict.fromkeys((*self.reused, *map(RecordedPath.of, devices)))))


def encode_record(record: RetireRecord) -> bytes:
    """Return the journal data for a record."""
    return msgspec.json.encode(record)


def decode_record(data: bytes) -> RetireRecord:
    """Return the record in the journal data. Empty or damaged data yields a new record, so that every check is made again."""
    return decode_json(data, RetireRecord) or RetireRecord()
