"""The watermark file: atomic writes, staying ahead of the database, and detection of an outdated database."""

import asyncio
import os
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from agent.base.statedir import watermark as module
from agent.base.statedir.node_identity import NodeIdentity
from agent.base.statedir.watermark import (
    COUNTER_BLOCK,
    Watermark,
    WatermarkDamaged,
    WatermarkFile,
    decode_watermark,
    encode_watermark,
    read_watermark,
    write_watermark,
)
from store.errors import UnavailableError
from store.replica.auth.members import Member, MemberState, Role

ACTOR, OTHER = b"a" * 16, b"b" * 16
IDENTITY = NodeIdentity("n1", ACTOR, "c1", "san")


def member(name: str) -> Member:
    return Member(name, name.encode().ljust(16, b"."), "k" * 40, b"s" * 32, f"tcp://{name}:7946", Role.ADMIN, MemberState.JOINED)


watermarks = st.builds(
    Watermark,
    st.just(IDENTITY),
    epoch=st.integers(0, 2**40),
    least=st.integers(0, 2**40),
    ceiling=st.integers(0, 2**40),
    members=st.lists(st.sampled_from([member(f"n{n}") for n in range(5)]), unique=True).map(tuple),
    restored=st.booleans(),
    applied=st.dictionaries(st.binary(min_size=16, max_size=16), st.integers(1, 2**40), max_size=3),
)


@given(watermarks)
def test_a_watermark_round_trips(guard: Watermark) -> None:
    assert decode_watermark(encode_watermark(guard)) == guard


@given(watermarks, st.data())
def test_a_damaged_file_is_detected(guard: Watermark, data: Any) -> None:
    good = encode_watermark(guard)
    place = data.draw(st.integers(0, len(good) - 1))
    bad = bytearray(good)
    bad[place] ^= data.draw(st.integers(1, 255))
    with pytest.raises(WatermarkDamaged):
        assert decode_watermark(bytes(bad)) != guard
    with pytest.raises(WatermarkDamaged):
        decode_watermark(good[:place])


@given(st.binary(max_size=200))
def test_arbitrary_bytes_do_not_crash_the_reader(data: bytes) -> None:
    with pytest.raises(WatermarkDamaged):
        decode_watermark(data)


def test_the_file_is_private_and_replaced_atomically(tmp_path: Path) -> None:
    assert read_watermark(tmp_path) is None
    for epoch in (1, 2):
        write_watermark(tmp_path, Watermark(IDENTITY, epoch=epoch))
        assert read_watermark(tmp_path) == Watermark(IDENTITY, epoch=epoch)
    assert [path.name for path in tmp_path.iterdir()] == ["guard"]
    assert (tmp_path / "guard").stat().st_mode & 0o777 == 0o600


def test_a_write_that_fails_leaves_the_former_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_watermark(tmp_path, Watermark(IDENTITY, epoch=1))

    def full(_: int) -> None:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as broken:
        broken.setattr(os, "fsync", full)
        with pytest.raises(UnavailableError, match="No space left") as caught:
            write_watermark(tmp_path, Watermark(IDENTITY, epoch=2))
    assert caught.value.code == "guard-not-written" and str(tmp_path / "guard") in caught.value.message
    assert read_watermark(tmp_path) == Watermark(IDENTITY, epoch=1)
    write_watermark(tmp_path, Watermark(IDENTITY, epoch=3))
    assert [path.name for path in tmp_path.iterdir()] == ["guard"], "the temporary file is removed"


def test_an_unreadable_file_is_not_treated_as_missing(tmp_path: Path) -> None:
    (tmp_path / "guard").mkdir()
    with pytest.raises(UnavailableError) as caught:
        read_watermark(tmp_path)
    assert caught.value.code == "guard-unreadable"


@pytest.mark.parametrize(
    ("epoch", "counter", "fits"),
    [(5, 10, True), (6, 20, True), (5, 20, True), (4, 15, False), (5, 9, False), (5, 21, False)],
)
def test_the_watermark_detects_whether_a_database_matches(epoch: int, counter: int, fits: bool) -> None:
    guard = Watermark(IDENTITY, epoch=5, least=10, ceiling=20)
    assert guard.is_consistent_with(epoch, {ACTOR: counter}) is fits
    seen = msgspec.structs.replace(guard, applied={ACTOR: 8, OTHER: 3})
    assert seen.is_consistent_with(epoch, {ACTOR: counter, OTHER: 3}) is fits
    assert not seen.is_consistent_with(epoch, {ACTOR: counter, OTHER: 2}) and not seen.is_consistent_with(epoch, {ACTOR: counter})
    known = msgspec.structs.replace(seen, restored=True)
    assert known.is_consistent_with(epoch, {ACTOR: counter}) is fits, "missing edits are already known"


def test_a_file_without_the_applied_clock_is_readable() -> None:
    """Older files do not contain the applied clock."""
    fields = msgspec.msgpack.decode(msgspec.msgpack.encode(Watermark(IDENTITY, epoch=5)))
    del fields["applied"]
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(fields), type=Watermark) == Watermark(IDENTITY, epoch=5)


def test_others_are_all_but_this_node() -> None:
    assert [m.name for m in Watermark(IDENTITY, members=(member("n1"), member("n2"))).others] == ["n2"]


class RecordedWatermarkFile:
    """A `WatermarkFile` whose writes are recorded. Set `broken` to make them fail."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, guard: Watermark) -> None:
        self.writes: list[Watermark] = []
        self.broken = False
        write_watermark(directory, guard)

        def write(state_dir: Path, guard: Watermark) -> None:
            if self.broken:
                raise UnavailableError("full", code="guard-not-written")
            write_watermark(state_dir, guard)
            self.writes.append(guard)

        monkeypatch.setattr(module, "write_watermark", write)
        self.directory, self.watermark_file = directory, WatermarkFile(directory, guard)


@pytest.mark.anyio
async def test_counters_are_reserved_in_blocks_before_they_are_needed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watched = RecordedWatermarkFile(tmp_path, monkeypatch, Watermark(IDENTITY, epoch=3, least=1, ceiling=1))
    for counter in range(2, 3 * COUNTER_BLOCK + 2):
        await watched.watermark_file.reserve(counter, durable=counter - 1)
        kept = read_watermark(tmp_path)
        assert kept is not None and kept.is_consistent_with(3, {ACTOR: counter}) and kept.is_consistent_with(3, {ACTOR: counter - 1}), (
            "whether or not its commit is done"
        )
    assert len(watched.writes) == 3
    await watched.watermark_file.close(3 * COUNTER_BLOCK + 1)
    assert watched.writes[-1] == Watermark(IDENTITY, epoch=3, least=3 * COUNTER_BLOCK + 1, ceiling=3 * COUNTER_BLOCK + 1), (
        "exact at a clean stop"
    )


@pytest.mark.anyio
async def test_a_failed_write_reserves_no_counters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watched = RecordedWatermarkFile(tmp_path, monkeypatch, Watermark(IDENTITY, least=1, ceiling=1))
    watched.broken = True
    with pytest.raises(UnavailableError):
        await watched.watermark_file.reserve(2, durable=1)
    assert watched.watermark_file.watermark.ceiling == 1
    watched.broken = False
    await watched.watermark_file.reserve(2, durable=1)
    assert read_watermark(tmp_path) == watched.watermark_file.watermark
    watched.broken = True
    await watched.watermark_file.close(2)


@pytest.mark.anyio
async def test_member_changes_are_written_in_the_background(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watched = RecordedWatermarkFile(tmp_path, monkeypatch, Watermark(IDENTITY, members=(member("n1"),)))
    watched.watermark_file.update_members([member("n1")])
    watched.watermark_file.update_members([])
    for count in range(2, 6):
        watched.watermark_file.update_members([member(f"n{n + 1}") for n in range(count)])
    await watched.watermark_file.reserve(5, durable=0)
    await watched.watermark_file.close(0)
    kept = read_watermark(tmp_path)
    assert kept is not None and [m.name for m in kept.members] == ["n1", "n2", "n3", "n4", "n5"]
    assert len(watched.writes) <= 4, "changes during a write are coalesced"


@pytest.mark.anyio
async def test_the_clock_of_the_last_apply_only_grows_until_it_is_lowered(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watched = RecordedWatermarkFile(tmp_path, monkeypatch, Watermark(IDENTITY))

    def kept() -> dict[bytes, int]:
        found = read_watermark(tmp_path)
        assert found is not None and found == watched.watermark_file.watermark
        return found.applied

    await watched.watermark_file.advance_applied({ACTOR: 2, OTHER: 1})
    await watched.watermark_file.advance_applied({ACTOR: 1, OTHER: 1})
    assert kept() == {ACTOR: 2, OTHER: 1} and len(watched.writes) == 1, "an older clock changes nothing"
    await asyncio.gather(
        watched.watermark_file.advance_applied({ACTOR: 3}),
        watched.watermark_file.advance_applied({OTHER: 5}),
        watched.watermark_file.reserve(7),
    )
    assert kept() == {ACTOR: 3, OTHER: 5} and watched.watermark_file.watermark.ceiling >= 7
    watched.broken = True
    with pytest.raises(UnavailableError):
        await watched.watermark_file.advance_applied({ACTOR: 4})
    watched.broken = False
    assert kept() == {ACTOR: 3, OTHER: 5}
    await watched.watermark_file.lower_applied({ACTOR: 9, OTHER: 6})
    assert kept() == {ACTOR: 3, OTHER: 5}
    await watched.watermark_file.lower_applied({ACTOR: 1})
    assert kept() == {ACTOR: 1}
    await watched.watermark_file.close(7)
    assert kept() == {ACTOR: 1}


@pytest.mark.anyio
async def test_a_restored_node_waits_for_members_that_only_it_remembers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The sponsor of these members may be gone, and they may have edits that this host applied.

    An admin must confirm that they no longer exist.
    """
    before = Watermark(IDENTITY, members=(member("n2"), member("n3")), restored=True, applied={ACTOR: 5, OTHER: 4})
    watched = RecordedWatermarkFile(tmp_path, monkeypatch, before)
    watched.watermark_file.mark_caught_up({ACTOR: 5}, lambda actor: actor == member("n2").actor)
    watched.watermark_file.update_members([member("n2")])
    await watched.watermark_file.reserve(0)
    assert not watched.writes and watched.watermark_file._flush_task is None
    await watched.watermark_file.accept_loss({ACTOR: 5})
    assert watched.writes == [msgspec.structs.replace(before, restored=False, least=5, ceiling=5, applied={ACTOR: 5})]
    await watched.watermark_file.accept_loss({ACTOR: 5})
    assert len(watched.writes) == 1, "no loss is left to accept"
    await watched.watermark_file.close(5)


def known(_: bytes) -> bool:
    return True


@pytest.mark.anyio
async def test_a_node_stays_restored_until_it_has_caught_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watched = RecordedWatermarkFile(
        tmp_path, monkeypatch, Watermark(IDENTITY, least=3, ceiling=90, restored=True, applied={ACTOR: 20, OTHER: 4})
    )
    watched.watermark_file.mark_caught_up({ACTOR: 8, OTHER: 5}, known)
    while not watched.writes:
        await asyncio.sleep(0.001)
    watched.watermark_file.mark_caught_up({ACTOR: 9}, known)
    assert watched.writes == [Watermark(IDENTITY, least=8, ceiling=90, applied={ACTOR: 8, OTHER: 4})], (
        "edits that no peer has are no longer awaited"
    )
    await watched.watermark_file.set_epoch(12)
    assert read_watermark(tmp_path) == msgspec.structs.replace(watched.writes[0], epoch=12)
    await asyncio.gather(*(watched.watermark_file.reserve(90 + n, durable=8) for n in range(40)))
    assert len(watched.writes) == 3, "concurrent calls share one write"
    await watched.watermark_file.close(100)
