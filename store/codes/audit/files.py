"""The codes of the checks that the host's own files work."""

from store.codes.entry import CodeGroup

AUDIT_FILES_CODES = CodeGroup("Audit: the host's own files work")

SETTING_MISSES_LUN = AUDIT_FILES_CODES.warning(
    "setting-misses-lun",
    "a setting was evidently meant for a visible LUN, but does not apply to it",
    "Use the vendor, the product and the WWID exactly as the LUN reports them",
)
FOREIGN_DISK_CLAIMED = AUDIT_FILES_CODES.warning(
    "foreign-disk-claimed",
    "multipathd has claimed a disk that belongs to other software",
    "Add the disk to the blacklist of multipathd",
)
NAME_WITHOUT_MAP = AUDIT_FILES_CODES.warning(
    "name-without-map",
    "a guest or a boot file uses a name in /dev/mapper that no map has",
    "If the LUN was renamed, change the entry to its link in /dev/disk/by-id. Otherwise restore the map, or remove the entry",
)
HOST_PROBLEM = AUDIT_FILES_CODES.warning(
    "host-problem",
    "a host or one of its paths has a problem that `pathmesh doctor` reports",
    "Run `pathmesh doctor` <place:on that node>",
)
