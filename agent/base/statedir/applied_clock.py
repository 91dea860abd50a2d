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

from agent.base.statedir.watermark import WatermarkFile
from store.kv import Records
from store.replica.clocks import Vector, dominates, join_clocks, meet_clocks

APPLIED_RECORD_KIND = "applied"
RESTORE_KIND = "restore"
"""The kind and id of the record that `pathmesh restore` writes, as does a new node that finds another cluster's files."""
TASKS_RESUMED = b"tasks"
"""The value of that record once the node has caught up and runs new tasks. It is empty before."""
_RECORD_ID = "clock"


class AppliedClock:
    """Reads and updates both copies of the applied clock.

    Methods that write may raise UnavailableError. At least one copy then still contains the previous clock.
    """

    def __init__(self, records: Records, watermark_file: WatermarkFile) -> None:
        self._records = records
        self._watermark_file = watermark_file
        self._lock = asyncio.Lock()
        self._cached: dict[bytes, int] | None = None
        """The clock in the database, if this process is certain to have written it."""

    async def is_unknown(self) -> bool:
        """Return whether the host may be ahead of every known clock, because this node (and possibly every peer) was restored.

        The same applies to a host that another cluster has set up. This state ends when the host is in sync without any removal,
        or when an admin accepts the loss of the missing edits.
        """
        return bool(await self._records.load(RESTORE_KIND))

    async def mark_unknown(self) -> None:
        """Durably record that the host has a configuration which no known clock describes."""
        async with self._lock:
            if not await self.is_unknown():
                await self._records.change(RESTORE_KIND, {RESTORE_KIND: TASKS_RESUMED})

    async def record_tasks_resumed(self) -> None:
        """Durably record that the next start is not another restore, which would end the open tasks. `is_unknown` does not change."""
        async with self._lock:
            if await self.is_unknown():
                await self._records.change(RESTORE_KIND, {RESTORE_KIND: TASKS_RESUMED})

    async def read(self) -> dict[bytes, int]:
        """Return the clock that was last applied. It is empty if nothing was ever applied."""
        return join_clocks(self._watermark_file.watermark.applied, await self._load())

    async def advance(self, clock: Vector, log_clock: Callable[[], Vector]) -> None:
        """Durably record that the configuration at `clock` is in effect. The stored clock never decreases here.

        `log_clock()` returns the log's current clock. If that does not cover `clock`, the log was replaced during the apply and
        nothing is recorded. The edits that were dropped will never arrive, and another apply follows soon.
        """
        async with self._lock:
            if dominates(log_clock(), clock):
                await self._watermark_file.advance_applied(clock)
                stored = await self._load()
                await self._store(stored, join_clocks(stored, clock))
                await self._clear_restore_marker()

    @contextlib.asynccontextmanager
    async def replacing_log(self, clock: Vector) -> AsyncIterator[None]:
        """Lower the applied clock, then hold the lock while the caller replaces the log with one at `clock`.

        Edits of the current log that the new log does not contain are reissued under other dots, so the node must stop waiting for
        them. It keeps waiting for edits that the current log never had because it was itself restored. The clock is lowered before
        the log is replaced. Otherwise a crash in between would leave a clock that no node can ever reach.
        """
        async with self._lock:
            stored = await self._load()
            beyond = {actor: n for actor, n in self._watermark_file.watermark.applied.items() if n > stored.get(actor, 0)}
            await self._watermark_file.lower_applied(join_clocks(clock, beyond))
            await self._store(stored, meet_clocks(stored, clock))
            yield

    async def accept_loss(self, clock: Vector) -> None:
        """Accept, at an admin's request, that the edits beyond `clock` are permanently lost."""
        async with self._lock:
            await self._watermark_file.accept_loss(clock)
            stored = await self._load()
            await self._store(stored, meet_clocks(stored, clock))
            await self._clear_restore_marker()

    async def _clear_restore_marker(self) -> None:
        if await self.is_unknown():
            await self._records.change(RESTORE_KIND, {}, (RESTORE_KIND,))

    async def _load(self) -> dict[bytes, int]:
        if self._cached is not None:
            return self._cached
        record = (await self._records.load(APPLIED_RECORD_KIND)).get(_RECORD_ID)
        return msgspec.msgpack.decode(record, type=dict[bytes, int]) if record else {}

    async def _store(self, before: dict[bytes, int], clock: dict[bytes, int]) -> None:
        if clock != before:
            self._cached = None
            await self._records.change(APPLIED_RECORD_KIND, {_RECORD_ID: msgspec.msgpack.encode(clock)})
            self._cached = clock
