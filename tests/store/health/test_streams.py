"""Health streams: merging, heartbeat ages and rejection of invalid deltas."""

import hashlib
import math
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from gossip.wire import codec
from gossip.wire.messages import Delta
from store.health.cells import Cell, PackedCell
from store.health.plain_json import MAX_DETAIL_DEPTH, is_plain_json
from store.health.storage_format import decode_stream, encode_stream
from store.health.streams import (
    ABSENT_STATE,
    SMALL_STREAM_BYTES,
    UNKNOWN_AGE_MS,
    CellEntry,
    Head,
    HealthDelta,
    HealthStream,
    MergeResult,
    OwnStream,
    Truncation,
    digest_entry,
    new_stream,
)
from store.limits import LIMITS, Limit, limit

ACTOR = b"a" * 16
HOLDERS = 3


def sign(body: bytes) -> bytes:
    return hashlib.sha512(b"n1" + body).digest()


def verify(body: bytes, signature: bytes) -> bool:
    return signature == sign(body)


def cell(name: str, state: str = "healthy", **more: Any) -> Cell:
    return Cell("multipath.map", name, state, **more)


def cell_states(stream: HealthStream) -> dict[str, str]:
    return {c.id: c.state for c in stream.cells()}


def own_stream(epoch: int = 1, now_ms: int = 0) -> OwnStream:
    return OwnStream("n1", ACTOR, epoch, sign, now_ms)


def holder_of(source: OwnStream, now_ms: int = 0) -> HealthStream:
    stream, result = new_stream(source.stream.delta(None, now_ms), now_ms, verify)
    assert result is MergeResult.TAKEN
    assert stream is not None
    return stream


def receive_heartbeat(held: HealthStream, source: OwnStream, age_ms: int, now_ms: int) -> MergeResult:
    return held.merge_heartbeat(source.stream.head, source.stream.signature, age_ms, now_ms, verify)


@dataclass
class Message:
    """A delta in flight, with its send time and the amount by which earlier hops may have understated its age."""

    delta: HealthDelta
    sent_ms: int
    slack_ms: int


class StreamMachine(RuleBasedStateMachine):
    """One node reports, and the holders relay its stream to each other over an unreliable network, in virtual time."""

    def __init__(self) -> None:
        super().__init__()
        self.now = 1_000
        self.epoch = 1
        self.source = own_stream(1, self.now)
        self.interval_ms = {(1, 0): self.now}
        self.holders: list[HealthStream | None] = [None] * HOLDERS
        self.slack = [0] * HOLDERS
        self.in_flight: list[Message] = []

    @initialize()
    def start(self) -> None:
        self.report({"m0": "healthy"})

    @rule(cells=st.dictionaries(st.sampled_from([f"m{n}" for n in range(5)]), st.sampled_from(["healthy", "degraded", "failed"])))
    def report(self, cells: dict[str, str]) -> None:
        before = cell_states(self.source.stream)
        moved = self.source.report([cell(name, state) for name, state in cells.items()], self.now)
        assert moved == (before != cells)
        assert cell_states(self.source.stream) == cells
        if moved:
            self.interval_ms[self.source.stream.head.heartbeat_position] = self.now

    @rule()
    def heartbeat(self) -> None:
        before = self.source.stream.head
        self.source.heartbeat(self.now)
        assert self.source.stream.head.content == before.content
        self.interval_ms[self.source.stream.head.heartbeat_position] = self.now

    @rule(ms=st.integers(1, 5_000))
    def pass_time(self, ms: int) -> None:
        self.now += ms

    @rule()
    def restart(self) -> None:
        self.epoch += 1
        self.source = own_stream(self.epoch, self.now)
        self.interval_ms[(self.epoch, 0)] = self.now

    @rule(data=st.data(), base=st.none() | st.tuples(st.integers(1, 4), st.integers(0, 20)))
    def send(self, data: st.DataObject, base: tuple[int, int] | None) -> None:
        """Send a delta from any node and any base position, even one that no node has."""
        choice = data.draw(st.integers(-1, HOLDERS - 1))
        stream = self.source.stream if choice < 0 else self.holders[choice]
        if stream is not None:
            slack = 0 if choice < 0 else self.slack[choice]
            self.in_flight.append(Message(stream.delta(base, self.now), self.now, slack))

    @precondition(lambda self: self.in_flight)
    @rule(data=st.data(), to=st.integers(0, HOLDERS - 1), keep=st.booleans())
    def deliver(self, data: st.DataObject, to: int, keep: bool) -> None:
        """Deliver any message in any order. A message may be duplicated, or lost if it is never chosen."""
        position = data.draw(st.integers(0, len(self.in_flight) - 1))
        message = self.in_flight[position]
        if not keep:
            del self.in_flight[position]
        held = self.holders[to]
        before = held.head if held else None
        if held is None or held.head.epoch < message.delta.head.epoch:
            stream, result = new_stream(message.delta, self.now, verify)
            if stream is not None:
                self.holders[to] = held = stream
        else:
            result = held.merge(message.delta, self.now, verify)
        assert result in (MergeResult.TAKEN, MergeResult.BEAT, MergeResult.OLD, MergeResult.GAP)
        if held is not None and (before is None or held.head.heartbeat_position > before.heartbeat_position):
            assert result in (MergeResult.TAKEN, MergeResult.BEAT)
            self.slack[to] = max(message.slack_ms + self.now - message.sent_ms, self.inherited_slack(to, before))
        if before is not None and held is not None:
            assert held.head.content >= before.content
            assert held.head.heartbeat_position >= before.heartbeat_position

    def inherited_slack(self, holder: int, before: Head | None) -> int:
        """Return by how much a new head may seem too young, because it never counts as older than the head `before` it."""
        head = self.holders[holder].head
        if before is None or before.epoch != head.epoch:
            return 0
        return max(0, self.slack[holder] - (self.interval_ms[head.heartbeat_position] - self.interval_ms[before.heartbeat_position]))

    @invariant()
    def copies_match_the_source(self) -> None:
        for stream, slack in zip(self.holders, self.slack, strict=True):
            if stream is None:
                continue
            assert all(e.seq <= stream.head.seq for e in stream.entries.values())
            if stream.head.content == self.source.stream.head.content:
                assert cell_states(stream) == cell_states(self.source.stream)
                assert stream.map_hash == self.source.stream.map_hash
            true_age = self.now - self.interval_ms[stream.head.heartbeat_position]
            assert true_age - slack <= stream.age_ms(self.now) <= true_age

    def teardown(self) -> None:
        """Check that all holders converge once messages get through."""
        for position, held in enumerate(self.holders):
            before = held.head if held else None
            base = held.head.content if held else None
            delta = self.source.stream.delta(base, self.now)
            if held is None or held.head.epoch < delta.head.epoch:
                stream, result = new_stream(delta, self.now, verify)
                assert stream is not None
                held = self.holders[position] = stream
            else:
                result = held.merge(delta, self.now, verify)
            assert result in (MergeResult.TAKEN, MergeResult.BEAT, MergeResult.OLD)
            assert held.head == self.source.stream.head
            assert cell_states(held) == cell_states(self.source.stream)
            understated = self.source.stream.age_ms(self.now) - held.age_ms(self.now)
            assert 0 <= understated <= self.inherited_slack(position, before) or result is MergeResult.OLD


StreamMachine.TestCase.settings = settings(stateful_step_count=40)
TestStreams = StreamMachine.TestCase


def test_an_equal_snapshot_does_not_advance_the_stream() -> None:
    source = own_stream()
    assert source.report([cell("m1", measures={"sysfs": "dm-0"}, observed_at=1.0)], 10)
    head = source.stream.head
    assert not source.report([cell("m1", measures={"sysfs": "dm-7"}, observed_at=2.0)], 20)
    assert source.stream.head == head
    assert source.report([cell("m1", detail={"alias": "x"})], 30)
    assert source.stream.head.seq == head.seq + 1


def test_a_removed_cell_becomes_absent_and_can_come_back() -> None:
    source = own_stream()
    source.report([cell("m1"), cell("m2")], 0)
    held = holder_of(source)
    source.report([cell("m2")], 10)
    delta = source.stream.delta(held.head.content, 10)
    assert [(e.cell.id, e.cell.state) for e in delta.cells] == [("m1", ABSENT_STATE)]
    assert held.merge(delta, 10, verify) is MergeResult.TAKEN
    assert cell_states(held) == {"m2": "healthy"}
    source.report([cell("m1"), cell("m2")], 20)
    assert held.merge(source.stream.delta(held.head.content, 20), 20, verify) is MergeResult.TAKEN
    assert cell_states(held) == {"m1": "healthy", "m2": "healthy"}


def test_cells_of_other_nodes_are_always_packed() -> None:
    source = own_stream()
    source.report([cell("m1", detail={"x": 1})], 0)
    first = holder_of(source)
    source.report([cell("m1", detail={"x": 1}), cell("m2", detail={"y": [2]}, measures={"z": 3})], 1)
    assert first.merge(source.stream.delta(first.head.content, 1), 1, verify) is MergeResult.TAKEN
    second, _ = new_stream(first.delta(None, 2), 2, verify)
    assert second is not None
    for stream in (first, second, decode_stream(encode_stream(second), 3)):
        assert [type(held.cell) for held in stream.entries.values()] == [PackedCell, PackedCell]
        sent = msgspec.msgpack.decode(msgspec.msgpack.encode(stream.delta(None, 3)), type=HealthDelta)
        assert {e.cell.key: e for e in sent.cells} == {e.cell.key: e for e in source.stream.delta(None, 3).cells}
        assert stream.entries == first.entries
    assert [type(held.cell) for held in source.stream.entries.values()] == [Cell, Cell]


def test_an_empty_stream_is_a_stream() -> None:
    assert cell_states(holder_of(own_stream())) == {}


def test_a_delta_that_starts_later_is_a_gap() -> None:
    source = own_stream()
    held = holder_of(source)
    for n in range(3):
        source.report([cell(f"m{n}")], n)
    assert held.merge(source.stream.delta((1, 2), 5), 5, verify) is MergeResult.GAP
    assert new_stream(source.stream.delta((1, 2), 5), 5, verify) == (None, MergeResult.GAP)
    assert held.merge(source.stream.delta((1, 0), 5), 5, verify) is MergeResult.TAKEN


@pytest.mark.parametrize("base", [(1, 1), None])
def test_a_map_that_is_not_the_signed_one_is_a_mismatch_and_changes_nothing(base: tuple[int, int] | None) -> None:
    source = own_stream()
    source.report([cell("m1")], 0)
    held = holder_of(source)
    source.report([cell("m1", "failed")], 10)
    delta = source.stream.delta(base, 10)
    lie = msgspec.structs.replace(delta, cells=(CellEntry(2, cell("m1")),))
    before = (held.head, cell_states(held), held.age_ms(20))
    assert held.merge(lie, 20, verify) is MergeResult.MISMATCH
    assert (held.head, cell_states(held), held.age_ms(20)) == before
    assert held.merge(delta, 20, verify) is MergeResult.TAKEN
    assert cell_states(held) == {"m1": "failed"}


def altered(entry: CellEntry, **changes: Any) -> CellEntry:
    return CellEntry(entry.seq, msgspec.structs.replace(entry.cell, **changes))


@pytest.mark.parametrize(
    "lie",
    [
        pytest.param(lambda old, gone, new: (old, gone, altered(new, state="healthy")), id="state"),
        pytest.param(lambda old, gone, new: (old, gone, altered(new, reasons=("x",))), id="reasons"),
        pytest.param(lambda old, gone, new: (old, gone, altered(new, detail={"y": 1})), id="detail"),
        pytest.param(lambda old, gone, new: (old, gone, altered(new, measures={"faults": 9})), id="measures"),
        pytest.param(lambda old, gone, new: (old, gone, altered(new, observed_at=1.0)), id="observed_at"),
        pytest.param(lambda old, gone, new: (old, gone, CellEntry(1, new.cell)), id="seq"),
        pytest.param(lambda old, gone, new: (old, new), id="without the one that is gone"),
        pytest.param(lambda old, gone, new: (old, altered(gone, state="healthy"), new), id="back again"),
        pytest.param(lambda old, gone, new: (old, gone), id="without the new one"),
        pytest.param(lambda old, gone, new: (old, gone, new, altered(new, id="m9")), id="one more"),
        pytest.param(lambda old, gone, new: (old, altered(old, id="m1", state=ABSENT_STATE), altered(gone, id="m0")), id="names swapped"),
    ],
)
def test_a_relay_can_change_nothing_and_leave_out_nothing(lie: Any) -> None:
    source = own_stream()
    source.report([cell("m0"), cell("m1")], 0)
    source.report([cell("m0"), cell("m2", "failed", detail={"x": 1}, measures={"faults": 2}, observed_at=7.0)], 1)
    delta = source.stream.delta(None, 1)
    entries = {e.cell.id: e for e in delta.cells}
    reported = lie(entries["m0"], entries["m1"], entries["m2"])
    assert new_stream(msgspec.structs.replace(delta, cells=reported), 1, verify) == (None, MergeResult.MISMATCH)
    assert new_stream(msgspec.structs.replace(delta, cells=tuple(reversed(delta.cells))), 1, verify)[1] is MergeResult.TAKEN


def test_a_heartbeat_that_the_node_did_not_sign_is_forged() -> None:
    source = own_stream()
    source.report([cell("m1")], 0)
    held = holder_of(source)
    head, signature = source.stream.head, source.stream.signature
    for beat in (head.beat + 1, 2**53):
        assert held.merge_heartbeat(Head(ACTOR, 1, head.seq, beat), signature, 0, 10, verify) is MergeResult.FORGED
        delta = msgspec.structs.replace(source.stream.delta(None, 0), head=Head(ACTOR, 1, head.seq, beat))
        assert held.merge(delta, 10, verify) is MergeResult.FORGED
        assert new_stream(delta, 10, verify) == (None, MergeResult.FORGED)
    assert held.head == head
    source.heartbeat(20)
    assert receive_heartbeat(held, source, 0, 20) is MergeResult.BEAT
    assert held.delta(None, 20).signature == source.stream.signature, "a node that receives it through a relay can verify it too"


def test_only_a_heartbeat_that_would_be_accepted_is_verified() -> None:
    source = own_stream()
    source.report([cell("m1")], 0)
    held = holder_of(source)

    def never(_body: bytes, _signature: bytes) -> bool:
        raise AssertionError("nothing is new")

    assert held.merge_heartbeat(held.head, b"", 0, 10, never) is MergeResult.OLD
    assert held.merge_heartbeat(Head(ACTOR, 1, 7, 99), b"", 0, 10, never) is MergeResult.OLD
    assert held.merge_heartbeat(Head(ACTOR, 1, 1, 99), b"", UNKNOWN_AGE_MS, 10, never) is MergeResult.OLD


_DETAILS = st.dictionaries(
    st.text(max_size=4),
    st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.floats(allow_nan=False) | st.lists(st.text()),
    max_size=4,
)


@given(st.integers(0, 2**53), st.text(), st.lists(st.text(), max_size=3), _DETAILS, _DETAILS, st.integers(0, 9) | st.floats(0, 2e9))
def test_an_entry_digest_is_the_same_on_every_node(seq: int, state: str, reasons: Any, detail: Any, measures: Any, at: float) -> None:
    entry = CellEntry(seq, Cell("multipath.map", "m1", state, tuple(reasons), detail, measures, at))
    came = msgspec.msgpack.decode(msgspec.msgpack.encode(entry), type=CellEntry)
    assert digest_entry(came) == digest_entry(entry)


def test_a_stream_that_grows_too_large_loses_measures_then_lists_then_all_detail(monkeypatch: pytest.MonkeyPatch) -> None:
    def snapshot(paths: int, word: int) -> list[Cell]:
        return [
            cell(f"m{n}", "degraded", reasons=("path-lost",), detail={"alias": "a" * word, "path_list": ["p" * 50] * paths},
                 measures={"devs": "d" * 500}, observed_at=5.0)
            for n in range(10)
        ]  # fmt: skip

    monkeypatch.setitem(LIMITS, "stream_bytes", Limit(10_000, "bytes", "", ""))
    source = own_stream()
    steps = [
        (2, 1, Truncation.NOTHING),
        (15, 1, Truncation.MEASURES),
        (25, 1, Truncation.LISTS),
        (1, 1_000, Truncation.DETAIL),
        (2, 3, Truncation.NOTHING),
    ]
    for now, (paths, word, cut) in enumerate(steps):
        assert source.report(snapshot(paths, word), now)
        shown_cell = source.stream.entries["multipath.map", "m3"].cell
        assert source.truncation is cut
        assert source.stream.size <= 10_000
        assert bool(shown_cell.measures) == (cut is Truncation.NOTHING)
        assert ("path_list" in shown_cell.detail) == (cut < Truncation.LISTS)
        assert ("alias" in shown_cell.detail) == (cut < Truncation.DETAIL)
        assert shown_cell.reasons == (("path-lost",) if cut < Truncation.LISTS else ("path-lost", "truncated"))
        assert shown_cell.state == "degraded"
        assert not source.report(snapshot(paths, word), now), "the same again moves nothing"
        assert cell_states(holder_of(source)) == cell_states(source.stream)


def test_a_map_that_is_too_large_is_refused_as_soon_as_its_size_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    source = own_stream()
    source.report([cell(f"m{n}", detail={"x": "y" * 100}) for n in range(20)], 0)
    delta = source.stream.delta(None, 0)
    assert new_stream(msgspec.structs.replace(delta, size=2**40), 0, verify) == (None, MergeResult.FORGED), "no other node can sign this"
    monkeypatch.setitem(LIMITS, "stream_cells", Limit(19, "cells", "", ""))
    assert new_stream(delta, 0, verify) == (None, MergeResult.OVERSIZED)
    monkeypatch.setitem(LIMITS, "stream_bytes", Limit(delta.size - 1, "bytes", "", ""))
    assert new_stream(msgspec.structs.replace(delta, cells=()), 0, verify) == (None, MergeResult.OVERSIZED)


def test_a_cell_from_beyond_its_head_is_a_mismatch() -> None:
    source = own_stream()
    source.report([cell("m1")], 0)
    delta = source.stream.delta(None, 0)
    assert new_stream(msgspec.structs.replace(delta, cells=(CellEntry(9, cell("m1")),)), 0, verify) == (None, MergeResult.MISMATCH)


def test_a_wrong_signature_is_forged() -> None:
    source = own_stream()
    held = holder_of(source)
    source.report([cell("m1")], 0)
    good = source.stream.delta((1, 0), 0)
    for bad in (
        msgspec.structs.replace(good, signature=bytes(64)),
        msgspec.structs.replace(good, head=Head(ACTOR, 1, 2, 9)),
        msgspec.structs.replace(good, map_hash=bytes(32), cells=()),
    ):
        assert held.merge(bad, 5, verify) is MergeResult.FORGED
        assert new_stream(bad, 5, verify) == (None, MergeResult.FORGED)
    assert held.head.seq == 0


def test_one_position_with_two_contents_is_equivocation() -> None:
    one, two = own_stream(), own_stream()
    one.report([cell("m1")], 0)
    two.report([cell("m1", "failed")], 0)
    held = holder_of(one)
    assert held.merge(two.stream.delta(None, 0), 5, verify) is MergeResult.EQUIVOCATION
    assert cell_states(held) == {"m1": "healthy"}
    forged = msgspec.structs.replace(two.stream.delta(None, 0), signature=bytes(64))
    assert held.merge(forged, 5, verify) is MergeResult.FORGED


def test_a_heartbeat_for_other_content_is_not_accepted() -> None:
    source = own_stream()
    held = holder_of(source)
    source.report([cell("m1")], 0)
    assert receive_heartbeat(held, source, 0, 100) is MergeResult.OLD
    assert held.age_ms(100) == 100


def test_an_age_adds_up_over_hops_without_any_shared_clock() -> None:
    source = own_stream(now_ms=0)
    source.report([cell("m1")], 0)
    first, _ = new_stream(source.stream.delta(None, 300), 1_000_300, verify)  # another clock entirely
    assert first is not None
    second, _ = new_stream(first.delta(None, 1_002_300), 77, verify)
    assert second is not None
    assert second.age_ms(77) == 2_300
    assert second.age_ms(1_077) == 3_300
    assert second.age_ms(50) == 2_300  # a clock that stepped back makes nothing younger


def test_a_newer_heartbeat_or_report_is_never_older_than_the_one_before_it() -> None:
    source = own_stream()
    source.report([cell("m1")], 0)
    held = holder_of(source)
    source.heartbeat(1_000)
    assert receive_heartbeat(held, source, 20_000, 1_100) is MergeResult.BEAT
    assert held.age_ms(1_100) == 1_100
    source.report([cell("m1", "failed")], 2_000)
    overstated = msgspec.structs.replace(source.stream.delta(None, 2_000), age_ms=20_000)
    assert held.merge(overstated, 2_100, verify) is MergeResult.TAKEN
    assert held.age_ms(2_100) == 2_100
    first, _ = new_stream(overstated, 2_100, verify)
    assert first is not None
    assert first.age_ms(2_100) == 20_000


def test_an_older_epoch_is_ignored_and_a_newer_one_starts_a_new_stream() -> None:
    old, new = own_stream(1), own_stream(2)
    old.report([cell("m1")], 0)
    new.report([cell("m2")], 0)
    held = holder_of(new)
    assert held.merge(old.stream.delta(None, 0), 0, verify) is MergeResult.OLD
    assert old.stream.delta((2, 1), 0).base == 0
    assert held.delta((1, 1), 0).base == 0


def test_a_stored_stream_is_not_fresh_until_a_heartbeat_arrives() -> None:
    source = own_stream()
    source.report([cell("m1", detail={"paths": {"usable": 1}}), cell("m2")], 0)
    source.report([cell("m1")], 0)
    held = decode_stream(encode_stream(holder_of(source)), 50)
    assert [CellEntry(e.seq, e.cell.decoded()) for e in held.entries.values()] == [
        CellEntry(e.seq, e.cell.decoded()) for e in source.stream.entries.values()
    ]
    assert held.map_hash == source.stream.map_hash
    assert held.head == source.stream.head
    fresh = [held.fresh]
    assert held.age_ms(60) >= UNKNOWN_AGE_MS
    assert held.merge(source.stream.delta(None, 60), 60, verify) is MergeResult.OLD
    fresh.append(held.fresh)
    source.heartbeat(70)
    assert receive_heartbeat(held, source, 5, 75) is MergeResult.BEAT
    fresh.append(held.fresh)
    assert fresh == [False, False, True]
    assert held.age_ms(80) == 10


def test_a_stream_loaded_from_disk_does_not_refresh_other_nodes() -> None:
    source = own_stream()
    source.report([cell("m1")], 0)
    listener = holder_of(source)
    source.heartbeat(10)
    restarted = decode_stream(encode_stream(source.stream), 20)
    reported = restarted.delta(None, 30)
    assert (
        listener.merge_heartbeat(reported.head, reported.signature, reported.age_ms, 30, verify) is MergeResult.OLD
    )  # an honest age of an older beat is worth more
    assert listener.age_ms(30) == 30
    newcomer, result = new_stream(reported, 30, verify)
    assert result is MergeResult.TAKEN
    assert newcomer is not None
    assert not newcomer.fresh
    assert newcomer.age_ms(30) >= UNKNOWN_AGE_MS


@pytest.mark.parametrize("damage", [lambda b: b[:-1], lambda b: b.replace(b"healthy", b"failing"), lambda b: b"", lambda b: b"\xc1" + b])
def test_a_damaged_row_is_a_value_error(damage: Any) -> None:
    source = own_stream()
    source.report([cell("m1")], 0)
    with pytest.raises(ValueError, match="damaged"):
        decode_stream(damage(encode_stream(source.stream)), 0)


@pytest.mark.parametrize(
    ("detail", "plain"),
    [
        ({"a": [1, 2.5, "x", None, True, {"b": []}]}, True),
        ({"a": float("nan")}, False),
        ({"a": float("inf")}, False),
        ({"a": b"bytes"}, False),
        ({"a": {1: 2}}, False),
        ({"a": msgspec.msgpack.Ext(5, b"x")}, False),
        (msgspec.json.decode(b'{"a":' * (MAX_DETAIL_DEPTH - 1) + b"{}" + b"}" * (MAX_DETAIL_DEPTH - 1)), True),
        (msgspec.json.decode(b'{"a":' * (MAX_DETAIL_DEPTH + 1) + b"{}" + b"}" * (MAX_DETAIL_DEPTH + 1)), False),
    ],
)
def test_plain_json_detection(detail: Any, plain: bool) -> None:
    assert is_plain_json(cell("m1", detail=detail)) is plain
    assert is_plain_json(cell("m1", measures=detail)) is plain
    assert not is_plain_json(cell("m1", observed_at=float("nan")))


@pytest.mark.slow
def test_cells_that_are_gone_do_not_pile_up() -> None:
    source = own_stream()
    half = limit("stream_cells") // 2 + 1
    source.report([cell(f"a{n}") for n in range(half)], 0)
    held = holder_of(source)
    source.report([cell(f"b{n}") for n in range(half)], 1)
    assert len(source.stream.entries) == len(cell_states(source.stream)) == half
    # A node that still has the dropped cells, or missed their removal, detects the mismatch and requests the full stream.
    assert held.merge(source.stream.delta(held.head.content, 2), 2, verify) is MergeResult.MISMATCH
    assert held.merge(source.stream.delta(None, 2), 2, verify) is MergeResult.TAKEN
    assert cell_states(held) == cell_states(source.stream)


def plain_by_definition(value: object) -> bool:
    if isinstance(value, dict):
        return all(isinstance(key, str) and plain_by_definition(item) for key, item in value.items())
    if isinstance(value, list):
        return all(map(plain_by_definition, value))
    return math.isfinite(value) if isinstance(value, float) else not isinstance(value, bytes)


ANYTHING = st.recursive(
    st.sampled_from([None, True, 7, 0.5, "text", b"bytes", math.inf]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["b", "a", "c", 1]), inner, max_size=3),
    max_leaves=6,
)


@given(ANYTHING, ANYTHING)
def test_plainness_and_entry_digests_match_the_protocol(one: Any, other: Any) -> None:
    made = cell("m1", detail={"z": one, "a": 1}, measures={"x": other}, observed_at=3)
    assert is_plain_json(made) is plain_by_definition([one, other])
    if is_plain_json(made):
        text = msgspec.msgpack.encode((300, made.kind, "m1", "healthy", (), made.detail, made.measures, 3.0), order="deterministic")
        assert digest_entry(CellEntry(300, made)) == (hashlib.sha256(text).digest(), len(text))


ODD = [b"x", math.nan, -math.inf, 1.7976931348623157e308, 2**64 - 1, msgspec.msgpack.Ext(5, b"x"), datetime(2020, 1, 1, tzinfo=UTC)]


def assert_codec_agrees_with_is_plain_json(made: Cell) -> None:
    sent = msgspec.structs.replace(own_stream().stream.delta(None, 0), cells=(CellEntry(1, cell("m0")), CellEntry(1, made)))
    frames = codec.encode_message(Delta(health=(sent,)))
    if is_plain_json(made):
        assert codec.decode_message(*frames) == msgspec.msgpack.decode(frames[1], type=Delta)
    else:
        with pytest.raises(codec.BadMessage, match="not plain data"):
            codec.decode_message(*frames)


@given(ANYTHING, ANYTHING, st.sampled_from([3.0, 0.0, math.nan, math.inf]))
def test_a_received_cell_is_validated_like_a_local_one(one: Any, other: Any, at: float) -> None:
    assert_codec_agrees_with_is_plain_json(cell("m1", detail={"z": one}, measures={"x": other}, observed_at=at))


@pytest.mark.parametrize("value", [*ODD, {b"k": 1}, {None: 1}, {1: 1}, {("k",): 1}, []])
def test_a_received_cell_is_validated_like_a_local_one_at_every_depth(value: Any) -> None:
    for depth in range(MAX_DETAIL_DEPTH + 2):
        assert_codec_agrees_with_is_plain_json(cell("m1", detail={"z": value}))
        assert_codec_agrees_with_is_plain_json(cell("m1", measures={"z": value}))
        value = [value] if depth % 2 else {"a": value}


@pytest.mark.parametrize(
    ("size", "state", "compressed"),
    [(1_000, "healthy", False), (SMALL_STREAM_BYTES, "healthy", True), (SMALL_STREAM_BYTES, "degraded", False)],
)
def test_only_sound_cells_of_large_maps_are_stored_compressed(size: int, state: str, compressed: bool) -> None:
    source, made = own_stream(), msgspec.structs.replace(cell("m1", detail={"x": "a" * size}), state=state)
    source.report([made], 0)
    stream, _ = new_stream(source.stream.delta(None, 0), 0, verify)
    assert stream is not None and decode_stream(encode_stream(stream), 0).entries == stream.entries
    (held,) = stream.cells()
    assert isinstance(held, PackedCell) and held.decoded() == made and (len(held.body) < size) is compressed


@given(st.lists(st.tuples(st.sampled_from(["healthy", "failed"]), st.sampled_from([(), ("r",)]), st.sampled_from([{"a": 1}, {"a": 2}]))))
def test_cells_that_share_details_are_reported_like_copies(steps: list[Any]) -> None:
    shared, copied = (OwnStream("n1", bytes(16), 1, lambda _: b"s", 0) for _ in range(2))
    for state, reasons, detail in steps:
        assert shared.report([Cell("k", "i", state, reasons, detail)], 0) == copied.report([Cell("k", "i", state, reasons, {**detail})], 0)
        assert shared.stream.map_hash == copied.stream.map_hash


def test_a_cell_that_repeats_the_previous_one_is_not_inspected() -> None:
    source, fitted = own_stream(), []

    def fit(found: Cell) -> Cell:
        fitted.append(found.id)
        return found

    a, b, c = (cell(name, detail={"paths": 2}) for name in "abc")
    assert source.report([a, b, c], 0, fit)
    assert not source.report([c, b, msgspec.structs.replace(a, observed_at=1.0)], 1, fit)
    assert source.report([a, msgspec.structs.replace(b, state="failed"), cell("d")], 2, fit)
    assert cell_states(source.stream) == {"a": "healthy", "b": "failed", "d": "healthy"}
    assert source.report([a, c], 3, fit)
    assert cell_states(holder_of(source)) == {"a": "healthy", "c": "healthy"}
    assert fitted == list("abcbdc")


CELLS = [cell(name, state, detail={"x": size * "x"}) for name in "abcd" for state in ("healthy", "failed", "absent") for size in (1, 400)]


@given(st.lists(st.one_of(st.lists(st.sampled_from(CELLS), max_size=4), st.tuples(st.integers(0, 3), st.sampled_from(CELLS)))))
def test_cells_that_keep_their_positions_are_reported_like_copies(steps: list[Any]) -> None:
    kept, copied, cells = own_stream(), own_stream(), []
    holder = holder_of(kept)
    for step in steps:
        cells = step if isinstance(step, list) else [*cells[: step[0]], step[1], *cells[step[0] + 1 :]]
        copies = [msgspec.structs.replace(each, detail={**each.detail}) for each in cells]
        assert kept.report(cells, 0) == copied.report(copies, 0)
        assert cell_states(kept.stream) == {each.id: each.state for each in cells if each.state != "absent"}
        holder.merge(kept.stream.delta(holder.head.content, 0), 0, verify)
        rebuilt = decode_stream(encode_stream(kept.stream), 0)
        assert len({(each.map_hash, each.size) for each in (kept.stream, copied.stream, holder, rebuilt)}) == 1
