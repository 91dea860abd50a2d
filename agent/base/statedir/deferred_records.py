"""The records of everything that only watches: health, problems and alerts. Their calls neither wait for the disk nor fail.

A change is visible immediately, and its write begins in the next turn of the event loop. While the disk hangs or fails, the newest
value of each record waits in memory. A crash loses those values, so **never use these records for something that permits an edit or a
change of the host**, such as a journal, the ownership of files, or the approval of a portal.
"""

import asyncio
import time
from collections.abc import Iterable, Mapping
from contextlib import AbstractAsyncContextManager

import structlog

from agent.base.statedir.records_cache import CachedRecords
from agent.base.write_behind import write_behind
from store.database.pending_calls import HANG_SECONDS
from store.errors import PathmeshError

WRITE_RETRY_SECONDS = 5.0

_Batch = dict[str, dict[str, bytes | None]]
"""The new values by kind and ID, with None for a deletion. The kinds are written in the order of their first change."""

log = structlog.get_logger("records")


class DeferredRecords:
    """`Records` that are written in the background. Each kind has one writer, which uses either these records or the durable ones."""

    def __init__(self, durable: CachedRecords) -> None:
        self._durable = durable
        self._writing: _Batch = {}
        self._waiting: _Batch = {}
        self._wake = asyncio.Event()
        self._error: PathmeshError | None = None
        self._failing_since = 0.0

    async def load(self, kind: str) -> dict[str, bytes]:
        records = {**self._durable.last_known(kind), **self._writing.get(kind, {}), **self._waiting.get(kind, {})}
        return {name: value for name, value in records.items() if value is not None}

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        changes = self._waiting.setdefault(kind, {})
        changes.update(dict.fromkeys(delete))
        changes.update(put)
        self._wake.set()

    def lasting_error(self) -> PathmeshError | None:
        """Return the error that has kept a record from the disk for as long as a write may hang."""
        return self._error if time.monotonic() - self._failing_since >= HANG_SECONDS else None

    def writing(self) -> AbstractAsyncContextManager[None]:
        """Write the changes during the block, and the remaining ones at its end."""
        return write_behind(self._write_forever(), self._write_all, name="records")

    async def _write_forever(self) -> None:
        while True:
            self._wake.clear()
            await self._write_all()
            if self._error is None:
                await self._wake.wait()
            else:
                await asyncio.sleep(WRITE_RETRY_SECONDS)

    async def _write_all(self) -> None:
        """Write until nothing is left or a write fails. A batch is finished before the next begins, so no kind starves the others."""
        while self._writing or self._waiting:
            if not self._writing:
                self._writing = self._waiting
                self._waiting = {}
            kind, changes = next(iter(self._writing.items()))
            put = {name: value for name, value in changes.items() if value is not None}
            try:
                await self._durable.change(kind, put, changes.keys() - put.keys())
            except PathmeshError as error:
                if self._error is None:
                    log.warning("failed to save record", what=kind, code=error.code, why=error.message)
                    self._failing_since = time.monotonic()
                self._error = error
                return
            del self._writing[kind]
            self._error = None
