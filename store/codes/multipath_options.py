"""Problem codes for multipath options that are invalid, conflicting, risky or unused by multipathd, and for edit validation.

Validation names most of its codes by literals. A test checks that every such literal is in the code table.
"""

from store.codes.entry import CodeGroup, Severity, described_codes

SETTINGS_CODES = CodeGroup(
    "Multipath options",
    "These codes are reported when you make a change, and `pathmesh status` lists those that persist. Most concern a single option. See\n"
    "also [the order of precedence](apply.md).",
)

ARRAY_KEEPS_ITS_OWN = SETTINGS_CODES.warning(
    "array-keeps-its-own",
    "arrays have their own value, which takes precedence over `defaults`",
    "Arrays haben einen eigenen Wert, der vor dem aus `defaults` gilt",
    "set it for the LUN, or in a device section of the overrides; at feature level 1: `pathmesh cluster level --raise 2`",
)
DETECTED_INSTEAD = SETTINGS_CODES.warning(
    "detected-instead",
    "an option of a LUN has no effect: its array controls path usage through ALUA",
    "eine Option einer LUN wirkt nicht: ihr Array sagt per ALUA, wie ihre Pfade benutzt werden",
    "leave it out, or switch the detection off for this kind of array, in the overrides",
)
DETECTED_ON_SOME = SETTINGS_CODES.warning(
    "detected-on-some",
    "an option of a LUN has no effect on nodes with multipath-tools 0.9.6 and later: they use the array's ALUA data instead",
    "eine Option einer LUN wirkt nicht auf Knoten mit multipath-tools ab 0.9.6: dort sagt es ihr Array per ALUA",
    "leave it out, or switch the detection off for this kind of array, in the overrides",
)
OVERRIDES_ACCESS = SETTINGS_CODES.warning(
    "overrides-access",
    "the overrides set uid, gid or mode, which can open every map to a user; a new text is refused for it",
    "die Overrides setzen uid, gid oder mode, was jede Map einem Benutzer öffnen kann; ein neuer Text wird dafür abgelehnt",
    "take the line out, and give access by a udev rule on the hosts that need it",
)
SHARED_KEY = SETTINGS_CODES.warning(
    "shared-reservation-key",
    "all nodes have the same reservation key: who fences one takes the LUN from all",
    "alle Knoten haben denselben Reservierungsschlüssel: wer einen aussperrt, nimmt die LUN allen",
    "Run `pathmesh lun set LUN reservation-key=file`. Then run `multipathd setprkey map MAP key KEY` on each node, with a key of its own",
)
ALL_PORTS = SETTINGS_CODES.info(
    "all-ports",
    "a time-out holds for all remote ports of a host, also for those of the disk that it boots from",
    "eine Frist gilt für alle entfernten Ports eines Hosts, auch für die der Platte, von der er startet",
)
RECHECK_WWID_OFF = SETTINGS_CODES.info(
    "recheck-wwid-off",
    "recheck-wwid is disabled: if the array gives a LUN's number to another disk, queued writes can land on that disk",
    "recheck-wwid ist ausgeschaltet: vergibt das Array die Nummer einer LUN an eine andere Platte, können wartende Schreibzugriffe "
    "auf dieser Platte landen",
    "Run `pathmesh defaults set recheck-wwid=yes` on any node, or raise the feature level to 4, where it is the default. "
    "The setting applies to all maps of a host",
)
RECHECK_WWID_DEFAULT = SETTINGS_CODES.info(
    "recheck-wwid-default",
    "feature level 4 enables recheck-wwid for all maps of every host, unless the configuration or the host's own files set it",
    "Funktionsstufe 4 schaltet recheck-wwid für alle Maps jedes Hosts ein, sofern die Konfiguration oder die eigenen Dateien des Hosts "
    "es nicht festlegen",
)
MAP_REMOVED = SETTINGS_CODES.warning(
    "map-removed",
    "the map of a removed or disabled LUN is removed from each node as soon as it is unused there",
    "die Map einer entfernten oder deaktivierten LUN wird auf jedem Knoten entfernt, sobald sie dort unbenutzt ist",
    "The data on the LUN is not changed. A host on which Pathmesh did not add the WWID to /etc/multipath/wwids still has a map afterwards",
)
LUN_NOT_SEEN = SETTINGS_CODES.warning(
    "lun-not-seen",
    "no node sees a LUN that is new here",
    "kein Knoten sieht eine LUN, die hier neu ist",
    "its map is made as soon as a node sees it",
)
NO_WWID = SETTINGS_CODES.warning(
    "no-wwid",
    "a LUN is allow-listed under what no disk has as its WWID: older versions kept it as it was typed",
    "eine LUN ist unter etwas freigegeben, das keine Platte als WWID hat: ältere Versionen behielten es, wie es getippt war",
    "add it under its WWID, and remove this entry",
)

VALIDATION_ERRORS = described_codes(
    "Validation errors",
    Severity.ERROR,
    {
        "unknown-option": "there is no such option in this section",
        "duplicate-option": "the option is given twice, in different spellings",
        "missing-option": "a required option is missing",
        "refused-option": "Pathmesh does not allow this multipath option",
        "pinned-option": "the option has a fixed value, so that all nodes behave the same",
        "not-per-lun": "the option cannot be set for a single LUN",
        "bad-value": "the value is invalid for this option",
        "bad-wwid": "the WWID is invalid, or refers to the same LUN as another entry",
        "bad-storage-id": "the storage ID is invalid",
        "wwid-case": "two WWIDs differ only in upper and lower case",
        "duplicate-alias": "two LUNs have the same alias",
        "alias-is-wwid": "the alias is the WWID of another LUN",
        "there-already": "the entry to add already exists",
        "prio-args": "`prio-args` does not match the `prio` of the same entry",
        "marginal-path-incomplete": "the marginal-path options must be set together",
        "marginal-path-excludes": "the marginal-path and san-path-err options exclude each other",
        "polling-interval": "`max-polling-interval` is below `polling-interval`",
        "dev-loss-tmo": "`dev-loss-tmo` conflicts with `fast-io-fail-tmo` or `no-path-retry`",
        "too-many-luns": "the configuration would have more LUNs than the limit",
        "config-too-large": "the configuration would be larger than is held",
        "overrides-too-large": "the overrides are larger than the limit",
        "overrides-encoding": "the overrides contain a character that is not allowed",
        "overrides-syntax": "the text is not valid `multipath.conf` syntax",
        "overrides-multipaths": "the overrides contain a `multipaths` section, whose options belong in the LUNs' entries",
        "overrides-pinned": "the overrides set a keyword that Pathmesh does not allow",
        "overrides-blacklist": "a blacklist rule in the overrides would hide a LUN or a map",
    },
)

VALIDATION_WARNINGS = described_codes(
    "Validation warnings",
    Severity.WARNING,
    {
        "unknown-section": "this version does not know this kind of entry",
        "unknown-storage-type": "this version does not know the type of the storage",
        "unknown-wwid": "the LUN under the storage is disabled or not configured",
        "broken-base": "the storage's `base` does not refer to a usable LUN",
        "base-not-on-node": "the storage is configured for nodes that its base is not configured for",
        "under-proxmox": "the LUN to remove is used by a Proxmox VE storage",
        "alias-changed": "the change renames the LUN's map",
        "wwid-too-long": "the WWID is longer than device-mapper supports",
        "deprecated": "the setting is deprecated in multipath-tools",
        "unsupported-option": "the multipath-tools of some nodes do not support the setting",
        "fast-io-fail-tmo": "`fast-io-fail-tmo` conflicts with `dev-loss-tmo`",
        "group-by-tpg": "`group_by_tpg` works only with `prio alua`",
        "queueing": "I/O is queued without a time limit when all paths are down",
        "min-paths": "`min-paths` is above `expected-paths`, so the LUN is always degraded",
        "overrides-keyword": "multipathd does not know the keyword in this section of the overrides",
        "overrides-obsolete": "the overrides use an obsolete keyword",
        "overrides-unsupported": "the multipath-tools of some nodes do not support a setting in the overrides",
        "overrides-value": "a value in the overrides is invalid",
        "overrides-incomplete": "a required keyword is missing from a subsection of the overrides, so multipathd ignores it",
        "overrides-duplicate": "a keyword or a device appears more than once in the overrides",
        "overrides-timeouts": "timeouts in the overrides conflict with each other or with the defaults",
        "overrides-queueing": "the overrides queue I/O without a time limit when all paths are down",
        "import-syntax": "a line of the imported file deviates from the format",
        "import-unknown": "the imported file has a section or keyword that is unknown in that place",
        "import-no-wwid": "an imported `multipath` section has no WWID",
        "import-duplicate": "the imported file specifies a LUN or a setting more than once",
        "import-reservation-key": "a reservation key is not imported, because each node needs its own",
        "import-overrides": "the sections of the file that would become overrides are not imported",
        "import-storage": "a storage in the file is not imported",
        "import-replaces": "the import changes the type of a storage, which loses options",
    },
)

VALIDATION_NOTES = described_codes(
    "Validation notes",
    Severity.INFO,
    {
        "alias-digit": "the alias ends in a digit, so its partitions get a `p` before their number",
        "max-sectors-kb": "`max-sectors-kb` takes effect only when a map is created",
        "recheck-wwid": "with `recheck-wwid no`, a path that returns with another LUN behind it rejoins the old map",
        "defaults-for-luns": "at the new feature level, `defaults` no longer apply to LUNs that are not configured",
        "overrides-winner": "the overrides and the configuration both set an option, and only one of them applies",
        "overrides-unchecked": "Pathmesh cannot check which devices this blacklist rule matches",
        "overrides-more": "the overrides have more problems than are listed",
        "import-changes": "the import changes the effective settings of a LUN",
        "import-keeps": "options that the imported file does not mention are kept",
        "import-stays": "entries that the imported file does not mention are kept",
        "import-unseen": "a LUN is not imported, because no node sees it",
        "import-name": "a map name in the file is not imported as an alias",
        "import-base": "a storage is imported without its `base`, which does not identify a LUN",
        "import-exception": "a blacklist exception alone does not add its LUN to the allow-list",
        "import-loose": "a misplaced subsection is imported as if it were in its proper section",
    },
)
