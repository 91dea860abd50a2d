"""The record that keeps failing I/O and failed file systems across restarts of the agent."""

import msgspec

from apply.volumes.usable.file_systems import MountRecord

USABLE_RECORD_KIND, USABLE_RECORD = "usable", "node"


class Memory(msgspec.Struct, frozen=True):
    """The state of both monitors during one boot."""

    boot_id: str
    failing_io: dict[str, str] = {}
    mounts: dict[str, MountRecord] = {}


def decode_memory(stored: bytes, boot_id: str) -> Memory:
    """Return the stored state, or an empty one if the record is missing, damaged or from another boot."""
    try:
        memory = msgspec.json.decode(stored, type=Memory)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return Memory(boot_id)
    return memory if memory.boot_id == boot_id else Memory(boot_id)
