"""The frame codec: any bytes are decoded or refused, and oversized or deeply nested data is never unpacked."""

import struct
from contextlib import suppress
from itertools import pairwise
from typing import Any

import msgpack
import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec import inspect

from gossip.wire import codec
from gossip.wire.codec import (
    HEADER_BYTES,
    MAJOR,
    MINOR,
    BadMessage,
    UnknownClass,
    batch_by_size,
    decode_message,
    encode_message,
    session_of,
    size_limit,
)
from gossip.wire.messages import (
    MESSAGE_TYPES,
    Chunk,
    Delta,
    Digest,
    Fetch,
    Hello,
    Ping,
    Probe,
    Ranges,
    StreamVersion,
    WireMessage,
    class_name,
)
from store.limits import limit

PLAIN = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**63) | st.floats(allow_nan=False, allow_infinity=False) | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner, max_size=3),
    max_leaves=8,
)


def any_of(type_: inspect.Type) -> st.SearchStrategy[Any]:
    """Return a strategy for short values within the limits of a field."""
    match type_:
        case inspect.StructType(cls, fields):
            return st.builds(cls, **{field.name: any_of(field.type) for field in fields})
        case inspect.TupleType(items):
            return st.tuples(*map(any_of, items))
        case inspect.VarTupleType(item):
            return st.lists(any_of(item), max_size=3).map(tuple)
        case inspect.DictType(key, value):
            return st.dictionaries(any_of(key), any_of(value), max_size=3)
        case inspect.BytesType(least, most):
            return st.binary(min_size=least or 0, max_size=min(most or 40, 40))
        case inspect.IntType(ge=least, le=most):
            return st.integers(least, most)
        case inspect.StrType(max_length=most):
            return st.text(max_size=min(most or 20, 20))
        case inspect.BoolType():
            return st.booleans()
        case inspect.FloatType():
            return st.floats(0, 2e9)
        case inspect.AnyType():
            return PLAIN
    raise AssertionError(f"no field has been a {type_} so far")


MESSAGES: st.SearchStrategy[WireMessage] = st.one_of(*(any_of(inspect.type_info(kind)) for kind in MESSAGE_TYPES.values()))


def frames(
    number: int, body: bytes, *, magic: bytes = b"PMSH", major: int = MAJOR, minor: int = MINOR, length: int | None = None
) -> tuple[bytes, bytes]:
    return struct.pack(">4sBBBI8s", magic, major, minor, number, len(body) if length is None else length, bytes(8)), body


@given(MESSAGES)
def test_a_message_round_trips(message: WireMessage) -> None:
    header, body = encode_message(message, b"session!")
    assert len(header) == HEADER_BYTES == 19
    assert decode_message(header, body) == message
    assert session_of(header) == b"session!"


@given(st.binary(max_size=20), st.binary(max_size=100))
@example(b"", b"")
def test_any_frames_are_refused_cleanly(header: bytes, body: bytes) -> None:
    with pytest.raises((BadMessage, UnknownClass)):
        decode_message(header, body)


@given(st.integers(0, 255), st.binary(max_size=200), st.integers(0, 255))
def test_any_body_is_a_message_or_refused(number: int, body: bytes, minor: int) -> None:
    try:
        message = decode_message(*frames(number, body, minor=minor))
    except BadMessage as fault:
        assert not fault.oversized
    except UnknownClass:
        assert number not in MESSAGE_TYPES
    else:
        assert number == message.CLASS


@given(MESSAGES, st.integers(0, 10**6), st.integers(0, 255))
def test_a_damaged_byte_is_a_message_or_refused(message: WireMessage, position: int, value: int) -> None:
    header, body = encode_message(message)
    damaged = bytearray(body)
    damaged[position % len(body)] = value
    with suppress(BadMessage):
        decode_message(header, bytes(damaged))


@given(MESSAGES, st.integers(0, 10**6))
def test_a_truncated_message_is_refused(message: WireMessage, position: int) -> None:
    header, body = encode_message(message)
    with pytest.raises(BadMessage):
        decode_message(header, body[: position % len(body)])


def test_fields_of_a_later_version_are_ignored() -> None:
    header, body = encode_message(Hello("c", "n1", bytes(16), 1, 1, bytes(16)))
    more = msgpack.packb({**msgpack.unpackb(body), "later": {"x": [1]}})
    assert decode_message(*frames(Hello.CLASS, more)) == decode_message(header, body)


def test_a_hello_of_another_major_version_is_read_and_nothing_else_is() -> None:
    _, body = encode_message(Hello("c", "n1", bytes(16), 7, 9, bytes(16)))
    hello = decode_message(*frames(Hello.CLASS, body, major=9))
    assert isinstance(hello, Hello)
    assert hello.version_min == 7
    with pytest.raises(BadMessage, match="version 9"):
        decode_message(*frames(Ping.CLASS, encode_message(Ping(1))[1], major=9))


@pytest.mark.parametrize("number", [0, max(MESSAGE_TYPES) + 1, 200, 255])
def test_an_unknown_class_has_its_own_error(number: int) -> None:
    with pytest.raises(UnknownClass):
        decode_message(*frames(number, b"whatever"))


@pytest.mark.parametrize(
    ("changed", "what"), [({"magic": b"HTTP"}, "magic"), ({"length": 3}, "3"), ({"length": 2**32 - 1}, "header specifies")]
)
def test_the_header_is_checked(changed: dict[str, Any], what: str) -> None:
    with pytest.raises(BadMessage, match=what):
        decode_message(*frames(Ping.CLASS, encode_message(Ping(1))[1], **changed))


class Untouched:
    """A decoder that must not be reached."""

    def decode(self, _: bytes) -> object:
        raise AssertionError("the limit comes first")


@pytest.mark.parametrize("kind", MESSAGE_TYPES.values())
def test_the_size_is_checked_before_anything_is_unpacked(kind: type[WireMessage], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(codec, "_decoders", dict.fromkeys(MESSAGE_TYPES, Untouched()))
    with pytest.raises(BadMessage) as caught:
        decode_message(*frames(kind.CLASS, bytes(size_limit(kind) + 1)))
    assert caught.value.oversized
    with pytest.raises(AssertionError):
        decode_message(*frames(kind.CLASS, bytes(size_limit(kind))))


def test_an_oversized_message_is_not_encoded() -> None:
    edit = bytes(limit("edit_bytes"))
    encode_message(Delta(edits=(edit,)))
    with pytest.raises(BadMessage) as caught:
        encode_message(Delta(edits=(edit, edit)))
    assert caught.value.oversized


def health(cell: Any) -> bytes:
    """Return a delta with one cell, given as plain msgpack data."""
    head = [bytes(16), 1, 1, 1]
    packed: bytes = msgpack.packb({"health": [["n1", head, 0, 0, bytes(32), 0, b"", [[1, cell]], 0, 1]]})
    return packed


def raw_detail(detail: bytes) -> bytes:
    marker = b"\xa6DETAIL"
    return health({"kind": "k", "id": "i", "state": "s", "detail": "DETAIL"}).replace(marker, detail)


@pytest.mark.parametrize("depth", [20, 900, 990, 5_000, 200_000])
def test_deep_nesting_is_refused(depth: int) -> None:
    with pytest.raises(BadMessage):
        decode_message(*frames(Delta.CLASS, raw_detail(b"\x81\xa1a" + b"\x91" * depth + b"\xc0")))
    for number in MESSAGE_TYPES:
        with pytest.raises(BadMessage):
            decode_message(*frames(number, b"\x91" * depth + b"\xc0"))


@pytest.mark.parametrize(
    "value", [{1: 2}, {1: 2, "x": 3}, {None: 1}, b"bytes", float("nan"), float("inf"), msgpack.ExtType(5, b"x"), msgpack.Timestamp(5)]
)
def test_health_that_is_no_plain_data_is_refused(value: Any) -> None:
    """Later processing, such as hashing or JSON encoding, could fail on such a value."""
    with pytest.raises(BadMessage):
        decode_message(*frames(Delta.CLASS, health({"kind": "k", "id": "i", "state": "s", "detail": {"a": value}})))


def test_plain_health_is_accepted() -> None:
    message = decode_message(*frames(Delta.CLASS, health({"kind": "k", "id": "i", "state": "s", "detail": {"a": [1, {"b": None}]}})))
    assert isinstance(message, Delta)
    assert message.health[0].cells[0].cell.detail == {"a": [1, {"b": None}]}


@pytest.mark.parametrize(
    ("number", "body"),
    [
        (Ping.CLASS, [-1]),
        (Ping.CLASS, [2**60]),
        (Probe.CLASS, ["n" * 256]),
        (Hello.CLASS, {"cluster": "c", "name": "n", "actor": b"x", "version_min": 1, "version_max": 1, "boot_nonce": bytes(16)}),
        (Digest.CLASS, {"clock": {}, "state_hash": bytes(31), "health": {}}),
        (Digest.CLASS, {"clock": {}, "state_hash": bytes(32), "health": {str(n): [[bytes(16), 1, 1, 1], 0] for n in range(2049)}}),
        (Digest.CLASS, {"clock": {}, "state_hash": bytes(32), "health": {}, "held": [[bytes(16), 1]] * 1025}),
        (Delta.CLASS, {"edits": [b""] * 8193}),
        (Delta.CLASS, {"health": [["n1", [bytes(16), 1, 1, 1], 0, 0, bytes(32), 0, b"", [], 0, 257]]}),
    ],
)
def test_limits_of_fields(number: int, body: Any) -> None:
    with pytest.raises(BadMessage):
        decode_message(*frames(number, msgpack.packb(body)))


@pytest.mark.parametrize(
    ("number", "body"),
    [
        (Fetch.CLASS, [b"x" * 17, 0]),
        (Fetch.CLASS, [b"", -1]),
        (Chunk.CLASS, [b"", 0, 0, b"", b"x" * (limit("chunk_bytes") + 1), 0]),
        (Chunk.CLASS, [b"", 0, 0, b"x" * 33, b"", 0]),
        (Chunk.CLASS, [b"", 0, 0, b"", b"", 60_001]),
        (Ranges.CLASS, {"number": 1, "clock": bytes(31)}),
        (Ranges.CLASS, {"number": 1, "clock": bytes(32), "ask": [["", "", 0, bytes(32)]] * (limit("repair_ranges") + 1)}),
        (Ranges.CLASS, {"number": 1, "clock": bytes(32), "ask": [["x" * 301, "", 0, bytes(32)]]}),
        (Ranges.CLASS, {"number": 1, "clock": bytes(32), "parts": [[0, False, [["", "", 0, bytes(32)]] * 17]]}),
        (Ranges.CLASS, {"number": 1, "clock": bytes(32), "parts": [[0, False, [], [["k", bytes(32), []]] * 17]]}),
        (
            Ranges.CLASS,
            {"number": 1, "clock": bytes(32), "parts": [[0, False, [], [["k", bytes(32), [[bytes(16), 1, bytes(32)]] * 65]]]]},
        ),
        (Ranges.CLASS, {"number": 1, "clock": bytes(32), "want": [[bytes(15), 1]]}),
        (Ranges.CLASS, {"number": 1, "clock": bytes(32), "edits": [b""] * (limit("repair_ranges") + 1)}),
    ],
)
def test_limits_of_transfer_and_repair(number: int, body: Any) -> None:
    with pytest.raises(BadMessage):
        decode_message(*frames(number, msgpack.packb(body)))


def test_the_largest_chunk_fits() -> None:
    chunk = Chunk(bytes(16), 2**53, 2**53, bytes(32), bytes(limit("chunk_bytes")))
    assert decode_message(*encode_message(chunk)) == chunk


def test_the_largest_digest_of_the_largest_cluster_fits() -> None:
    members, streams = limit("members"), limit("digest_streams")
    clock = {n.to_bytes(16, "big"): 2**32 for n in range(limit("actors"))}
    digest = Digest(
        clock_hash=bytes(32),
        state_hash=bytes(32),
        full=True,
        clock=clock,
        floor=clock,
        health={f"{n:064}": StreamVersion(bytes(4), 2**32, 2**32, 2**32, bytes(4)) for n in range(streams)},
        span=("0" * 64, "9" * 64),
        held=tuple((bytes(16), 2**32) for _ in range(1024)),
        whole=tuple(f"{n:064}" for n in range(members // 2)),
        refused={f"{n:064}": (2**32, 2**32) for n in range(members // 2, members)},
        hears=bytes(8),
    )
    header, body = encode_message(digest)
    assert decode_message(header, body) == digest


def test_numbers_are_never_used_again_for_something_else() -> None:
    """When you remove a message class, record its number here."""
    gone: set[int] = set()
    assert not gone & MESSAGE_TYPES.keys()
    assert {number: class_name(kind) for number, kind in MESSAGE_TYPES.items() if number <= 10} == {
        1: "HELLO", 2: "DIGEST", 3: "DELTA", 4: "PING", 5: "PONG", 6: "PROBE", 7: "ALIVE", 8: "FETCH", 9: "CHUNK", 10: "RANGES",
    }  # fmt: skip


@given(st.lists(st.binary(min_size=1, max_size=400), max_size=40), st.integers(1, 1_000))
def test_portions_keep_the_order_and_the_budget(raws: list[bytes], budget: int) -> None:
    found = list(batch_by_size(raws, budget))
    assert [raw for portion in found for raw in portion] == raws
    assert all(portion and (len(portion) == 1 or sum(map(len, portion)) <= budget) for portion in found)
    for one, other in pairwise(found):
        assert sum(map(len, one)) + len(other[0]) > budget, "none is sent in two that fits in one"
