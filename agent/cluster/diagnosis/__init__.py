"""Health diagnosis: turns the nodes' reports into findings that say whether an admin must act, why, and how.

A *cell* is one node's report on one resource, such as a LUN. A *row* is one resource with its cells from all nodes. A *finding* is
one problem with its code, severity and hint.

To add a diagnosis from several nodes' cells, write its module in this package, and put its code and traits into `store/codes`. Then add a
situation to `scripts/reference/situations.py`, and its cause to `tests/agent/test_situations.py`.
"""
