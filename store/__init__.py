"""A node's state: the replicated configuration, members, health data and their SQLite storage, plus helpers for all packages.

An *edit* is one signed configuration change, and the *replica* is this node's copy of the edits and their result. A *cell* is the
health of one resource on one node. The helpers include problem codes, errors, limits, text formats and threads.
"""
