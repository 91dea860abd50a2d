"""The cells in which a node reports the storage lock of a volume group."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.boot import SharedGroup, SharedGroupFacts
from apply.cells.audit.facts import facts_cell
from apply.cells.storage import VolumeGroupDetail
from apply.cells.storage_lock import StorageLock
from store.health.cells import STORAGE, Cell

LOCKED_GROUP = VolumeGroupDetail(type="lvm", vg="vms", lock=StorageLock(storages=("store",)))
SHARED_GROUPS = SharedGroupFacts(
    [
        SharedGroup("vms", StorageLock(unknown="storage.cfg is too large"), ["vm-100-disk-0"], ["own"]),
        SharedGroup("lost", unknown="LVM does not find volume group lost"),
    ]
)


def storage_lock_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "group.cell", msgspec.msgpack.encode(Cell(STORAGE, "vm", "healthy", (), LOCKED_GROUP.to_plain()))
    yield "boot-groups.cell", msgspec.msgpack.encode(facts_cell(SHARED_GROUPS.SUBJECT, SHARED_GROUPS))
