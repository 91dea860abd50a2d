"""Peer management: connections and sessions, the overlay topology, heartbeats, failure detection, address changes and retirement.

A *peer* is another node as this node's connection table sees it. A *session* is one run of a peer's process. The *overlay* selects
the members that a node connects to.
"""
