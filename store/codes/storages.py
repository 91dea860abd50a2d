"""Problem codes for storages (LVM, iSCSI and Proxmox VE) and for refused storage commands."""

from store.codes.entry import CodeGroup

STORAGE_CODES = CodeGroup(
    "Storages", "`pathmesh storage status ID` shows these problems for each node. While LVM cannot be queried, its last result is shown."
)

VG_MISSING = STORAGE_CODES.warning(
    "vg-missing",
    "there is no such volume group",
    "es gibt keine solche Volume-Gruppe",
    "make it, if it was never made: `pathmesh storage create-vg ID`",
)
LVM_IGNORES_MAP = STORAGE_CODES.warning(
    "lvm-ignores-map",
    "LVM does not look at the LUN's map here",
    "LVM sieht sich die Map der LUN hier nicht an",
    "its filter in lvm.conf must let the map in, or its devices file, if there is one: `lvmdevices --adddev DEVICE`",
)
VG_LUN_LOST = STORAGE_CODES.warning(
    "vg-lun-lost",
    "the LUN of the volume group has no map here that can be read",
    "die LUN der Volume-Gruppe hat hier keine lesbare Map",
    "bring its paths back: `pathmesh lun show LUN`",
)
VG_ELSEWHERE = STORAGE_CODES.warning(
    "vg-elsewhere",
    "another node has the volume group, and LVM does not find it here",
    "ein anderer Knoten hat die Volume-Gruppe, und LVM findet sie hier nicht",
    "does this node see the same disk? `pvs -a` shows what LVM finds on it, `vgs --foreign` whether the group is kept for one host",
)
COPIED_LUN = STORAGE_CODES.error(
    "copied-lun",
    "a LUN carries a copy of another one's volume group: LVM activates no volume of it while both are there",
    "eine LUN trägt eine Kopie der Volume-Gruppe einer anderen: LVM aktiviert kein Volume davon, solange beide da sind",
    "unmap the copy from this host; or make a group of its own of it: `vgimportclone DEVICE`",
)
SHARED_AUTOACTIVATION = STORAGE_CODES.warning(
    "shared-autoactivation",
    "several nodes have the volume group, and each activates its volumes when it boots, also those that are in use elsewhere",
    "mehrere Knoten haben die Volume-Gruppe, und jeder aktiviert beim Start ihre Volumes, auch die, die anderswo benutzt werden",
    "`vgchange --setautoactivation n VG`; before LVM 2.03.12: `auto_activation_volume_list` in lvm.conf of each node",
)
PV_MISSING = STORAGE_CODES.error(
    "pv-missing",
    "some devices of the volume group are missing",
    "der Volume-Gruppe fehlen Geräte",
    "bring their LUNs back: `pathmesh matrix`",
)
PV_ON_PATH = STORAGE_CODES.error(
    "pv-on-path",
    "LVM uses a single path instead of the map",
    "LVM nutzt einen einzelnen Pfad statt der Map",
    "let LVM look at maps only: `multipath_component_detection = 1` in lvm.conf; is the LUN allow-listed?",
)
DUPLICATE_PV = STORAGE_CODES.warning(
    "duplicate-pv",
    "LVM sees a device more than once",
    "LVM sieht ein Gerät mehrfach",
    "let LVM look at maps only: `multipath_component_detection = 1` in lvm.conf; is the LUN allow-listed?",
)
LV_ON_PATH = STORAGE_CODES.error(
    "lv-on-path",
    "volumes use a single path: they were activated before there was a map",
    "Volumes nutzen einen einzelnen Pfad: sie wurden aktiviert, bevor es eine Map gab",
    "stop the processes that use them, run `pathmesh storage deactivate ID`, then activate them again",
)
VG_NOT_ON_BASE = STORAGE_CODES.warning(
    "vg-not-on-base",
    "the volume group is on another device than the storage's base",
    "die Volume-Gruppe liegt auf einem anderen Gerät als der Basis der Storage",
    "is that a snapshot, and the right LUN gone? then bring the LUN back; if the group moved, set the storage's `base` to the new LUN",
)
DUPLICATE_VG = STORAGE_CODES.error(
    "duplicate-vg",
    "several volume groups have this name",
    "mehrere Volume-Gruppen haben diesen Namen",
    "List them with `vgs -o vg_name,vg_uuid,pv_name`, then give one of them a new name with vgrename",
)
LVM_FAILED = STORAGE_CODES.error(
    "lvm-failed",
    "LVM failed",
    "LVM ist fehlgeschlagen",
    "Run `pvs` to see the error",
)
LVM_GARBAGE = STORAGE_CODES.error(
    "lvm-garbage",
    "LVM's answer cannot be read",
    "LVMs Antwort ist nicht lesbar",
    "Run `pvs --reportformat json` and check its output",
)
LVM_NOT_ASKED = STORAGE_CODES.info(
    "lvm-not-asked",
    "LVM was not asked yet",
    "LVM wurde noch nicht gefragt",
)
MAP_UNKNOWN = STORAGE_CODES.warning(
    "map-unknown",
    "whether a map lets I/O hang is not known, so LVM is not asked",
    "ob eine Map I/O hängen lässt, ist nicht bekannt, also wird LVM nicht gefragt",
    "does multipathd run? `pathmesh matrix --state unknown`",
)
STORAGES_NOT_LOOKED_AT = STORAGE_CODES.error(
    "storages-not-looked-at",
    "the node has not been able to check the devices under its storages recently",
    "der Knoten konnte zuletzt nicht ansehen, worauf seine Storages stehen",
    "see `journalctl -u pathmesh` for the cause, and check whether a process hangs in /sys or /proc",
)

ISCSI_SESSION_CODES = CodeGroup("iSCSI sessions", "These apply to storages of type iscsi. They are errors if there is no session at all.")

SESSION_MISSING = ISCSI_SESSION_CODES.warning(
    "session-missing",
    "an iSCSI session is missing",
    "eine iSCSI-Sitzung fehlt",
    "log in, or let the nodes do it: `pathmesh storage set ID login=yes`",
)
PORTAL_NOT_ALLOWED = ISCSI_SESSION_CODES.warning(
    "portal-not-allowed",
    "the node does not log in at a portal that no admin allows",
    "der Knoten meldet sich nicht an einem Portal an, das kein Admin erlaubt",
    "if that is your array, on an admin node: `pathmesh storage allow PORTAL`",
)
SESSIONS_STAY = ISCSI_SESSION_CODES.info(
    "sessions-stay",
    "an edit takes a target or a portal out of the configuration: its sessions and records stay on the hosts",
    "eine Änderung nimmt ein Target oder Portal aus der Konfiguration: seine Sitzungen und Einträge bleiben auf den Hosts",
    "once nothing uses their paths: `iscsiadm -m node -T TARGET -p PORTAL --logout`, then the same with `-o delete`",
)
PORTAL_UNREACHABLE = ISCSI_SESSION_CODES.warning(
    "portal-unreachable",
    "a portal does not answer",
    "ein Portal antwortet nicht",
    "look at the network between the two, and at the target itself",
)
LOGIN_REFUSED = ISCSI_SESSION_CODES.warning(
    "login-refused",
    "the target refuses the login, or is not at this portal",
    "das Target lehnt die Anmeldung ab, oder ist nicht an diesem Portal",
    "look at the target's name and its access list: does it have this host's name from /etc/iscsi/initiatorname.iscsi? "
    "a target that wants a password: write it into /etc/pathmesh/chap.toml on the node, for this target and portal",
)
CHAP_FILE_REFUSED = ISCSI_SESSION_CODES.warning(
    "chap-file-refused",
    "the file with CHAP credentials is not used: others may read it, or it has faults",
    "die Datei mit CHAP-Zugangsdaten wird nicht benutzt: andere können sie lesen, oder sie hat Fehler",
    "`pathmesh settings check`, as root on the node, names every fault",
)
ISCSID_DOWN = ISCSI_SESSION_CODES.warning(
    "iscsid-down",
    "iscsid does not run",
    "iscsid läuft nicht",
    "`systemctl start iscsid`",
)
LOGIN_FAILED = ISCSI_SESSION_CODES.warning(
    "login-failed",
    "the login failed",
    "die Anmeldung ist fehlgeschlagen",
    "see the message from iscsiadm for the cause",
)

PROXMOX_CODES = CodeGroup(
    "Storages of Proxmox VE",
    "These apply to the storages `proxmox:ID`, which a node found in Proxmox VE's storage.cfg. Problems of a volume group are reported "
    "by the codes above.",
)

PROXMOX_LUN_DEGRADED = PROXMOX_CODES.warning(
    "proxmox-lun-degraded",
    "a LUN under Proxmox VE's storage is degraded here",
    "eine LUN unter der Storage von Proxmox VE ist hier eingeschränkt",
    "`pathmesh lun show LUN`",
)
PROXMOX_LUN_LOST = PROXMOX_CODES.error(
    "proxmox-lun-lost",
    "a LUN under Proxmox VE's storage cannot be used here",
    "eine LUN unter der Storage von Proxmox VE ist hier nicht nutzbar",
    "bring its paths back: `pathmesh lun show LUN`",
)
PROXMOX_MISSING = PROXMOX_CODES.warning(
    "proxmox-missing",
    "Proxmox VE wants this storage here, and this host does not find it on its LUN",
    "Proxmox VE will diese Storage hier, und dieser Host findet sie nicht auf ihrer LUN",
    "Check `pvesm status --storage STORAGE`. If the storage is not meant for this node, restrict its nodes in Proxmox VE",
)
PROXMOX_NO_SESSION = PROXMOX_CODES.warning(
    "proxmox-no-session",
    "Proxmox VE wants this iSCSI target here, and there is no session",
    "Proxmox VE will dieses iSCSI-Target hier, und es gibt keine Sitzung",
    "Proxmox VE normally logs in automatically. See `journalctl -u pvestatd` for the cause",
)

STORAGE_REFUSAL_CODES = CodeGroup(
    "Failed storage commands", "`storage activate`, `storage create-vg` and `storage path` can also fail with the codes above."
)

DEVICE_MISSING = STORAGE_REFUSAL_CODES.error(
    "device-missing",
    "there is no map of the LUN on this node, or no link to it",
    "es gibt auf diesem Knoten keine Map der LUN, oder keinen Link darauf",
    "see `pathmesh node maps`; the link comes from udev",
)
WRONG_DEVICE = STORAGE_REFUSAL_CODES.error(
    "wrong-device",
    "the link of a LUN leads to something else",
    "der Link einer LUN führt zu etwas anderem",
    "`udevadm trigger --action=change`; do not use it before that is cleared up",
)
NO_USABLE_PATH = STORAGE_REFUSAL_CODES.error(
    "no-usable-path",
    "the map of the LUN has no usable path",
    "die Map der LUN hat keinen nutzbaren Pfad",
    "bring a path back: `pathmesh lun show LUN`",
)
NOT_CAUGHT_UP = STORAGE_REFUSAL_CODES.error(
    "not-caught-up",
    "this node may not know all that the cluster knows, so it writes on no LUN",
    "dieser Knoten weiß vielleicht nicht alles, was der Cluster weiß, und schreibt darum auf keine LUN",
    "run `pathmesh doctor` to see what is missing",
)
USERS_UNKNOWN = STORAGE_REFUSAL_CODES.error(
    "users-unknown",
    "whether other nodes use the LUN is not known",
    "ob andere Knoten die LUN benutzen, ist nicht bekannt",
    "bring them back; or make sure that they do not use it, and say so: `--ignore-node NODE`",
)
STORAGE_TOOLS_OFF = STORAGE_REFUSAL_CODES.error(
    "storage-tools-off",
    "this node does not use the host's storage tools",
    "dieser Knoten benutzt die Storage-Werkzeuge des Hosts nicht",
    "set `multipath.storage_tools` in its settings",
)
PROBE_FAILED = STORAGE_REFUSAL_CODES.error(
    "probe-failed",
    "it is not possible to determine whether a device is empty",
    "ob ein Gerät leer ist, lässt sich nicht sagen",
    "what cannot be read may hold anything: see the kernel's log, and `pathmesh node maps`",
)
