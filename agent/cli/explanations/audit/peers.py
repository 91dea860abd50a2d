"""The usual causes of the codes in `store.codes.audit.peers`."""

CAUSES: dict[str, str] = {}
