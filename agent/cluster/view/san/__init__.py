"""The view of the SAN, kept up to date from the nodes' reports."""
