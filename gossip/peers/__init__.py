"""Peer management: connections and sessions, the overlay topology, heartbeats, failure detection and retirement notices."""
