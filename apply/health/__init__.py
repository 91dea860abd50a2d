"""Local health monitoring: polls multipathd and sysfs, and derives the health cells that this node publishes.

A *cell* is the health of one resource, such as a LUN, on one node. A *baseline* is the set of paths that a map is expected to have.
An *acceptance* is an admin's statement that a change, such as a lost path, is intended.
"""
