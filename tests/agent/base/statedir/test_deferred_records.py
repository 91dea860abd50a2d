"""Deferred records never wait, and lose nothing while the disk hangs or fails."""

import asyncio

from hypothesis import given
from hypothesis import strategies as st

from agent.base.statedir.deferred_records import WRITE_RETRY_SECONDS, DeferredRecords
from agent.base.statedir.records_cache import CachedRecords
from store.errors import UnavailableError
from store.kv import MemoryRecords
from tests.agent.cluster.san.setups.virtual_time import virtual_loop

NAMES = st.sampled_from("abc")
MODES = st.sampled_from(["works", "hangs", "fails", "fails after writing"])
STEPS = st.tuples(MODES, st.sampled_from("xy"), st.dictionaries(NAMES, st.binary(max_size=1)), st.sets(NAMES), st.sampled_from([0, 6]))


class Disk(MemoryRecords):
    def __init__(self, mode="works"):
        super().__init__()
        self.mode = mode
        self.writes = []

    async def change(self, kind, put, delete=()):
        while self.mode == "hangs":
            await asyncio.sleep(1)
        if self.mode != "fails":
            self.writes.append((kind, put))
            await super().change(kind, put, delete)
        if self.mode != "works":
            raise UnavailableError("the disk is full", code="disk-full")


def run(disk, use):
    async def use_records():
        records = DeferredRecords(CachedRecords(disk, {}))
        async with records.writing():
            try:
                await use(records)
            finally:
                disk.mode = "works"

    with virtual_loop() as loop:
        loop.run_until_complete(use_records())


@given(st.lists(STEPS, max_size=12))
def test_no_call_waits_and_the_disk_gets_the_newest_values_when_it_returns(steps):
    disk = Disk()
    model = MemoryRecords()

    async def use(records):
        for disk.mode, kind, put, delete, pause in steps:
            await model.change(kind, put, delete)
            async with asyncio.timeout(0):
                await records.change(kind, put, delete)
                assert await records.load(kind) == await model.load(kind)
            await asyncio.sleep(pause)
        disk.mode = "works"
        await asyncio.sleep(WRITE_RETRY_SECONDS + 1)
        for kind in "xy":
            assert await disk.load(kind) == await records.load(kind) == await model.load(kind)

    run(disk, use)


def test_only_the_newest_value_waits_and_a_stop_writes_it_before_later_kinds():
    disk = Disk("hangs")

    async def use(records):
        for number in range(100):
            await records.change("paths", {"a": b"%d" % number})
            await asyncio.sleep(1)
        await records.change("recovered", {"done": b"1"})

    run(disk, use)
    assert disk.writes == [("paths", {"a": b"0"}), ("paths", {"a": b"99"}), ("recovered", {"done": b"1"})]


def test_an_error_is_reported_from_30_seconds_until_a_write_succeeds():
    disk = Disk("fails")

    async def use(records):
        await records.change("x", {"a": b"1"})
        await asyncio.sleep(29)
        assert records.lasting_error() is None
        await asyncio.sleep(2)
        assert records.lasting_error().code == "disk-full"
        disk.mode = "works"
        await asyncio.sleep(WRITE_RETRY_SECONDS)
        assert records.lasting_error() is None

    run(disk, use)
