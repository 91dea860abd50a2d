"""Local expiry timers for maintenance windows and acceptances.

A timer starts when this node first receives the entry, and runs for `expires` minus `since`. It therefore does not depend on the
author's clock.

An inherited entry may be months old, so its timer does not restart. It counts from `since`, or from now if `since` is in the
future. An entry is inherited if it is in the database without a timer record, or if it arrives during the first sync of an empty
database.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from typing import NamedTuple

import msgspec
import structlog

from agent.view.expiry.maintenance import PREFIX as MAINTENANCE
from agent.view.expiry.maintenance import read_seconds
from agent.view.expiry.persistent_clock import Mark, OwnTime, Reading, read_clocks
from agent.view.write_behind import saving
from gossip.engine import Engine
from gossip.events import Publish
from store.document import Options
from store.errors import PathmeshError
from store.kv import Records

KIND = "terms"
_MARK = "time"
"""The name of the record that stores the persistent clock. All other records are named after their key."""
MARK_SECONDS = 60.0
"""How often the clock is saved while a timer runs. Also the retry delay after a failed write."""

log = structlog.get_logger("terms")


class Term(NamedTuple):
    """A period of validity, in Unix seconds."""

    since: float
    expires: float

    @property
    def length(self) -> float:
        """The duration in seconds."""
        return self.expires - self.since


def _written(options: Options) -> Term | None:
    since, expires = read_seconds(options.get("since", "")), read_seconds(options.get("expires", ""))
    return None if since is None or expires is None else Term(since, expires)


class Terms:
    """The timers of all nodes' maintenance windows and of this node's acceptances."""

    def __init__(self, engine: Engine, clocks: Callable[[], Reading] = read_clocks) -> None:
        self._engine = engine
        self._clocks = clocks
        self._prefixes = (MAINTENANCE, f"ack/{engine.identity.name}/")
        self._time = OwnTime(clocks)
        self._began: dict[str, dict[Term, float]] = {}
        """Start times on the persistent clock, by key and written period. Not by edit, so resolving a conflict restarts nothing."""
        self._inherits = False
        """Whether the entries that arrive now are of unknown age."""
        self._unsaved: set[str] = set()
        self._marked = 0.0
        self._wake = asyncio.Event()

    def here(self, key: str, options: Options) -> Term | None:
        """Return the period of an entry by the local wall clock, or None if the entry has no duration."""
        period = _written(options)
        if period is None:
            return None
        since = self._time.wall(self._beginning(key, period))
        return Term(since, since + period.length)

    def news(self, change: Publish) -> None:
        """Start and remove timers for the changed keys."""
        self._look(change.keys)
        if change.settled:
            self._inherits = False

    @asynccontextmanager
    async def kept(self, records: Records) -> AsyncIterator[None]:
        """Load the stored timers and save changes in the background. Enter this before the first change is dispatched."""
        stored = await records.load(KIND)
        mark = stored.pop(_MARK, b"")
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # unreadable records are treated as absent
            last = msgspec.msgpack.decode(mark, type=Mark)
            self._began = {key: dict(msgspec.msgpack.decode(data, type=list[tuple[Term, float]])) for key, data in stored.items()}
            self._time, self._marked = OwnTime(self._clocks, last), last.seconds
        self._unsaved = stored.keys() - self._began.keys()
        self._inherits = True
        self._look({*stored, *self._engine.replica.fold})
        self._inherits = self._engine.member is None
        async with saving(self._save_forever(records), lambda: self._save(records), name="terms"):
            yield

    def _look(self, keys: Iterable[str]) -> None:
        for key in keys:
            if not key.startswith(self._prefixes):
                continue
            written = (_written(sibling.value or {}) for sibling in self._engine.replica.fold.siblings(key))
            starts = {period: self._beginning(key, period) for period in written if period is not None}
            if starts != self._began.pop(key, {}):
                self._unsaved.add(key)
                self._wake.set()
            if starts:
                self._began[key] = starts

    def _beginning(self, key: str, written: Term) -> float:
        if (start := self._began.get(key, {}).get(written)) is not None:
            return start
        now = self._time.mark()
        return now.seconds - (max(0.0, now.at.wall - written.since) if self._inherits else 0.0)

    async def _save_forever(self, records: Records) -> None:
        while True:
            self._wake.clear()
            await self._save(records)
            with suppress(TimeoutError):
                async with asyncio.timeout(MARK_SECONDS):
                    await self._wake.wait()

    async def _save(self, records: Records) -> None:
        running = any(start + period.length > self._marked for starts in self._began.values() for period, start in starts.items())
        if not self._unsaved and not running:
            return
        saved, timestamp = {key: self._began.get(key) for key in self._unsaved}, self._time.mark()
        put = {key: msgspec.msgpack.encode(list(starts.items())) for key, starts in saved.items() if starts}
        try:
            await records.change(KIND, {**put, _MARK: msgspec.msgpack.encode(timestamp)}, saved.keys() - put.keys())
        except PathmeshError as error:
            log.warning("terms not written", why=error.message)
            return
        self._marked = timestamp.seconds
        self._unsaved -= {key for key, starts in saved.items() if self._began.get(key) == starts}
