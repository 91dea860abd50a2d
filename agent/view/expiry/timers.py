"""When maintenance and acceptances end on this node: `expires` less `since` after it first had them, whatever their author's clock said.

What a node finds in its database without a note, or is given when it begins with an empty one, may be months old. That does not begin
anew: it counts from its `since`, or from now if that is still to come.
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
"""The record of the node's own time; all others are named by their key."""
MARK_SECONDS = 60.0
"""How often the time is written down while a term runs, and how soon a write that failed is tried again."""

log = structlog.get_logger("terms")


class Term(NamedTuple):
    """From when until when something holds, in unix seconds."""

    since: float
    expires: float

    @property
    def length(self) -> float:
        """How many seconds it lasts."""
        return self.expires - self.since


def _written(options: Options) -> Term | None:
    since, expires = read_seconds(options.get("since", "")), read_seconds(options.get("expires", ""))
    return None if since is None or expires is None else Term(since, expires)


class Terms:
    """The terms of everybody's maintenance and of this node's acceptances."""

    def __init__(self, engine: Engine, clocks: Callable[[], Reading] = read_clocks) -> None:
        self._engine = engine
        self._clocks = clocks
        self._prefixes = (MAINTENANCE, f"ack/{engine.identity.name}/")
        self._time = OwnTime(clocks)
        self._began: dict[str, dict[Term, float]] = {}
        """By key and term as written, in the node's own time. Not by edit: one that resolves a conflict begins nothing anew."""
        self._inherits = False
        """Whether what comes now is of unknown age."""
        self._unsaved: set[str] = set()
        self._marked = 0.0
        self._wake = asyncio.Event()

    def here(self, key: str, options: Options) -> Term | None:
        """The term of a key's value by this node's wall clock; None if the value tells no length."""
        written = _written(options)
        if written is None:
            return None
        since = self._time.wall(self._beginning(key, written))
        return Term(since, since + written.length)

    def news(self, change: Publish) -> None:
        """Take note of what came and went."""
        self._look(change.keys)
        if change.settled:
            self._inherits = False

    @asynccontextmanager
    async def kept(self, records: Records) -> AsyncIterator[None]:
        """Go on from what was written down, and write down what comes. To be entered before any news."""
        stored = await records.load(KIND)
        mark = stored.pop(_MARK, b"")
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):  # notes that cannot be read are as none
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
            began = {term: self._beginning(key, term) for term in written if term is not None}
            if began != self._began.pop(key, {}):
                self._unsaved.add(key)
                self._wake.set()
            if began:
                self._began[key] = began

    def _beginning(self, key: str, written: Term) -> float:
        if (known := self._began.get(key, {}).get(written)) is not None:
            return known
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
        running = any(began + term.length > self._marked for terms in self._began.values() for term, began in terms.items())
        if not self._unsaved and not running:
            return
        saved, mark = {key: self._began.get(key) for key in self._unsaved}, self._time.mark()
        put = {key: msgspec.msgpack.encode(list(terms.items())) for key, terms in saved.items() if terms}
        try:
            await records.change(KIND, {**put, _MARK: msgspec.msgpack.encode(mark)}, saved.keys() - put.keys())
        except PathmeshError as fault:
            log.warning("terms not written", why=fault.message)
            return
        self._marked = mark.seconds
        self._unsaved -= {key for key, terms in saved.items() if self._began.get(key) == terms}
