"""The usual causes of the audit's warnings, by subject, and the exact conditions of its checks."""
