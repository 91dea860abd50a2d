"""A database as a stream of rows, and back; of any released schema."""

import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from sqlalchemy import URL, MetaData, NullPool, create_engine, insert

from store.database.upgrade import make_schema

Row = tuple[str, dict[str, Any]]
"""The name of a table, and values by column."""


class Snapshot:
    """All that was committed at one moment, whatever is written meanwhile. Raises sqlite3.Error."""

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._connection = connection
        connection.row_factory = sqlite3.Row
        connection.execute("BEGIN")
        self.revision: str = connection.execute("SELECT max(version_num) FROM alembic_version").fetchone()[0]
        self.meta: dict[str, bytes] = dict(connection.execute("SELECT name, value FROM meta").fetchall())

    def rows(self) -> Iterator[Row]:
        """Every row, after a look for damage."""
        ask = self._connection.execute
        if (verdict := ask("PRAGMA quick_check(1)").fetchone()[0]) != "ok":
            raise sqlite3.DatabaseError(" ".join(verdict.split()))
        for (table,) in ask("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY name").fetchall():
            if not table.startswith(("sqlite_", "alembic_")):
                yield from ((table, dict(row)) for row in ask(f'SELECT * FROM "{table}"'))


@contextmanager
def snapshot(path: Path) -> Iterator[Snapshot]:
    """The file as it is now. With WAL this holds up no writer."""
    with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True, isolation_level=None)) as connection:
        yield Snapshot(connection)


def fill(path: Path, revision: str, rows: Iterable[Row]) -> None:
    """Make a file of this schema with these rows; opening it brings it up to date. Raises SQLAlchemyError, ValueError."""
    with create_engine(URL.create("sqlite", database=str(path)), poolclass=NullPool, hide_parameters=True).begin() as connection:
        make_schema(connection, revision)
        schema = MetaData()
        schema.reflect(connection)
        inserts = {name: insert(table) for name, table in schema.tables.items()}
        for table, values in rows:
            if table not in inserts:
                raise ValueError(f"schema {revision} has no table {table[:40]!r}")
            connection.execute(inserts[table], values)
