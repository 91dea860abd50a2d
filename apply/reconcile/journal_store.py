"""Storage for the reconciler's journal and its records of the `wwids` lines it added: the database, mirrored to a file on the host."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from sys import intern
from typing import TypeVar

import msgspec

from apply.cells.apply_outcome import ApplyOutcome
from apply.files.ownership_file import OwnershipFile, OwnershipRecord
from apply.memo import cache_last_call
from apply.reconcile.journal import CommittedFiles, Journal, JournalState, OwnedLine, RejectedChecker
from store.kv import Records
from store.limits import limit
from store.threads import run_in_thread, run_uninterrupted

JOURNAL_KIND = "apply"
OWNERSHIP_KIND = "apply.owned"
CHECKERS_KIND = "apply.checkers"
_REJECTED = "rejected"
_JOURNAL, _OUTCOME, _COMMITTED, _PRUNING = "journal", "outcome", "committed", "pruning"
_SEQUENCE_KEY = ""
"""A reserved key among the ownership rows. It stores the sequence number of the newest ownership file."""

RecordT = TypeVar("RecordT")


class JournalStore:
    """Typed access to the reconciler's records. Every write is durable before it returns.

    Ownership is also mirrored to `mirror`, a file on the host that outlives the database. It is written after the database, so a
    crash can leave it outdated. A failure to write it blocks nothing and is reported in `mirror_error`.
    """

    def __init__(self, records: Records, mirror: OwnershipFile | None = None) -> None:
        self._records = records
        self._mirror = mirror
        self._row_cache = cache_last_call(_decode_rows)
        self.mirror_error = ""
        self.cluster = ""
        """The cluster whose configuration the next `commit` puts into effect, or "" if the files will mix several."""

    async def load(self) -> JournalState:
        """Load all records. An unreadable record counts as absent, so nothing on the host is managed, which is the safe default."""
        apply = await self._records.load(JOURNAL_KIND)
        rows, _ = self._rows(await self._records.load(OWNERSHIP_KIND))
        mirrored = await run_in_thread(self._mirror.read) if self._mirror else None
        return JournalState(
            decode_record(apply.get(_JOURNAL), Journal),
            decode_record(apply.get(_OUTCOME), ApplyOutcome),
            decode_record(apply.get(_COMMITTED), CommittedFiles) or CommittedFiles(),
            decode_record(apply.get(_PRUNING), tuple[str, ...]) or (),
            rows,
            written=mirrored.files if mirrored else {},
            written_for=(mirrored.cluster or "") if mirrored else "",
            rejected_checkers=decode_record((await self._records.load(CHECKERS_KIND)).get(_REJECTED), tuple[RejectedChecker, ...]) or (),
        )

    async def sync_with_mirror(self, allowed: Collection[str], now: float) -> None:
        """Restore the rows from the ownership file if it is newer than the database, which is then new or restored from a backup.

        Exactly the file's lines that are still `allowed` become managed. If the file is outdated instead, it is updated.
        """
        mirrored = await run_in_thread(self._mirror.read) if self._mirror else None
        stored = await self._records.load(OWNERSHIP_KIND)
        if mirrored is not None and mirrored.number > (decode_record(stored.get(_SEQUENCE_KEY), int) or 0):
            rows = {wwid: OwnedLine(now, "", confirmed=True, name=name) for wwid, name in mirrored.lines.items() if wwid in allowed}
            confirmed = {wwid: row for wwid in rows if (row := decode_record(stored.get(wwid), OwnedLine)) is not None and row.confirmed}
            put = {wwid: _encode(confirmed.get(wwid, row)) for wwid, row in rows.items()}
            gone = stored.keys() - rows.keys() - {_SEQUENCE_KEY}
            await self._records.change(OWNERSHIP_KIND, {**put, _SEQUENCE_KEY: _encode(mirrored.number)}, sorted(gone))
        elif mirrored is not None and mirrored.lines == self._rows(stored)[1]:
            return
        await self._update_mirror()

    async def _update_mirror(self, files: Mapping[str, str] | None = None) -> None:
        """Update the ownership file if its content has changed. `files` are the hashes of newly verified files."""
        if self._mirror is None:
            return
        stored, before = await self._records.load(OWNERSHIP_KIND), await run_in_thread(self._mirror.read)
        former_cluster = before.cluster if before else msgspec.UNSET
        cluster = former_cluster if files is None else self.cluster or msgspec.UNSET
        if files is None:
            committed = decode_record((await self._records.load(JOURNAL_KIND)).get(_COMMITTED), CommittedFiles) or CommittedFiles()
            files = committed.hashes if before is None else before.files
        _, lines = self._rows(stored)
        if (before.files, before.lines, before.cluster) == (files, lines, cluster) if before else not (files or lines):
            return
        number = max(decode_record(stored.get(_SEQUENCE_KEY), int) or 0, before.number if before else 0) + 1
        await self._records.change(OWNERSHIP_KIND, {_SEQUENCE_KEY: _encode(number)})
        try:
            await run_uninterrupted(self._mirror.write, OwnershipRecord(number, files, lines, cluster))
            self.mirror_error = ""
        except OSError as error:
            self.mirror_error = f"{self._mirror.path}: {error.strerror}"

    async def open(self, journal: Journal) -> None:
        """Write or rewrite the open journal."""
        await self._records.change(JOURNAL_KIND, {_JOURNAL: _encode(journal)})

    async def commit(self, outcome: ApplyOutcome, committed: CommittedFiles, pruning: Iterable[str] = ()) -> None:
        """Close the journal with its outcome and record the lines to prune, in one transaction."""
        wwids = tuple(sorted(pruning))
        put = {_OUTCOME: _encode(outcome), _COMMITTED: _encode(committed)}
        if wwids:
            put[_PRUNING] = _encode(wwids)
        await self._records.change(JOURNAL_KIND, put, [_JOURNAL] if wwids else [_JOURNAL, _PRUNING])
        await self._update_mirror(committed.hashes)

    async def record(self, outcome: ApplyOutcome, *, pruned: bool = False) -> None:
        """Store an outcome. If `pruned` is set, also clear the pending prune."""
        await self._records.change(JOURNAL_KIND, {_OUTCOME: _encode(outcome)}, [_PRUNING] if pruned else [])

    async def store_rejections(self, rejected: Sequence[RejectedChecker]) -> None:
        """Replace the rejected checkers with the newest of these."""
        await self._records.change(CHECKERS_KIND, {_REJECTED: msgspec.msgpack.encode(rejected[-limit("rejected_checkers") :])})

    async def update_ownership(self, rows: Mapping[str, OwnedLine], forget: Iterable[str] = ()) -> None:
        """Write `rows`, and delete the ownership rows in `forget`."""
        await self._records.change(OWNERSHIP_KIND, {wwid: _encode(row) for wwid, row in rows.items()}, list(forget))
        await self._update_mirror()

    def _rows(self, stored: Mapping[str, bytes]) -> tuple[Mapping[str, OwnedLine], Mapping[str, str]]:
        """Return the readable ownership rows, and the map name of each confirmed row."""
        lines = dict(stored)
        lines.pop(_SEQUENCE_KEY, None)
        return self._row_cache(lines)


def _decode_rows(lines: Mapping[str, bytes]) -> tuple[Mapping[str, OwnedLine], Mapping[str, str]]:
    rows = {intern(wwid): row for wwid, data in lines.items() if (row := decode_record(data, OwnedLine)) is not None}
    return rows, {wwid: intern(row.name) for wwid, row in rows.items() if row.confirmed}


def _encode(value: object) -> bytes:
    return msgspec.msgpack.encode(value, order="deterministic")


def decode_record(data: bytes | None, kind: type[RecordT]) -> RecordT | None:
    """Decode a stored record. Return None if it is absent or unreadable."""
    if data is None:
        return None
    try:
        return msgspec.msgpack.decode(data, type=kind)
    except msgspec.MsgspecError:
        return None
