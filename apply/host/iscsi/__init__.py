"""The records of open-iscsi."""
