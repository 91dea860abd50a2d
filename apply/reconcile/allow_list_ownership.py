"""Which lines of the allow-list are ours, and how they come and go.

Ours is a line that we appended and that was absent before. A line that was there stays its writer's for ever, also if the same LUN is
configured later. Without rows nothing is ours: that is the safe side.
"""

import contextlib
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

import msgspec

from apply.cells.apply_outcome import ApplyError
from apply.files.allow_list_file import WwidsChanged, WwidsError, append, cut, disable, read
from apply.files.dropins import Reach
from apply.reconcile.backoff import LONGEST_SECONDS
from apply.reconcile.journal import Appending, Journal, Owned, Remembered, settle, torn
from apply.reconcile.journal_store import Ledger
from apply.reconcile.plan import Plan
from apply.volumes.in_use import InUse
from store.codes.host import PRUNE_DEFERRED, WRITE_FAILED
from store.document import beyond
from store.errors import PathmeshError

RETRY_SECONDS = 2 * LONGEST_SECONDS
"""How long a line that multipathd wrote back is left alone: each try costs a `reconfigure`."""
_TRIES = 5


@dataclass(frozen=True)
class Guarded:
    """Lines that may go now, and an error for each that may not."""

    ready: tuple[str, ...]
    deferred: tuple[ApplyError, ...]


class Ownership:
    """The allow-list file together with its rows."""

    def __init__(self, path: Path, ledger: Ledger, clock: Callable[[], float], in_use: InUse, reach: Reach) -> None:
        self._path = path
        self._ledger = ledger
        self._clock = clock
        self._in_use = in_use
        self._reach = reach

    async def settled(self) -> Remembered:
        """All records, after deciding about rows that an interrupted append left unconfirmed. Raises WwidsError.

        An append that broke off inside a line is taken back first; what is missing is then added anew, as a whole.
        """
        allowed = read(self._path)
        await self._ledger.take_back(allowed.active, self._clock())
        remembered = await self._ledger.load()
        size = torn(remembered, allowed.content)
        if size is not None:
            with contextlib.suppress(WwidsChanged):
                await cut(self._path, allowed, size)
            allowed = read(self._path)
        confirmed, forgotten = settle(remembered, allowed.content)
        if not confirmed and not forgotten:
            return remembered
        await self._ledger.own(confirmed, forgotten)
        return await self._ledger.load()

    async def allow(
        self, journal: Journal, wanted: Collection[str], names: Mapping[str, str], others: Collection[str] = ()
    ) -> tuple[str, ...]:
        """Allow what is missing of `wanted` and return it; `names` are what their maps are to be called. Raises WwidsError.

        The rows that make the lines ours are durable before the lines. `others` get a line too, and no row: it is somebody else's.
        """
        for _ in range(_TRIES):
            before = read(self._path)
            wwids = tuple(sorted(beyond(wanted, before.active)))
            addition = before.addition({*wwids, *others})
            if not addition:
                return ()
            new = tuple(wwid for wwid in wwids if wwid not in addition.enable)
            intent = Appending(len(before.content), before.sha256, addition.payload, new, addition.enable)
            await self._ledger.open(msgspec.structs.replace(journal, appending=intent))
            rows = {wwid: Owned(self._clock(), journal.desired, name=names.get(wwid, "")) for wwid in wwids}
            await self._ledger.own(rows)
            self._reach("apply.files.allow_list_file.owned")
            try:
                await append(self._path, before, {*wwids, *others})
            except WwidsChanged:
                await self._ledger.own({}, wwids)
                continue
            self._reach("apply.files.allow_list_file.appended")
            try:
                await self._ledger.own({wwid: msgspec.structs.replace(row, confirmed=True) for wwid, row in rows.items()})
            except PathmeshError:
                await self.withdraw(wwids)
                raise
            return wwids
        raise WwidsError(f"{self._path}: changes faster than lines can be added", code=WRITE_FAILED, hint="find out who writes it")

    async def withdraw(self, wwids: Collection[str]) -> None:
        """Take out lines that were just added, as far as the disk lets: their LUNs get no drop-in. That needs no room."""
        with contextlib.suppress(PathmeshError):
            await disable(self._path, wwids)
            await self._ledger.own({}, wwids)

    async def named(self, owned: Mapping[str, Owned], names: Mapping[str, str]) -> None:
        """Keep down what the maps of our lines are called now."""
        rows = {wwid: row for wwid, row in owned.items() if names.get(wwid, row.name) != row.name}
        if rows:
            await self._ledger.own({wwid: msgspec.structs.replace(row, name=names[wwid]) for wwid, row in rows.items()})

    async def guarded(self, plan: Plan, owned: Mapping[str, Owned], *, force: bool) -> Guarded:
        """Which of the plan's unwanted lines may go. A line that is gone already needs no guard: only its row is left."""
        active = read(self._path).active
        ready = []
        deferred = [_deferred(wwid, why) for wwid, why in plan.kept.items()]
        for wwid in plan.prune:
            reason = await self._guard(wwid, owned[wwid], force=force) if wwid in active else ""
            if reason:
                deferred.append(_deferred(wwid, f"in use: {reason}"))
            else:
                ready.append(wwid)
        return Guarded(tuple(ready), tuple(deferred))

    async def _guard(self, wwid: str, row: Owned, *, force: bool) -> str:
        if row.deferred_until > self._clock() and not force:
            return "multipathd put it back"
        return await self._in_use.reason(wwid, row.name)

    async def disable(self, wwids: Collection[str]) -> frozenset[str]:
        """Take our lines out; returns those WWIDs that a line of somebody else still allows. Raises WwidsError."""
        await disable(self._path, wwids)
        self._reach("apply.pruned")
        return read(self._path).active.intersection(wwids)

    async def forget(
        self, owned: Mapping[str, Owned], wwids: Collection[str], others: Collection[str]
    ) -> tuple[tuple[str, ...], tuple[ApplyError, ...]]:
        """Drop the rows of lines that are gone, after the daemon has read its files; returns them, and an error for each that came back.

        multipathd writes the line of a map in use back: it stays ours and is tried again later. `others` is what `disable` returned.
        """
        back = sorted(read(self._path).active.intersection(wwids) - set(others))
        until = self._clock() + RETRY_SECONDS
        rows = {wwid: msgspec.structs.replace(owned[wwid], deferred_until=until) for wwid in back}
        gone = tuple(sorted(set(wwids) - rows.keys()))
        await self._ledger.own(rows, gone)
        return gone, tuple(_deferred(wwid, "in use: multipathd put it back") for wwid in back)


def _deferred(wwid: str, why: str) -> ApplyError:
    return ApplyError(PRUNE_DEFERRED, f"{wwid} stays in the allow-list: {why}", wwid=wwid)
