"""Write-behind storage of other nodes' health. Health is displayed before it is stored, and is read back only as "last known"."""

import asyncio
import time
from collections.abc import Mapping

import structlog

from gossip.engine import Engine
from gossip.events import Publish
from store.database.sqlite import Database
from store.errors import PathmeshError
from store.health.storage_format import DELTA_ROW_SUFFIX, encode_stream_incrementally
from store.health.streams import SMALL_STREAM_BYTES, Head, HealthStream, StoredEntry, changed_entry_keys

MIN_WRITE_INTERVAL_SECONDS = 1.0
MAX_WRITE_INTERVAL_SECONDS = 16.0
"""While health keeps changing, the interval between writes doubles up to this limit."""
WRITE_BYTES_PER_SECOND = 64 * 1024
"""The target write rate. A large write lengthens the following interval, up to the same limit."""
MAX_DELTA_FRACTION = 1 / 8
"""For a large stream, only the changed entries are written until they exceed this fraction of the stream."""
_FullRow = tuple[Head, Mapping[tuple[str, str], StoredEntry]]

log = structlog.get_logger("health-keeper")


class HealthWriteback:
    """Keeps the `health` table up to date with the engine's health streams."""

    def __init__(self, database: Database, engine: Engine) -> None:
        self._database = database
        self._engine = engine
        self._dirty: set[str] = set()
        self._full_rows: dict[str, _FullRow] = {}
        """The content of each large stream's full row, if this process wrote it."""
        self._wake = asyncio.Event()

    def on_change(self, change: Publish) -> None:
        """Mark the nodes whose health changed as dirty."""
        others = change.health - {self._engine.identity.name}
        if others:
            self._dirty |= others
            self._wake.set()

    async def run(self) -> None:
        """Write dirty streams until cancelled, then flush the rest. A failed write is logged and retried with the next change."""
        interval = MIN_WRITE_INTERVAL_SECONDS
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                interval = min(max(interval, await self._write() // WRITE_BYTES_PER_SECOND), MAX_WRITE_INTERVAL_SECONDS)
                await asyncio.sleep(interval)
                interval = min(2 * interval, MAX_WRITE_INTERVAL_SECONDS) if self._wake.is_set() else MIN_WRITE_INTERVAL_SECONDS
        finally:
            if self._dirty:
                await self._write()

    async def _write(self) -> int:
        """Write the dirty streams and return the number of bytes in their rows."""
        dirty, self._dirty = self._dirty, set()
        streams = self._engine.health.streams
        rows: dict[str, bytes] = {}
        full_rows: dict[str, _FullRow] = {}
        try:
            for node, stream in [(node, streams[node]) for node in dirty & streams.keys()]:
                changed = self._delta_entries(node, stream)
                if changed is None and stream.size > SMALL_STREAM_BYTES:
                    full_rows[node] = (stream.head, stream.entries)
                for encoded in encode_stream_incrementally(stream, changed):
                    rows[node if changed is None else node + DELTA_ROW_SUFFIX] = encoded
                    await asyncio.sleep(0)
            rewritten = {node for node in dirty if node + DELTA_ROW_SUFFIX not in rows}
            self._full_rows = {node: row for node, row in self._full_rows.items() if node not in rewritten}
            await self._database.save_streams(
                rows, (rewritten - rows.keys()).union(node + DELTA_ROW_SUFFIX for node in rewritten), time.time()
            )
            self._full_rows |= full_rows
        except asyncio.CancelledError:
            self._dirty |= dirty
            raise
        except PathmeshError as error:
            self._dirty |= dirty
            log.warning("failed to save health reports", why=error.message)
        return sum(map(len, rows.values()))

    def _delta_entries(self, node: str, stream: HealthStream) -> list[StoredEntry] | None:
        """Return the entries that changed since the node's full row was written, or None if a new full row must be written."""
        head, before = self._full_rows.get(node, (None, {}))
        if head is None or head.actor != stream.head.actor or head.content > stream.head.content:
            return None
        changed = changed_entry_keys(before, stream.entries)
        if len(changed) > len(before) * MAX_DELTA_FRACTION or not all(key in stream.entries for key in changed):
            return None
        return [stream.entries[key] for key in changed]
