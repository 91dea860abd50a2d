"""The inputs of a recording, encoded one behind the other in memory of their own.

Kept as objects they would take every free place of the heap. An edit would then find none for its passing copies, and wait for the kernel
to hand out fresh pages, on every node.
"""

import mmap

import msgspec

LOOSE_BYTES = 8 * 1024
"""Less than this is not worth encoding yet."""
GROWTH_BYTES = 256 * 1024
"""Pages that are not written yet take no memory."""
_ARRAY = b"\xdd"
"""In msgpack, before a count of four bytes."""


class Input(msgspec.Struct, frozen=True, array_like=True):
    """When the engine was told it, the name of its type, and its msgpack."""

    at_ms: int
    kind: str
    body: msgspec.Raw


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(list[Input])


class Tape:
    """Inputs in their order; the newest are still objects."""

    def __init__(self) -> None:
        self._encoded = mmap.mmap(-1, GROWTH_BYTES, mmap.MAP_PRIVATE)
        self._count = 0
        self._loose: list[tuple[int, str, object]] = []
        self._loose_bytes = 0

    def append(self, at_ms: int, kept: object, size: int) -> None:
        """Add what msgpack can hold, and never changes; it takes about `size` bytes as it is."""
        self._loose.append((at_ms, type(kept).__name__, kept))
        self._loose_bytes += size

    def tidy(self) -> None:
        """Encode the newest, if that is worth it. Without memory for that, or with what msgpack cannot hold, they stay as they are."""
        if self._loose_bytes < LOOSE_BYTES:
            return
        self._loose_bytes = 0
        try:
            data = b"".join(map(_encoder.encode, self._loose))
            if (end := self._encoded.tell() + len(data)) > len(self._encoded):
                self._encoded.resize(end + GROWTH_BYTES)
        except (UnicodeEncodeError, OverflowError, MemoryError, OSError):
            return
        self._encoded.write(data)
        self._count += len(self._loose)
        self._loose.clear()

    def read(self) -> list[Input]:
        """All of them."""
        count = self._count + len(self._loose)
        parts = (_ARRAY, count.to_bytes(4, "big"), self._encoded[: self._encoded.tell()], *map(_encoder.encode, self._loose))
        return _decoder.decode(b"".join(parts))
