"""Writing the health streams of other nodes to disk."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from agent.base.statedir import health_writeback
from agent.base.statedir.health_writeback import HealthWriteback
from agent.wiring.engine import decode_streams
from gossip.events import Publish
from store.errors import UnavailableError
from store.health.cells import MULTIPATH_MAP, Cell
from store.health.storage_format import DELTA_ROW_SUFFIX, decode_stream
from store.health.streams import OwnStream
from tests.support.waiting import until

pytestmark = pytest.mark.anyio
A = "3624a9370e92ace0b12e941bf000cb4d5"


class FakeDatabase:
    """A fake database that records its writes. Set `broken` to make writes fail."""

    def __init__(self) -> None:
        self.writes: list[tuple[dict[str, bytes], set[str]]] = []
        self.rows: dict[str, bytes] = {}
        self.broken = False

    async def save_streams(self, rows: dict[str, bytes], gone: Any, saved_at: float) -> None:
        if self.broken:
            raise UnavailableError("the disk is full", code="disk-full")
        assert saved_at > 0
        self.writes.append((rows, {name for name in gone if not name.endswith(DELTA_ROW_SUFFIX)}))
        self.rows = {name: row for name, row in (self.rows | rows).items() if name not in gone}


@pytest.fixture
def short_interval(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health_writeback, "MIN_WRITE_INTERVAL_SECONDS", 0.02)


async def start_writeback(memory_cluster: Any) -> tuple[Any, FakeDatabase, HealthWriteback, "asyncio.Task[None]"]:
    cluster = memory_cluster("n1", "n2")
    disk = FakeDatabase()
    writeback = HealthWriteback(disk, cluster["n1"].engine)  # type: ignore[arg-type]
    cluster["n2"].runner.observe([Cell(MULTIPATH_MAP, A, "healthy")])
    await until("n2's health has arrived", lambda: cluster["n1"].view.cells_of("n2", MULTIPATH_MAP))
    return cluster, disk, writeback, asyncio.ensure_future(writeback.run())


async def cancel_task(task: "asyncio.Task[None]") -> None:
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_only_peer_streams_are_written_and_can_be_read_back(memory_cluster: Any, short_interval: None) -> None:
    _, disk, writeback, task = await start_writeback(memory_cluster)
    writeback.on_change(Publish(health=frozenset({"n1"})))
    writeback.on_change(Publish(keys=frozenset({"defaults"})))
    writeback.on_change(Publish(health=frozenset({"n1", "n2"})))
    await until("n2 is written", lambda: disk.writes)
    [(rows, gone)] = disk.writes
    assert set(rows) == {"n2"} and not gone
    stream = decode_stream(rows["n2"], 0)
    assert [cell.id for cell in stream.cells()] == [A] and not stream.fresh
    await cancel_task(task)


async def test_many_changes_are_one_write(memory_cluster: Any, short_interval: None) -> None:
    _, disk, writeback, task = await start_writeback(memory_cluster)
    for _ in range(50):
        writeback.on_change(Publish(health=frozenset({"n2"})))
    await until("n2 is written", lambda: disk.writes)
    await asyncio.sleep(0.06)
    assert len(disk.writes) == 1
    await cancel_task(task)


async def test_a_node_without_a_stream_loses_its_row(memory_cluster: Any, short_interval: None) -> None:
    _, disk, writeback, task = await start_writeback(memory_cluster)
    writeback.on_change(Publish(health=frozenset({"n9"})))
    await until("n9 is dropped", lambda: disk.writes)
    assert disk.writes == [({}, {"n9"})]
    await cancel_task(task)


async def test_a_failed_write_is_retried_with_the_next_change(memory_cluster: Any, short_interval: None) -> None:
    _, disk, writeback, task = await start_writeback(memory_cluster)
    disk.broken = True
    writeback.on_change(Publish(health=frozenset({"n2", "n9"})))
    await asyncio.sleep(0.06)
    disk.broken = False
    writeback.on_change(Publish(health=frozenset({"n8"})))
    await until("it is written after all", lambda: disk.writes)
    rows, gone = disk.writes[0]
    assert set(rows) == {"n2"} and gone == {"n8", "n9"}
    await cancel_task(task)


async def test_a_clean_stop_writes_the_latest_state(memory_cluster: Any) -> None:
    _, disk, writeback, task = await start_writeback(memory_cluster)
    writeback.on_change(Publish(health=frozenset({"n2"})))
    await until("the first is written", lambda: disk.writes)
    writeback.on_change(Publish(health=frozenset({"n2", "n9"})))
    await cancel_task(task)
    assert [(set(rows), gone) for rows, gone in disk.writes] == [({"n2"}, set()), ({"n2"}, {"n9"})]


async def test_health_that_keeps_changing_is_written_ever_less_often(memory_cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    writeback = HealthWriteback(FakeDatabase(), memory_cluster("n1", "n2")["n1"].engine)  # type: ignore[arg-type]
    change = Publish(health=frozenset({"n2"}))
    rests: list[float] = []

    async def rest(seconds: float) -> None:
        rests.append(seconds)
        if len(rests) < 6:
            writeback.on_change(change)
        elif len(rests) == 6:
            asyncio.get_running_loop().call_soon(writeback.on_change, change)  # after a pause without changes
        else:
            raise asyncio.CancelledError

    monkeypatch.setattr(health_writeback, "asyncio", SimpleNamespace(sleep=rest))
    writeback.on_change(change)
    with pytest.raises(asyncio.CancelledError):
        await writeback.run()
    assert rests == [1, 2, 4, 8, 16, 16, 1]


@pytest.mark.parametrize(("size", "seconds"), [(100, 1), (200_000, 3), (2_000_000, 16)])
async def test_the_pause_is_longer_after_a_large_row(monkeypatch: pytest.MonkeyPatch, size: int, seconds: int) -> None:
    engine = SimpleNamespace(identity=SimpleNamespace(name="n1"), health=SimpleNamespace(streams={"n2": SimpleNamespace(size=0)}))
    writeback = HealthWriteback(FakeDatabase(), engine)  # type: ignore[arg-type]

    async def rest(length: float) -> None:
        if length:
            assert length == seconds
            raise asyncio.CancelledError

    monkeypatch.setattr(health_writeback, "asyncio", SimpleNamespace(sleep=rest))
    monkeypatch.setattr(health_writeback, "encode_stream_incrementally", lambda *_: [bytes(size)])
    writeback.on_change(Publish(health=frozenset({"n2"})))
    with pytest.raises(asyncio.CancelledError):
        await writeback.run()


def large_cells(states: dict[int, str]) -> list[Cell]:
    return [Cell(MULTIPATH_MAP, str(number), states.get(number, "healthy"), (), {"x": 1000 * "x"}) for number in range(40)]


def writeback_for(source: OwnStream, disk: FakeDatabase) -> HealthWriteback:
    engine = SimpleNamespace(identity=SimpleNamespace(name="n1"), health=SimpleNamespace(streams={"n2": source.stream}))
    return HealthWriteback(disk, engine)  # type: ignore[arg-type]


async def write_once(writeback: HealthWriteback) -> int:
    writeback.on_change(Publish(health=frozenset({"n2"})))
    return await writeback._write()


async def test_one_changed_cell_of_a_large_stream_is_written_alone() -> None:
    source, disk = OwnStream("n2", bytes(16), 1, lambda _: b"s", 0), FakeDatabase()
    writeback = writeback_for(source, disk)
    source.report(large_cells({}), 0)
    assert await write_once(writeback) > 40_000
    first = source.stream.head
    source.report(large_cells({7: "failed"}), 0)
    assert await write_once(writeback) < 2_000
    assert decode_streams(disk.rows)["n2"].head == source.stream.head
    assert decode_stream(disk.rows["n2"], 0).head == first, "the row that an older version reads"
    for damaged in (b"", disk.rows["n2" + DELTA_ROW_SUFFIX].replace(b"failed", b"fooled")):
        assert decode_stream(disk.rows["n2"], 0, damaged).head == first


STEPS = st.dictionaries(st.integers(0, 9), st.sampled_from(["failed", "absent"])) | st.sampled_from(["epoch", "restart", "broken"])


@given(st.lists(STEPS, max_size=8))
@example([{1: "failed"}, "broken", dict.fromkeys(range(9), "failed"), "broken", {}])
def test_the_rows_contain_the_last_written_state(steps: list[Any]) -> None:
    source, disk = OwnStream("n2", bytes(16), 1, lambda _: b"s", 0), FakeDatabase()
    writeback = writeback_for(source, disk)
    for step in [{}, *steps]:
        if step == "epoch":
            source.begin_epoch(source.stream.head.epoch + 1, 0)
        elif step == "restart":
            writeback = writeback_for(source, disk)
        elif step == "broken":
            disk.broken = not disk.broken
        else:
            source.report(large_cells(step), 0)
        asyncio.run(write_once(writeback))
        if not disk.broken:
            expected = (source.stream.head, source.stream.map_hash)
        assert {node: (stream.head, stream.map_hash) for node, stream in decode_streams(disk.rows).items()} == {"n2": expected}
