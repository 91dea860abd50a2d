"""The invariant that the watermark is ahead of the database, for every write and every interruption."""

import asyncio
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from agent.base.statedir.applied_clock import AppliedClock
from agent.base.statedir.node_identity import NodeIdentity
from agent.base.statedir.watermark import Watermark, WatermarkFile, read_watermark, write_watermark
from agent.base.statedir.watermarked_log import WatermarkedLog
from scripts.cluster.patience import patient
from scripts.memory_records import MemoryRecords
from store.errors import UnavailableError
from store.replica.checkpoint import Checkpoint, encode_checkpoint
from store.replica.clocks import Dot
from tests.support.edits import Scribe

pytestmark = pytest.mark.anyio


class FakeDatabase:
    """A fake database that records the watermark on disk at the time of each write."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.watermarks: list[Watermark | None] = []
        self.broken = False
        self.records = MemoryRecords()

    def _record_watermark(self) -> None:
        if self.broken:
            raise UnavailableError("full", code="disk-full")
        self.watermarks.append(read_watermark(self.directory))

    async def commit_edits(self, batch: Iterable[Any]) -> int:
        self._record_watermark()
        return 5

    async def install_checkpoint(self, checkpoint: bytes, compacted: Iterable[Dot], log: Iterable[bytes] | None = None) -> None:
        self._record_watermark()

    async def load_records(self, kind: str) -> dict[str, bytes]:
        return await self.records.load(kind)

    async def change_records(self, kind: str, put: dict[str, bytes], gone: Iterable[str] = ()) -> None:
        await self.records.change(kind, put, gone)

    async def put_meta(self, values: dict[str, bytes]) -> None:
        self._record_watermark()


class Bench:
    def __init__(self, directory: Path, actor: bytes) -> None:
        guard = Watermark(NodeIdentity("n1", actor, "c1", "san"), epoch=1, least=1, ceiling=1)
        write_watermark(directory, guard)
        self.disk, self.watermark_file = FakeDatabase(directory), WatermarkFile(directory, guard)
        self.applied = AppliedClock(self.disk.records, self.watermark_file)
        self.log = WatermarkedLog(self.disk, self.watermark_file, self.applied)  # type: ignore[arg-type]


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    return Bench(tmp_path, Scribe.actor("n1"))


async def test_counters_are_reserved_before_local_edits_are_written(bench: Bench) -> None:
    founding, actor = Scribe.founding("n1"), Scribe.actor("n1")
    second = Scribe.registration("n1", Scribe.member("n2"), {Scribe.actor("n1"): 1})
    assert await bench.log.commit_edits([founding]) == 5
    assert bench.disk.watermarks[-1] == bench.watermark_file.watermark and bench.watermark_file.watermark.ceiling == 1, (
        "the counter was already reserved"
    )
    await bench.log.commit_edits([second])
    [_, during] = bench.disk.watermarks
    assert during is not None and during.is_consistent_with(1, {actor: 1}) and during.is_consistent_with(1, {actor: 2}), (
        "whether or not the commit will be done"
    )


async def test_edits_of_peers_and_sessions_cause_no_watermark_write(bench: Bench) -> None:
    await bench.log.commit_edits([Scribe.founding("n9")])
    assert bench.disk.watermarks == [bench.watermark_file.watermark] and bench.watermark_file.watermark.ceiling == 1


async def test_a_replaced_log_may_restore_local_edits(bench: Bench) -> None:
    actor = Scribe.actor("n1")
    base = encode_checkpoint(Checkpoint(clock={actor: 500}))
    await bench.log.install_checkpoint(base, ())
    assert bench.watermark_file.watermark.ceiling == 1, "a compaction moves no clock"
    await bench.log.install_checkpoint(base, (), (Scribe.founding("n1").raw,))
    during = bench.disk.watermarks[-1]
    assert during is not None and during.is_consistent_with(1, {actor: 1}) and during.is_consistent_with(1, {actor: 500})


async def test_edits_missing_from_a_replaced_log_are_not_awaited(bench: Bench) -> None:
    mine, theirs = Scribe.actor("n1"), Scribe.actor("n2")
    applied = bench.applied
    await applied.advance({mine: 7, theirs: 3}, lambda: {mine: 7, theirs: 3})
    await bench.log.install_checkpoint(encode_checkpoint(Checkpoint(clock={mine: 4, theirs: 9})), ())
    assert await applied.read() == {mine: 7, theirs: 3}, "a compaction loses nothing"
    await bench.log.install_checkpoint(encode_checkpoint(Checkpoint(clock={mine: 4, theirs: 9})), (), ())
    assert await applied.read() == {mine: 4, theirs: 3}
    during = bench.disk.watermarks[-1]
    assert during is not None and during.applied == {mine: 4, theirs: 3}, (
        "before the log is replaced: a crash must leave nothing to wait for"
    )


async def test_an_epoch_is_written_to_the_database_first(bench: Bench) -> None:
    await bench.log.set_epoch(7)
    during, after = bench.disk.watermarks[-1], read_watermark(bench.disk.directory)
    assert during is not None and after is not None and (during.epoch, after.epoch) == (1, 7)
    bench.disk.broken = True
    with pytest.raises(UnavailableError):
        await bench.log.set_epoch(9)
    assert read_watermark(bench.disk.directory) == after, "a watermark that is ahead would mean an older database"


async def test_counters_are_reserved_before_an_edit_has_to_wait(bench: Bench) -> None:
    await bench.log.commit_edits([Scribe.founding("n1")])
    async with asyncio.timeout(patient(20)):
        while bench.watermark_file.watermark.ceiling == 1:
            await asyncio.sleep(0.005)
    assert read_watermark(bench.disk.directory) == bench.watermark_file.watermark and bench.watermark_file.watermark.least == 1
