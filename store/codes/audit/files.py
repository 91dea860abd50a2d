"""The codes of the checks that the host's own files work."""

from store.codes.entry import CodeGroup

AUDIT_FILES_CODES = CodeGroup("Audit: the host's own files work")
