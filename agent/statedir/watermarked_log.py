"""The database as the runner's log, with the guard file kept ahead of it."""

from collections.abc import Awaitable, Iterable

from agent.statedir.applied_clock import AppliedClock
from agent.statedir.watermark import Keeper
from store.database.sqlite import Database
from store.replica.checkpoint import decode_base
from store.replica.clocks import Dot, Vector
from store.replica.edits import SignedEdit, decode_edit


class GuardedLog:
    """Makes edits durable, and before them the room for them in the guard. UnavailableError from any method: nothing was kept."""

    def __init__(self, database: Database, keeper: Keeper, applied: AppliedClock) -> None:
        self._database = database
        self._keeper = keeper
        self._applied = applied
        self._actor = keeper.guard.birth.actor

    def commit_edits(self, batch: Iterable[SignedEdit]) -> Awaitable[int]:
        """Durable when it is done, which says since when (CLOCK_MONOTONIC, ns)."""
        edits = tuple(batch)
        own = [signed.edit.counter for signed in edits if signed.edit.actor == self._actor]
        return self._commit_own(edits, own) if own else self._database.commit_edits(edits)

    async def _commit_own(self, edits: tuple[SignedEdit, ...], counters: list[int]) -> int:
        await self._keeper.reserve(max(counters), durable=min(counters) - 1)
        durable_at = await self._database.commit_edits(edits)
        self._keeper.committed(max(counters))
        return durable_at

    async def rebase(self, base: bytes, gone: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        """Durable when it returns. A log that is replaced as a whole may hold own edits that this node had lost, and lack others."""
        if log is None:
            await self._database.rebase(base, gone)
            return
        log = tuple(log)
        clock = _clock(base, log)
        await self._keeper.reserve(clock.get(self._actor, 0))
        async with self._applied.replaced(clock):
            await self._database.rebase(base, gone, log)

    async def set_epoch(self, epoch: int) -> None:
        """Durable when it returns: first in the database, for a guard that is ahead of it means an older database."""
        await self._database.put_meta({"epoch": epoch.to_bytes(8, "big")})
        await self._keeper.set_epoch(epoch)


def _clock(base: bytes, log: Iterable[bytes]) -> Vector:
    """The clock of a base and the edits on it."""
    clock = dict(decode_base(base).clock)
    for raw in log:
        dot = decode_edit(raw).dot
        clock[dot.actor] = max(clock.get(dot.actor, 0), dot.counter)
    return clock
