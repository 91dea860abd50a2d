"""Encoding and decoding of messages as two frames, a header and a body.

The header has 19 bytes: the magic `PMSH`, the major and minor protocol version, the message class, the body length (32 bits,
big-endian) and the sender's session ID. The session ID is a prefix of the boot nonce and distinguishes incarnations.

The body is msgpack. Its size is checked against the limit of its class before decoding. The decoder then enforces types, lengths and depth.

Messages, edits, health and request bodies are `msgspec.Struct` types with their limits in the annotations. Decoding and validation are
therefore one step, whereas validating dictionaries by hand is slow, and checks are easily forgotten. msgspec also encodes the stored
blobs and the API's JSON. It ignores unknown fields, which lets different versions work together. Free-form data, such as the detail of a
health cell, needs a separate check that it is plain data of bounded depth.

An edit is stored and relayed as its original bytes (`[body, signature]`), and is decoded only for reading. Its signature covers those
bytes, and a newer version may have added fields.

The separate `msgpack` package is used only for backups, and by tests that build input which this encoder would never produce.
"""

import struct
from collections.abc import Callable, Iterable, Iterator
from math import isfinite
from typing import Any, TypeVar

import msgspec

from gossip.wire.messages import MESSAGE_TYPES, SESSION_BYTES, Delta, Hello, WireMessage, class_name
from gossip.wire.transport import Frames
from store.errors import escape_unprintable
from store.health.plain_json import SHALLOW_JSON, is_plain_json
from store.limits import limit

MAJOR = 1
MINOR = 0
VERSION_MIN = 1
VERSION_MAX = 1

_MAGIC = b"PMSH"
_HEADER = struct.Struct(f">4sBBBI{SESSION_BYTES}s")
HEADER_BYTES = _HEADER.size

_Item = TypeVar("_Item")
_encoder = msgspec.msgpack.Encoder()
_decoders: dict[int, msgspec.msgpack.Decoder[Any]] = {number: msgspec.msgpack.Decoder(kind) for number, kind in MESSAGE_TYPES.items()}
_shallow_delta_decoder = msgspec.msgpack.Decoder(Delta[SHALLOW_JSON])


class BadMessage(ValueError):
    """The frames are malformed or exceed a limit. `oversized` distinguishes the two cases for the counters."""

    def __init__(self, text: str, *, oversized: bool = False) -> None:
        super().__init__(text)
        self.oversized = oversized


class UnknownClass(ValueError):
    """The header is well-formed, but this version does not know its message class. Such messages are counted and ignored."""


def encode_message(message: WireMessage, session: bytes = bytes(SESSION_BYTES)) -> Frames:
    """Encode a message sent in this session. Raises BadMessage if it exceeds the size limit."""
    body = _encoder.encode(message)
    kind = type(message)
    if len(body) > size_limit(kind):
        raise BadMessage(f"a {class_name(kind)} of {len(body):,} bytes", oversized=True)
    return _HEADER.pack(_MAGIC, MAJOR, MINOR, kind.CLASS, len(body), session), body


def decode_message(header: bytes, body: bytes) -> WireMessage:
    """Decode a message. Raises only BadMessage or UnknownClass, whatever the input."""
    if len(header) != HEADER_BYTES:
        raise BadMessage(f"a header of {len(header)} bytes")
    magic, major, _minor, number, length, _session = _HEADER.unpack(header)
    if magic != _MAGIC:
        raise BadMessage("a message without the protocol's magic number")
    if length != len(body):
        raise BadMessage(f"{len(body):,} bytes where the header specifies {length:,}")
    kind = MESSAGE_TYPES.get(number)
    if kind is not Hello and major != MAJOR:
        raise BadMessage(f"a message of unsupported protocol version {major}")
    if kind is None:
        raise UnknownClass(f"message class {number}")
    if length > size_limit(kind):
        raise BadMessage(f"a {class_name(kind)} of {length:,} bytes", oversized=True)
    try:
        message: WireMessage = _decode_delta(body) if kind is Delta else _decoders[number].decode(body)
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError) as error:
        raise BadMessage(f"a damaged {class_name(kind)}: {escape_unprintable(error)}") from None
    return message


def _decode_delta(body: bytes) -> Delta:
    """Decode a delta, and check that its cells are plain data. Only cells of an unusual depth need a separate traversal."""
    try:
        delta: Delta = _shallow_delta_decoder.decode(body)
        plain = all(isfinite(entry.cell.observed_at) for part in delta.health for entry in part.cells)
    except msgspec.ValidationError:
        delta = _decoders[Delta.CLASS].decode(body)
        plain = all(is_plain_json(entry.cell) for part in delta.health for entry in part.cells)
    if not plain:
        raise BadMessage("a DELTA whose health report is not plain data")
    return delta


def session_of(header: bytes) -> bytes:
    """Return the sender's session ID from a header that `decode_message` accepted."""
    return header[-SESSION_BYTES:]


def size_limit(kind: type[WireMessage]) -> int:
    """Return the maximum body size of a message class, in bytes."""
    return limit("bulk_message_bytes") if kind.BULK else limit("message_bytes")


def batch_by_size(
    items: Iterable[_Item], max_bytes: int, size_of: Callable[[Any], int] = len, max_items: int | None = None
) -> Iterator[tuple[_Item, ...]]:
    """Group items, in order, into as few batches of at most `max_bytes` as possible. A larger item gets its own batch."""
    batch: list[_Item] = []
    used = 0
    for item in items:
        size = size_of(item)
        if batch and (used + size > max_bytes or len(batch) == max_items):
            yield tuple(batch)
            batch, used = [], 0
        batch.append(item)
        used += size
    if batch:
        yield tuple(batch)
