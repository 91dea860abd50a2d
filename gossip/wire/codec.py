"""Messages to two frames and back.

Frame 1 is nineteen bytes: magic `PMSH`, protocol major and minor, the message class, the length of frame 2 (big-endian, 32 bits), and the
session of the sender: the beginning of its boot nonce, which tells one process's life from another's.
Frame 2 is msgpack. Limits are checked before anything is unpacked: the size by class, then types, lengths and depth by the decoder
itself.
"""

import struct
from collections.abc import Iterable, Iterator
from math import isfinite
from typing import Any

import msgspec

from gossip.wire.messages import SESSION_BYTES, TYPES, Delta, Hello, Message, class_name
from gossip.wire.transport import Frames
from store.errors import one_line
from store.health.streams import SHALLOW, is_plain
from store.limits import limit

MAJOR = 1
MINOR = 0
VERSION_MIN = 1
VERSION_MAX = 1

_MAGIC = b"PMSH"
_HEADER = struct.Struct(f">4sBBBI{SESSION_BYTES}s")
HEADER_BYTES = _HEADER.size

_encoder = msgspec.msgpack.Encoder()
_decoders: dict[int, msgspec.msgpack.Decoder[Any]] = {number: msgspec.msgpack.Decoder(kind) for number, kind in TYPES.items()}
_shallow_delta = msgspec.msgpack.Decoder(Delta[SHALLOW])


class BadMessage(ValueError):
    """The frames are no message of this protocol, or one beyond its limits. `oversized` tells those apart for the counters."""

    def __init__(self, text: str, *, oversized: bool = False) -> None:
        super().__init__(text)
        self.oversized = oversized


class UnknownClass(ValueError):
    """A well-formed header with a class that this version does not know: to be counted and ignored."""


def encode(message: Message, session: bytes = bytes(SESSION_BYTES)) -> Frames:
    """The two frames of a message sent in this session. The caller keeps within the limits: BadMessage if not."""
    body = _encoder.encode(message)
    kind = type(message)
    if len(body) > size_limit(kind):
        raise BadMessage(f"a {class_name(kind)} of {len(body):,} bytes", oversized=True)
    return _HEADER.pack(_MAGIC, MAJOR, MINOR, kind.CLASS, len(body), session), body


def decode(header: bytes, body: bytes) -> Message:
    """The message in two frames; BadMessage or UnknownClass for anything else. Never raises another exception, whatever the bytes."""
    if len(header) != HEADER_BYTES:
        raise BadMessage(f"a header of {len(header)} bytes")
    magic, major, _minor, number, length, _session = _HEADER.unpack(header)
    if magic != _MAGIC:
        raise BadMessage("no magic")
    if length != len(body):
        raise BadMessage(f"{len(body):,} bytes where the header says {length:,}")
    kind = TYPES.get(number)
    if kind is not Hello and major != MAJOR:
        raise BadMessage(f"protocol version {major}")
    if kind is None:
        raise UnknownClass(f"message class {number}")
    if length > size_limit(kind):
        raise BadMessage(f"a {class_name(kind)} of {length:,} bytes", oversized=True)
    try:
        message: Message = _delta(body) if kind is Delta else _decoders[number].decode(body)
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError) as fault:
        raise BadMessage(f"a damaged {class_name(kind)}: {one_line(fault)}") from None
    return message


def _delta(body: bytes) -> Delta:
    """Cells of the usual depth are found plain while they are read; only others are walked."""
    try:
        delta: Delta = _shallow_delta.decode(body)
        plain = all([isfinite(entry.cell.observed_at) for part in delta.health for entry in part.cells])  # noqa: C419
    except msgspec.ValidationError:
        delta = _decoders[Delta.CLASS].decode(body)
        plain = all(is_plain(entry.cell) for part in delta.health for entry in part.cells)
    if not plain:
        raise BadMessage("a DELTA with health that is no plain data")
    return delta


def session_of(header: bytes) -> bytes:
    """The sender's session in a header that `decode` took."""
    return header[-SESSION_BYTES:]


def size_limit(kind: type[Message]) -> int:
    """The most bytes that the body of a class may have."""
    return limit("bulk_message_bytes") if kind.BULK else limit("message_bytes")


def portions(raws: Iterable[bytes], most: int) -> Iterator[tuple[bytes, ...]]:
    """Edits, in their order, in as few messages as hold at most so many bytes of them each. One that is larger goes alone."""
    portion: list[bytes] = []
    used = 0
    for raw in raws:
        if portion and used + len(raw) > most:
            yield tuple(portion)
            portion, used = [], 0
        portion.append(raw)
        used += len(raw)
    if portion:
        yield tuple(portion)
