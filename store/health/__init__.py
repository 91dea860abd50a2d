"""Health data: the cells that nodes report, the signed streams that carry them, and the cluster-wide health matrix.

A *cell* is the health of one resource, such as a LUN, on one node. A *health stream* is one node's versioned set of cells. The
*matrix* has one row per resource, with a cell for each node.
"""
