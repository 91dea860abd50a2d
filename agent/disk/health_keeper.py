"""Writes other nodes' health to the file, now and then: it is shown before it is written, and read back as "last known" only."""

import asyncio
import time

import structlog

from gossip.engine import Engine
from gossip.events import Publish
from store.database.file import Database
from store.errors import PathmeshError
from store.health.streams import encode_stream_in_turns

EVERY_SECONDS = 1.0
RAREST_SECONDS = 16.0
"""While health keeps changing, each rest is twice the one before, up to this."""
BYTES_A_SECOND = 64 * 1024
"""A row is written whole, for one changed cell too: after large ones the rest is longer, up to the same."""

log = structlog.get_logger("health-keeper")


class HealthKeeper:
    """Keeps the rows of the `health` table as the engine's streams are."""

    def __init__(self, database: Database, engine: Engine) -> None:
        self._database = database
        self._engine = engine
        self._dirty: set[str] = set()
        self._wake = asyncio.Event()

    def news(self, change: Publish) -> None:
        """Take note of whose content moved."""
        others = change.health - {self._engine.identity.name}
        if others:
            self._dirty |= others
            self._wake.set()

    async def run(self) -> None:
        """Write until cancelled, and what is left then. A failed write is logged and tried again with the next change."""
        rest = EVERY_SECONDS
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                rest = min(max(rest, await self._write() // BYTES_A_SECOND), RAREST_SECONDS)
                await asyncio.sleep(rest)
                rest = min(2 * rest, RAREST_SECONDS) if self._wake.is_set() else EVERY_SECONDS
        finally:
            if self._dirty:
                await self._write()

    async def _write(self) -> int:
        """Returns how many bytes the rows have."""
        dirty, self._dirty = self._dirty, set()
        streams = self._engine.exchange.streams
        rows = dict.fromkeys(dirty & streams.keys(), b"")
        try:
            for node, stream in [(node, streams[node]) for node in rows]:
                for piece in encode_stream_in_turns(stream):
                    rows[node] += piece
                    await asyncio.sleep(0)
            await self._database.save_streams(rows, dirty - rows.keys(), time.time())
        except asyncio.CancelledError:
            self._dirty |= dirty
            raise
        except PathmeshError as fault:
            self._dirty |= dirty
            log.warning("health not written", why=fault.message)
        return sum(map(len, rows.values()))
