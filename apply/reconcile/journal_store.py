"""Where a node keeps what it remembers of its own hand on the host: in its database, and in a note beside multipath's files."""

from collections.abc import Collection, Iterable, Mapping
from sys import intern
from typing import TypeVar

import msgspec

from apply.cells.apply_outcome import ApplyOutcome
from apply.files.ownership_file import Written, WrittenRecord
from apply.host.threads import uninterrupted
from apply.memo import once_for_the_same
from apply.reconcile.journal import CommittedFiles, Journal, Owned, Remembered
from store.kv import Records

KIND = "apply"
OWNED = "apply.owned"
_JOURNAL, _OUTCOME, _COMMITTED, _PRUNING = "journal", "outcome", "committed", "pruning"
_NUMBER = ""
"""Stands among the lines, and is none: the number of the newest note of them on the host."""

Stored = TypeVar("Stored")


class Ledger:
    """The records, typed. Every write is durable before it returns.

    What is ours is also noted in `beside`, a file on the host that outlives them. It follows them: a crash in between leaves it behind, and
    a note that cannot be written (`unwritten` says why) holds up nothing.
    """

    def __init__(self, records: Records, beside: WrittenRecord | None = None) -> None:
        self._records = records
        self._beside = beside
        self.unwritten = ""

    async def load(self) -> Remembered:
        """Everything. A record that cannot be read counts as absent: then nothing on the host is ours, which is the safe side."""
        apply = await self._records.load(KIND)
        rows, _ = _rows(await self._records.load(OWNED))
        return Remembered(
            _decode(apply.get(_JOURNAL), Journal),
            _decode(apply.get(_OUTCOME), ApplyOutcome),
            _decode(apply.get(_COMMITTED), CommittedFiles) or CommittedFiles(),
            _decode(apply.get(_PRUNING), tuple[str, ...]) or (),
            rows,
            written=found.files if self._beside and (found := self._beside.read()) else {},
        )

    async def take_back(self, allowed: Collection[str], now: float) -> None:
        """Go by the note on the host if it is newer than these records: they are those of a new node, or were put back.

        Ours are its lines that are still `allowed`, and no others. Otherwise the note is brought up to date, if it lags.
        """
        found = self._beside.read() if self._beside else None
        stored = await self._records.load(OWNED)
        if found is not None and found.number > (_decode(stored.get(_NUMBER), int) or 0):
            rows = {wwid: Owned(now, "", confirmed=True, name=name) for wwid, name in found.lines.items() if wwid in allowed}
            known = {wwid: row for wwid in rows if (row := _decode(stored.get(wwid), Owned)) is not None and row.confirmed}
            put = {wwid: _encode(known.get(wwid, row)) for wwid, row in rows.items()}
            gone = stored.keys() - rows.keys() - {_NUMBER}
            await self._records.change(OWNED, {**put, _NUMBER: _encode(found.number)}, sorted(gone))
        elif found is not None and found.lines == _rows(stored)[1]:
            return
        await self._note()

    async def _note(self, files: Mapping[str, str] | None = None) -> None:
        """Write down on the host what is ours, if that has changed; `files` are the hashes of files that were just verified."""
        if self._beside is None:
            return
        stored, before = await self._records.load(OWNED), self._beside.read()
        if files is None:
            committed = _decode((await self._records.load(KIND)).get(_COMMITTED), CommittedFiles) or CommittedFiles()
            files = committed.hashes if before is None else before.files
        _, lines = _rows(stored)
        if (before.files, before.lines) == (files, lines) if before else not (files or lines):
            return
        number = max(_decode(stored.get(_NUMBER), int) or 0, before.number if before else 0) + 1
        await self._records.change(OWNED, {_NUMBER: _encode(number)})
        try:
            await uninterrupted(self._beside.write, Written(number, files, lines))
            self.unwritten = ""
        except OSError as error:
            self.unwritten = f"{self._beside.path}: {error.strerror}"

    async def open(self, journal: Journal) -> None:
        """Write or rewrite the open intent."""
        await self._records.change(KIND, {_JOURNAL: _encode(journal)})

    async def commit(self, outcome: ApplyOutcome, committed: CommittedFiles, pruning: Iterable[str] = ()) -> None:
        """Close the intent with its outcome, and open the pruning that follows, in one transaction."""
        wwids = tuple(sorted(pruning))
        put = {_OUTCOME: _encode(outcome), _COMMITTED: _encode(committed)}
        if wwids:
            put[_PRUNING] = _encode(wwids)
        await self._records.change(KIND, put, [_JOURNAL] if wwids else [_JOURNAL, _PRUNING])
        await self._note(committed.hashes)

    async def record(self, outcome: ApplyOutcome, *, pruned: bool = False) -> None:
        """Remember an outcome; with `pruned`, close the pruning too."""
        await self._records.change(KIND, {_OUTCOME: _encode(outcome)}, [_PRUNING] if pruned else [])

    async def own(self, rows: Mapping[str, Owned], forget: Iterable[str] = ()) -> None:
        """Write and remove rows of ownership."""
        await self._records.change(OWNED, {wwid: _encode(row) for wwid, row in rows.items()}, list(forget))
        await self._note()


def _rows(stored: Mapping[str, bytes]) -> tuple[Mapping[str, Owned], Mapping[str, str]]:
    """The rows of ownership that can be read, and the name in each that is confirmed."""
    lines = dict(stored)
    lines.pop(_NUMBER, None)
    return _decoded(lines)


@once_for_the_same
def _decoded(lines: Mapping[str, bytes]) -> tuple[Mapping[str, Owned], Mapping[str, str]]:
    rows = {intern(wwid): row for wwid, data in lines.items() if (row := _decode(data, Owned)) is not None}
    return rows, {wwid: intern(row.name) for wwid, row in rows.items() if row.confirmed}


def _encode(value: object) -> bytes:
    return msgspec.msgpack.encode(value, order="deterministic")


def _decode(data: bytes | None, kind: type[Stored]) -> Stored | None:
    if data is None:
        return None
    try:
        return msgspec.msgpack.decode(data, type=kind)
    except msgspec.MsgspecError:
        return None
