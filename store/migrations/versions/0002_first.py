"""The schema of the first release."""

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = None
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Create the tables."""
    op.create_table("meta", sa.Column("name", sa.Text, primary_key=True), sa.Column("value", sa.LargeBinary, nullable=False))
    op.create_table(
        "edits",
        sa.Column("position", sa.Integer, primary_key=True),
        sa.Column("actor", sa.LargeBinary, nullable=False),
        sa.Column("counter", sa.Integer, nullable=False),
        sa.Column("raw", sa.LargeBinary, nullable=False),
        sa.UniqueConstraint("actor", "counter", name="one_edit_per_dot"),
    )
    op.create_table(
        "health",
        sa.Column("node", sa.Text, primary_key=True),
        sa.Column("stream", sa.LargeBinary, nullable=False),
        sa.Column("saved_at", sa.Float, nullable=False),
    )
    op.create_table(
        "records",
        sa.Column("kind", sa.Text, primary_key=True),
        sa.Column("id", sa.Text, primary_key=True),
        sa.Column("value", sa.LargeBinary, nullable=False),
    )
    op.create_table("base", sa.Column("id", sa.Integer, primary_key=True), sa.Column("body", sa.LargeBinary, nullable=False))
    op.create_table(
        "history",
        sa.Column("position", sa.Integer, primary_key=True),
        sa.Column("actor", sa.LargeBinary, nullable=False),
        sa.Column("counter", sa.Integer, nullable=False),
        sa.Column("raw", sa.LargeBinary, nullable=False),
        sa.UniqueConstraint("actor", "counter", name="one_past_edit_per_dot"),
    )
    op.create_table(
        "events",
        sa.Column("cursor", sa.Integer, primary_key=True),
        sa.Column("at", sa.Float, nullable=False),
        sa.Column("body", sa.LargeBinary, nullable=False),
    )
