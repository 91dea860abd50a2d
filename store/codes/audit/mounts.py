"""The codes of the checks that file systems and volume groups return after a reboot."""

from store.codes.advice import Advice, Role, Step
from store.codes.entry import CodeGroup

AUDIT_MOUNTS_CODES = CodeGroup("Audit: file systems and volume groups return after a reboot")

MOUNT_WITHOUT_NETDEV = AUDIT_MOUNTS_CODES.warning(
    "mount-without-netdev",
    "a file system on network storage lacks the option _netdev",
    "Add `_netdev` to the entry's options, then run `systemctl daemon-reload`",
)
MOUNT_SOURCE_WRONG = AUDIT_MOUNTS_CODES.warning(
    "mount-source-wrong",
    "the source of a mount would be missing or another device after a reboot",
    "Use the map or the UUID of the file system as the entry's source, then run `systemctl daemon-reload`",
)
MOUNT_ON_SEVERAL_NODES = AUDIT_MOUNTS_CODES.warning(
    "mount-on-several-nodes",
    "a boot would mount a file system that another node mounts too",
    "Add `noauto` to the entry, or remove it, on each node that does not own the file system. If two nodes have it mounted, stop its users",
)
GUEST_ON_SEVERAL_NODES = AUDIT_MOUNTS_CODES.warning(
    "guest-on-several-nodes",
    "a boot would start a guest that another node runs or starts too",
    "Turn off the guest's autostart in libvirt on each node that does not own it. If a lock manager protects the disk across hosts, "
    "accept this warning. By default, virtlockd does not",
)
GUEST_DISK_UNSTABLE = AUDIT_MOUNTS_CODES.warning(
    "guest-disk-unstable",
    "a guest's disk has a name that does not last, or that is one path of a map",
    "In the guest's configuration, use the intended LUN's name in /dev/disk/by-id that begins with dm-uuid or nvme. "
    "The present name may already lead to another LUN",
)
VG_HIDDEN = AUDIT_MOUNTS_CODES.warning(
    "vg-hidden",
    "LVM no longer finds an active volume group",
    "Make `filter` and `global_filter` in /etc/lvm/lvm.conf accept the group's maps, or add them to LVM's devices file",
)
VOLUME_NOT_ACTIVATED = AUDIT_MOUNTS_CODES.warning(
    "volume-not-activated",
    "LVM would not activate a logical volume that the boot needs",
    "If a service activates the volume, accept this warning. Otherwise allow its autoactivation, but not that of guests' volumes. "
    "If other nodes see the group, first limit their `auto_activation_volume_list` to the volumes that they need",
)
LUN_MISSING_AFTER_BOOT = AUDIT_MOUNTS_CODES.error(
    "lun-missing-after-boot",
    "a LUN that the host needs did not come back after the boot",
    Advice.of(
        "Check the host's logins or links, the LUN masking on the array, and multipath's allow-list and blacklist",
        Step("If the LUN was removed on purpose, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
)
MOUNT_MISSING_AFTER_BOOT = AUDIT_MOUNTS_CODES.error(
    "mount-missing-after-boot",
    "a file system on a LUN was not mounted after the boot or an outage",
    "Check whether programs have written into the empty directory. Mount the file system only if it has no copy, and no other node uses it",
)
RUNNING_ON_COPY = AUDIT_MOUNTS_CODES.error(
    "running-on-copy",
    "the host has used a copy of a LUN in place of the original",
    "Both LUNs may have new data, so keep both as they are. Stop the users of the data, and compare the LUNs",
)
DATA_ON_OTHER_LUN = AUDIT_MOUNTS_CODES.warning(
    "data-on-other-lun",
    "a volume group or file system is now on another LUN, and its former LUN is gone",
    "After a migration, accept this warning. Otherwise the data may be an old snapshot, so stop its users and restore the former LUN",
)
FILE_SYSTEM_COPIED = AUDIT_MOUNTS_CODES.warning(
    "file-system-copied",
    "two LUNs contain the same file system",
    "Before the next boot, make the entry's source the intended LUN's name in /dev/disk/by-id that begins with dm-uuid or nvme",
)
