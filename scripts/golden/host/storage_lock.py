"""The cells in which a node reports the storage lock and the autoactivation of a volume group."""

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
from apply.cells.storage import VolumeGroupDetail, VolumeList
from apply.cells.storage_lock import StorageLock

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
