"""Ownership of allow-list lines: adding, removing and tracking the lines that Pathmesh manages.

A line is managed only if Pathmesh appended it and it was absent before. An existing line is never taken over, even if its LUN is
configured later. A line without an ownership row is unmanaged, which is the safe default.
"""

import contextlib
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

import msgspec

from apply.files.allow_list import AllowList
from apply.files.allow_list_file import (
    WwidsChanged,
    WwidsError,
    append_to_allow_list,
    disable,
    read_allow_list,
    truncate_allow_list,
)
from apply.files.dropins import FailpointHook
from apply.reconcile.backoff import MAX_BACKOFF_SECONDS
from apply.reconcile.journal import AppendIntent, Journal, JournalState, OwnedLine, resolve_unconfirmed, size_before_torn_append
from apply.reconcile.journal_store import JournalStore
from store.codes.host import WRITE_FAILED
from store.document import keys_not_in
from store.errors import PathmeshError
from store.threads import run_in_thread

PRUNE_RETRY_SECONDS = 2 * MAX_BACKOFF_SECONDS
"""How long to wait before removing a line again that multipathd wrote back. Each attempt costs a `reconfigure`."""
_TRIES = 5


class AllowListOwnership:
    """The allow-list file together with its ownership rows."""

    def __init__(self, path: Path, store: JournalStore, clock: Callable[[], float], failpoint: FailpointHook) -> None:
        self._path = path
        self._store = store
        self._clock = clock
        self._failpoint = failpoint

    async def _read(self) -> AllowList:
        return await run_in_thread(read_allow_list, self._path)

    async def recover(self) -> JournalState:
        """Resolve the unconfirmed rows of an interrupted append, and return all records. Raises WwidsError.

        An append that stopped in the middle of a line is undone first. The missing lines are later added again in full.
        """
        allowed = await self._read()
        await self._store.sync_with_mirror(allowed.active, self._clock())
        records = await self._store.load()
        size = size_before_torn_append(records, allowed.content)
        if size is not None:
            with contextlib.suppress(WwidsChanged):
                await truncate_allow_list(self._path, allowed, size)
            allowed = await self._read()
        confirmed, forgotten = resolve_unconfirmed(records, allowed.content)
        if not confirmed and not forgotten:
            return records
        await self._store.update_ownership(confirmed, forgotten)
        return await self._store.load()

    async def allow(
        self, journal: Journal, wanted: Collection[str], names: Mapping[str, str], others: Collection[str] = ()
    ) -> tuple[str, ...]:
        """Add the missing lines for `wanted` and return their WWIDs. `names` are the wanted map names. Raises WwidsError.

        The ownership rows are durable before the lines are written. `others` also get a line but no row, so they stay unmanaged.
        """
        for _ in range(_TRIES):
            before = await self._read()
            wwids = tuple(sorted(keys_not_in(wanted, before.active)))
            addition = before.addition({*wwids, *others})
            if not addition:
                return ()
            new = tuple(wwid for wwid in wwids if wwid not in addition.enable)
            intent = AppendIntent(len(before.content), before.sha256, addition.payload, new, addition.enable)
            await self._store.open(msgspec.structs.replace(journal, appending=intent))
            rows = {wwid: OwnedLine(self._clock(), journal.desired, name=names.get(wwid, "")) for wwid in wwids}
            await self._store.update_ownership(rows)
            self._failpoint("apply.files.allow_list_file.owned")
            try:
                await append_to_allow_list(self._path, before, {*wwids, *others})
            except WwidsChanged:
                await self._store.update_ownership({}, wwids)
                continue
            self._failpoint("apply.files.allow_list_file.appended")
            try:
                await self._store.update_ownership({wwid: msgspec.structs.replace(row, confirmed=True) for wwid, row in rows.items()})
            except PathmeshError:
                await self.withdraw(wwids)
                raise
            return wwids
        raise WwidsError(
            f"cannot add lines to {self._path}, because the file keeps changing",
            code=WRITE_FAILED,
            hint="Find the process that writes to the file",
        )

    async def withdraw(self, wwids: Collection[str]) -> None:
        """Remove managed lines whose LUNs will get no drop-in, or no map yet. This is best effort and needs no free disk space."""
        with contextlib.suppress(PathmeshError):
            await disable(self._path, wwids)
            await self._store.update_ownership({}, wwids)

    async def record_names(self, owned: Mapping[str, OwnedLine], names: Mapping[str, str]) -> None:
        """Record the current map name of each managed line."""
        rows = {wwid: row for wwid, row in owned.items() if names.get(wwid, row.name) != row.name}
        if rows:
            await self._store.update_ownership({wwid: msgspec.structs.replace(row, name=names[wwid]) for wwid, row in rows.items()})

    async def disable(self, wwids: Collection[str]) -> frozenset[str]:
        """Disable managed lines, and return the WWIDs that an unmanaged line still allows. Raises WwidsError."""
        await disable(self._path, wwids)
        self._failpoint("apply.pruned")
        return (await self._read()).active.intersection(wwids)

    async def forget(
        self, owned: Mapping[str, OwnedLine], wwids: Collection[str], others: Collection[str]
    ) -> tuple[tuple[str, ...], list[str]]:
        """Delete the rows of removed lines after a reconfigure. Return their WWIDs, and those of the lines that came back.

        multipathd rewrites the line of a map that is in use. Such a line stays managed, and its removal is retried later. `others`
        is the result of `disable`.
        """
        restored = sorted((await self._read()).active.intersection(wwids) - set(others))
        until = self._clock() + PRUNE_RETRY_SECONDS
        rows = {wwid: msgspec.structs.replace(owned[wwid], deferred_until=until) for wwid in restored}
        gone = tuple(sorted(set(wwids) - rows.keys()))
        await self._store.update_ownership(rows, gone)
        return gone, restored
