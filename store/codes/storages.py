"""Problem codes for storages (LVM, iSCSI and Proxmox VE) and for refused storage commands."""

from store.codes.entry import CodeGroup, Effect
from store.codes.precautions import RELEASE

STORAGE_CODES = CodeGroup(
    "Storages", "`pathmesh storage status ID` shows these problems for each node. While LVM cannot be queried, its last result is shown."
)

VG_MISSING = STORAGE_CODES.warning(
    "vg-missing",
    "the volume group does not exist",
    "If the volume group was never created, run `pathmesh storage create-vg ID`",
)
LVM_IGNORES_MAP = STORAGE_CODES.warning(
    "lvm-ignores-map",
    "LVM ignores the LUN's map",
    "Make the filter in lvm.conf accept the map. If LVM uses a devices file, run `lvmdevices --adddev DEVICE`",
)
VG_LUN_LOST = STORAGE_CODES.warning(
    "vg-lun-lost",
    "the LUN of the volume group has no readable map",
    "Restore the LUN's paths. Run `pathmesh lun show LUN` for details",
    follows_lun=True,
)
VG_ELSEWHERE = STORAGE_CODES.warning(
    "vg-elsewhere",
    "LVM finds the volume group only on other nodes",
    "Run `pvs -a` to check that this node sees the same disk, and `vgs --foreign` to check whether the group belongs to another host",
)
COPIED_LUN = STORAGE_CODES.error(
    "copied-lun",
    "a LUN contains a copy of another LUN's volume group",
    "Unmap the copy from NODE. If no guest has `DEVICE` as its disk, and no volume on it is active, you can instead turn it into a "
    "separate group with vgimportclone, under the storage's lock if Proxmox VE uses the group. "
    "Until then, LVM activates no volume of the group",
    reboot=Effect.DOUBTS,
)
VG_ON_TWO_LUNS = STORAGE_CODES.error(
    "vg-on-two-luns",
    "two LUNs contain the same volume group, and either may have the current data",
    "Keep both LUNs as they are until you know which has the current data. The array shows which is the snapshot, and `lsblk` on each "
    "node shows which is in use. Until then, LVM activates no further volume of the group",
    reboot=Effect.DOUBTS,
)
SHARED_AUTOACTIVATION = STORAGE_CODES.warning(
    "shared-autoactivation",
    "the node activates shared volumes at boot, even those in use elsewhere",
    "Prevent that with the command that `pathmesh doctor` shows. "
    "Before LVM 2.03.12, set `auto_activation_volume_list` in lvm.conf on each node instead",
)
PV_MISSING = STORAGE_CODES.error(
    "pv-missing",
    "some devices of the volume group are missing",
    "Restore the LUNs of the volume group. Run `pathmesh matrix` to see their state",
    reboot=Effect.DOUBTS,
)
PV_ON_PATH = STORAGE_CODES.error(
    "pv-on-path",
    "LVM uses a single path instead of the map",
    "Set `multipath_component_detection = 1` in lvm.conf, and check that the LUN is configured in Pathmesh",
    failover=Effect.REFUTES,
)
DUPLICATE_PV = STORAGE_CODES.warning(
    "duplicate-pv",
    "LVM sees a device more than once",
    "Set `multipath_component_detection = 1` in lvm.conf, and check that the LUN is configured in Pathmesh",
)
LV_ON_PATH = STORAGE_CODES.error(
    "lv-on-path",
    "active volumes use a single path instead of the map",
    "Stop the processes that use the volumes, run `pathmesh storage deactivate ID`, then activate the volumes again",
    failover=Effect.REFUTES,
)
VG_NOT_ON_BASE = STORAGE_CODES.warning(
    "vg-not-on-base",
    "the volume group is not on the storage's base LUN",
    "If the node sees only a snapshot, restore the original LUN. If the group was moved, set the storage's `base` to the new LUN",
)
DUPLICATE_VG = STORAGE_CODES.error(
    "duplicate-vg",
    "several volume groups have this name",
    f"List them with `vgs -o vg_name,vg_uuid,pv_name`, and choose one. On every node, {RELEASE}. "
    "Then give it a new name with vgrename, and correct the files that use the old name. "
    "If Proxmox VE uses that group, take the storage's lock",
    reboot=Effect.DOUBTS,
)
LVM_FAILED = STORAGE_CODES.error(
    "lvm-failed",
    "an LVM command failed",
    "Run `pvs` to see the error",
)
LVM_GARBAGE = STORAGE_CODES.error(
    "lvm-garbage",
    "LVM's output cannot be parsed",
    "Run `pvs --reportformat json` and check its output",
)
LVM_NOT_ASKED = STORAGE_CODES.info(
    "lvm-not-asked",
    "LVM has not been queried yet",
)
MAP_UNKNOWN = STORAGE_CODES.warning(
    "map-unknown",
    "LVM is not queried because the state of a map is unknown",
    "Check that multipathd is running. Run `pathmesh matrix --state unknown` to list the affected LUNs",
    follows_lun=True,
)
LVM_BLOCKED = STORAGE_CODES.warning(
    "lvm-blocked",
    "the state is unknown, because I/O hangs on another LUN and would block LVM",
    "Run `pathmesh status` to find that LUN, and repair it",
    follows_lun=True,
)
STORAGES_NOT_LOOKED_AT = STORAGE_CODES.error(
    "storages-not-looked-at",
    "the node could not check its storage devices recently",
    "See `journalctl -u pathmesh` for the cause, and check whether a process hangs in /sys or /proc",
)

ISCSI_SESSION_CODES = CodeGroup(
    "iSCSI sessions and NVMe controllers",
    "These apply to storages of the types iscsi and nvmeof. They are errors if they leave a node without any connection.",
)

SESSION_MISSING = ISCSI_SESSION_CODES.warning(
    "session-missing",
    "an iSCSI session or a live NVMe controller is missing",
    "Check that the node can reach the portal. Unless logins are automatic, log in manually or run `pathmesh storage set ID login=yes`",
    follows_path_loss=True,
)
PORTAL_NOT_ALLOWED = ISCSI_SESSION_CODES.warning(
    "portal-not-allowed",
    "no admin has allowed logins to this portal",
    "If the portal belongs to your array, run `pathmesh storage allow PORTAL` on an admin node",
)
APPROVAL_NOT_STORED = ISCSI_SESSION_CODES.info(
    "approval-not-stored",
    "this node may log in to a portal whose approval the cluster has not stored",
    "If the portal belongs to your array, run `pathmesh storage allow PORTAL` on an admin node",
)
REVOCATION_MAY_MISS = ISCSI_SESSION_CODES.warning(
    "revocation-may-miss",
    "the revoked portal was not allowed, or NVMe pairs at its address remain allowed",
    "Check the address and the port. For an NVMe subsystem, run `pathmesh storage allow --revoke NQN@PORTAL`",
)
SESSIONS_STAY = ISCSI_SESSION_CODES.info(
    "sessions-stay",
    "the hosts keep the sessions and records of a removed target or portal",
    "When the paths are no longer in use, run `iscsiadm -m node -T TARGET -p PORTAL --logout`. "
    "Then repeat the command with `-o delete` instead of `--logout`",
)
PORTAL_UNREACHABLE = ISCSI_SESSION_CODES.warning(
    "portal-unreachable",
    "a portal is unreachable",
    "Check the target, and the network between the node and the portal",
    follows_path_loss=True,
)
LOGIN_REFUSED = ISCSI_SESSION_CODES.warning(
    "login-refused",
    "the target rejected the login or does not exist at this portal",
    "Check the target name, and that its access list contains the name in /etc/iscsi/initiatorname.iscsi. "
    "If the target requires CHAP, add the credentials for this target and portal to /etc/pathmesh/chap.toml on the node",
)
CHAP_FILE_REFUSED = ISCSI_SESSION_CODES.warning(
    "chap-file-refused",
    "the CHAP file is ignored because other users can read it or it has errors",
    "Run `pathmesh settings check` as root to list every error",
)
ISCSID_DOWN = ISCSI_SESSION_CODES.warning(
    "iscsid-down",
    "iscsid is not running",
    "Run `systemctl start iscsid`",
)
LOGIN_FAILED = ISCSI_SESSION_CODES.warning(
    "login-failed",
    "the login failed",
    "See the message from iscsiadm or nvme-cli for the cause",
    follows_path_loss=True,
)
NVME_KEY_REQUIRED = ISCSI_SESSION_CODES.warning(
    "nvme-key-required",
    "the NVMe subsystem demands a key, which Pathmesh does not support",
    "Connect the subsystem with nvme-cli, and set `connect=no` in the storage, so that Pathmesh only monitors it",
)
HOST_NAME_UNUSABLE = ISCSI_SESSION_CODES.warning(
    "nvme-host-name-unusable",
    "the node's NVMe host NQN or host ID is missing, or another node has it too",
    "Create the missing file with a new random UUID: /etc/nvme/hostid has the UUID alone, and /etc/nvme/hostnqn has it after "
    "nqn.2014-08.org.nvmexpress:uuid:. Then allow that host NQN on the array",
)
NATIVE_MULTIPATH_OFF = ISCSI_SESSION_CODES.warning(
    "native-multipath-off",
    "the node does not connect the subsystem, because native NVMe multipath is off",
    "If multipathd is meant to combine the paths, set `connect=no` in the storage. Otherwise, remove nvme_core.multipath=N from the "
    "kernel's command line or /etc/modprobe.d, and reboot the host when it is empty",
)
CONNECTED_BY_OTHERS = ISCSI_SESSION_CODES.warning(
    "connected-by-other-software",
    "the node leaves the subsystem alone, because other software connects it",
    "Set `connect=no` in the storage, so that Pathmesh only monitors it",
)
CONNECT_DEFERRED = ISCSI_SESSION_CODES.warning(
    "connect-deferred",
    "the node waits with a connect until it is possible and safe",
    "Run `pathmesh storage status ID` to see the obstacle and the step",
)
NVME_TIMEOUTS_DIFFER = ISCSI_SESSION_CODES.warning(
    "nvme-timeouts-differ",
    "a controller of the subsystem lacks the storage's timeouts",
    "If the storage lacks the controller's portal, add it to `portals`. An allowed portal gets the timeouts when its controller is live",
)
WAIT_GETS_SHORTER = ISCSI_SESSION_CODES.warning(
    "wait-gets-shorter",
    "the change makes I/O without a path to the subsystem fail sooner",
    "If the array needs longer for a failover, raise `fast-io-fail-tmo` in the storage",
)
WAIT_HAS_NO_EFFECT = ISCSI_SESSION_CODES.warning(
    "wait-has-no-effect",
    "another storage of the same subsystem has a longer waiting time",
    "Set the same `fast-io-fail-tmo` in all storages of the subsystem",
)
BOOT_ENTRY_NOT_SAVED = ISCSI_SESSION_CODES.warning(
    "boot-entry-not-saved",
    "the list of the NVMe controllers that the boot connects cannot be updated",
    "Make /etc/multipath writable, or free some space there. The agent then tries again",
)

PROXMOX_CODES = CodeGroup(
    "Storages of Proxmox VE",
    "These apply to the storages `proxmox:ID`, which a node found in Proxmox VE's storage.cfg. Problems of a volume group are reported "
    "by the codes above.",
)

PROXMOX_LUN_DEGRADED = PROXMOX_CODES.warning(
    "proxmox-lun-degraded",
    "a LUN of the Proxmox VE storage is degraded",
    "Run `pathmesh lun show LUN` for details",
    follows_lun=True,
)
PROXMOX_LUN_LOST = PROXMOX_CODES.error(
    "proxmox-lun-lost",
    "a LUN of the Proxmox VE storage is not usable",
    "Restore the LUN's paths. Run `pathmesh lun show LUN` for details",
    follows_lun=True,
)
PROXMOX_LUN_AWAITED = PROXMOX_CODES.info(
    "proxmox-lun-awaited",
    "the LUN of a new shared storage may take a minute to appear",
)
PROXMOX_MISSING = PROXMOX_CODES.warning(
    "proxmox-missing",
    "the storage is enabled in Proxmox VE but was not found on its LUN",
    "Check `pvesm status --storage STORAGE`. If the storage is not meant for this node, restrict its nodes in Proxmox VE",
)
PROXMOX_NO_SESSION = PROXMOX_CODES.warning(
    "proxmox-no-session",
    "the iSCSI target is enabled in Proxmox VE but has no session",
    "Proxmox VE normally logs in automatically. See `journalctl -u pvestatd` for the cause",
)

STORAGE_REFUSAL_CODES = CodeGroup(
    "Failed storage commands", "`storage activate`, `storage create-vg` and `storage path` can also fail with the codes above."
)

DEVICE_MISSING = STORAGE_REFUSAL_CODES.error(
    "device-missing",
    "the LUN has no map or no device link on this node",
    "Run `pathmesh node maps` to check the map. If the map exists, check udev, which creates the link",
)
WRONG_DEVICE = STORAGE_REFUSAL_CODES.error(
    "wrong-device",
    "the LUN's device link points to another device",
    f"Do not use the link until it points to the LUN's map. For each of the two devices, {RELEASE}. "
    "Then run `udevadm trigger --action=change` with that device as its argument",
)
NO_USABLE_PATH = STORAGE_REFUSAL_CODES.error(
    "no-usable-path",
    "the map of the LUN has no usable path",
    "Restore at least one path. Run `pathmesh lun show LUN` for details",
)
NOT_CAUGHT_UP = STORAGE_REFUSAL_CODES.error(
    "not-caught-up",
    "this node may be out of date, so it does not write to any LUN",
    "Run `pathmesh doctor` to see what is missing",
)
USERS_UNKNOWN = STORAGE_REFUSAL_CODES.error(
    "users-unknown",
    "other nodes may be using the LUN",
    "Bring those nodes online. If you are sure that a node does not use the LUN, pass `--ignore-node NODE`",
)
STORAGE_TOOLS_OFF = STORAGE_REFUSAL_CODES.error(
    "storage-tools-off",
    "the storage tools are disabled on this node",
    "Enable `multipath.storage_tools` in the node's settings",
)
PROBE_FAILED = STORAGE_REFUSAL_CODES.error(
    "probe-failed",
    "the device cannot be checked for existing data",
    "Check the kernel log and `pathmesh node maps`. Do not assume that an unreadable device is empty",
)
