"""Health diagnosis: turns the nodes' reports into findings that say whether an admin must act, why, and how.

A *cell* is one node's report on one resource, such as a LUN. A *row* is one resource with its cells from all nodes. A *finding* is
one problem with its code, severity and hint.
"""
