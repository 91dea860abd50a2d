"""Alembic migrations, which upgrade the database of an older version to the current schema."""
