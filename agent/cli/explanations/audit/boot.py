"""The usual causes of the codes in `store.codes.audit.boot`."""

CAUSES: dict[str, str] = {}
