"""Writes other nodes' health to the file, now and then: it is shown before it is written, and read back as "last known" only."""

import asyncio
import time
from collections.abc import Mapping

import structlog

from gossip.engine import Engine
from gossip.events import Publish
from store.database.sqlite import Database
from store.errors import PathmeshError
from store.health.storage_format import SINCE, encode_stream_in_turns
from store.health.streams import SMALL_STREAM_BYTES, Head, HealthStream, Held, changed_keys

EVERY_SECONDS = 1.0
RAREST_SECONDS = 16.0
"""While health keeps changing, each rest is twice the one before, up to this."""
BYTES_A_SECOND = 64 * 1024
"""After large rows the rest is longer, up to the same."""
CHANGED_SHARE = 1 / 8
"""Of a large stream only the entries that changed are written, until they are more than this share of it."""
_Whole = tuple[Head, Mapping[tuple[str, str], Held]]

log = structlog.get_logger("health-keeper")


class HealthKeeper:
    """Keeps the rows of the `health` table as the engine's streams are."""

    def __init__(self, database: Database, engine: Engine) -> None:
        self._database = database
        self._engine = engine
        self._dirty: set[str] = set()
        self._whole: dict[str, _Whole] = {}
        """What the rows of large streams hold, as far as this process has written them."""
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
        rows: dict[str, bytes] = {}
        whole: dict[str, _Whole] = {}
        try:
            for node, stream in [(node, streams[node]) for node in dirty & streams.keys()]:
                changed = self._since_whole(node, stream)
                if changed is None and stream.size > SMALL_STREAM_BYTES:
                    whole[node] = (stream.head, stream.entries)
                for piece in encode_stream_in_turns(stream, changed):
                    rows[node if changed is None else node + SINCE] = piece
                    await asyncio.sleep(0)
            anew = {node for node in dirty if node + SINCE not in rows}
            self._whole = {node: known for node, known in self._whole.items() if node not in anew}
            await self._database.save_streams(rows, (anew - rows.keys()).union(node + SINCE for node in anew), time.time())
            self._whole |= whole
        except asyncio.CancelledError:
            self._dirty |= dirty
            raise
        except PathmeshError as fault:
            self._dirty |= dirty
            log.warning("health not written", why=fault.message)
        return sum(map(len, rows.values()))

    def _since_whole(self, node: str, stream: HealthStream) -> list[Held] | None:
        """The entries that the node's whole row has not; None if that is to be written."""
        head, before = self._whole.get(node, (None, {}))
        if head is None or head.actor != stream.head.actor or head.content > stream.head.content:
            return None
        changed = changed_keys(before, stream.entries)
        if len(changed) > len(before) * CHANGED_SHARE or not all(key in stream.entries for key in changed):
            return None
        return [stream.entries[key] for key in changed]
