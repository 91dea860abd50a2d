"""The usual causes of the codes in `store.codes.audit.paths`."""

CAUSES: dict[str, str] = {}
