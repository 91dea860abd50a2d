"""The single writer of a node's SQLite database.

All statements run on one dedicated thread with SQLAlchemy Core, so a transaction costs the event loop one thread switch. Only
history and event queries run elsewhere, in `store.database.reader`.

There are two connections, and neither ever changes its mode. Edits and records use the one with `synchronous=FULL`, and are on disk
before the call returns. Health and events use the one with `NORMAL`, because they may be lost in a power cut. Both must stay on
one thread: SQLite before 3.51.3 can lose commits if one connection writes while another begins a checkpoint.

The database is in WAL mode. The `begin` hook issues `BEGIN IMMEDIATE`, because a deferred transaction that becomes a write can fail
immediately, regardless of `busy_timeout`.
"""

import contextlib
import logging
import os
import sqlite3
import stat
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, TypeVar, cast

from sqlalchemy import (
    URL,
    ClauseElement,
    Connection,
    Engine,
    Executable,
    Table,
    bindparam,
    create_engine,
    delete,
    event,
    func,
    insert,
    select,
)
from sqlalchemy.dialects.sqlite import insert as upsert
from sqlalchemy.exc import DatabaseError, IntegrityError, OperationalError, StatementError

from store.codes.node_lifecycle import DATABASE_CORRUPT, DATABASE_FAILED, DATABASE_LOCKED, DATABASE_READ_ONLY, DATABASE_REFUSED, DISK_FULL
from store.database.event_retention import KIND_PREFIX_BYTES, EventRetention
from store.database.files import lock_directory, preallocate, quarantine_database, unwritable_disk_error
from store.database.history import history_query, move_to_history, next_position, replace_log, write_checkpoint
from store.database.pending_calls import PendingCalls
from store.database.reader import DatabaseReader
from store.database.schema import base, edits, events, health, history, meta, records
from store.database.upgrade import upgrade_schema
from store.errors import UnavailableError
from store.failpoints import failpoint
from store.replica.clocks import Dot
from store.replica.edits import SignedEdit
from store.shell import shell_command
from store.threads import WorkerThread, run_in_thread

logger = logging.getLogger(__name__)

BUSY_TIMEOUT_MS = 5_000
DATABASE_FILE_NAME = "pathmesh.db"
INTEGRITY_CHECK_MAX_BYTES = 16 * 1024 * 1024
"""A database up to this size gets a full integrity check when it is opened, which takes about 10 ms."""
CACHED_PAGES = 64
"""The page cache size, enough for the last pages of all tables. Little else is read again, and a growing cache allocates memory at
every commit.
"""
_WRITE_VERSION_OFFSET = 18
"""The offset of the write version in the SQLite file header."""
_Result = TypeVar("_Result")


def _upsert(table: Table) -> Executable:
    """Return a statement that inserts rows, or updates those whose primary key exists."""
    row = upsert(table)
    values = {column.name: row.excluded[column.name] for column in table.c if not column.primary_key}
    return row.on_conflict_do_update(index_elements=list(table.primary_key), set_=values)


_PUT_META, _PUT_RECORD, _PUT_STREAM = _upsert(meta), _upsert(records), _upsert(health)


@dataclass(frozen=True, slots=True)
class StoredState:
    """The data that a node reads from its database at startup."""

    meta: dict[str, bytes]
    log: tuple[bytes, ...]
    streams: dict[str, bytes]
    checkpoint: bytes | None = None


class Database:
    """An open database. Every method may raise UnavailableError with a `database-…` code, in which case the call stored nothing."""

    def __init__(self, path: Path, durable: Engine, unsynced: Engine, lock: IO[bytes], worker: WorkerThread, busy_ms: int) -> None:
        self.path = path
        self.is_in_service = False
        """Whether the agent has started. Damage is then indistinguishable from a read error, because the connections stay open."""
        self.pending = PendingCalls(path.parent)
        self._reader = DatabaseReader(path, busy_ms)
        self._lock = lock
        self._worker = worker
        with durable.begin() as connection:  # before the lasting connections, which an error would leave open
            self._position = next_position(connection)
        self._durable, self._unsynced = durable.connect(), unsynced.connect()
        self._insert_edits = str(insert(edits).compile(durable))
        self._event_retention: EventRetention | None = None

    @classmethod
    async def open(cls, state_dir: Path, *, busy_ms: int = BUSY_TIMEOUT_MS) -> "Database":
        """Open or create the database in `state_dir`, upgrade its schema and lock it against a second agent.

        The directory gets mode 0700. If another program has locked the file, this and every later call wait for up to `busy_ms`.
        """
        worker = WorkerThread("store")
        try:
            return await worker.run(_open, cls, state_dir, worker, busy_ms)
        except BaseException:
            worker.shutdown()
            raise

    async def load(self) -> StoredState:
        """Return the committed state that is needed at startup."""
        return await self._run(self._load)

    async def preallocate_wal(self) -> None:
        """Preallocate the WAL to speed up later commits. See `store.database.files`."""
        await self._run(self._preallocate_wal)

    def commit_edits(self, batch: Iterable[SignedEdit]) -> Awaitable[int]:
        """Durably append edits to the log in one transaction. The result is the commit time (CLOCK_MONOTONIC, ns)."""
        return self._write(self._commit_edits, tuple(batch))

    async def install_checkpoint(self, checkpoint: bytes, compacted: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        """Durably install a checkpoint in one transaction.

        Without `log`, the edits in `compacted` move to the history. Otherwise the log is replaced by `log`, which must contain
        valid edits in log order, and all other edits move to the history.
        """
        await self._write(self._install_checkpoint, checkpoint, tuple(compacted), None if log is None else tuple(log))

    async def history(self, before: int | None, limit: int) -> list[tuple[int, bytes]]:
        """Return up to `limit` compacted edits as `(position, raw)`, newest first. `before` is an exclusive upper position."""
        return await self._read(history_query(before, limit))

    async def append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
        """Append `(cursor, wall time, body)` events and delete those beyond the retention limits. A host crash may lose the newest."""
        await self._write(self._append_events, tuple(rows))

    async def load_events(self, after: int, limit: int) -> list[tuple[int, float, bytes]]:
        """Return the first `limit` events whose cursor is greater than `after`, oldest first."""
        return await self._read(select(events).where(events.c.cursor > after).order_by(events.c.cursor).limit(limit))

    async def newest_events(self, span: int) -> list[tuple[int, float, bytes]]:
        """Return the events of the last `span` cursors, oldest first. This is for startup and does not open the read connection."""
        return await self._run(self._newest_events, span)

    @staticmethod
    def quarantine(state_dir: Path, reason: str) -> Path:
        """Quarantine a damaged, closed database and return its new path. See `store.database.files`."""
        return quarantine_database(state_dir / DATABASE_FILE_NAME, reason)

    async def save_streams(self, streams: Mapping[str, bytes], removed: Iterable[str], saved_at: float) -> None:
        """Write health rows and delete those in `removed`. This survives a process crash, but may not survive a host crash."""
        rows = [{"node": node, "stream": blob, "saved_at": saved_at} for node, blob in streams.items()]
        await self._write(self._save_streams, rows, tuple(removed))

    async def put_meta(self, values: Mapping[str, bytes]) -> None:
        """Durably write this node's metadata."""
        await self._write(self._put_meta, [{"name": n, "value": v} for n, v in values.items()])

    async def reset_for_new_cluster(self, metadata: Mapping[str, bytes], log: Iterable[SignedEdit], drop_kinds: Iterable[str]) -> None:
        """Reset the database for another cluster, in one durable transaction.

        `metadata` and `log` replace the existing ones. The checkpoint, the history, health and the records of the kinds in
        `drop_kinds` are deleted.
        """
        await self._write(self._reset_for_new_cluster, metadata, tuple(signed.raw for signed in log), tuple(drop_kinds))

    def _reset_for_new_cluster(self, metadata: Mapping[str, bytes], log: tuple[bytes, ...], drop_kinds: tuple[str, ...]) -> None:
        with self._durable.begin():
            for table in (meta, edits, base, history, health):
                self._durable.execute(delete(table))
            self._durable.execute(delete(records).where(records.c.kind.in_(drop_kinds)))
            self._durable.execute(_PUT_META, [{"name": name, "value": value} for name, value in metadata.items()])
            position = replace_log(self._durable, log)
        self._position = position

    async def load_records(self, kind: str) -> dict[str, bytes]:
        """Return all records of a kind."""
        return await self._run(self._load_records, kind)

    async def load_all_records(self) -> dict[str, dict[str, bytes]]:
        """Return all records, by kind and ID."""
        return await self._run(self._load_all_records)

    async def change_records(self, kind: str, put: Mapping[str, bytes], removed: Iterable[str] = ()) -> None:
        """Durably write and delete records of one kind in one transaction."""
        await self._write(self._change_records, kind, dict(put), tuple(removed))

    async def close(self) -> None:
        """Close the database."""
        await self._reader.close()  # the last connection to close empties the WAL into the file, so it must be the writer
        await self._worker.run(self._close)
        self._worker.shutdown()

    async def _read(self, query: ClauseElement) -> list[Any]:
        self.pending.check()
        try:
            return await self._reader.rows(query)
        except sqlite3.Error as error:
            mapped = await run_in_thread(_map_driver_error, self.path, error)  # it examines the file system
            raise self._without_unconfirmed_damage(mapped) from None

    def _without_unconfirmed_damage(self, error: UnavailableError) -> UnavailableError:
        if error.code != DATABASE_CORRUPT or not self.is_in_service:
            return error
        hint = "Check the disk. If it works, restart the agent, which checks the file"
        return UnavailableError(f"{error.message} (a read has failed, or the file is damaged)", code=DATABASE_FAILED, hint=hint)

    # -- code that runs in the worker thread --------------------------------------------------------------------------

    def _run(self, function: Callable[..., _Result], *arguments: Any) -> Awaitable[_Result]:
        return self.pending.track(self._worker.run(self._call_mapping_errors, function, arguments))

    def _write(self, function: Callable[..., _Result], *arguments: Any) -> Awaitable[_Result]:
        return self._run(self.pending.timed, function, *arguments)

    def _call_mapping_errors(self, function: Callable[..., _Result], arguments: tuple[Any, ...]) -> _Result:
        """Call `function` and map driver errors to UnavailableError."""
        try:
            return function(*arguments)
        except DatabaseError as error:
            mapped = _map_error(self.path, error)
        except sqlite3.Error as error:
            mapped = _map_driver_error(self.path, error)
        raise self._without_unconfirmed_damage(_with_disk_cause(self.path, mapped))

    def _load(self) -> StoredState:
        with self._durable.begin():
            return StoredState(
                {row.name: row.value for row in self._durable.execute(select(meta))},
                tuple(self._durable.execute(select(edits.c.raw).order_by(edits.c.position)).scalars()),
                {row.node: row.stream for row in self._durable.execute(select(health))},
                self._durable.execute(select(base.c.body)).scalar(),
            )

    def _preallocate_wal(self) -> None:
        with self._durable.begin():
            preallocate(self.path)

    def _commit_edits(self, batch: tuple[SignedEdit, ...]) -> int:
        """Insert edits with the driver directly. Every node does this for every edit, and SQLAlchemy would triple the CPU time."""
        rows = [(position, s.edit.actor, s.edit.counter, s.raw) for position, s in enumerate(batch, self._position)]
        with cast(sqlite3.Connection, self._durable.connection.driver_connection) as driver:
            _touch_wal_index(self.path)
            driver.execute("BEGIN IMMEDIATE")
            driver.executemany(self._insert_edits, rows)
            failpoint("store.commit.before")
        self._position += len(rows)
        durable_at = time.monotonic_ns()
        failpoint("store.commit.after")
        return durable_at

    def _install_checkpoint(self, body: bytes, compacted: tuple[Dot, ...], log: tuple[bytes, ...] | None) -> None:
        position = self._position
        with self._durable.begin():
            write_checkpoint(self._durable, body)
            if log is None:
                move_to_history(self._durable, compacted)
            else:
                position = replace_log(self._durable, log)
            failpoint("store.rebase.before")
        self._position = position
        failpoint("store.rebase.after")

    def _append_events(self, rows: Sequence[tuple[int, float, bytes]]) -> None:
        if not rows:
            return
        retention, self._event_retention = self._event_retention, None  # reloaded by the next call if this one fails
        with self._unsynced.begin():
            if retention is None:
                query = select(events.c.cursor, func.substr(events.c.body, 1, KIND_PREFIX_BYTES)).order_by(events.c.cursor)
                retention = EventRetention((row[0], row[1]) for row in self._unsynced.execute(query))
            self._unsynced.execute(insert(events), [{"cursor": cursor, "at": at, "body": body} for cursor, at, body in rows])
            if expired := retention.add((cursor, body) for cursor, _, body in rows):
                self._unsynced.execute(delete(events).filter_by(cursor=bindparam("expired")), [{"expired": cursor} for cursor in expired])
        self._event_retention = retention

    def _newest_events(self, span: int) -> list[tuple[int, float, bytes]]:
        last = select(func.max(events.c.cursor)).scalar_subquery()
        query = select(events).where(events.c.cursor > last - span).order_by(events.c.cursor)
        with self._durable.begin():
            return [(row.cursor, row.at, row.body) for row in self._durable.execute(query)]

    def _save_streams(self, rows: list[dict[str, Any]], removed: tuple[str, ...]) -> None:
        with self._unsynced.begin():
            if rows:
                self._unsynced.execute(_PUT_STREAM, rows)
            if removed:
                self._unsynced.execute(delete(health).where(health.c.node.in_(removed)))

    def _put_meta(self, rows: list[dict[str, Any]]) -> None:
        with self._durable.begin():
            self._durable.execute(_PUT_META, rows)

    def _load_records(self, kind: str) -> dict[str, bytes]:
        with self._durable.begin():
            return {row.id: row.value for row in self._durable.execute(select(records).filter_by(kind=kind))}

    def _load_all_records(self) -> dict[str, dict[str, bytes]]:
        by_kind: dict[str, dict[str, bytes]] = {}
        with self._durable.begin():
            for row in self._durable.execute(select(records)):
                by_kind.setdefault(row.kind, {})[row.id] = row.value
        return by_kind

    def _change_records(self, kind: str, put: dict[str, bytes], removed: tuple[str, ...]) -> None:
        with self._durable.begin():
            if removed:
                self._durable.execute(delete(records).filter_by(kind=kind, id=bindparam("name")), [{"name": name} for name in removed])
            if put:
                self._durable.execute(_PUT_RECORD, [{"kind": kind, "id": name, "value": value} for name, value in put.items()])

    def _close(self) -> None:
        for connection in (self._unsynced, self._durable):
            connection.close()
            connection.engine.dispose()
        self._lock.close()


class DatabaseRecords:
    """The `Records` interface, backed by the database."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def load(self, kind: str) -> dict[str, bytes]:
        return await self._database.load_records(kind)

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        await self._database.change_records(kind, put, delete)


def _open(cls: type[Database], state_dir: Path, worker: WorkerThread, busy_ms: int) -> Database:
    path, lock = state_dir / DATABASE_FILE_NAME, lock_directory(state_dir)
    durable, unsynced = _engine(path, "FULL", busy_ms), _engine(path, "NORMAL", busy_ms)
    try:
        _restrict_to_owner(state_dir)
        _check_header(path)
        upgrade_schema(durable, path)
        path.chmod(0o600)
        _check_integrity(durable, path)
        return cls(path, durable, unsynced, lock, worker, busy_ms)
    except BaseException as error:
        durable.dispose()
        unsynced.dispose()
        lock.close()
        if isinstance(error, DatabaseError):
            raise _with_disk_cause(path, _map_error(path, error)) from None
        raise


def _restrict_to_owner(state_dir: Path) -> None:
    """Restrict the directory to its owner. A sticky directory such as /tmp is skipped, because restricting it would break the host."""
    try:
        mode = state_dir.stat().st_mode
        if mode & 0o077 and not mode & stat.S_ISVTX:
            state_dir.chmod(mode & 0o700)
    except OSError as error:
        logger.warning("%s remains accessible to other users (%s). Use chown to make the agent's user its owner", state_dir, error.strerror)


def _check_header(path: Path) -> None:
    """Detect header damage that SQLite would mistake for a later file format and open read-only (sqlite.org/fileformat.html, 1.3.3).

    Call this before SQLite opens the file, because closing any descriptor of a file releases this process's locks on it.
    """
    try:
        with path.open("rb") as file:
            header = file.read(_WRITE_VERSION_OFFSET + 1)
    except OSError:
        return  # SQLite creates the file or reports the error
    if header.startswith(b"SQLite format 3") and header[_WRITE_VERSION_OFFSET:] > b"\x02":
        raise _corrupt_error(path, f"the header is damaged: its write version is {header[_WRITE_VERSION_OFFSET]}")


def _check_integrity(engine: Engine, path: Path) -> None:
    """Check the integrity of the whole file, if it is small enough for that to be fast."""
    if path.stat().st_size > INTEGRITY_CHECK_MAX_BYTES:
        return
    with engine.connect() as connection:
        verdict = connection.exec_driver_sql("PRAGMA quick_check(1)").scalar()
    if verdict != "ok":
        raise _corrupt_error(path, str(verdict))


def _touch_wal_index(path: Path) -> None:
    """Update the time of the -shm file before a transaction, so that a hanging disk blocks only this thread.

    SQLite writes to that file through a mapping. The kernel then updates the time in a page fault, where it holds the lock of the
    process's address space. A wait there stops all threads. The file is not opened, because closing it would drop SQLite's locks.
    """
    with contextlib.suppress(OSError):
        os.utime(f"{path}-shm")


def _engine(path: Path, synchronous: str, busy_ms: int) -> Engine:
    engine = create_engine(URL.create("sqlite", database=str(path)), connect_args={"timeout": busy_ms / 1000, "check_same_thread": False})

    @event.listens_for(engine, "connect")
    def configure(raw: Any, _: Any) -> None:
        raw.isolation_level = None
        try:
            for pragma in (
                f"busy_timeout = {busy_ms}",
                "journal_mode = WAL",
                f"synchronous = {synchronous}",
                f"cache_size = {CACHED_PAGES}",
            ):
                raw.execute(f"PRAGMA {pragma}").close()
        except sqlite3.Error:
            raw.close()  # the pool does not own the connection yet
            raise

    @event.listens_for(engine, "begin")
    def begin(connection: Connection) -> None:
        _touch_wal_index(path)
        connection.exec_driver_sql("BEGIN IMMEDIATE")

    return engine


def _map_driver_error(path: Path, error: sqlite3.Error) -> UnavailableError:
    """Map the error of a statement that SQLAlchemy did not run."""
    return _map_error(path, DatabaseError.instance(None, None, error, sqlite3.Error))


def _map_error(path: Path, error: StatementError) -> UnavailableError:
    """Map a driver error to an UnavailableError. This is the only place that does so."""
    text = str(error.orig)
    if isinstance(error, IntegrityError):
        return UnavailableError(f"{path}: {text}", code=DATABASE_REFUSED)
    if isinstance(error, OperationalError):
        if "unsupported file format" in text:
            return _corrupt_error(path, f"the header is damaged: {text}")
        if "locked" in text:
            return UnavailableError(
                f"{path}: locked by another process", code=DATABASE_LOCKED, hint=f"Find the process with `{shell_command('fuser', path)}`"
            )
        if "readonly" in text or "read-only" in text or not os.access(path.parent, os.W_OK):
            return UnavailableError(f"{path}: {text}", code=DATABASE_READ_ONLY)
        if "full" in text:
            return UnavailableError(f"{path}: the disk is full", code=DISK_FULL)
        return UnavailableError(f"{path}: {text}", code=DATABASE_FAILED)
    return _corrupt_error(path, text)


def _corrupt_error(path: Path, problem: str) -> UnavailableError:
    problem = " ".join(problem.split())
    return UnavailableError(f"{path}: {problem}", code=DATABASE_CORRUPT)


def _with_disk_cause(path: Path, error: UnavailableError) -> UnavailableError:
    """Replace a vague error if the disk is full or read-only. This writes to the disk, so call it only in the worker thread."""
    if error.code not in (DATABASE_FAILED, DATABASE_READ_ONLY):
        return error
    return unwritable_disk_error(path) or error
