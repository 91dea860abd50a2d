"""The usual causes of the codes in `store.codes.audit.files`."""

CAUSES: dict[str, str] = {}
