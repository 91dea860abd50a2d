"""A node's SQLite database: schema, reads and writes, upgrades, export and retention."""
