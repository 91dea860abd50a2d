"""History and events, read beside the writer: SQLAlchemy's asyncio engine over aiosqlite, on a connection that cannot write.

With WAL a reader sees all that was committed when its statement began, and neither waits for the writer nor holds it up. The libraries
take several MB, so they are loaded at the first question.
"""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from sqlalchemy import URL, AsyncAdaptedQueuePool, Executable

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine


class Reader:
    """One connection, which answers one question after the other."""

    def __init__(self, path: Path, busy_ms: int) -> None:
        self._path = path
        self._busy_ms = busy_ms
        self._engine: AsyncEngine | None = None
        self._turn = asyncio.Lock()
        self._asking: asyncio.Task[Sequence[Any]] | None = None
        self._closed = False

    async def rows(self, query: Executable) -> Sequence[Any]:
        """All rows of a query; raises SQLAlchemy's DatabaseError.

        What has begun runs to its end when the caller is cancelled: a statement left open would keep the WAL from being emptied.
        """
        await self._turn.acquire()
        self._asking = asyncio.create_task(self._ask(query))
        self._asking.add_done_callback(self._answered)
        return await asyncio.shield(self._asking)

    async def close(self) -> None:
        """Close the connection, after the questions that were asked."""
        async with self._turn:
            self._closed = True
            if self._engine is not None:
                await self._engine.dispose()

    async def _ask(self, query: Executable) -> Sequence[Any]:
        if self._closed:
            raise RuntimeError(f"{self._path} is closed")
        if self._engine is None:
            self._engine = await asyncio.to_thread(self._load)  # the imports would stop the loop for a tenth of a second
        async with self._engine.connect() as connection:
            return (await connection.execute(query)).all()

    def _answered(self, _: object) -> None:
        self._asking = None
        self._turn.release()

    def _load(self) -> "AsyncEngine":
        from sqlalchemy.ext.asyncio import create_async_engine

        file = "file://" + quote(os.fsencode(self._path.absolute()))
        return create_async_engine(
            URL.create("sqlite+aiosqlite", database=file, query={"mode": "ro", "uri": "true"}),
            connect_args={"timeout": self._busy_ms / 1000},
            poolclass=AsyncAdaptedQueuePool,  # the default only from SQLAlchemy 2.0.38 on
        )
