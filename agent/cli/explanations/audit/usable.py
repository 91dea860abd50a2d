"""The usual causes of the codes in `store.codes.audit.usable`."""

CAUSES: dict[str, str] = {}
