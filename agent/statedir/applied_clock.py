"""The vector clock of the configuration that was last applied on this host.

A node whose log is behind this clock must not remove anything from the host.

The clock is stored both in the database and in the watermark file, and the join of the two is used, because a database restored
from an older copy contains an older clock. If the watermark file is lost, the node is treated as restored and removes nothing until
it has synchronized with all members.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

import msgspec

from agent.statedir.watermark import Keeper
from store.kv import Records
from store.replica.clocks import Vector, dominates, join, meet

RECORD_KIND = "applied"
RESTORE_KIND = "restore"
"""The kind and id of the record that `pathmesh restore` writes."""
_ID = "clock"


class AppliedClock:
    """Reads and updates both copies of the applied clock.

    Methods that write may raise UnavailableError. At least one copy then still contains the previous clock.
    """

    def __init__(self, records: Records, watermark_file: Keeper) -> None:
        self._records = records
        self._keeper = watermark_file
        self._lock = asyncio.Lock()
        self._unknown = True
        self._written: dict[bytes, int] | None = None
        """The clock in the database, if this process is certain to have written it."""

    async def unknown(self) -> bool:
        """Return whether the host may be ahead of every known clock, because this node (and possibly every peer) was restored.

        This state ends when the host is in sync without any removal, or when an admin accepts the loss of the missing edits.
        """
        self._unknown = self._unknown and bool(await self._records.load(RESTORE_KIND))
        return self._unknown

    async def read(self) -> dict[bytes, int]:
        """Return the clock that was last applied. It is empty if nothing was ever applied."""
        return join(self._keeper.guard.applied, await self._stored())

    async def reached(self, clock: Vector, known: Callable[[], Vector]) -> None:
        """Durably record that the configuration at `clock` is in effect. The stored clock never decreases here.

        `log_clock()` returns the log's current clock. If that does not cover `clock`, the log was replaced during the apply and
        nothing is recorded. The edits that were dropped will never arrive, and another apply follows soon.
        """
        async with self._lock:
            if dominates(known(), clock):
                await self._keeper.applied(clock)
                stored = await self._stored()
                await self._store(stored, join(stored, clock))
                await self._known()

    @contextlib.asynccontextmanager
    async def replaced(self, clock: Vector) -> AsyncIterator[None]:
        """Lower the applied clock, then hold the lock while the caller replaces the log with one at `clock`.

        Edits of the current log that the new log does not contain are reissued under other dots, so the node must stop waiting for
        them. It keeps waiting for edits that the current log never had because it was itself restored. The clock is lowered before
        the log is replaced. Otherwise a crash in between would leave a clock that no node can ever reach.
        """
        async with self._lock:
            stored = await self._stored()
            beyond = {actor: n for actor, n in self._keeper.guard.applied.items() if n > stored.get(actor, 0)}
            await self._keeper.lower(join(clock, beyond))
            await self._store(stored, meet(stored, clock))
            yield

    async def give_up(self, clock: Vector) -> None:
        """Accept, at an admin's request, that the edits beyond `clock` are permanently lost."""
        async with self._lock:
            await self._keeper.give_up(clock)
            stored = await self._stored()
            await self._store(stored, meet(stored, clock))
            await self._known()

    async def _known(self) -> None:
        if await self.unknown():
            await self._records.change(RESTORE_KIND, {}, (RESTORE_KIND,))

    async def _stored(self) -> dict[bytes, int]:
        if self._written is not None:
            return self._written
        record = (await self._records.load(RECORD_KIND)).get(_ID)
        return msgspec.msgpack.decode(record, type=dict[bytes, int]) if record else {}

    async def _store(self, before: dict[bytes, int], clock: dict[bytes, int]) -> None:
        if clock != before:
            self._written = None
            await self._records.change(RECORD_KIND, {_ID: msgspec.msgpack.encode(clock)})
            self._written = clock
