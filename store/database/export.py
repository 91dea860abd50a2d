"""Export of a database as a stream of rows, and import from such a stream, for any released schema."""

import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from sqlalchemy import URL, MetaData, NullPool, create_engine, insert

from store.database.upgrade import migrate_to

TableRow = tuple[str, dict[str, Any]]
"""A table name and the row's values by column."""


class DatabaseSnapshot:
    """A consistent view of the committed data, unaffected by concurrent writes. Raises sqlite3.Error."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        connection.row_factory = sqlite3.Row
        connection.execute("BEGIN")
        self.revision: str = connection.execute("SELECT max(version_num) FROM alembic_version").fetchone()[0]
        self.meta: dict[str, bytes] = dict(connection.execute("SELECT name, value FROM meta").fetchall())

    def rows(self) -> Iterator[TableRow]:
        """Check the database's integrity, then yield every row."""
        execute = self._connection.execute
        if (verdict := execute("PRAGMA quick_check(1)").fetchone()[0]) != "ok":
            raise sqlite3.DatabaseError(" ".join(verdict.split()))
        for (table,) in execute("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY name").fetchall():
            if not table.startswith(("sqlite_", "alembic_")):
                yield from ((table, dict(row)) for row in execute(f'SELECT * FROM "{table}"'))


@contextmanager
def open_snapshot(path: Path) -> Iterator[DatabaseSnapshot]:
    """Open a read-only snapshot of the database. In WAL mode, this does not block the writer."""
    with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True, isolation_level=None)) as connection:
        yield DatabaseSnapshot(connection)


def import_rows(path: Path, revision: str, rows: Iterable[TableRow]) -> None:
    """Create a database with the given schema revision and rows. It is upgraded when it is next opened.

    Raises SQLAlchemyError or ValueError.
    """
    with create_engine(URL.create("sqlite", database=str(path)), poolclass=NullPool, hide_parameters=True).begin() as connection:
        migrate_to(connection, revision)
        schema = MetaData()
        schema.reflect(connection)
        inserts = {name: insert(table) for name, table in schema.tables.items()}
        for table, values in rows:
            if table not in inserts:
                raise ValueError(f"schema {revision} has no table {table[:40]!r}")
            connection.execute(inserts[table], values)
