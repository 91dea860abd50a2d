"""The codes of the checks that storage returns after a reboot and survives one failure."""

from store.codes.distributions import initramfs_step
from store.codes.entry import CodeGroup
from store.wording import capitalized

AUDIT_BOOT_CODES = CodeGroup("Audit: storage returns after a reboot and survives one failure")

SESSION_NOT_PERSISTENT = AUDIT_BOOT_CODES.warning(
    "session-not-persistent",
    "an iSCSI session would not be logged in again after a reboot",
    "Set `node.startup` to `automatic` in the session's record, and enable open-iscsi's login service",
)
RECORD_WITHOUT_SESSION = AUDIT_BOOT_CODES.warning(
    "record-without-session",
    "an iSCSI record has no session",
    "Log in to the portal, or delete the record if the host does not need it",
)
INITIATOR_NAME_CHANGED = AUDIT_BOOT_CODES.warning(
    "initiator-name-changed",
    "the next boot uses another iSCSI initiator name or NVMe host NQN",
    "Put the name that the array knows into /etc/iscsi/initiatorname.iscsi or /etc/nvme/hostnqn. "
    "Do not restart iscsid while its LUNs are in use",
)
SERVICE_NOT_ENABLED = AUDIT_BOOT_CODES.warning(
    "service-not-enabled",
    "a service that the storage needs would not start at boot",
    "Enable the service",
)
MAP_NOT_PERSISTENT = AUDIT_BOOT_CODES.warning(
    "map-not-persistent",
    "a map in use would not be created again after a reboot",
    "Add the WWID to the allow-list, and make sure that no blacklist rule matches the LUN",
)
GUEST_VG_ACTIVE = AUDIT_BOOT_CODES.warning(
    "guest-vg-active",
    "a guest's own volume group is active on the host",
    "Deactivate the group on the host, and exclude the guest's disk with `global_filter` in /etc/lvm/lvm.conf",
)
PROXMOX_AUTOACTIVATION = AUDIT_BOOT_CODES.warning(
    "proxmox-autoactivation",
    "LVM activates volumes of a shared Proxmox VE storage at boot",
    "Turn off autoactivation with the command that `pathmesh audit` shows, which takes the storage's lock",
)
POOL_AUTOACTIVATION = AUDIT_BOOT_CODES.warning(
    "pool-autoactivation",
    "the boot would activate a thin pool or a snapshot that another node has too",
    "Leave it out of the host's `auto_activation_volume_list` with the command that `pathmesh audit` shows",
)
SINGLE_INTERFACE = AUDIT_BOOT_CODES.warning(
    "single-interface",
    "all iSCSI sessions of a LUN may use one physical interface",
    "Route one portal through a second interface, or add a session whose open-iscsi interface record sets `iface.net_ifacename` "
    "to a second interface. Change one path at a time, and keep the other sessions logged in",
)
OUTAGE_TOLERANCE = AUDIT_BOOT_CODES.info(
    "outage-tolerance",
    "how long I/O stalls when one path fails, and how long it survives the loss of all paths",
    "To change the times, set `fast_io_fail_tmo` and `no_path_retry`, or `ctrl_loss_tmo` for native NVMe",
)
SESSIONS_WITHOUT_ISCSID = AUDIT_BOOT_CODES.warning(
    "sessions-without-iscsid",
    "the host has iSCSI sessions, but iscsid is not running",
    "Run `systemctl start iscsid`. It takes over the existing sessions",
)
INTERFACE_NOT_STARTED = AUDIT_BOOT_CODES.warning(
    "interface-not-started",
    "a network interface for iSCSI or NVMe would not come up at boot",
    "Let the network manager start the interface at boot. With ifupdown, add an `auto` line before its stanza",
)
DISK_CLAIMED_AT_BOOT = AUDIT_BOOT_CODES.warning(
    "disk-claimed-at-boot",
    "at boot, multipathd would claim a disk in direct use, or LVM would take a path",
    "List a WWID in /etc/multipath/wwids exactly if its disk is used through a map",
)
INITRAMFS_NOT_READY = AUDIT_BOOT_CODES.warning(
    "initramfs-not-ready",
    "the host boots from a LUN, and its initramfs does not match its multipath files",
    initramfs_step(lambda rebuild: f"{capitalized(rebuild)} before the next reboot. See docs/how-to/audit.md#boot-from-san"),
)
LAYER_NOT_PERSISTENT = AUDIT_BOOT_CODES.warning(
    "layer-not-persistent",
    "a reboot would lose or change a map, mount or other part of the storage stack",
    "Follow the step that `pathmesh audit` shows for the layer. If your own script or a cluster manager sets it up, accept the warning",
)
