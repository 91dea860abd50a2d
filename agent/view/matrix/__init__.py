"""The health matrix of LUNs by nodes: change tracking and JSON."""
