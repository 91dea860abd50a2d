"""The codes of the checks that each path can carry data."""

from store.codes.entry import CodeGroup

AUDIT_PATHS_CODES = CodeGroup("Audit: each path can carry data")
