"""The records and the sessions of open-iscsi."""
