"""The read-only connection that queries history and events concurrently with the writer."""

import asyncio
import sqlite3
import threading
from contextlib import closing
from pathlib import Path

import pytest
from sqlalchemy import delete, select

from store.database.reader import DatabaseReader
from store.database.schema import events
from store.database.sqlite import DATABASE_FILE_NAME, Database
from store.errors import UnavailableError

pytestmark = pytest.mark.anyio
FIRST, SECOND = (1, 1.0, b"{}"), (2, 2.0, b"{}")


async def test_queries_are_answered_while_the_writer_is_blocked(tmp_path: Path) -> None:
    database = await Database.open(tmp_path, busy_ms=30_000)
    try:
        await database.append_events([FIRST])
        with closing(sqlite3.connect(database.path, isolation_level=None)) as other:
            other.execute("BEGIN IMMEDIATE")
            writing = asyncio.create_task(database.append_events([SECOND]))
            await asyncio.sleep(0)
            assert await database.load_events(0, 9) == [FIRST]
            assert await database.history(None, 9) == []
            assert not writing.done()
        await writing
        assert await database.load_events(0, 9) == [FIRST, SECOND]
    finally:
        await database.close()


async def test_startup_needs_no_reader_and_cancelled_queries_leave_nothing_open(tmp_path: Path) -> None:
    database = await Database.open(tmp_path)
    try:
        threads = set(threading.enumerate())
        await database.append_events([FIRST])
        assert await database.newest_events(9) == [FIRST]
        assert set(threading.enumerate()) <= threads
        for turns in range(12):
            assert await database.load_events(0, 9) == [FIRST]
            asking = asyncio.create_task(database.load_events(0, 9))
            for _ in range(turns):
                await asyncio.sleep(0)
            asking.cancel()
    finally:
        await database.close()
    assert {file.name for file in tmp_path.iterdir()} == {DATABASE_FILE_NAME, "lock"}
    with pytest.raises(RuntimeError, match="is closed"):
        await database.history(None, 1)


async def test_the_reader_cannot_write_whatever_the_file_is_called(tmp_path: Path) -> None:
    await (await Database.open(tmp_path)).close()
    reader = DatabaseReader((tmp_path / DATABASE_FILE_NAME).rename(tmp_path / "K\udcf6ln %41?mode=rw#"), 100)
    try:
        with pytest.raises(sqlite3.OperationalError, match="readonly"):
            await reader.rows(delete(events))
        assert await reader.rows(select(events)) == []
    finally:
        await reader.close()


async def test_a_failed_query_is_reported_like_a_failed_write(tmp_path: Path) -> None:
    database = await Database.open(tmp_path)
    try:
        with closing(sqlite3.connect(database.path, isolation_level=None)) as other:
            other.execute("DROP TABLE events")
        with pytest.raises(UnavailableError) as raised:
            await database.load_events(0, 9)
        assert raised.value.code == "database-failed"
        assert await database.history(None, 9) == []
    finally:
        await database.close()
