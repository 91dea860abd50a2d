"""The record that keeps failing I/O and failed file systems across restarts of the agent."""

import msgspec

from apply.volumes.usable.file_systems import MountRecord
from store.kv import decode_json

USABLE_RECORD_KIND, USABLE_RECORD = "usable", "node"


class Memory(msgspec.Struct, frozen=True):
    """The state of both monitors during one boot."""

    boot_id: str
    failing_io: dict[str, str] = {}
    mounts: dict[str, MountRecord] = {}


def decode_memory(stored: bytes, boot_id: str) -> Memory:
    """Return the stored state, or an empty one if the record is missing, damaged or from another boot."""
    memory = decode_json(stored, Memory)
    return memory if memory is not None and memory.boot_id == boot_id else Memory(boot_id)
