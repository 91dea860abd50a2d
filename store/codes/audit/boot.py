"""The codes of the checks that storage returns after a reboot and survives one failure."""

from store.codes.entry import CodeGroup

AUDIT_BOOT_CODES = CodeGroup("Audit: storage returns after a reboot and survives one failure")
