"""Mutations that turn a valid sample into a hostile input, by inserting a troublesome token once or many times."""

from typing import NamedTuple

INPUT_BYTES = 16 * 1024
REPEAT_COUNTS = (1, 1, 1, 2, 40, 400, 5000)
"""Repeat counts. The last two exceed the digits of a float, and Python's limits on recursion and on the digits of an integer."""

_TEXT = (*(bytes([byte]) for byte in b' \t\n\r\0\x1b"\\{}[(*|=:#%.-09a'), b"\r\n", b"a {\n", b'{"a":', b"\\ud800", b"%ff", b"%0a")
_ENCODINGS = (b"\xff", b"\xff\xfe", b"\xed\xa0\x80", *(char.encode() for char in "\ufeff\xa0\x85\u2028²İ"))
_MSGPACK = (b"\x91", b"\x81\xa1a", b"\x81\x90", b"\xc0", b"\xc1", b"\xcf" + b"\xff" * 8, b"\xcb\x7f\xf8" + bytes(6))
_TIMES = (b"\xd6\xff" + bytes(4), b"\xc7\x0c\xff" + bytes(4) + b"\x7f" * 8)
_LENGTHS = tuple(bytes([kind]) + b"\x01\0\0\0" for kind in b"\xc6\xdb\xdd\xdf")
"""MessagePack headers that announce 16 million bytes, items or pairs."""
HOSTILE_TOKENS = (*_TEXT, *_ENCODINGS, *_MSGPACK, *_TIMES, *_LENGTHS)


class Mutation(NamedTuple):
    """The replacement of `length` bytes at `offset` by `token`, repeated `times` times."""

    offset: int
    length: int
    token: bytes
    times: int


def apply_mutation(data: bytes, mutation: Mutation) -> bytes:
    """Apply a mutation. An offset beyond the end of the data wraps around."""
    offset = mutation.offset % (len(data) + 1)
    return (data[:offset] + mutation.token * mutation.times + data[offset + mutation.length :])[:INPUT_BYTES]
