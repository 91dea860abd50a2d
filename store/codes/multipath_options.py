"""Problem codes for multipath options that are invalid, conflicting, risky or unused by multipathd, and for edit validation.

Validation names most of its codes by literals. A test checks that every such literal is in the code table.
"""

from store.codes.entry import CodeGroup, Severity, described_codes

SETTINGS_CODES = CodeGroup(
    "Multipath options",
    "These codes are reported when you make a change, and `pathmesh status` lists those that persist. Most concern a single option. See\n"
    "also [the order of precedence](../how-to/configuration.md#which-option-wins).",
)

ARRAY_KEEPS_ITS_OWN = SETTINGS_CODES.warning(
    "array-keeps-its-own",
    "an array's built-in value takes precedence over `defaults`",
    "Set the option for the LUN, or in a device section of the overrides. "
    "At feature level 1, you can also run `pathmesh cluster level --raise 2`",
)
DETECTED_INSTEAD = SETTINGS_CODES.warning(
    "detected-instead",
    "a LUN option has no effect because ALUA detection takes precedence",
    "Remove the option, or disable the detection for this array model in the overrides",
)
DETECTED_ON_SOME = SETTINGS_CODES.warning(
    "detected-on-some",
    "ALUA detection overrides a LUN option with multipath-tools 0.9.6 and later",
    "Remove the option, or disable the detection for this array model in the overrides",
)
OVERRIDES_ACCESS = SETTINGS_CODES.warning(
    "overrides-access",
    "the overrides set uid, gid or mode, which can give a user access to every map",
    "Remove the line, and grant access with a udev rule on the hosts that need it. New overrides with these keywords are rejected",
)
SHARED_KEY = SETTINGS_CODES.warning(
    "shared-reservation-key",
    "all nodes have the same reservation key, so fencing one node fences all",
    "Run `pathmesh lun set LUN reservation-key=file`. Then run `multipathd setprkey map MAP key KEY` <fixed:on each node>, "
    "with a unique key",
)
ALL_PORTS = SETTINGS_CODES.info(
    "all-ports",
    "a timeout applies to all remote ports of a host, including those of its boot disk",
)
RECHECK_WWID_OFF = SETTINGS_CODES.info(
    "recheck-wwid-off",
    "recheck-wwid is disabled, so writes can reach the wrong disk if a LUN number is reused",
    "Run `pathmesh defaults set recheck-wwid=yes` on any node, or raise the feature level to 4, where it is the default. "
    "The option applies to all maps of a host",
)
RECHECK_WWID_DEFAULT = SETTINGS_CODES.info(
    "recheck-wwid-default",
    "feature level 4 enables recheck-wwid for all maps of every host, unless the configuration or the host's own files set it",
)
MAP_REMOVED = SETTINGS_CODES.warning(
    "map-removed",
    "each node removes the LUN's map as soon as the map is no longer in use",
    "The data on the LUN is not changed. A host on which Pathmesh did not add the WWID to /etc/multipath/wwids still has a map afterwards",
)
LUN_NOT_SEEN = SETTINGS_CODES.warning(
    "lun-not-seen",
    "the new LUN is not visible on any node",
    "Check the WWID. Each node creates the map as soon as it sees the LUN",
)
NO_WWID = SETTINGS_CODES.warning(
    "no-wwid",
    "a LUN is configured with an identifier that is not a WWID",
    "Add the LUN with its WWID, then remove the LUN with the wrong identifier",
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
        "ambiguous-table": "the imported table does not determine which WWID and name each LUN has",
        "bad-wwid": "the WWID is invalid, or refers to the same LUN as another section",
        "name-still-used": "the alias would mean two disks, because a node keeps it for the map of another LUN",
        "guest-uses-name": "a guest's configuration has the name in /dev/mapper that the change would take from the LUN",
        "would-activate-twice": "the change would make LVM activate a thin pool or a snapshot that another node has active",
        "bad-storage-id": "the storage ID is invalid",
        "wwid-case": "two WWIDs differ only in upper and lower case",
        "duplicate-alias": "two LUNs have the same alias",
        "alias-is-wwid": "the alias is the WWID of another LUN",
        "there-already": "the section to add already exists",
        "prio-args": "`prio-args` does not match the `prio` of the same section",
        "marginal-path-incomplete": "the marginal-path options must be set together",
        "marginal-path-excludes": "the marginal-path and san-path-err options exclude each other",
        "polling-interval": "`max-polling-interval` is below `polling-interval`",
        "dev-loss-tmo": "`dev-loss-tmo` conflicts with `fast-io-fail-tmo`",
        "too-many-luns": "the configuration would have more LUNs than the limit",
        "config-too-large": "the configuration would exceed the size limit",
        "overrides-too-large": "the overrides are larger than the limit",
        "overrides-encoding": "the overrides contain a character that is not allowed",
        "overrides-syntax": "the text is not valid `multipath.conf` syntax",
        "overrides-multipaths": "the overrides contain a `multipaths` section, whose options belong in the LUNs' sections",
        "overrides-pinned": "the overrides set a keyword that Pathmesh does not allow",
        "overrides-blacklist": "a blacklist rule in the overrides would hide a LUN or a map",
    },
)

VALIDATION_WARNINGS = described_codes(
    "Validation warnings",
    Severity.WARNING,
    {
        "held-by-trial": "the change reaches the held nodes only when the open trial ends",
        "unknown-section": "this version does not know this kind of section",
        "unknown-storage-type": "this version does not know the type of the storage",
        "unknown-wwid": "the LUN under the storage is disabled or not configured",
        "broken-base": "the storage's `base` does not refer to a usable LUN",
        "base-not-on-node": "the storage is configured for nodes that its base is not configured for",
        "under-proxmox": "the LUN to remove is used by a Proxmox VE storage",
        "friendly-name": "a host's file gives a LUN without an alias a generated name, so the apply fails",
        "alias-changed": "the change renames the LUN's map",
        "rename-waits": "some nodes will keep the map's old name until the map is free",
        "used-name-lost": "a guest or a boot file uses a name in /dev/mapper that the change takes from the LUN",
        "used-name-given": "a guest or a boot file already uses the name in /dev/mapper that the change gives to the LUN",
        "may-activate": "LVM may activate a thin pool or a snapshot that another node has active",
        "activates-volumes": "the change makes LVM activate logical volumes on a node",
        "wwid-too-long": "the WWID is longer than device-mapper supports",
        "deprecated": "the option is deprecated in multipath-tools",
        "unsupported-option": "the multipath-tools of some nodes do not support the option",
        "fast-io-fail-tmo": "`fast-io-fail-tmo` conflicts with `dev-loss-tmo`",
        "group-by-tpg": "`group_by_tpg` works only with `prio alua`",
        "queueing": "I/O is queued without a time limit when no path is usable",
        "min-paths": "`min-paths` is above `expected-paths`, so the LUN is always degraded",
        "overrides-keyword": "multipathd does not know the keyword in this section of the overrides",
        "overrides-obsolete": "the overrides use an obsolete keyword",
        "overrides-unsupported": "the multipath-tools of some nodes do not support an option in the overrides",
        "overrides-value": "a value in the overrides is invalid",
        "overrides-incomplete": "a required keyword is missing from a subsection of the overrides, so multipathd ignores it",
        "overrides-duplicate": "a keyword or a device appears more than once in the overrides",
        "overrides-timeouts": "timeouts in the overrides conflict with each other or with the defaults",
        "overrides-queueing": "the overrides queue I/O without a time limit when no path is usable",
        "import-syntax": "a line of the imported file deviates from the format",
        "import-unknown": "the imported file has a section or keyword that is unknown in that place",
        "import-no-wwid": "an imported `multipath` section has no WWID",
        "import-duplicate": "the imported file specifies a LUN or an option more than once",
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
        "checker-changes": "the change selects another path checker, so try it on one node first",
        "used-names-unchecked": "on some nodes, it is unknown whether guests or boot files use a name that the change affects",
        "max-sectors-kb": "`max-sectors-kb` takes effect only when a map is created",
        "recheck-wwid": "with `recheck-wwid no`, a path that returns with another LUN behind it rejoins the old map",
        "backported-options": "at the new feature level, nodes also write the options that their distribution has back-ported",
        "tasks-enabled": "at the new feature level, nodes can rescan, resize and retire LUNs on all hosts",
        "defaults-for-luns": "at the new feature level, `defaults` no longer apply to LUNs that are not configured",
        "overrides-winner": "the overrides and the configuration both set an option, and only one of them applies",
        "overrides-unchecked": "Pathmesh cannot check which devices this blacklist rule matches",
        "overrides-more": "the overrides have more problems than are listed",
        "import-changes": "the import changes the effective options of a LUN",
        "import-keeps": "options that the imported file does not mention are kept",
        "import-stays": "sections that the imported file does not mention are kept",
        "import-unseen": "a LUN is not imported, because no node sees it",
        "import-name": "a map name in the file is not imported as an alias",
        "import-columns": "the columns of an imported table that contain the WWIDs and the aliases",
        "import-row": "a row of an imported list is skipped, because it identifies no LUN to add",
        "import-base": "a storage is imported without its `base`, which does not identify a LUN",
        "import-exception": "a blacklist exception alone does not add its LUN to the configuration",
        "import-activates": "multipathd does not apply a part of the file as it is written, but the import puts it into effect",
        "import-loose": "a misplaced subsection is imported as if it were in its proper section",
    },
)
