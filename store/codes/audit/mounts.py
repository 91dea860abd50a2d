"""The codes of the checks that file systems and volume groups return after a reboot."""

from store.codes.advice import Advice, Role, Step
from store.codes.entry import CodeGroup

AUDIT_MOUNTS_CODES = CodeGroup("Audit: file systems and volume groups return after a reboot")

MOUNT_WITHOUT_NETDEV = AUDIT_MOUNTS_CODES.warning(
    "mount-without-netdev",
    "a file system on network storage lacks the option _netdev",
    "einem Dateisystem auf Netzwerkspeicher fehlt die Option _netdev",
    "Add `_netdev` to the entry's options, then run `systemctl daemon-reload`",
)
MOUNT_SOURCE_WRONG = AUDIT_MOUNTS_CODES.warning(
    "mount-source-wrong",
    "the source of a mount would be missing or another device after a reboot",
    "die Quelle eines Mounts würde nach einem Neustart fehlen oder ein anderes Gerät sein",
    "Use the map or the UUID of the file system as the entry's source, then run `systemctl daemon-reload`",
)
MOUNT_ON_SEVERAL_NODES = AUDIT_MOUNTS_CODES.warning(
    "mount-on-several-nodes",
    "a boot would mount a file system that another node mounts too",
    "ein Bootvorgang würde ein Dateisystem einhängen, das auch ein anderer Knoten einhängt",
    "Add `noauto` to the entry, or remove it, on each node that does not own the file system. If two nodes have it mounted, stop its users",
)
GUEST_ON_SEVERAL_NODES = AUDIT_MOUNTS_CODES.warning(
    "guest-on-several-nodes",
    "a boot would start a guest that another node runs or starts too",
    "ein Bootvorgang würde einen Gast starten, den auch ein anderer Knoten ausführt oder startet",
    "Turn off the guest's autostart in libvirt on each node that does not own it. If a lock manager protects the disk across hosts, "
    "accept this warning. By default, virtlockd does not",
)
GUEST_DISK_UNSTABLE = AUDIT_MOUNTS_CODES.warning(
    "guest-disk-unstable",
    "a guest's disk has a name that does not last, or that is one path of a map",
    "der Name des Datenträgers eines Gasts ist nicht dauerhaft oder nur ein Pfad einer Map",
    "In the guest's configuration, use the intended LUN's name in /dev/disk/by-id that begins with dm-uuid or nvme. "
    "The present name may already lead to another LUN",
)
VG_HIDDEN = AUDIT_MOUNTS_CODES.warning(
    "vg-hidden",
    "LVM no longer finds an active volume group",
    "LVM findet eine aktive Volume Group nicht mehr",
    "Make `filter` and `global_filter` in /etc/lvm/lvm.conf accept the group's maps, or add them to LVM's devices file",
)
VOLUME_NOT_ACTIVATED = AUDIT_MOUNTS_CODES.warning(
    "volume-not-activated",
    "LVM would not activate a logical volume that the boot needs",
    "LVM würde ein Logical Volume nicht aktivieren, das beim Booten benötigt wird",
    "If a service activates the volume, accept this warning. Otherwise allow its autoactivation, but not that of guests' volumes. "
    "If other nodes see the group, first limit their `auto_activation_volume_list` to the volumes that they need",
)
LUN_MISSING_AFTER_BOOT = AUDIT_MOUNTS_CODES.error(
    "lun-missing-after-boot",
    "a LUN that the host needs did not come back after the boot",
    "eine LUN, die der Host benötigt, ist nach dem Booten nicht zurückgekehrt",
    Advice.of(
        "Check the host's logins or links, the LUN masking on the array, and multipath's allow-list and blacklist",
        Step("If the LUN was removed on purpose, run `pathmesh accept ID --reason TEXT`", Role.ACCEPT),
    ),
)
MOUNT_MISSING_AFTER_BOOT = AUDIT_MOUNTS_CODES.error(
    "mount-missing-after-boot",
    "a file system on a LUN was not mounted after the boot or an outage",
    "ein Dateisystem auf einer LUN wurde nach dem Booten oder einem Ausfall nicht eingehängt",
    "Check whether programs have written into the empty directory. Mount the file system only if it has no copy, and no other node uses it",
)
RUNNING_ON_COPY = AUDIT_MOUNTS_CODES.error(
    "running-on-copy",
    "the host has used a copy of a LUN in place of the original",
    "der Host hat eine Kopie einer LUN anstelle des Originals verwendet",
    "Both LUNs may have new data, so keep both as they are. Stop the users of the data, and compare the LUNs",
)
DATA_ON_OTHER_LUN = AUDIT_MOUNTS_CODES.warning(
    "data-on-other-lun",
    "a volume group or file system is now on another LUN, and its former LUN is gone",
    "eine Volume Group oder ein Dateisystem liegt jetzt auf einer anderen LUN, und die frühere LUN fehlt",
    "After a migration, accept this warning. Otherwise the data may be an old snapshot, so stop its users and restore the former LUN",
)
FILE_SYSTEM_COPIED = AUDIT_MOUNTS_CODES.warning(
    "file-system-copied",
    "two LUNs contain the same file system",
    "zwei LUNs enthalten dasselbe Dateisystem",
    "Before the next boot, make the entry's source the intended LUN's name in /dev/disk/by-id that begins with dm-uuid or nvme",
)
