"""Answers that are derived from the cluster view, such as the names and the users of LUNs."""
