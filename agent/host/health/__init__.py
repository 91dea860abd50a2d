"""The loop that polls this host's multipath health, and its supporting checks.

Each poll publishes *cells* (one LUN's health on this node). A *baseline* is the set of paths that a LUN is expected to have here.
"""
