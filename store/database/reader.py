"""Read-only queries of the history and the events, over aiosqlite.

In WAL mode, a reader sees everything that was committed when its statement began. The reader and the writer do not block each
other. Queries are rare, so each opens its own connection, and no thread or page cache remains between them.

SQLAlchemy only compiles the statements. Its asyncio engine would import the whole ORM, which takes 7 MB.
"""

import asyncio
import os
from pathlib import Path
from typing import Any
from urllib.parse import quote

import aiosqlite
from sqlalchemy import ClauseElement
from sqlalchemy.dialects import sqlite

_DIALECT = sqlite.dialect(paramstyle="named")


class DatabaseReader:
    """A reader that runs one query at a time."""

    def __init__(self, path: Path, busy_ms: int) -> None:
        self._path = path
        self._busy_ms = busy_ms
        self._lock = asyncio.Lock()
        self._query_task: asyncio.Task[list[Any]] | None = None
        self._closed = False

    async def rows(self, query: ClauseElement) -> list[Any]:
        """Return all rows of a query as tuples of the driver's values. Raises sqlite3.Error.

        A query that has started runs to completion even if the caller is cancelled, because an open statement would keep SQLite
        from emptying the WAL.
        """
        await self._lock.acquire()
        self._query_task = asyncio.create_task(self._execute(query))
        self._query_task.add_done_callback(self._on_query_done)
        return await asyncio.shield(self._query_task)

    async def close(self) -> None:
        """Wait until the pending queries have finished, and refuse later ones."""
        async with self._lock:
            self._closed = True

    async def _execute(self, query: ClauseElement) -> list[Any]:
        if self._closed:
            raise RuntimeError(f"{self._path} is closed")
        statement = query.compile(dialect=_DIALECT)
        uri = f"file://{quote(os.fsencode(self._path.absolute()))}?mode=ro"
        async with aiosqlite.connect(uri, uri=True, timeout=self._busy_ms / 1000) as connection:
            return list(await connection.execute_fetchall(str(statement), statement.params))

    def _on_query_done(self, _: object) -> None:
        self._query_task = None
        self._lock.release()
