"""A node's SQLite file: the only writer, durable before it returns.

All statements run on one thread of their own with SQLAlchemy Core, so a transaction costs the event loop one hop. One connection, so its
pages stay cached. Edits and records commit with `synchronous=FULL` (on the disk before the call returns), health with `NORMAL` (it is
shown before it is written and may be lost with the power). WAL, and `BEGIN IMMEDIATE` by the `begin` hook: a deferred BEGIN fails at once
when it turns into a write, whatever `busy_timeout` says. Only questions for history and events go another way: `store.database.reader`.
"""

import fcntl
import logging
import os
import sqlite3
import stat
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, TypeVar, cast

from sqlalchemy import Connection, Engine, Executable, bindparam, create_engine, delete, event, func, insert, select
from sqlalchemy.dialects.sqlite import insert as upsert
from sqlalchemy.exc import DatabaseError, IntegrityError, OperationalError, StatementError

from store.codes.files import (
    ALREADY_RUNNING,
    DATABASE_CORRUPT,
    DATABASE_FAILED,
    DATABASE_LOCKED,
    DATABASE_READ_ONLY,
    DATABASE_REFUSED,
    DISK_FULL,
    STATE_DIR,
)
from store.database.event_retention import BEGINNING, EventBounds
from store.database.history import next_position, past, replace_log, retire, write_base
from store.database.quarantine import set_aside
from store.database.reader import Reader
from store.database.schema import base, edits, events, health, history, meta, records
from store.database.upgrade import bring_up_to_date
from store.database.wal_preallocate import lengthen
from store.errors import UnavailableError
from store.failpoints import reach
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit
from store.worker_thread import Worker

logger = logging.getLogger(__name__)

BUSY_MS = 5_000
FILE_NAME = "pathmesh.db"
CHECKED_BYTES = 16 * 1024 * 1024
"""Up to this size a file is checked as a whole when it is opened (some 10 ms)."""
CACHED_PAGES = 64
"""Enough for the ends of all tables. Little else is read again, and a cache that grows takes fresh memory at each commit."""
_WRITE_VERSION = 18
"""Its place in the file's header."""
_Result = TypeVar("_Result")


@dataclass(frozen=True, slots=True)
class Loaded:
    """All that a node needs from its file at start."""

    meta: dict[str, bytes]
    log: tuple[bytes, ...]
    streams: dict[str, bytes]
    base: bytes | None = None


class Database:
    """The open file. Every method may raise UnavailableError with `database-…` codes; after one, nothing of that call was kept."""

    def __init__(self, path: Path, engine: Engine, lock: IO[bytes], worker: Worker, reader: Reader) -> None:
        self.path = path
        self._reader = reader
        self._engine = engine
        self._connection = engine.connect()
        self._syncs = True
        """Whether the connection is known to be at `synchronous=FULL`."""
        self._lock = lock
        self._worker = worker
        self._insert_edits = str(insert(edits).compile(self._connection))
        self._driver = cast(sqlite3.Connection, self._connection.connection.driver_connection)
        self._event_bounds: EventBounds | None = None
        with self._connection.begin():
            self._position = next_position(self._connection)
        row = upsert(health)
        row = row.on_conflict_do_update(
            index_elements=[health.c.node], set_={"stream": row.excluded.stream, "saved_at": row.excluded.saved_at}
        )
        self._save_stream = str(row.compile(self._connection))
        self._drop_stream = str(delete(health).filter_by(node=bindparam("node")).compile(self._connection))
        row = upsert(records)
        row = row.on_conflict_do_update(index_elements=[records.c.kind, records.c.id], set_={"value": row.excluded.value})
        self._put_record = str(row.compile(self._connection))
        self._drop_record = str(delete(records).filter_by(kind=bindparam("kind"), id=bindparam("id")).compile(self._connection))
        self._insert_events = str(insert(events).compile(self._connection))
        row = upsert(meta)
        self._put_meta = row.on_conflict_do_update(index_elements=[meta.c.name], set_={"value": row.excluded.value})

    @classmethod
    async def open(cls, state_dir: Path, *, busy_ms: int = BUSY_MS) -> "Database":
        """Open or make the file in `state_dir` (which gets mode 0700), bring it up to date and lock it against a second agent.

        A file that some other program holds locked is waited for up to `busy_ms`, now and at every later call.
        """
        worker = Worker()
        try:
            return await worker.run(_open, cls, state_dir, worker, busy_ms)
        except BaseException:
            worker.end()
            raise

    async def load(self) -> Loaded:
        """Everything that was committed."""
        return await self._run(self._load)

    async def make_room(self) -> None:
        """Make later commits quicker: see `store.database.wal_preallocate`."""
        await self._run(self._make_room)

    def commit_edits(self, batch: Iterable[SignedEdit]) -> Awaitable[int]:
        """Append edits to the log in one transaction; on the disk when it returns. Returns when that was (CLOCK_MONOTONIC, ns)."""
        return self._run(self._commit_edits, tuple(batch))

    async def rebase(self, base: bytes, gone: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        """Put this base below the log in one transaction; on the disk when it returns.

        Without `log` the edits of `gone` move to the history; else the log becomes exactly `log` (in its order; it must hold edits), and
        whatever else was in it moves there.
        """
        await self._run(self._rebase, base, tuple(gone), None if log is None else tuple(log))

    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        """Collected edits, newest first, at most `limit` of them: `(position, raw)`; `before`: only those below that position."""
        return await self._read(past(before, limit))

    async def append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
        """Add events `(cursor, wall time, body)`; the oldest of a class beyond its bound go. A crash of the host may lose the newest."""
        await self._run(self._append_events, tuple(rows))

    async def load_events(self, after: int, limit: int) -> list[tuple[int, float, bytes]]:
        """The first `limit` events whose cursor is greater than `after`, oldest first."""
        return await self._read(select(events).where(events.c.cursor > after).order_by(events.c.cursor).limit(limit))

    async def newest_events(self, span: int) -> list[tuple[int, float, bytes]]:
        """The events of the last `span` cursors, oldest first. For the start, as `load` is: it needs no reader."""
        return await self._run(self._newest_events, span)

    @staticmethod
    def quarantine(state_dir: Path, why: str) -> Path:
        """Set a damaged file aside that nobody has open; returns where it is now. See `store.database.quarantine`."""
        return set_aside(state_dir / FILE_NAME, why)

    async def save_streams(self, streams: Mapping[str, bytes], gone: Iterable[str], saved_at: float) -> None:
        """Write health rows and drop those of nodes that are gone; survives a crash of the process, perhaps not of the host."""
        rows = [(node, blob, saved_at) for node, blob in streams.items()]
        await self._run(self._save_streams, rows, tuple(gone))

    async def put_meta(self, values: Mapping[str, bytes]) -> None:
        """Write facts about the node itself; durable."""
        await self._run(self._write, self._put_meta, [{"name": n, "value": v} for n, v in values.items()])

    async def begin_anew(self, facts: Mapping[str, bytes], log: Iterable[SignedEdit], forget: Iterable[str]) -> None:
        """Belong to another cluster, in one durable transaction: these are all facts and edits, and records of these kinds are gone."""
        await self._run(self._begin_anew, facts, tuple(signed.raw for signed in log), tuple(forget))

    def _begin_anew(self, facts: Mapping[str, bytes], log: tuple[bytes, ...], forget: tuple[str, ...]) -> None:
        with self._connection.begin():
            for table in (meta, edits, base, history, health):
                self._connection.execute(delete(table))
            self._connection.execute(delete(records).where(records.c.kind.in_(forget)))
            self._connection.execute(self._put_meta, [{"name": name, "value": value} for name, value in facts.items()])
            position = replace_log(self._connection, log)
        self._position = position

    async def load_records(self, kind: str) -> dict[str, bytes]:
        """All records of a kind."""
        return await self._run(self._load_records, kind)

    async def change_records(self, kind: str, put: Mapping[str, bytes], gone: Iterable[str] = ()) -> None:
        """Write and remove records of one kind in one transaction; durable."""
        await self._run(self._change_records, kind, dict(put), tuple(gone))

    async def close(self) -> None:
        """Close the file; what was committed stays."""
        await self._reader.close()  # first: the last connection empties the WAL into the file, and must be able to write
        await self._worker.run(self._close)
        self._worker.end()

    async def _read(self, query: Executable) -> list[Any]:
        try:
            return [tuple(row) for row in await self._reader.rows(query)]
        except DatabaseError as fault:
            raise _unavailable(self.path, fault) from None

    # -- on the store's thread ----------------------------------------------------------------------------------------

    def _run(self, function: Callable[..., _Result], *arguments: Any) -> Awaitable[_Result]:
        return self._worker.run(self._mapped, function, arguments)

    def _mapped(self, function: Callable[..., _Result], arguments: tuple[Any, ...]) -> _Result:
        try:
            if not self._syncs:
                self._sync_again()
            return function(*arguments)
        except DatabaseError as fault:
            raise _unavailable(self.path, fault) from None
        except sqlite3.Error as fault:
            raise _unavailable(self.path, DatabaseError.instance(None, None, fault, sqlite3.Error)) from None

    @contextmanager
    def _relaxed(self) -> Iterator[None]:
        """A transaction that does not wait for the disk. No other call runs until the connection does so again."""
        self._syncs = False
        self._driver.execute("PRAGMA synchronous = NORMAL")
        with self._connection.begin():
            yield
        with suppress(sqlite3.Error):  # the next call tries again, and tells
            self._sync_again()

    def _sync_again(self) -> None:
        self._driver.execute("PRAGMA synchronous = FULL")
        self._syncs = True

    def _load(self) -> Loaded:
        with self._connection.begin():
            return Loaded(
                {row.name: row.value for row in self._connection.execute(select(meta))},
                tuple(self._connection.execute(select(edits.c.raw).order_by(edits.c.position)).scalars()),
                {row.node: row.stream for row in self._connection.execute(select(health))},
                self._connection.execute(select(base.c.body)).scalar(),
            )

    def _make_room(self) -> None:
        with self._connection.begin():
            lengthen(self.path)

    def _commit_edits(self, batch: tuple[SignedEdit, ...]) -> int:
        """On the driver's own connection: every edit waits for this on every node, and SQLAlchemy would treble its processor time."""
        rows = [(position, s.edit.actor, s.edit.counter, s.raw) for position, s in enumerate(batch, self._position)]
        if len(rows) == 1 and not self._driver.in_transaction:  # one statement is a transaction by itself
            reach("store.commit.before")
            self._driver.execute(self._insert_edits, rows[0])
        else:
            with self._driver:
                self._driver.execute("BEGIN IMMEDIATE")
                self._driver.executemany(self._insert_edits, rows)
                reach("store.commit.before")
        self._position += len(rows)
        durable_at = time.monotonic_ns()
        reach("store.commit.after")
        return durable_at

    def _rebase(self, body: bytes, gone: tuple[Dot, ...], log: tuple[bytes, ...] | None) -> None:
        position = self._position
        with self._connection.begin():
            write_base(self._connection, body)
            if log is None:
                retire(self._connection, gone)
            else:
                position = replace_log(self._connection, log)
            reach("store.rebase.before")
        self._position = position
        reach("store.rebase.after")

    def _append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
        if not rows:
            return
        bounds, self._event_bounds = self._event_bounds, None  # looked up anew if this fails
        with self._relaxed():
            if bounds is None:
                beginning = func.substr(events.c.body, 1, BEGINNING)
                bounds = EventBounds(
                    (row[0], row[1]) for row in self._connection.execute(select(events.c.cursor, beginning).order_by(events.c.cursor))
                )
            self._driver.executemany(self._insert_events, rows)
            if gone := bounds.add((cursor, body) for cursor, _, body in rows):
                self._connection.execute(delete(events).where(events.c.cursor == bindparam("gone")), [{"gone": cursor} for cursor in gone])
        self._event_bounds = bounds

    def _newest_events(self, span: int) -> list[tuple[int, float, bytes]]:
        last = select(func.max(events.c.cursor)).scalar_subquery()
        query = select(events).where(events.c.cursor > last - span).order_by(events.c.cursor)
        with self._connection.begin():
            return [(row.cursor, row.at, row.body) for row in self._connection.execute(query)]

    def _save_streams(self, rows: list[tuple[str, bytes, float]], gone: tuple[str, ...]) -> None:
        with self._relaxed():
            self._driver.executemany(self._save_stream, rows)
            self._driver.executemany(self._drop_stream, [(node,) for node in gone])

    def _write(self, statement: Any, rows: list[dict[str, Any]]) -> None:
        with self._connection.begin():
            self._connection.execute(statement, rows)

    def _load_records(self, kind: str) -> dict[str, bytes]:
        with self._connection.begin():
            return {
                row.id: row.value for row in self._connection.execute(select(records.c.id, records.c.value).where(records.c.kind == kind))
            }

    def _change_records(self, kind: str, put: dict[str, bytes], gone: tuple[str, ...]) -> None:
        """On the driver's connection too: an apply has six of these."""
        with self._driver:
            self._driver.execute("BEGIN IMMEDIATE")
            self._driver.executemany(self._drop_record, [(kind, name) for name in gone])
            self._driver.executemany(self._put_record, [(kind, name, value) for name, value in put.items()])

    def _close(self) -> None:
        self._connection.close()
        self._engine.dispose()
        self._lock.close()


class DatabaseRecords:
    """The `Records` port on the file."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def load(self, kind: str) -> dict[str, bytes]:
        return await self._database.load_records(kind)

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        await self._database.change_records(kind, put, delete)


def lock_directory(state_dir: Path) -> IO[bytes]:
    """Make the state directory this process's alone, until the returned file is closed. UnavailableError if it cannot be."""
    try:
        state_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = (state_dir / "lock").open("ab")
    except OSError as fault:
        raise UnavailableError(f"{state_dir}: cannot be used as state directory: {fault.strerror}", code=STATE_DIR) from None
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        lock.close()
        raise UnavailableError(
            f"{state_dir}: another pathmesh process uses this directory",
            code=ALREADY_RUNNING,
        ) from None
    return lock


def _open(cls: type[Database], state_dir: Path, worker: Worker, busy_ms: int) -> Database:
    path, lock = state_dir / FILE_NAME, lock_directory(state_dir)
    engine = _engine(path, busy_ms)
    try:
        _close_to_others(state_dir)
        _check_header(path)
        bring_up_to_date(engine, path)
        path.chmod(0o600)
        _check(engine, path)
        return cls(path, engine, lock, worker, Reader(path, busy_ms))
    except BaseException as fault:
        engine.dispose()
        lock.close()
        if isinstance(fault, DatabaseError):
            raise _unavailable(path, fault) from None
        raise


def _close_to_others(state_dir: Path) -> None:
    """Leave the directory to its owner, whoever made it. A sticky one, as /tmp, is everybody's: closing it would break the host."""
    try:
        mode = state_dir.stat().st_mode
        if mode & 0o077 and not mode & stat.S_ISVTX:
            state_dir.chmod(mode & 0o700)
    except OSError as fault:
        logger.warning("%s: stays open to other users: %s; give it to the agent's user with chown", state_dir, fault.strerror)


def _check_header(path: Path) -> None:
    """Find the damage that SQLite takes for a file of a later version, which it opens read-only (sqlite.org/fileformat.html, 1.3.3).

    To be called before SQLite has the file: closing any descriptor of it ends this process's locks.
    """
    try:
        with path.open("rb") as file:
            header = file.read(_WRITE_VERSION + 1)
    except OSError:
        return  # SQLite makes it, or says why not
    if header.startswith(b"SQLite format 3") and header[_WRITE_VERSION:] > b"\x02":
        raise _corrupt(path, f"the header is damaged: its write version is {header[_WRITE_VERSION]}")


def _check(engine: Engine, path: Path) -> None:
    """Look for damage in the whole file if that is quick."""
    if path.stat().st_size > CHECKED_BYTES:
        return
    with engine.connect() as connection:
        found = connection.exec_driver_sql("PRAGMA quick_check(1)").scalar()
    if found != "ok":
        raise _corrupt(path, str(found))


def _engine(path: Path, busy_ms: int) -> Engine:
    engine = create_engine(f"sqlite:///{path}", connect_args={"timeout": busy_ms / 1000, "check_same_thread": False})

    @event.listens_for(engine, "connect")
    def configure(raw: Any, _: Any) -> None:
        raw.isolation_level = None
        cursor = raw.cursor()
        cursor.execute(f"PRAGMA busy_timeout = {busy_ms}")
        cursor.execute("PRAGMA journal_mode = WAL")
        cursor.execute("PRAGMA synchronous = FULL")
        cursor.execute(f"PRAGMA cache_size = {CACHED_PAGES}")
        cursor.close()

    @event.listens_for(engine, "begin")
    def begin(connection: Connection) -> None:
        connection.exec_driver_sql("BEGIN IMMEDIATE")

    return engine


def _unavailable(path: Path, fault: StatementError) -> UnavailableError:
    """The one place where the driver's errors become ours."""
    text = str(fault.orig)
    if isinstance(fault, IntegrityError):
        return UnavailableError(f"{path}: {text}", code=DATABASE_REFUSED)
    if isinstance(fault, OperationalError):
        if "unsupported file format" in text:
            return _corrupt(path, f"the header is damaged: {text}")
        if "locked" in text:
            return UnavailableError(f"{path}: locked by another process", code=DATABASE_LOCKED, hint=f"find it with: fuser {path}")
        if "readonly" in text or "read-only" in text or not os.access(path.parent, os.W_OK):
            return UnavailableError(f"{path}: {text}", code=DATABASE_READ_ONLY)
        if "full" in text or _no_room(path.parent):  # no room for the -shm file reads "disk I/O error"
            return UnavailableError(f"{path}: the disk is full", code=DISK_FULL)
        return UnavailableError(f"{path}: {text}", code=DATABASE_FAILED)
    return _corrupt(path, text)


def _corrupt(path: Path, what: str) -> UnavailableError:
    what = " ".join(what.split())
    return UnavailableError(f"{path}: {what}", code=DATABASE_CORRUPT)


def _no_room(directory: Path) -> bool:
    try:
        return os.statvfs(directory).f_bavail == 0
    except OSError:
        return False
