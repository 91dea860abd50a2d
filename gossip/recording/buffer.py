"""An append-only buffer that stores a recording's inputs as msgpack in an anonymous memory mapping.

Stored as objects, the inputs would fill every free slot in the heap. The temporary allocations of each edit would then have to wait
for fresh pages from the kernel, on every node.
"""

import mmap

import msgspec

FLUSH_THRESHOLD_BYTES = 8 * 1024
"""Pending inputs are not worth encoding below this size."""
GROWTH_BYTES = 256 * 1024
"""The step by which the mapping grows. Unwritten pages use no memory."""
_ARRAY = b"\xdd"
"""The msgpack marker of an array with a four-byte length."""


class RecordedInput(msgspec.Struct, frozen=True, array_like=True):
    """One recorded event: its time, the name of its type and its msgpack encoding."""

    at_ms: int
    kind: str
    body: msgspec.Raw


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(list[RecordedInput])


class InputBuffer:
    """A sequence of inputs. The latest ones remain objects until `flush` encodes them."""

    def __init__(self) -> None:
        self._encoded = mmap.mmap(-1, GROWTH_BYTES, mmap.MAP_PRIVATE)
        self._count = 0
        self._pending: list[tuple[int, str, object]] = []
        self._pending_bytes = 0

    def append(self, at_ms: int, record: object, size: int) -> None:
        """Append an immutable, msgpack-serializable object that occupies about `size` bytes."""
        self._pending.append((at_ms, type(record).__name__, record))
        self._pending_bytes += size

    def flush(self) -> None:
        """Encode the pending inputs if there are enough. They remain objects if encoding or allocation fails."""
        if self._pending_bytes < FLUSH_THRESHOLD_BYTES:
            return
        self._pending_bytes = 0
        try:
            data = b"".join(map(_encoder.encode, self._pending))
            if (end := self._encoded.tell() + len(data)) > len(self._encoded):
                self._encoded.resize(end + GROWTH_BYTES)
        except (UnicodeEncodeError, OverflowError, MemoryError, OSError):
            return
        self._encoded.write(data)
        self._count += len(self._pending)
        self._pending.clear()

    def read(self) -> list[RecordedInput]:
        """Return all inputs in order."""
        count = self._count + len(self._pending)
        parts = (_ARRAY, count.to_bytes(4, "big"), self._encoded[: self._encoded.tell()], *map(_encoder.encode, self._pending))
        return _decoder.decode(b"".join(parts))
