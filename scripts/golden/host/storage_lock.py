"""The cells in which a node reports the storage lock and the autoactivation of a volume group."""

from collections.abc import Iterator

import msgspec

from apply.cells.audit.boot import (
    AutoactivatedGroup,
    AutoactivationFacts,
    BootLunFacts,
    Family,
    GuestGroup,
    ListBasis,
    SharedGroup,
    SharedGroupFacts,
)
from apply.cells.audit.facts import facts_cell
from apply.cells.storage import VolumeGroupDetail, VolumeList
from apply.cells.storage_lock import StorageLock
from store.health.cells import STORAGE, Cell

LOCKED_GROUP = VolumeGroupDetail(type="lvm", vg="vms", lock=StorageLock(storages=("store",)))
SHARED_GROUPS = SharedGroupFacts(
    [
        SharedGroup("vms", StorageLock(unknown="storage.cfg is too large"), ["vm-100-disk-0"], ["own"]),
        SharedGroup("lost", unknown="LVM does not find volume group lost"),
    ]
)
NEEDED_GROUP = VolumeGroupDetail(type="lvm", vg="vms", needed=["srv"], volume_list=VolumeList(["own", "vms/srv"], replaces=True))
AUTOACTIVATION = AutoactivationFacts(
    [AutoactivatedGroup("vms", ["36001"], [Family(["pool"], is_pool=True, volumes=["pool", "thin"])], has_plain=True)],
    ListBasis({"vms/pool": [], "vms/thin": ["tag"]}, ["own", "vms"], ["@tag"]),
)
PEERS_GROUP = BootLunFacts([], [GuestGroup("vg", ["vg-root"], ["data"], ["36001"], "a" * 32, is_of_peer=True)])


def storage_lock_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    yield "group.cell", msgspec.msgpack.encode(Cell(STORAGE, "vm", "healthy", (), LOCKED_GROUP.to_plain()))
    yield "boot-groups.cell", msgspec.msgpack.encode(facts_cell(SHARED_GROUPS.SUBJECT, SHARED_GROUPS))


def autoactivation_files() -> Iterator[tuple[str, bytes]]:
    """Yield the cells with what a node's boot activates and needs."""
    yield "autoactivation.cell", msgspec.msgpack.encode(facts_cell(AUTOACTIVATION.SUBJECT, AUTOACTIVATION))
    yield "boot-luns.cell", msgspec.msgpack.encode(facts_cell(PEERS_GROUP.SUBJECT, PEERS_GROUP))
    yield "group.cell", msgspec.msgpack.encode(Cell(STORAGE, "vm", "healthy", (), NEEDED_GROUP.to_plain()))
