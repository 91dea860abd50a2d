"""The usual causes of the audit's warnings, by subject."""
