"""The node's state directory: creation, opening at startup, rollback detection, key changes, backup and restore."""
