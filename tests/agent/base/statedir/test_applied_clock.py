"""The vector clock of the configuration that this host last applied.

The clock is stored twice, and the greater copy counts. Only permanently lost edits lower it.
"""

import asyncio
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.base.statedir.applied_clock import AppliedClock
from agent.base.statedir.node_identity import NodeIdentity
from agent.base.statedir.watermark import Watermark, WatermarkFile, read_watermark
from scripts.memory_records import MemoryRecords
from store.errors import UnavailableError
from store.replica.clocks import Vector, dominates, join_clocks, meet_clocks

pytestmark = pytest.mark.anyio
A, B = b"a" * 16, b"b" * 16


class Bench:
    """A node that can be restarted repeatedly, optionally with an older database."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.records = directory, MemoryRecords()
        self.start()

    def start(self) -> None:
        self.watermark_file = WatermarkFile(self.directory, read_watermark(self.directory) or Watermark(NodeIdentity("n1", A, "c1", "san")))
        self.clock = AppliedClock(self.records, self.watermark_file)

    async def reached(self, clock: Vector) -> None:
        await self.clock.advance(clock, lambda: clock)

    async def replaced(self, clock: Vector) -> None:
        async with self.clock.replacing_log(clock):
            pass

    async def accept_loss(self, clock: Vector) -> None:
        await self.clock.accept_loss(clock)


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    return Bench(tmp_path)


async def test_the_clock_is_empty_before_the_first_apply(bench: Bench) -> None:
    assert await bench.clock.read() == {}


async def test_the_clock_survives_a_restored_database(bench: Bench) -> None:
    await bench.reached({A: 2})
    older = dict(await bench.records.load("applied"))
    await bench.reached({A: 3, B: 1})
    await bench.records.change("applied", older)
    bench.start()
    assert await bench.clock.read() == {A: 3, B: 1}
    await bench.reached({A: 2})
    assert await bench.clock.read() == {A: 3, B: 1}, "applying an older state does not lower the clock"


async def test_the_clock_survives_a_lost_watermark_file(bench: Bench) -> None:
    await bench.reached({A: 3})
    (bench.directory / "guard").unlink()
    bench.start()
    assert await bench.clock.read() == {A: 3}


@pytest.mark.parametrize("how", ["replaced", "accept_loss"])
async def test_the_clock_is_lowered_in_both_places(bench: Bench, how: str) -> None:
    await bench.reached({A: 3, B: 2})
    await getattr(bench, how)({A: 1})
    assert await bench.clock.read() == {A: 1}
    guard = read_watermark(bench.directory)
    assert guard is not None and guard.applied == {A: 1}


async def test_replacing_the_log_does_not_drop_edits_that_the_database_never_had(bench: Bench) -> None:
    """A restored or new database installs a snapshot.

    Edits that the snapshot lacks were not in the database either, and may still arrive from another peer.
    """
    await bench.reached({A: 2})
    older = dict(await bench.records.load("applied"))
    await bench.reached({A: 2, B: 4})
    await bench.records.change("applied", older)
    bench.start()
    await bench.replaced({A: 1, B: 3})
    assert await bench.clock.read() == {A: 1, B: 4}
    await bench.clock.accept_loss({A: 1, B: 3})
    assert await bench.clock.read() == {A: 1, B: 3}


async def test_an_apply_during_a_log_replacement_records_no_lost_edits(bench: Bench) -> None:
    """The apply waits for the replacement, because until then the log appears to contain all of its edits."""
    await bench.reached({A: 2})
    known = {A: 3}
    async with bench.clock.replacing_log({A: 1, B: 5}):
        noting = asyncio.create_task(bench.clock.advance({A: 3}, lambda: known))
        await asyncio.sleep(0)
        known = {A: 1, B: 5}
    await noting
    assert await bench.clock.read() == {A: 1}
    await bench.clock.advance({A: 1, B: 5}, lambda: known)
    assert await bench.clock.read() == {A: 1, B: 5}


async def test_nothing_is_recorded_if_the_watermark_write_fails(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    await bench.reached({A: 1})

    def full(*_: Any) -> None:
        raise UnavailableError("full", code="guard-not-written")

    with monkeypatch.context() as broken:
        broken.setattr("agent.base.statedir.watermark.write_watermark", full)
        with pytest.raises(UnavailableError):
            await bench.reached({A: 2})
    assert await bench.clock.read() == {A: 1}
    assert msgspec.msgpack.decode((await bench.records.load("applied"))["clock"]) == {A: 1}


clocks = st.dictionaries(st.sampled_from([A, B, b"c" * 16]), st.integers(1, 5))


@given(st.lists(st.tuples(st.booleans(), clocks), max_size=6))
async def test_the_clock_covers_everything_applied_and_not_lowered(
    tmp_path_factory: pytest.TempPathFactory, steps: list[tuple[bool, dict[bytes, int]]]
) -> None:
    bench = Bench(tmp_path_factory.mktemp("node"))
    expected: dict[bytes, int] = {}
    for grows, clock in steps:
        expected = join_clocks(expected, clock) if grows else meet_clocks(expected, clock)
        await (bench.reached if grows else bench.replaced)(clock)
        bench.start()
        assert await bench.clock.read() == expected
        if not grows:
            assert dominates(clock, await bench.clock.read())
