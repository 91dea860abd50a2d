"""The tables of a node's SQLite database.

The checkpoint (table `base`) and the edit log are the only source of the configuration, and they always change together. The clock,
sibling values and members are derived from them and are not stored separately, so a crash cannot leave them inconsistent.
"""

from sqlalchemy import Column, Float, Integer, LargeBinary, MetaData, Table, Text, UniqueConstraint

REVISION = "0002"
"""The schema revision that this version reads and writes. It matches the newest file in store/migrations/versions."""

metadata = MetaData()

meta = Table("meta", metadata, Column("name", Text, primary_key=True), Column("value", LargeBinary, nullable=False))


def _edit_table(name: str, constraint: str) -> Table:
    return Table(
        name,
        metadata,
        Column("position", Integer, primary_key=True),
        Column("actor", LargeBinary, nullable=False),
        Column("counter", Integer, nullable=False),
        Column("raw", LargeBinary, nullable=False),
        UniqueConstraint("actor", "counter", name=constraint),
    )


edits = _edit_table("edits", "one_edit_per_dot")
"""The edit log in commit order, which is a causal order. Positions are never reused, even after an edit has moved to the history."""

base = Table("base", metadata, Column("id", Integer, primary_key=True), Column("body", LargeBinary, nullable=False))
"""The checkpoint, in a single row. The table is empty until the first compaction."""

history = _edit_table("history", "one_past_edit_per_dot")
"""The most recent edits that were removed from the log. They are kept only for display."""

events = Table(
    "events",
    metadata,
    Column("cursor", Integer, primary_key=True),
    Column("at", Float, nullable=False),
    Column("body", LargeBinary, nullable=False),
)
"""This node's most recent events."""

health = Table(
    "health",
    metadata,
    Column("node", Text, primary_key=True),
    Column("stream", LargeBinary, nullable=False),
    Column("saved_at", Float, nullable=False),
)
"""The latest health stream of each node, as one blob per node."""

records = Table(
    "records",
    metadata,
    Column("kind", Text, primary_key=True),
    Column("id", Text, primary_key=True),
    Column("value", LargeBinary, nullable=False),
)
"""The key-value store of `store.kv` (journal, ownership, path baselines, tokens)."""
