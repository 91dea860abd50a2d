"""The codes of the checks that LUNs with working paths are usable."""

from store.codes.entry import CodeGroup

AUDIT_USABLE_CODES = CodeGroup("Audit: LUNs with working paths are usable")
