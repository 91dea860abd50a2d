"""A read-only connection for history and event queries, using SQLAlchemy's asyncio engine over aiosqlite.

In WAL mode, a reader sees everything that was committed when its statement began. The reader and the writer do not block each
other. The libraries use several MB of memory, so they are imported on the first query.
"""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from sqlalchemy import URL, AsyncAdaptedQueuePool, Executable

from store.threads import run_in_thread

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine


class ReadConnection:
    """A read-only connection that runs one query at a time."""

    def __init__(self, path: Path, busy_ms: int) -> None:
        self._path = path
        self._busy_ms = busy_ms
        self._engine: AsyncEngine | None = None
        self._lock = asyncio.Lock()
        self._query_task: asyncio.Task[Sequence[Any]] | None = None
        self._closed = False

    async def rows(self, query: Executable) -> Sequence[Any]:
        """Return all rows of a query. Raises SQLAlchemy's DatabaseError.

        A query that has started runs to completion even if the caller is cancelled, because an open statement would keep SQLite
        from emptying the WAL.
        """
        await self._lock.acquire()
        self._query_task = asyncio.create_task(self._execute(query))
        self._query_task.add_done_callback(self._on_query_done)
        return await asyncio.shield(self._query_task)

    async def close(self) -> None:
        """Close the connection after the pending queries have finished."""
        async with self._lock:
            self._closed = True
            if self._engine is not None:
                await self._engine.dispose()

    async def _execute(self, query: Executable) -> Sequence[Any]:
        if self._closed:
            raise RuntimeError(f"{self._path} is closed")
        if self._engine is None:
            self._engine = await run_in_thread(self._create_engine)  # the imports would block the event loop for 0.1 s
        async with self._engine.connect() as connection:
            return (await connection.execute(query)).all()

    def _on_query_done(self, _: object) -> None:
        self._query_task = None
        self._lock.release()

    def _create_engine(self) -> "AsyncEngine":
        from sqlalchemy.ext.asyncio import create_async_engine

        file = "file://" + quote(os.fsencode(self._path.absolute()))
        return create_async_engine(
            URL.create("sqlite+aiosqlite", database=file, query={"mode": "ro", "uri": "true"}),
            connect_args={"timeout": self._busy_ms / 1000},
            poolclass=AsyncAdaptedQueuePool,  # the default only from SQLAlchemy 2.0.38 on
        )
