"""The durable edit log: a database wrapper that keeps the watermark file (which reveals an outdated database) ahead of it."""

from collections.abc import Awaitable, Iterable

from agent.base.statedir.applied_clock import AppliedClock
from agent.base.statedir.watermark import WatermarkFile
from store.database.sqlite import Database
from store.replica.checkpoint import decode_checkpoint
from store.replica.clocks import Dot, Vector
from store.replica.edits import SignedEdit, decode_edit


class WatermarkedLog:
    """Commits edits to the database after reserving their counters in the watermark file.

    Any method may raise UnavailableError, in which case nothing was stored.
    """

    def __init__(self, database: Database, watermark_file: WatermarkFile, applied: AppliedClock) -> None:
        self._database = database
        self._watermark_file = watermark_file
        self._applied = applied
        self._actor = watermark_file.watermark.birth.actor

    def commit_edits(self, batch: Iterable[SignedEdit]) -> Awaitable[int]:
        """Durably commit the edits. The awaitable's result is the time at which they became durable (CLOCK_MONOTONIC, ns)."""
        edits = tuple(batch)
        own = [signed.edit.counter for signed in edits if signed.edit.actor == self._actor]
        return self._commit_own(edits, own) if own else self._database.commit_edits(edits)

    async def _commit_own(self, edits: tuple[SignedEdit, ...], counters: list[int]) -> int:
        await self._watermark_file.reserve(max(counters), durable=min(counters) - 1)
        durable_at = await self._database.commit_edits(edits)
        self._watermark_file.on_committed(max(counters))
        return durable_at

    async def install_checkpoint(self, checkpoint: bytes, compacted: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        """Durably install a checkpoint.

        If `log` is given, it replaces the whole log. It may contain local edits that this node had lost, and may omit other edits.
        """
        if log is None:
            await self._database.install_checkpoint(checkpoint, compacted)
            return
        log = tuple(log)
        clock = _clock_of_log(checkpoint, log)
        await self._watermark_file.reserve(clock.get(self._actor, 0))
        async with self._applied.replacing_log(clock):
            await self._database.install_checkpoint(checkpoint, compacted, log)

    async def set_epoch(self, epoch: int) -> None:
        """Durably record the epoch. The database is written first, because a watermark that is ahead implies an outdated database."""
        await self._database.put_meta({"epoch": epoch.to_bytes(8, "big")})
        await self._watermark_file.set_epoch(epoch)


def _clock_of_log(base: bytes, log: Iterable[bytes]) -> Vector:
    """Return the clock of a checkpoint together with the edits that follow it."""
    clock = dict(decode_checkpoint(base).clock)
    for raw in log:
        dot = decode_edit(raw).dot
        clock[dot.actor] = max(clock.get(dot.actor, 0), dot.counter)
    return clock
