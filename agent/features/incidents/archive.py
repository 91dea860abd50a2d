"""The incidents on disk. They have their own SQLite file, so that neither a downgrade nor damage to it affects the node's database.

Most incidents of a cluster concern the same LUNs and guests. Each distinct list is therefore stored once, with its search terms, and a
filter scans these lists instead of the incidents. Bodies are compressed JSON, whose checksum reveals damage.

All methods block, must not run concurrently, and may raise UnavailableError. Each opens the file, so an idle agent keeps no cache.
"""

import hashlib
import sqlite3
import time
import zlib
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from agent.features.incidents.model import ANY, Filters, GapReason, GuestDisk, Incident, TrackerState, Unobserved
from store.codes.node_lifecycle import STATE_DIR
from store.database.files import quarantine_database, require_readable
from store.errors import UnavailableError
from store.limits import limit

FILE_NAME = "incidents.db"
_SCHEMA = (
    "CREATE TABLE state (id INTEGER PRIMARY KEY, body BLOB NOT NULL)",
    "CREATE TABLE gaps (start REAL PRIMARY KEY, stop REAL NOT NULL, reason TEXT NOT NULL)",
    "CREATE TABLE lists (id INTEGER PRIMARY KEY, field TEXT NOT NULL, terms BLOB NOT NULL, body BLOB NOT NULL)",
    "CREATE TABLE incidents (id TEXT PRIMARY KEY, start REAL, stop REAL, lun INT, guest INT, node INT, part INT, body BLOB NOT NULL)",
    "CREATE INDEX by_start ON incidents (start, stop, lun, guest, node, part)",
)
_NODE_GAPS = "CREATE TABLE IF NOT EXISTS node_gaps (start REAL, stop REAL, reason TEXT, node TEXT, guests TEXT, PRIMARY KEY (start, node))"
"""Older versions lack this table, and ignore it."""
_LISTS: dict[str, tuple[str, Any]] = {
    "lun": ("luns", dict[str, str]),
    "guest": ("guests", set[GuestDisk]),
    "node": ("nodes", set[str]),
    "part": ("parts", set[str]),
}
"""For each filter, the attribute of an incident and its type."""
_DECODE_ERRORS = (zlib.error, msgspec.MsgspecError, TypeError)
_DAMAGE = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_ERROR)
_CACHED_LISTS = 32


class Archive:
    """The finished incidents, the unobserved periods and the tracker's state."""

    def __init__(self, state_dir: Path) -> None:
        self._path = state_dir / FILE_NAME
        self._reason_if_new = GapReason.NOT_RECORDED

    def load(self) -> TrackerState:
        """Return the state that was last saved."""
        with self._transaction() as db:
            row = db.execute("SELECT body FROM state").fetchone()
            return msgspec.json.decode(zlib.decompress(row[0]), type=TrackerState) if row else TrackerState()

    def save(
        self,
        state: bytes | None,
        incidents: Sequence[Incident],
        gaps: Sequence[Unobserved],
        expired: float = 0.0,
        moved: Collection[Unobserved] = (),
    ) -> None:
        """Store the JSON of the state and the new records durably.

        Delete the `moved` periods, and the records that ended before `expired` or do not fit.
        """
        with self._transaction() as db:
            if state is not None:
                db.execute("REPLACE INTO state VALUES (1, ?)", [zlib.compress(state, 1)])
            for incident in incidents:
                _insert(db, incident.bounded())
            _replace_gaps(db, moved, gaps)
            if expired:
                _delete_until(db, expired)
            while _used_bytes(db) > limit("incident_bytes"):
                tables = ("incidents", "node_gaps", "gaps WHERE start > 0")
                ends = db.execute(" UNION ALL ".join(f"SELECT stop FROM {table}" for table in tables) + " ORDER BY 1").fetchall()
                if not ends:
                    break
                _delete_until(db, ends[len(ends) // 20][0])

    def scan(
        self, since: float, until: float, filters: Filters, most: int, visit: Callable[[Incident], None]
    ) -> tuple[int, list[Unobserved]]:
        """Visit the latest `most` matching incidents, oldest first. Return the number of other matches, and the gaps in the range."""
        condition = "stop >= ? AND start <= ?"
        values: list[object] = [since, until]
        for field, terms in filters.items():
            has_term = " OR ".join(["instr(terms, ?)"] * (len(terms) + 1))
            condition += f" AND {field} IN (SELECT id FROM lists WHERE field = ? AND ({has_term}))"
            values += [field, *(_joined([term]) for term in (*terms, ANY))]
        with self._transaction() as db:
            gaps = [Unobserved(*row) for row in db.execute("SELECT * FROM gaps WHERE stop >= ? AND start <= ?", [since, until])]
            for start, stop, reason, node, guests in db.execute("SELECT * FROM node_gaps WHERE stop >= ? AND start <= ?", [since, until]):
                gaps.append(Unobserved(start, stop, reason, node, tuple(str(guests).splitlines())))
            rows = db.execute(f"SELECT rowid, start, stop FROM incidents WHERE {condition} ORDER BY start", values).fetchall()
            read = _reader(db)
            for rowid, start, stop in rows[-most:]:
                try:
                    incident = read(rowid)
                except _DECODE_ERRORS:
                    gaps.append(Unobserved(start, stop, GapReason.STORE_FAILED))
                else:
                    visit(incident)
        return max(0, len(rows) - most), gaps

    def get(self, incident_id: str) -> Incident | None:
        """Return one incident."""
        with self._transaction() as db:
            row = db.execute("SELECT rowid FROM incidents WHERE id = ?", [incident_id]).fetchone()
            return _reader(db)(row[0]) if row else None

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """Open the file. A damaged file is moved aside, and a new file marks all earlier time as unobserved."""
        try:
            if not self._path.exists():
                self._path.touch(0o600)
            with closing(sqlite3.connect(self._path, timeout=1)) as db, db:
                db.execute("BEGIN IMMEDIATE")
                if not db.execute("PRAGMA schema_version").fetchone()[0]:
                    for statement in _SCHEMA:
                        db.execute(statement)
                    _insert_gap(db, Unobserved(0, time.time(), self._reason_if_new))
                db.execute(_NODE_GAPS)
                yield db
        except (sqlite3.Error, OSError, UnicodeError, *_DECODE_ERRORS) as error:
            if _reports_damage(error) and _confirm_damage(self._path):
                self._reason_if_new = GapReason.STORE_FAILED
                quarantine_database(self._path, str(error))
            raise UnavailableError(f"{self._path}: {error}", code=STATE_DIR) from None


def _reports_damage(error: Exception) -> bool:
    return getattr(error, "sqlite_errorcode", 0) & 0xFF in _DAMAGE


def _confirm_damage(path: Path) -> bool:
    """Return whether a new connection finds damage in the closed file. Raises UnavailableError if the disk is at fault."""
    require_readable(path)
    try:
        with closing(sqlite3.connect(path, timeout=1)) as db:
            db.text_factory = lambda text: text.decode(errors="replace")
            schema = {statement for (statement,) in db.execute("SELECT sql FROM sqlite_master")}
            has_tables = schema.issuperset(_SCHEMA)
            db.execute(_NODE_GAPS)
            db.execute("SELECT start, stop, reason, node, guests FROM node_gaps LIMIT 0")
            is_damaged = not has_tables or db.execute("PRAGMA integrity_check(1)").fetchall() != [("ok",)]
    except (sqlite3.Error, UnicodeError) as error:
        is_damaged = _reports_damage(error)
    require_readable(path)  # the disk may have failed again during the check
    return is_damaged


def _joined(terms: Sequence[str]) -> bytes:
    return "\n".join(["", *terms, ""]).encode(errors="replace")


def _insert(db: sqlite3.Connection, incident: Incident) -> None:
    keys = []
    for field, (attribute, _) in _LISTS.items():
        terms, body = _joined(sorted(incident.terms(field))), msgspec.json.encode(getattr(incident, attribute), order="deterministic")
        keys.append(int.from_bytes(hashlib.sha256(field.encode() + terms + body).digest()[:8], signed=True))
        db.execute("REPLACE INTO lists VALUES (?, ?, ?, ?)", [keys[-1], field, terms, zlib.compress(body)])
    body = zlib.compress(msgspec.json.encode(replace(incident, luns={}, guests=set(), nodes=set(), parts=set())))
    db.execute("REPLACE INTO incidents VALUES (?, ?, ?, ?, ?, ?, ?, ?)", [incident.id, incident.start, incident.end, *keys, body])


def _replace_gaps(db: sqlite3.Connection, old: Collection[Unobserved], new: Sequence[Unobserved]) -> None:
    for gap in old:
        if gap.node:
            db.execute("DELETE FROM node_gaps WHERE start = ? AND node = ?", [gap.start, gap.node])
        else:  # the period without a beginning keeps its reason
            db.execute("UPDATE gaps SET stop = start WHERE start = ? AND stop = ?", [gap.start, gap.end])
    for gap in new:
        if gap.node:
            guests = "\n".join(gap.guests).encode(errors="replace").decode()
            db.execute("REPLACE INTO node_gaps VALUES (?, ?, ?, ?, ?)", [gap.start, gap.end, str(gap.reason), gap.node, guests])
        else:
            _insert_gap(db, gap)
    if old:
        db.execute("DELETE FROM gaps WHERE stop = start")


def _insert_gap(db: sqlite3.Connection, gap: Unobserved) -> None:
    statement = "INSERT INTO gaps VALUES (?, ?, ?) ON CONFLICT (start) DO UPDATE SET stop = max(stop, excluded.stop)"
    db.execute(statement, [gap.start, gap.end, str(gap.reason)])


def _reader(db: sqlite3.Connection) -> Callable[[int], Incident]:
    """Return a function that reads an incident by its row ID. The incidents share their lists."""

    @lru_cache(_CACHED_LISTS)
    def read_list(key: int, list_type: Any) -> Any:
        (body,) = db.execute("SELECT body FROM lists WHERE id = ?", [key]).fetchone()
        return msgspec.json.decode(zlib.decompress(body), type=list_type)

    def read(rowid: int) -> Incident:
        body, *keys = db.execute("SELECT body, lun, guest, node, part FROM incidents WHERE rowid = ?", [rowid]).fetchone()
        incident = msgspec.json.decode(zlib.decompress(body), type=Incident)
        for key, (attribute, list_type) in zip(keys, _LISTS.values(), strict=True):
            setattr(incident, attribute, read_list(key, list_type))
        return incident

    return read


def _delete_until(db: sqlite3.Connection, end: float) -> None:
    for table in ("incidents", "gaps", "node_gaps"):
        db.execute(f"DELETE FROM {table} WHERE stop <= ?", [end])
    _insert_gap(db, Unobserved(0, end, GapReason.NOT_RECORDED))
    for field in _LISTS:
        db.execute(f"DELETE FROM lists WHERE field = ? AND id NOT IN (SELECT {field} FROM incidents)", [field])


def _used_bytes(db: sqlite3.Connection) -> int:
    pages, free, size = (int(db.execute(f"PRAGMA {name}").fetchone()[0]) for name in ("page_count", "freelist_count", "page_size"))
    return (pages - free) * size
