"""How a good sample is made a bad one: something that parsers stumble over is put in, once or very often."""

from typing import NamedTuple

INPUT_BYTES = 16 * 1024
COUNTS = (1, 1, 1, 2, 40, 400, 5000)
"""The last two are beyond the digits of a float, and beyond Python's bounds on recursion and on the digits of an integer."""

_TEXT = (*(bytes([byte]) for byte in b' \t\n\r\0\x1b"\\{}[(*|=:#%.-09a'), b"\r\n", b"a {\n", b'{"a":', b"\\ud800", b"%ff", b"%0a")
_ENCODINGS = (b"\xff", b"\xff\xfe", b"\xed\xa0\x80", *(char.encode() for char in "\ufeff\xa0\x85\u2028²İ"))
_MSGPACK = (b"\x91", b"\x81\xa1a", b"\x81\x90", b"\xc0", b"\xc1", b"\xcf" + b"\xff" * 8, b"\xcb\x7f\xf8" + bytes(6))
_TIMES = (b"\xd6\xff" + bytes(4), b"\xc7\x0c\xff" + bytes(4) + b"\x7f" * 8)
_LENGTHS = tuple(bytes([kind]) + b"\x01\0\0\0" for kind in b"\xc6\xdb\xdd\xdf")
"""What announces 16 million bytes, items or pairs."""
WORDS = (*_TEXT, *_ENCODINGS, *_MSGPACK, *_TIMES, *_LENGTHS)


class Change(NamedTuple):
    """At a place, `cut` bytes give way to a word that stands there so many `times`."""

    place: int
    cut: int
    word: bytes
    times: int


def changed(data: bytes, change: Change) -> bytes:
    """The bytes after a change; a place behind their end counts from the beginning again."""
    place = change.place % (len(data) + 1)
    return (data[:place] + change.word * change.times + data[place + change.cut :])[:INPUT_BYTES]
