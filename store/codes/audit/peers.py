"""The codes of the checks that the nodes agree."""

from store.codes.entry import CodeGroup

AUDIT_PEERS_CODES = CodeGroup("Audit: the nodes agree")
