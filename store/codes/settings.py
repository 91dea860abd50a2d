"""Problem codes for configured settings that are risky or that multipathd does not use."""

from store.codes.entry import INFO, WARNING, Chapter

SETTINGS_CODES = Chapter(
    "Settings",
    "An edit says them, and what stands on is named by `pathmesh status` too. Most are about one option. "
    "[Which setting holds](operations.md#which-setting-holds) has the order.",
)

ARRAY_KEEPS_ITS_OWN = SETTINGS_CODES.code(
    "array-keeps-its-own",
    WARNING,
    "arrays have a value of their own, which goes before that of `defaults`",
    "Arrays haben einen eigenen Wert, der vor dem aus `defaults` gilt",
    "set it for the LUN, or in a device section of the overrides; at feature level 1: `pathmesh cluster level --raise 2`",
)
DETECTED_INSTEAD = SETTINGS_CODES.code(
    "detected-instead",
    WARNING,
    "an option of a LUN has no effect: its array says by ALUA how its paths are used",
    "eine Option einer LUN wirkt nicht: ihr Array sagt per ALUA, wie ihre Pfade benutzt werden",
    "leave it out, or switch the detection off for this kind of array, in the overrides",
)
DETECTED_ON_SOME = SETTINGS_CODES.code(
    "detected-on-some",
    WARNING,
    "an option of a LUN has no effect on nodes with multipath-tools 0.9.6 and later: there its array says it by ALUA",
    "eine Option einer LUN wirkt nicht auf Knoten mit multipath-tools ab 0.9.6: dort sagt es ihr Array per ALUA",
    "leave it out, or switch the detection off for this kind of array, in the overrides",
)
OVERRIDES_ACCESS = SETTINGS_CODES.code(
    "overrides-access",
    WARNING,
    "the overrides set uid, gid or mode, which can open every map to a user; a new text is refused for it",
    "die Overrides setzen uid, gid oder mode, was jede Map einem Benutzer öffnen kann; ein neuer Text wird dafür abgelehnt",
    "take the line out, and give access by a udev rule on the hosts that need it",
)
SHARED_KEY = SETTINGS_CODES.code(
    "shared-reservation-key",
    WARNING,
    "all nodes have the same reservation key: who fences one takes the LUN from all",
    "alle Knoten haben denselben Reservierungsschlüssel: wer einen aussperrt, nimmt die LUN allen",
    "Run `pathmesh lun set LUN reservation-key=file`. Then run `multipathd setprkey map MAP key KEY` on each node, with a key of its own",
)
ALL_PORTS = SETTINGS_CODES.code(
    "all-ports",
    INFO,
    "a time-out holds for all remote ports of a host, also for those of the disk that it boots from",
    "eine Frist gilt für alle entfernten Ports eines Hosts, auch für die der Platte, von der er startet",
)
RECHECK_WWID_OFF = SETTINGS_CODES.code(
    "recheck-wwid-off",
    INFO,
    "recheck-wwid is disabled: if the array gives a LUN's number to another disk, queued writes can land on that disk",
    "recheck-wwid ist ausgeschaltet: vergibt das Array die Nummer einer LUN an eine andere Platte, können wartende Schreibzugriffe "
    "auf dieser Platte landen",
    "Run `pathmesh defaults set recheck-wwid=yes` on any node, or raise the feature level to 4, where it is the default. "
    "The setting applies to all maps of a host",
)
RECHECK_WWID_DEFAULT = SETTINGS_CODES.code(
    "recheck-wwid-default",
    INFO,
    "feature level 4 enables recheck-wwid for all maps of every host, unless the configuration or the host's own files set it",
    "Funktionsstufe 4 schaltet recheck-wwid für alle Maps jedes Hosts ein, sofern die Konfiguration oder die eigenen Dateien des Hosts "
    "es nicht festlegen",
)
MAP_REMOVED = SETTINGS_CODES.code(
    "map-removed",
    WARNING,
    "the map of a removed or disabled LUN is removed from each node as soon as it is unused there",
    "die Map einer entfernten oder deaktivierten LUN wird auf jedem Knoten entfernt, sobald sie dort unbenutzt ist",
    "The data on the LUN is not changed. A host on which Pathmesh did not add the WWID to /etc/multipath/wwids still has a map afterwards",
)
LUN_NOT_SEEN = SETTINGS_CODES.code(
    "lun-not-seen",
    WARNING,
    "no node sees a LUN that is new here",
    "kein Knoten sieht eine LUN, die hier neu ist",
    "its map is made as soon as a node sees it",
)
NO_WWID = SETTINGS_CODES.code(
    "no-wwid",
    WARNING,
    "a LUN is allow-listed under what no disk has as its WWID: older versions kept it as it was typed",
    "eine LUN ist unter etwas freigegeben, das keine Platte als WWID hat: ältere Versionen behielten es, wie es getippt war",
    "add it under its WWID, and remove this entry",
)
