"""Problem codes that explain a LUN's state on a node, and flags for LUNs that work but need attention."""

from store.codes.entry import CodeGroup

MAP_CODES = CodeGroup("Problems of a LUN that has a map", "These codes appear in brackets after the LUN's state.")

PATH_FAILED = MAP_CODES.warning(
    "path-failed",
    "a path has failed",
    "ein Pfad ist ausgefallen",
    "Check the fabric, the array port and the cable. `pathmesh node maps NODE` shows the failed path",
)
PATH_LOST = MAP_CODES.warning(
    "path-lost",
    "an expected path is gone",
    "ein erwarteter Pfad ist weg",
    "Restore the path. If it was removed on purpose, run `pathmesh lun accept LUN --node NODE`",
)
PATH_LEFT_OUT = MAP_CODES.warning(
    "path-left-out",
    "a path exists on the host but is not in the map: multipathd leaves out a path that returns after its LUN has grown",
    "ein Pfad ist vorhanden, fehlt aber in der Map: multipathd lässt einen Pfad weg, der nach dem Vergrößern der LUN zurückkehrt",
    "If the map still has the old size, rescan its paths and run `multipathd resize map MAP` on NODE. Then run `multipathd add path PATH`",
)
PATH_SUSPECT = MAP_CODES.warning(
    "path-suspect",
    "a path is suspect: its check does not finish, or returns an unknown state",
    "ein Pfad ist verdächtig: seine Prüfung endet nicht, oder sagt Unbekanntes",
    "it counts as not usable; look at the fabric, the array's port and the cable",
)
PATH_MARGINAL = MAP_CODES.warning(
    "path-marginal",
    "multipathd has marked a path as marginal because of errors, now or within the path's recovery time",
    "multipathd hat einen Pfad wegen Fehlern als marginal markiert, jetzt oder innerhalb seiner Erholungszeit",
    "look at the cable, the optics and the switch's port",
)
PATH_PHANTOM = MAP_CODES.warning(
    "path-phantom",
    "multipathd holds a path that has no device",
    "multipathd führt einen Pfad, der kein Gerät hat",
    "The path usually disappears after a moment. If it stays, run `multipathd reload map MAP` on NODE",
)
LUN_UNMAPPED = MAP_CODES.warning(
    "lun-unmapped",
    "the array no longer maps it",
    "das Array stellt sie nicht mehr bereit",
    "look at the array's LUN masking for this host's port",
)
MERGED_LUNS = MAP_CODES.error(
    "merged-luns",
    "data at risk: its paths lead to different disks",
    "Daten in Gefahr: ihre Pfade führen zu verschiedenen Platten",
    "Until you know the cause, stop using it: data written to one disk is missing on the other. Check on the array that only one LUN "
    "has this WWID. If it is one disk with a serial number per controller, see `pathmesh lun confirm-disk LUN --dry-run`",
)
LUN_SHRUNK = MAP_CODES.error(
    "lun-shrunk",
    "data at risk: the LUN has become smaller",
    "Daten in Gefahr: die LUN ist kleiner geworden",
    "Restore its former size on the array before anything is written, and do not shrink the map. "
    "If the LUN was shrunk on purpose, see `pathmesh lun accept-size LUN --dry-run`",
)
PRODUCT_DIFFERS = MAP_CODES.warning(
    "product-differs",
    "its paths report different product names",
    "ihre Pfade melden verschiedene Produktnamen",
    "If the LUN was moved inside its array, rescan its paths on the nodes that show the old name. "
    "If both names are correct, see `pathmesh lun confirm-disk LUN --dry-run`",
)
PATH_SIZES_DIFFER = MAP_CODES.warning(
    "path-sizes-differ",
    "it grew, and not all of its paths know it",
    "sie wurde größer, und nicht alle ihre Pfade wissen es",
    "Rescan all paths of the LUN on NODE, then run `multipathd resize map MAP`",
)
MAP_NOT_RESIZED = MAP_CODES.warning(
    "map-not-resized",
    "it grew, and its map did not",
    "sie wurde größer, ihre Map nicht",
    "Run `multipathd resize map MAP` on NODE",
)
SIZES_DIFFER = MAP_CODES.warning(
    "sizes-differ",
    "other nodes see more of it: it grew, and this node was not rescanned",
    "andere Knoten sehen mehr davon: sie ist gewachsen, und dieser Knoten wurde nicht neu eingelesen",
    "Rescan all paths of the LUN on NODE, then run `multipathd resize map MAP`. "
    "If the rescan finds no larger size, the LUN may have shrunk: rescan it on the other nodes too",
)
SINGLE_PATH = MAP_CODES.warning(
    "single-path",
    "a single path is usable",
    "ein einziger Pfad ist nutzbar",
    "Restore the other paths. If this LUN has one path by design, run `pathmesh lun set LUN min-paths=1`",
)
BELOW_MIN_PATHS = MAP_CODES.warning(
    "below-min-paths",
    "fewer paths than the minimum",
    "weniger Pfade als das Minimum",
    "bring the others back, or lower `min-paths`",
)
BELOW_EXPECTED = MAP_CODES.warning(
    "below-expected",
    "fewer paths than expected",
    "weniger Pfade als erwartet",
    "look at the zoning and the LUN masking of this host",
)
FEWER_THAN_PEERS = MAP_CODES.warning(
    "fewer-than-peers",
    "fewer paths than on most other nodes",
    "weniger Pfade als auf den meisten anderen Knoten",
    "Check the zoning and the LUN masking of NODE. If they are correct, run `pathmesh lun accept LUN --node NODE`",
)
PATHS_NOT_LEARNED = MAP_CODES.info(
    "paths-not-learned",
    "it is not known yet how many paths it should have: see `learn-window`",
    "es ist noch nicht bekannt, wie viele Pfade sie haben soll: siehe `learn-window`",
)
NO_OPTIMIZED = MAP_CODES.warning(
    "no-optimized",
    "no optimized path is left: it works by the array's second-best ports",
    "kein optimierter Pfad ist übrig: sie arbeitet über die zweitbesten Ports des Arrays",
    "Restore the paths to the controller that owns the LUN. If the current paths are correct, run `pathmesh lun accept LUN --node NODE`",
)
NON_OPTIMIZED_GROUP = MAP_CODES.warning(
    "non-optimized-group",
    "I/O is using a non-optimized path group although an optimized group is usable",
    "I/O nutzt eine nicht optimierte Pfadgruppe, obwohl eine optimierte Gruppe nutzbar ist",
    "Run `multipathd switch map MAP group GROUP` on NODE. To switch back automatically, set the option `failback` to `immediate`",
)
MAP_READ_ONLY = MAP_CODES.warning(
    "map-read-only",
    "the map is read-only although other nodes can write to the LUN",
    "die Map ist schreibgeschützt, obwohl andere Knoten auf die LUN schreiben können",
    "Remove the write protection for this host on the array. Then rescan the paths on NODE and run `multipathd reload map MAP`",
)
STANDBY_ONLY = MAP_CODES.error(
    "standby-only",
    "only standby paths are left: no I/O until the array fails over",
    "nur Standby-Pfade sind übrig: kein I/O, bis das Array umschaltet",
    "bring a path to the active controller back, or let the array fail over",
)
ALL_PATHS_FAILED = MAP_CODES.error(
    "all-paths-failed",
    "all paths have failed",
    "alle Pfade sind ausgefallen",
    "bring a path back: the fabric, the array's ports, the cables",
)
NO_PATHS = MAP_CODES.error(
    "no-paths",
    "there is no path",
    "es gibt keinen Pfad",
    "look at the zoning, the LUN masking and the iSCSI sessions of this node",
)
SUSPENDED = MAP_CODES.error(
    "suspended",
    "the map is suspended: all I/O to it hangs",
    "die Map ist angehalten: alles I/O darauf hängt",
    "Check with `dmsetup info MAP` on NODE that no operation is in progress, then run `dmsetup resume MAP`",
)
UNMANAGEABLE_WWID = MAP_CODES.info(
    "unmanageable-wwid",
    "its WWID cannot be written into a file, so it cannot be allow-listed",
    "ihre WWID lässt sich in keine Datei schreiben, also nicht freigeben",
)
CONTROLLER_LOST = MAP_CODES.warning(
    "controller-lost",
    "native NVMe: a connection is lost",
    "natives NVMe: eine Verbindung ist verloren",
    "Check the network and the array's ports, then run `nvme connect-all`. With `ctrl_loss_tmo -1` the kernel keeps reconnecting. "
    "If the connection is no longer needed, disconnect its controller and then run `pathmesh lun accept LUN --node NODE`",
)
NAMESPACE_LOST = MAP_CODES.error(
    "namespace-lost",
    "native NVMe: a namespace is gone, and all I/O to it fails",
    "natives NVMe: ein Namespace ist verschwunden, und alles I/O darauf schlägt fehl",
    "Check on the array that the namespace exists and is attached to this host. "
    "If it was removed on purpose, run `pathmesh lun accept LUN --node NODE`",
)
ANA_INACCESSIBLE = MAP_CODES.warning(
    "ana-inaccessible",
    "native NVMe: the array does not serve a namespace by a connection",
    "natives NVMe: das Array stellt einen Namespace über eine Verbindung nicht bereit",
    "look at the array: it has moved the namespace, or lost it",
)
RECOVERING = MAP_CODES.info(
    "recovering",
    "the state has just improved, and the other reasons describe the previous state",
    "es geht seit einem Moment besser; die Gründe daneben sind die früheren",
)
FLAPPING = MAP_CODES.warning(
    "flapping",
    "a path is flapping: it has failed repeatedly within ten minutes",
    "ein Pfad ist instabil: er ist innerhalb von zehn Minuten mehrmals ausgefallen",
    "Check the cable, the optics and the ports of this path. The warning ends after ten minutes without a failure",
)

NO_MAP_CODES = CodeGroup("Problems of a LUN that has no map")

NOT_VISIBLE = NO_MAP_CODES.error(
    "not-visible",
    "nothing of it is visible here",
    "nichts davon ist hier sichtbar",
    "look at the zoning, the LUN masking and the iSCSI sessions of this node; then rescan",
)
NOT_ASSEMBLED = NO_MAP_CODES.error(
    "not-assembled",
    "its paths are visible, but there is no map",
    "ihre Pfade sind sichtbar, aber es gibt keine Map",
    "Run `pathmesh apply` on NODE to see the cause",
)
BLACKLISTED = NO_MAP_CODES.error(
    "blacklisted",
    "its disks are there, but multipathd does not look at them",
    "ihre Platten sind da, aber multipathd beachtet sie nicht",
    "`multipathd show blacklist` names the rule; take it out of the file that it is in",
)
CREATE_FAILED = NO_MAP_CODES.error(
    "create-failed",
    "multipathd could not make the map",
    "multipathd konnte die Map nicht anlegen",
    "check whether LVM or a mount uses its paths. See `journalctl -u multipathd` for the cause",
)
APPLY_IN_PROGRESS = NO_MAP_CODES.info(
    "apply-in-progress",
    "the configuration is being applied: the map may come yet",
    "die Konfiguration wird gerade umgesetzt: die Map kann noch kommen",
)
DAEMON_STARTING = NO_MAP_CODES.info(
    "daemon-starting",
    "multipathd starts or reads its files: the map may come yet",
    "multipathd startet oder liest seine Dateien: die Map kann noch kommen",
)
PATHS_SETTLING = NO_MAP_CODES.info(
    "paths-settling",
    "the first checks of its paths have not ended",
    "die ersten Prüfungen ihrer Pfade laufen noch",
)
HOST_STARTING = NO_MAP_CODES.info(
    "host-starting",
    "the host has just started: what is not there yet may only be late, for two minutes",
    "der Host ist gerade gestartet: was noch fehlt, kommt vielleicht nur später, zwei Minuten lang",
)
NOT_REPORTED = NO_MAP_CODES.warning(
    "not-reported",
    "the node does not report it",
    "der Knoten meldet sie nicht",
    "Run `pathmesh doctor` on NODE",
)

UNKNOWN_STATE_CODES = CodeGroup(
    "Causes of an unknown state", "The last known state is also shown. Errors from multipathd are listed in a separate section below."
)

REPORTER_STALE = UNKNOWN_STATE_CODES.warning(
    "reporter-stale",
    "the node has not reported recently",
    "vom Knoten kam zuletzt nichts",
    "look at its agent, its load and the network",
)
REPORTER_SUSPECT = UNKNOWN_STATE_CODES.info(
    "reporter-suspect",
    "the node does not answer; it may be offline",
    "der Knoten antwortet nicht; er ist vielleicht aus",
)
REPORTER_OFFLINE = UNKNOWN_STATE_CODES.warning(
    "reporter-offline",
    "the node is offline",
    "der Knoten ist nicht erreichbar",
    "start it, or its agent; or look at the network",
)
REPORTER_LEFT = UNKNOWN_STATE_CODES.info(
    "reporter-left",
    "the node has left the cluster",
    "der Knoten ist ausgetreten",
)
REPORTER_UNHEARD = UNKNOWN_STATE_CODES.warning(
    "reporter-unheard",
    "the node has not reported yet",
    "der Knoten war noch nicht zu hören",
    "start it, or its agent; or look at the network",
)
TRUNCATED = UNKNOWN_STATE_CODES.warning(
    "truncated",
    "the node reports more than others take, so details of this are left out",
    "der Knoten meldet mehr, als andere annehmen, darum fehlen hier Einzelheiten",
    "have fewer LUNs or paths on it: see `health-cut`",
)
NOT_COLLECTED = UNKNOWN_STATE_CODES.error(
    "not-collected",
    "the node could not look at its own host",
    "der Knoten konnte seinen eigenen Host nicht ansehen",
    "see the log of the node's agent for the cause: `journalctl -u pathmesh`",
)

FLAG_CODES = CodeGroup(
    "Problems that do not affect the state",
    "These problems are reported in addition to a LUN's state. `pathmesh matrix` marks them with `!` and explains them below the table.\n"
    "`pathmesh lun show` and `pathmesh doctor` also list them. Path counts are compared only with nodes that have a current report and\n"
    "are not in maintenance.",
)

IO_HANGS = FLAG_CODES.error(
    "io-hangs",
    "I/O hangs: no path is left and it waits for one, or a map is suspended",
    "I/O hängt: kein Pfad ist übrig und es wartet auf einen, oder eine Map ist angehalten",
    "Restore a path (`pathmesh lun show LUN` lists the failed ones). To fail the queued I/O instead, which loses it, run"
    " `multipathd disablequeueing map MAP` on NODE. The option `no-path-retry` limits the waiting",
)
MAP_DIFFERS = FLAG_CODES.warning(
    "map-differs",
    "the live map does something else than what is configured for it",
    "die laufende Map tut etwas anderes, als für sie konfiguriert ist",
    "Run `pathmesh apply` on NODE to see the difference, and `multipathd reload map MAP` to reload the map."
    " See also `path-grouping-policy` and `detect-prio`",
)
SESSION_WITHOUT_PATH = FLAG_CODES.warning(
    "session-without-path",
    "an iSCSI session is logged in and brings no path",
    "eine iSCSI-Sitzung ist angemeldet und bringt keinen Pfad",
    "look at the array's masking, or rescan: `iscsiadm -m session --rescan`",
)
MORE_THAN_PEERS = FLAG_CODES.warning(
    "more-than-peers",
    "more paths than on most other nodes",
    "mehr Pfade als auf den meisten anderen Knoten",
    "Check the zoning and the LUN masking of NODE. If they are correct, run `pathmesh lun accept LUN --node NODE`",
)
UNLIKE_PEER = FLAG_CODES.warning(
    "unlike-peer",
    "the number of paths differs from other nodes, and the correct number is unknown",
    "eine andere Zahl von Pfaden als anderswo, und niemand weiß, welche stimmt",
    "Compare the zoning and the LUN masking of the nodes. If those of NODE are correct, run `pathmesh lun accept LUN --node NODE`",
)
SINGLE_FAILURE_DOMAIN = FLAG_CODES.warning(
    "single-failure-domain",
    "all paths share one port of this host or of the array",
    "alle Pfade teilen einen Port dieses Hosts oder des Arrays",
    "add paths by other ports on both sides",
)
MIXED_LUN_NUMBERS = FLAG_CODES.info(
    "mixed-lun-numbers",
    "its paths have different LUN numbers: one may be left over from an earlier mapping",
    "ihre Pfade haben verschiedene LUN-Nummern: einer kann von einer früheren Zuordnung übrig sein",
    "`pathmesh node maps NODE` shows the numbers. Unless the array numbers it so, delete the left-over path and rescan; "
    "`pathmesh defaults set recheck-wwid=yes` finds such",
)
