"""The typed contents of each kind of health cell. A cell is the health of one resource, such as a LUN, on one node.

A cell's `detail` describes its state. Its `measures` are volatile values, such as counters, that do not affect health.

To add a fact that a node reports about itself, extend `NodeFacts` in `apply/cells/node_facts.py`, and fill it in
`apply/multipathd/facts.py`.
"""
