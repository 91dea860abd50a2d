"""The checks of the audit, by subject."""
