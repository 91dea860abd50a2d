"""The cells with a node's mounts, volume groups and needed LUNs, and the record of those LUNs."""

from apply.cells.audit.boot import Service, Start
from apply.cells.audit.mounts import (
    EARLY_SWAP,
    KERNEL_NAME,
    NO_NETDEV,
    PATH_DEVICE,
    AbsentLun,
    MountEntry,
    MountFacts,
    NeededGroup,
    NeededGroupFacts,
    NeededLunFacts,
    NeededVolume,
)
from apply.cells.storage_lock import StorageLock
from apply.volumes.boot.needs import Need, NeedKind

_LUN, _OTHER = "36001405000000000000000000000000a", "36001405000000000000000000000000b"
_BOOT = "0b5e3c52-6f0a-4c56-9d0e-3a1f6f6d2c11"
FACTS = (
    MountFacts(
        [
            MountEntry("/etc/fstab", "/dev/sda", "/srv", [_LUN], PATH_DEVICE, f"/dev/disk/by-id/dm-uuid-mpath-{_LUN}", True, NO_NETDEV),
            MountEntry("/etc/fstab", "LABEL=old", "/old", [_OTHER], source_doubt="a reason", order_doubt="another reason"),
            MountEntry("/etc/fstab", "/srv/file", "swap area /srv/file", [_LUN], order_fault=EARLY_SWAP, depends_on="/srv"),
        ],
        "/etc/crypttab (Permission denied) cannot be read",
        Service("remote-fs.target", Start.DISABLED),
        [MountEntry(source="/dev/dm-3", target="VM 150", luns=[_LUN], source_fault=KERNEL_NAME)],
        "a reason",
    ),
    NeededGroupFacts(
        [
            NeededGroup("data", [_LUN], hidden=True, volumes=[NeededVolume("files", [], doubt="a reason")], devices=["/dev/mapper/opened"]),
            NeededGroup("old", [_OTHER], doubt="a reason"),
            NeededGroup("vms", [_LUN], volumes=[NeededVolume("files", ["lv_skip_activation"])], lock=StorageLock(storages=("store",))),
        ],
        "another reason",
        misses_links=True,
    ),
    NeededLunFacts(1, [AbsentLun(_OTHER, ["/old", "VM 150"], _BOOT, "a reason")], [(_LUN, "/srv")], "another reason"),
)
NEEDS = [
    Need(_LUN, NeedKind.MOUNT, "/srv", _BOOT, was_retired=True),
    Need(_LUN, NeedKind.SHARED_MOUNT, "/shared", _BOOT),
    Need(_OTHER, NeedKind.ENTRY, "/old", _BOOT, "/dev/disk/by-label/old", had_map=True, reported=True),
    Need(_OTHER, NeedKind.GUEST, "VM 150", _BOOT, "/dev/mapper/old"),
]
