"""Consistency of cached records and last applied sections with the disk, including after a failed write."""

import asyncio
import contextlib
from collections.abc import Iterable, Mapping
from types import SimpleNamespace
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from agent.base.statedir.records_cache import CachedRecords
from agent.host.last_applied import LastAppliedSections
from scripts.memory_records import MemoryRecords

NAMES = st.sampled_from("abc")
FAILS = st.sampled_from(["", "", "before", "after"])


class FailingRecords(MemoryRecords):
    fails = ""

    async def change(self, kind: str, put: Mapping[str, bytes], delete: Iterable[str] = ()) -> None:
        if self.fails != "before":
            await super().change(kind, put, delete)
        if self.fails:
            raise OSError


@given(st.lists(st.tuples(st.dictionaries(NAMES, st.binary(max_size=1)), st.sets(NAMES), FAILS), max_size=6))
def test_cached_records_match_the_disk(changes: list[Any]) -> None:
    async def run() -> None:
        disk = FailingRecords()
        held = CachedRecords(disk, {})
        for put, gone, disk.fails in changes:
            (await held.load("k")).clear()
            with contextlib.suppress(OSError):
                await held.change("k", put, iter(gone))
            assert await held.load("k") == await disk.load("k")

    asyncio.run(run())


@given(st.lists(st.tuples(st.dictionaries(NAMES, st.tuples(NAMES, st.integers(0, 1))), FAILS), max_size=6))
def test_last_applied_sections_match_the_disk(steps: list[Any]) -> None:
    async def run() -> None:
        disk = FailingRecords()
        noting = LastAppliedSections(disk)
        for sections, disk.fails in steps:
            config: Any = SimpleNamespace(
                document={key: {"comment": text} for key, (text, _) in sections.items()},
                order={key: (rank, b"") for key, (_, rank) in sections.items()},
                apply_digest=str(sections),
            )
            await LastAppliedSections(rebuilt := FailingRecords()).record(config)
            with contextlib.suppress(OSError):
                await noting.record(config)
                assert await disk.load("in-effect") == await rebuilt.load("in-effect")

    asyncio.run(run())


def test_unchanged_records_are_not_written_again() -> None:
    async def run() -> None:
        held = CachedRecords(disk := FailingRecords(), {})
        await held.load("k")
        await held.change("k", {"a": b"1"})
        disk.fails = "before"
        await held.change("k", {"a": b"1"}, ["b"])

    asyncio.run(run())
