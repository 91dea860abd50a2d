"""The facts that nodes report for the audit, by subject."""
