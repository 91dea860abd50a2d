"""SQL for installing a checkpoint (the summary of compacted edits), moving those edits to the history table, and querying it.

These functions run inside the caller's transaction, so the checkpoint and the log always change together.
"""

from collections.abc import Iterable

from sqlalchemy import ClauseElement, Connection, delete, func, insert, select, text
from sqlalchemy.dialects.sqlite import insert as upsert

from store.database.schema import base, edits, history
from store.limits import limit
from store.replica.clocks import Dot
from store.replica.edits import decode_edit

_CREATE_SELECTION = text(
    "CREATE TEMP TABLE IF NOT EXISTS chosen (actor BLOB NOT NULL, counter INTEGER NOT NULL, PRIMARY KEY (actor, counter))"
)
_MOVE = text(
    "INSERT OR REPLACE INTO history (position, actor, counter, raw)"
    " SELECT position, actor, counter, raw FROM edits WHERE (actor, counter) IN (SELECT actor, counter FROM chosen)"
)
_REMOVE = text("DELETE FROM edits WHERE (actor, counter) IN (SELECT actor, counter FROM chosen)")


def next_position(connection: Connection) -> int:
    """Return the next position that no edit in the log or the history has used."""
    return 1 + max(connection.execute(select(func.max(table.c.position))).scalar() or 0 for table in (edits, history))


def write_checkpoint(connection: Connection, body: bytes) -> None:
    """Replace the stored checkpoint."""
    row = upsert(base).values(id=1, body=body)
    connection.execute(row.on_conflict_do_update(index_elements=[base.c.id], set_={"body": row.excluded.body}))


def move_to_history(connection: Connection, dots: Iterable[Dot]) -> None:
    """Move edits from the log to the history. Dots that are not in the log are ignored."""
    rows = [{"actor": dot.actor, "counter": dot.counter} for dot in dots]
    if not rows:
        return
    connection.execute(_CREATE_SELECTION)
    connection.execute(text("DELETE FROM chosen"))
    connection.execute(text("INSERT OR IGNORE INTO chosen (actor, counter) VALUES (:actor, :counter)"), rows)
    connection.execute(_MOVE)
    connection.execute(_REMOVE)
    _trim(connection)


def replace_log(connection: Connection, log: Iterable[bytes]) -> int:
    """Replace the whole log and return the next free position. Edits that are not in the new log move to the history."""
    new_log = {signed.dot: signed.raw for signed in map(decode_edit, log)}
    rows = connection.execute(select(edits.c.actor, edits.c.counter, edits.c.raw))
    move_to_history(connection, [Dot(row.actor, row.counter) for row in rows if new_log.get(Dot(row.actor, row.counter)) != row.raw])
    position = next_position(connection)
    connection.execute(delete(edits))
    if new_log:
        restored = [{"actor": dot.actor, "counter": dot.counter, "raw": raw} for dot, raw in new_log.items()]
        connection.execute(text("DELETE FROM history WHERE actor = :actor AND counter = :counter AND raw = :raw"), restored)
        connection.execute(insert(edits), [{"position": n, **row} for n, row in enumerate(restored, position)])
    return position + len(new_log)


def history_query(before: int | None, max_rows: int) -> ClauseElement:
    """Return the query for `(position, raw)` of the compacted edits before a position, newest first."""
    query = select(history.c.position, history.c.raw).order_by(history.c.position.desc()).limit(max_rows)
    if before is not None:
        query = query.where(history.c.position < before)
    return query


def _trim(connection: Connection) -> None:
    """Delete the oldest history entries that exceed the count or size limit."""
    used = 0
    sizes = select(history.c.position, func.length(history.c.raw)).order_by(history.c.position.desc())
    for number, (position, size) in enumerate(connection.execute(sizes), 1):
        used += size
        if number > limit("history_edits") or used > limit("history_bytes"):
            connection.execute(delete(history).where(history.c.position <= position))
            return
