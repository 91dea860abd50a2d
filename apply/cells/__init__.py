"""The typed contents of each kind of health cell. A cell is the health of one resource, such as a LUN, on one node.

A cell's `detail` describes its state. Its `measures` are volatile values, such as counters, that do not affect health.
"""
