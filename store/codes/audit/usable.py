"""The codes of the checks that LUNs with working paths are usable."""

from store.codes.entry import CodeGroup

AUDIT_USABLE_CODES = CodeGroup("Audit: LUNs with working paths are usable")

IO_FAILING = AUDIT_USABLE_CODES.error(
    "io-failing",
    "reads or writes fail on every path in use, although the paths are up",
    "Check the kernel log for reservation conflicts. For a passive node of a failover cluster, accept the warning of `pathmesh audit`",
    forbids_reassurance=True,
)
FILE_SYSTEM_ERRORS = AUDIT_USABLE_CODES.error(
    "file-system-errors",
    "a file system has had errors since it was mounted, and may have stopped",
    "When the paths are up, unmount the file system, check it, and mount it again",
)
