"""The cell and the record of a node's failing I/O and failed file systems."""

from apply.cells.audit.usable import OTHER_DISK, READS, UNKNOWN_CAUSE, UNMAPPED, WRITES, FailedFileSystem, UsableFacts
from apply.volumes.usable.file_systems import MountRecord
from apply.volumes.usable.memory import Memory

USABLE_FACTS = UsableFacts(
    {WRITES: ["36001"], READS: ["36002"]},
    [FailedFileSystem("/dev/mapper/data", ["/srv"], ["36001"])],
    {"no path is known to be up": ["36003"]},
    {"the error count of ext4 cannot be read": ["36004"]},
)
CAUSE_FACTS = UsableFacts(
    {WRITES: ["36001", "36002", "36003", "36004"]}, io_causes={UNMAPPED: ["36001"], OTHER_DISK: ["36002"], UNKNOWN_CAUSE: ["36003"]}
)
USABLE_MEMORY = Memory(
    "boot-1",
    {"36001": WRITES},
    {"dm-0": MountRecord(100, 2, "failed"), "dm-1": MountRecord(200, 0, "sound"), "dm-2": MountRecord(300, 1, "undated")},
)
