"""A node's state: the replicated configuration, members, health streams and the health matrix, and their SQLite storage."""
