"""Cluster membership, and the rules for which member may write which key."""
