"""Health streams as they are kept on disk.

A node's row holds its whole stream. A large one may have a second row of the same form, with the entries that changed since: it counts
only if it is newer, and leads to the hash that it names.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress

import msgspec

from store.errors import one_line
from store.health.cells import PackedCell
from store.health.streams import SMALL_STREAM_BYTES, UNKNOWN_AGE_MS, CellEntry, Head, HealthStream, Held, hold_foreign, mark

CELLS_A_TURN = 64
SINCE = "/since"
"""Behind a node's name, that of its second row. No node has a slash in its name."""


class StreamRow(msgspec.Struct, frozen=True):
    """A stream as it is kept on disk."""

    node: str
    head: Head
    map_hash: bytes
    signature: bytes
    entries: tuple[CellEntry, ...]


_row_encoder = msgspec.msgpack.Encoder()
_row_decoder = msgspec.msgpack.Decoder(StreamRow)


def encode_stream(stream: HealthStream) -> bytes:
    """The blob row of a stream."""
    return b"".join(encode_stream_in_turns(stream))


def encode_stream_in_turns(stream: HealthStream, only: Iterable[Held] | None = None) -> Iterator[bytes]:
    """The same of the stream as it is at the first step, after empty steps between which something else may run.

    With `only` these entries, it is a second row.
    """
    beginning, entries = (stream.node, stream.head, stream.map_hash, stream.signature), []
    for held in tuple(stream.entries.values() if only is None else only):
        entries.append(CellEntry(held.seq, held.cell.encodable()) if isinstance(held.cell, PackedCell) else held.entry())
        if len(entries) % CELLS_A_TURN == 0:
            yield b""
    yield _row_encoder.encode(StreamRow(*beginning, tuple(entries)))


def decode_stream(blob: bytes, now_ms: int, since: bytes | None = None) -> HealthStream:
    """A stream from its rows, not fresh: its cells read unknown until the node is heard again. ValueError if the first is damaged."""
    row = _decoded(blob)
    compressed = len(blob) > 4 * SMALL_STREAM_BYTES or sum(mark(entry).size for entry in row.entries) > SMALL_STREAM_BYTES
    stream = _stream(row, (), compressed, now_ms)
    with suppress(ValueError):  # the first row was true in its time, and the node is asked for the rest
        if since is not None and (later := _decoded(since)).head.content > row.head.content and later.head.actor == row.head.actor:
            return _stream(later, stream.entries.values(), compressed, now_ms)
    return stream


def _decoded(blob: bytes) -> StreamRow:
    try:
        return _row_decoder.decode(blob)
    except msgspec.MsgspecError as fault:
        raise ValueError(f"a damaged health row: {one_line(fault)}") from None


def _stream(row: StreamRow, before: Iterable[Held], compressed: bool, now_ms: int) -> HealthStream:
    stream = HealthStream(row.node, row.head, UNKNOWN_AGE_MS, now_ms)
    entries = (hold_foreign(entry, compressed=compressed) for entry in row.entries)
    stream.hold({held.cell.key: held for held in (*before, *entries)})
    stream.signature = row.signature
    stream.fresh = False
    if stream.map_hash != row.map_hash:
        raise ValueError("a damaged health row: the hash does not fit")
    return stream
