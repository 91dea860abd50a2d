"""Problem codes for applying the configuration to a host: multipathd, the programs that the agent runs, and apply results."""

from store.codes.entry import CodeGroup

DAEMON_CODES = CodeGroup("multipathd and other programs", "These codes explain why an apply failed, or why a state is unknown.")

NOT_INSTALLED = DAEMON_CODES.error(
    "not-installed",
    "multipath-tools is not installed",
    "multipath-tools ist nicht installiert",
    "`apt install multipath-tools`; a node that should have no LUN can do without",
)
DAEMON_DOWN = DAEMON_CODES.error(
    "daemon-down",
    "multipathd does not run",
    "multipathd läuft nicht",
    "run `systemctl start multipathd`. To find out why it stopped, see `journalctl -u multipathd`",
)
DAEMON_TIMEOUT = DAEMON_CODES.error(
    "daemon-timeout",
    "multipathd does not answer in time",
    "multipathd antwortet nicht rechtzeitig",
    "it is stuck or very busy: look for paths in `i/o pending`, and for hung tasks in the kernel's log",
)
DAEMON_GARBAGE = DAEMON_CODES.error(
    "daemon-garbage",
    "multipathd's answer cannot be read",
    "multipathds Antwort ist nicht lesbar",
    "is the socket in the settings multipathd's?",
)
PERMISSION = DAEMON_CODES.error(
    "permission",
    "the agent is refused: it does not run as root",
    "der Agent wird abgewiesen: er läuft nicht als root",
    "let it run as root: `systemctl cat pathmesh`",
)
COMMAND_FAILED = DAEMON_CODES.error(
    "command-failed",
    "multipathd refused a command",
    "multipathd hat einen Befehl abgelehnt",
    "see `journalctl -u multipathd` for the cause",
)
PROGRAM_MISSING = DAEMON_CODES.error(
    "program-missing",
    "a program is not installed on the node",
    "auf dem Knoten ist ein Programm nicht installiert",
    "install its package: lvm2, open-iscsi, dmsetup, udev or util-linux",
)
PROGRAM_FAILED = DAEMON_CODES.error(
    "program-failed",
    "a program cannot be started",
    "ein Programm lässt sich nicht starten",
    "run it by hand: what does it say?",
)
PROGRAM_TIMEOUT = DAEMON_CODES.warning(
    "program-timeout",
    "a program did not end in time",
    "ein Programm wurde nicht rechtzeitig fertig",
    "a device that it reads may not answer: `pathmesh matrix`",
)
PROGRAM_STUCK = DAEMON_CODES.error(
    "program-stuck",
    "a program hangs in the kernel: it waits for a device that does not answer",
    "ein Programm hängt im Kernel: es wartet auf ein Gerät, das nicht antwortet",
    "look for a map without paths that queues, and bring a path back: `pathmesh matrix`",
)

APPLY_CODES = CodeGroup(
    "Apply",
    "`pathmesh apply` shows the result on this node, and `pathmesh status` shows it for every node. Some codes only add information and\n"
    "do not mean that the apply failed.",
)

FOREIGN_OR_EDITED_FILE = APPLY_CODES.error(
    "foreign-or-edited-file",
    "a managed file was modified outside Pathmesh, so it is left unchanged",
    "jemand anders hat eine unserer Dateien geschrieben, darum bleibt sie, wie sie ist",
    "move the file away; put what it should add into the overrides, or into a file of another name",
)
FOREIGN_MAP_AFFECTED = APPLY_CODES.error(
    "foreign-map-affected",
    "maps in use would be renamed, dropped or hidden, so nothing is written",
    "benutzte Maps würden umbenannt, entfernt oder verdeckt, darum wird nichts geschrieben",
    "add the LUN with the name that its map has, or under another one when nothing uses the map; make a rule of the overrides narrower",
)
OVERRIDDEN_LOCALLY = APPLY_CODES.error(
    "overridden-locally",
    "another file on the host sets a different value and takes precedence over Pathmesh's files",
    "eine andere Datei auf dem Host sagt etwas anderes und geht vor",
    "take the setting out of that file; look in /etc/multipath/conf.d",
)
LOCAL_FILE_BROKEN = APPLY_CODES.warning(
    "local-file-broken",
    "another configuration file holds what multipathd ignores or trips over",
    "eine andere Konfigurationsdatei enthält, was multipathd übergeht oder woran es scheitert",
    "correct the file; `multipath -t` shows what multipathd makes of it",
)
ALIAS_CONFLICT = APPLY_CODES.error(
    "alias-conflict",
    "something else on this host has the name",
    "etwas anderes auf diesem Host hat den Namen",
    "choose another alias",
)
KEY_REGISTERED = APPLY_CODES.error(
    "key-registered",
    "the key of a map would change with which it is registered",
    "der Schlüssel einer Map würde sich ändern, mit dem sie registriert ist",
    "unregister it on this node first: `mpathpersist --out --register-ignore --param-sark=0 /dev/mapper/MAP`; or take the edit back",
)
PRUNE_DEFERRED = APPLY_CODES.info(
    "prune-deferred",
    "something that is to go stays as yet: it is in use",
    "etwas, das weg soll, bleibt noch: es wird benutzt",
    "this clears automatically when the cause is resolved",
)
WAITING_IO = APPLY_CODES.error(
    "waiting-io",
    "I/O waits for a path and would be lost by an apply, so that waits too",
    "I/O wartet auf einen Pfad und ginge durch das Anwenden verloren, also wartet auch dieses",
    "bring a path back; or give that I/O up: `multipathd disablequeueing map MAP`",
)
MAP_AT_RISK = APPLY_CODES.warning(
    "map-at-risk",
    "the apply is waiting because it would damage a map whose paths differ in size or whose LUN has shrunk",
    "das Anwenden wartet, weil es eine Map beschädigen würde, deren Pfade verschieden groß sind oder deren LUN geschrumpft ist",
    "Run `pathmesh apply` to see the map and the repair. The apply continues automatically after the repair",
)
MAP_HARMED = APPLY_CODES.warning(
    "map-harmed",
    "an apply removed or shrank a map, or changed its queueing, although the edit did not ask for it",
    "das Anwenden hat eine Map entfernt, verkleinert oder ihr Queueing geändert, obwohl die Änderung das nicht verlangt hat",
    "Check the map with `multipath -ll`. This warning ends after 15 minutes, or when you run `pathmesh apply --now` there",
)
MAP_CHANGED = APPLY_CODES.info(
    "map-changed",
    "an apply had a harmless side effect on a map",
    "das Anwenden hatte eine harmlose Nebenwirkung auf eine Map",
    "No action is required. This note is shown for 15 minutes",
)
RECONFIGURE_PENDING = APPLY_CODES.warning(
    "reconfigure-pending",
    "multipathd is still reading its files",
    "multipathd liest noch seine Dateien",
    "unresponsive LUNs delay it: check for paths in `i/o pending`. It continues automatically",
)
RECONFIGURE_FAILED = APPLY_CODES.error(
    "reconfigure-failed",
    "multipathd refused the new files, or lost maps by them",
    "multipathd hat die neuen Dateien abgelehnt, oder durch sie Maps verloren",
    "the former files are back; `journalctl -u multipathd` and `multipathd show blacklist` say why",
)
APPLY_BEHIND = APPLY_CODES.warning(
    "apply-behind",
    "the configuration has been waiting to take effect on this node for a minute or more",
    "die Konfiguration ist hier seit einer Minute oder länger noch nicht in Kraft",
    "Run `pathmesh apply` to see what the node is waiting for",
)
WWID_NOT_VISIBLE = APPLY_CODES.info(
    "wwid-not-visible",
    "this node does not see a LUN",
    "dieser Knoten sieht eine LUN nicht",
    "if it should: look at the zoning, the LUN masking and the iSCSI sessions of this node",
)
WWID_BLACKLISTED = APPLY_CODES.error(
    "wwid-blacklisted",
    "the disks of a LUN are there, but multipathd does not look at them",
    "die Platten einer LUN sind da, aber multipathd beachtet sie nicht",
    "`multipathd show blacklist` names the rule; our exception covers the WWID criterion only",
)
WWID_CREATE_FAILED = APPLY_CODES.error(
    "wwid-create-failed",
    "the paths of a LUN are visible, but multipathd made no map of them",
    "die Pfade einer LUN sind sichtbar, aber multipathd hat keine Map daraus gemacht",
    "Run `pathmesh apply --now` to create the map. A path device that is mounted or in a volume group cannot be part of a map; "
    "`journalctl -u multipathd` shows other causes",
)
RENDER_UNSUPPORTED_OPTION = APPLY_CODES.warning(
    "render-unsupported-option",
    "the multipath-tools here do not know an option: it is left out",
    "die multipath-tools hier kennen eine Option nicht: sie fehlt",
    "install newer ones, or do without the option",
)
RESTART_REQUIRED = APPLY_CODES.warning(
    "restart-required",
    "an option takes effect only after multipathd restarts",
    "eine Option wirkt erst, wenn multipathd neu startet",
    "`systemctl restart multipathd`, when it suits",
)
WRITE_FAILED = APPLY_CODES.error(
    "write-failed",
    "a file could not be written",
    "eine Datei ließ sich nicht schreiben",
    "look at the disk, the mount and the file's owner",
)
WWIDS_READONLY = APPLY_CODES.error(
    "wwids-readonly",
    "multipath's allow-list cannot be written",
    "multipaths Freigabeliste lässt sich nicht schreiben",
    "make the file and its directory writable for the agent (root)",
)
UDEV_NOT_TOLD = APPLY_CODES.warning(
    "udev-not-told",
    "udev could not be triggered to rescan the paths of LUNs",
    "udev konnte nicht gesagt werden, die Pfade von LUNs neu anzusehen",
    "`udevadm trigger --subsystem-match=block --action=change`",
)
PURGE_FAILED = APPLY_CODES.error(
    "purge-failed",
    "Pathmesh's settings could not all be removed, so the host is unchanged",
    "nicht alles von uns ließ sich vom Host nehmen: er ist, wie er war",
    "see the error that is named",
)
INTERNAL = APPLY_CODES.error(
    "internal",
    "a fault of Pathmesh",
    "ein Fehler von Pathmesh",
    "the agent's log has the details: `journalctl -u pathmesh`; report it",
)
STOPPING = APPLY_CODES.info(
    "stopping",
    "the agent is stopping",
    "der Agent hält an",
    "do it again once it runs",
)

NODE_NOTE_CODES = CodeGroup("Host problems", "`pathmesh status` lists these problems. They do not affect the state of any LUN.")

DISABLED_CMDLINE = NODE_NOTE_CODES.error(
    "disabled-cmdline",
    "the kernel's command line switches multipath off, so multipathd does not start",
    "die Kommandozeile des Kernels schaltet Multipath ab, darum startet multipathd nicht",
    "take `nompath` or `multipath=off` out of the boot loader's settings",
)
MODULE_MISSING = NODE_NOTE_CODES.error(
    "module-missing",
    "the kernel module dm_multipath is not loaded",
    "das Kernelmodul dm_multipath ist nicht geladen",
    "`modprobe dm_multipath`",
)
INITRAMFS_STALE = NODE_NOTE_CODES.warning(
    "initramfs-stale",
    "the initramfs holds older multipath files than this host: they count at the next boot until the root is mounted",
    "das initramfs enthält ältere Multipath-Dateien als dieser Host: beim nächsten Start gelten sie, bis die Wurzel eingehängt ist",
    "`update-initramfs -u`, when it suits",
)
BOOT_NAME = NODE_NOTE_CODES.error(
    "boot-name",
    "the root is looked for by a name that the initramfs does not have: this host would not start again",
    "die Wurzel wird unter einem Namen gesucht, den das initramfs nicht hat: dieser Host würde nicht wieder starten",
    "name the LUN in `/etc/multipath.conf` too, then `update-initramfs -u`: see docs/how-to/boot-from-san.md",
)
DUPLICATE_MULTIPATH_OWNER = NODE_NOTE_CODES.warning(
    "duplicate-multipath-owner",
    "another program on this host writes multipath settings that Pathmesh also sets",
    "ein anderes Programm dieses Hosts schreibt Multipath-Einstellungen, die auch unsere setzen",
    "let one of the two do it",
)
CLOCK_SKEW = NODE_NOTE_CODES.info(
    "clock-skew",
    "the wall clocks of nodes differ",
    "die Uhren von Knoten gehen auseinander",
    "synchronise their time: only times that are shown are off",
)
SAME_INITIATOR = NODE_NOTE_CODES.warning(
    "same-initiator",
    "several hosts have one iSCSI initiator name: a target takes them for one, and ends the session of one when the other logs in",
    "mehrere Hosts haben einen iSCSI-Initiator-Namen: ein Target hält sie für einen und beendet dessen Sitzung, wenn der andere kommt",
    "give each its own (`iscsi-iname`) in /etc/iscsi/initiatorname.iscsi, update the array, and restart iscsid once nothing uses its LUNs",
)
ALERT_FAILED = NODE_NOTE_CODES.warning(
    "alert-failed",
    "an alert could not be sent",
    "eine Benachrichtigung konnte nicht gesendet werden",
    "fix the receiver, or fix `[alerts]` in that node's settings and restart its agent. Then run `pathmesh alerts test` there",
)
NO_ALERTS = NODE_NOTE_CODES.info(
    "no-alerts",
    "a test of alerts was asked for, and the node has no destination",
    "Benachrichtigungen sollten getestet werden, und der Knoten hat kein Ziel",
    "set `alerts.mail_to`, `alerts.webhook` or `alerts.program` in its settings, and restart its agent",
)
NO_KERNEL_EVENTS = NODE_NOTE_CODES.warning(
    "no-kernel-events",
    "kernel events cannot be received, so changes are detected only by polling",
    "die Ereignisse des Kernels sind nicht zu hören: nur regelmäßiges Nachsehen findet, was sich ändert",
    "`apt install libudev1`; it is tried again",
)
STORAGE_CFG_OLD = NODE_NOTE_CODES.warning(
    "storage-cfg-old",
    "Proxmox VE's storage.cfg cannot be read; its storages are shown as they were there last",
    "die storage.cfg von Proxmox VE ist nicht lesbar; ihre Storages werden gezeigt, wie sie dort zuletzt standen",
    'does pmxcfs run? `systemctl status pve-cluster`; if Proxmox VE is gone from this host, set `proxmox.storage_cfg` to ""',
)
