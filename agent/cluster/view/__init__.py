"""The in-memory view of the cluster's configuration and health, from which API requests are answered.

A *cell* is the health of one resource, such as a LUN, on one node. The *matrix* has one *row* per resource, with a cell for each
node.
"""
