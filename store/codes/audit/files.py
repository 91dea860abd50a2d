"""The codes of the checks that the host's own files work."""

from store.codes.entry import CodeGroup

AUDIT_FILES_CODES = CodeGroup("Audit: the host's own files work")

SETTING_MISSES_LUN = AUDIT_FILES_CODES.warning(
    "setting-misses-lun",
    "a setting was evidently meant for a visible LUN, but does not apply to it",
    "eine Einstellung ist offenbar für eine sichtbare LUN gedacht, gilt aber nicht für sie",
    "Use the vendor, the product and the WWID exactly as the LUN reports them",
)
FOREIGN_DISK_CLAIMED = AUDIT_FILES_CODES.warning(
    "foreign-disk-claimed",
    "multipathd has claimed a disk that belongs to other software",
    "multipathd belegt einen Datenträger, der zu anderer Software gehört",
    "Add the disk to the blacklist of multipathd",
)
HOST_PROBLEM = AUDIT_FILES_CODES.warning(
    "host-problem",
    "a host or one of its paths has a problem that `pathmesh doctor` reports",
    "ein Host oder einer seiner Pfade hat ein Problem, das `pathmesh doctor` meldet",
    "Run `pathmesh doctor` on that node",
)
