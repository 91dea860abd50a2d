"""The node's state directory: creation, opening at startup, rollback detection, key changes, backup and restore.

The *node identity* is the node's name, its cluster and its *actor* (the ID under which it writes edits). The *watermark* is a file
outside the database that reveals an outdated or lost database.
"""
