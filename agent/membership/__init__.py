"""Cluster membership: joining, leaving and removal of nodes, key rotation, address changes and feature levels."""
