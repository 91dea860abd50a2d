"""Decoding of the files that users bring, such as settings, secrets and imports. This module does no I/O.

Such a file is UTF-8, UTF-16 with a byte order mark, or Windows-1252, with the line ends of any system. Arguments, URLs and JSON bodies
are UTF-8. The files that the agent finds on a host are not decoded here: their readers judge the bytes as the owning programs do.
"""

import re
from collections.abc import Iterable
from itertools import islice
from typing import NamedTuple
from unicodedata import category

from store.errors import UsageError
from store.wording import position_prefix

NOT_TEXT = "the file is not text, or is UTF-16 without a byte order mark"
"""The cause of any InvalidText from this module, in words that reveal nothing of a secret."""

_ENCODINGS = ["utf_8", "utf_16", "cp1252"]
"""Never add `utf_16_le` or `utf_16_be`. They need no byte order mark, so an ASCII password can be read as Chinese."""
_MAX_ISSUES = 100
_BYTE_ORDER_MARKS = re.compile(r"^\ufeff+", re.MULTILINE)
"""Byte order marks. They also occur in the middle of a text if files were concatenated."""
_ESCAPED_BYTE = re.compile(r"[\udc80-\udcff]")
_CONTROL = re.compile(r"[\x00-\x08\x0d-\x1f\x7f]")
"""Control characters that are never valid. Each format has its own rules for tabs, vertical tabs and form feeds."""
_NON_ASCII_COMMENT = re.compile(rb"(?<![^\r\n])(?:\xef\xbb\xbf)*+[ \t]*+#[^\r\n\0\x80-\xff]*+[^\r\n\0]++(?![\r\n]?\0)")
"""A comment line with a byte that is not ASCII. Bytes next to a NUL belong to UTF-16, and do not match."""


class BadLine(NamedTuple):
    """An error in a text. Line and column are 1-based. Column 0 means the whole line, and line 0 the whole file."""

    line: int
    message: str
    column: int = 0

    def __str__(self) -> str:
        return position_prefix(self.line, self.column) + self.message if self.line else self.message


class InvalidText(UsageError):
    """The text cannot be used. `issues` lists all of its errors, sorted by line."""

    def __init__(self, issues: Iterable[BadLine], *, code: str = "invalid-text", hint: str = "") -> None:
        self.issues = tuple(sorted(issues, key=lambda issue: issue.line))
        more = f" (and {len(self.issues) - 1} more)" if len(self.issues) > 1 else ""
        super().__init__(f"{self.issues[0]}{more}", code=code, hint=hint)


def decode_text(data: bytes) -> str:
    """Decode bytes to text with LF line ends, and without byte order marks or NULs. Raises InvalidText."""
    from charset_normalizer import from_bytes  # most commands read no file

    # With an empty sample, the library does not rate how much the text resembles prose, and prefers UTF-8 if it is valid. That rating
    # rejects short files, and reads some passwords in UTF-8 as Windows-1252. So does a comment such as `# coding: cp1252`.
    match = from_bytes(data, cp_isolation=_ENCODINGS, steps=1, chunk_size=0, preemptive_behaviour=False).best()
    if match is None:
        raise _malformed_error([BadLine(1, "the file is neither UTF-8, Windows-1252 nor UTF-16 with a byte order mark")])
    text = _BYTE_ORDER_MARKS.sub("", _normalise_line_ends(str(match)))
    if "\0" in text:
        line = text.count("\n", 0, text.index("\0")) + 1
        raise _malformed_error([BadLine(line, f"a NUL byte: {NOT_TEXT}")])
    return text


def read_text(data: bytes) -> str:
    """Decode bytes as `decode_text` does, and refuse control characters. Raises InvalidText."""
    text = decode_text(data)
    check_controls(text)
    return text


def read_settings_text(data: bytes) -> str:
    """Read a file whose lines that begin with `#` are discarded, such as the settings. Raises InvalidText.

    Editors with different encodings may have added comments over the years. These must not change how a path or a password is read.
    """
    return read_text(_NON_ASCII_COMMENT.sub(b"#", data))


def check_controls(text: str) -> None:
    """Raise InvalidText, with an issue per line, for control characters outside the lines that begin with `#`."""
    if _CONTROL.search(text) and (issues := list(islice(_control_issues(text), _MAX_ISSUES))):
        raise _malformed_error(issues)


def _control_issues(text: str) -> Iterable[BadLine]:
    for number, line in enumerate(text.split("\n"), start=1):
        is_comment = line.lstrip().startswith("#") and "\r" not in line  # a CR may hide the end of a comment
        if not is_comment and (control := _CONTROL.search(line)):
            name = "a CR within the line" if control[0] == "\r" else f"the control character 0x{ord(control[0]):02x}"
            yield BadLine(number, name, control.start() + 1)


def is_visible_char(char: str) -> bool:
    """Return whether a character displays as itself and does not move the cursor, hide text or reverse it. Any space counts."""
    return char.isprintable() or category(char) == "Zs"


def escape_undecoded_bytes(text: str) -> str:
    """Return the text for use in a message, with bytes that are not UTF-8 escaped as `\\xf6`."""
    return _ESCAPED_BYTE.sub(lambda byte: f"\\x{ord(byte[0]) - 0xDC00:02x}", text)


def _normalise_line_ends(text: str) -> str:
    """Convert line ends to LF: CRLF, CRLF that was converted twice, and CR if the text has no other line ends (classic Mac)."""
    if "\r" not in text:
        return text
    text = text.replace("\r\r\n", "\n").replace("\r\n", "\n")
    return text if "\n" in text else text.replace("\r", "\n")


def _malformed_error(issues: Iterable[BadLine]) -> InvalidText:
    return InvalidText(issues, code="malformed", hint="Save the file as UTF-8 text")


def strip_punctuation(word: str) -> str:
    """Strip the whitespace, quotes and punctuation that may be copied along with a digest or an edit ID."""
    return word.strip(" \t\r\n\"'`,.;()")


def blank_unprintable(text: str) -> str:
    """Replace unprintable characters with spaces, so that untrusted text cannot add a line or a mail header, or control a terminal."""
    return replace_unprintable(text, " ")


def replace_unprintable(text: str, replacement: str = "?") -> str:
    """Replace each unprintable character. Use this for names, in which a space would hide the change."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else replacement for character in text)
