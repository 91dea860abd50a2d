"""Cluster membership: joining, leaving and removal of nodes, key rotation, address changes and feature levels.

To *retire* a member removes it and keeps its edits. To *evict* it can also revoke edits. The *feature level* is the set of features
that all members are known to support.
"""
