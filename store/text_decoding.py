"""Decoding of all user-supplied text: files, arguments and requests. This module does no I/O.

Input may have a byte order mark, be UTF-16, or use Windows or classic Mac line ends. All of these are normalised.

Bytes that are not valid UTF-8 are read as Windows-1252 in *free text*, such as comments and reasons. This is done line by line, so
that one such byte affects nothing else. Outside free text their meaning cannot be guessed, so they are rejected with their
position.

Until that decision is made, such bytes stay in the string as surrogates, as they do in Python's arguments and file names
(`surrogateescape`, PEP 383).
"""

import re
from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Callable, Iterable
from typing import NamedTuple
from unicodedata import category

from store.errors import UsageError

FreeTextLocator = Callable[[str], int]
"""A function that returns the offset where a line's free text begins, or the line's length if it has none."""

_MAX_ISSUES = 100
"""Checking stops after this many issues. Such input is binary, or is entirely in another encoding."""

_BYTE_ORDER_MARKS = re.compile(r"^\ufeff+", re.MULTILINE)
"""Byte order marks. They also occur in the middle of a text if files were concatenated."""
_ESCAPED_BYTE = re.compile(r"[\udc80-\udcff]")
_CONTROLS = bytes((*range(9), *range(13, 32), 127))
"""Control characters that are never valid. Each format has its own rules for tabs, vertical tabs and form feeds."""
_SUSPECT = re.compile(f"[{re.escape(_CONTROLS.decode())}\udc80-\udcff]")
_WINDOWS_1252 = {byte: char for byte in range(0x80, 0xA0) if (char := bytes([byte]).decode("cp1252", "ignore"))}
"""The Windows-1252 characters that replace Latin-1 control characters. Five are unassigned and stay, as in browsers."""


def position_prefix(line: int, column: int = 0) -> str:
    """Return the beginning of a message about this position. It is a wire format: the command line replaces it with `FILE:LINE`."""
    return f"line {line}, column {column}: " if column else f"line {line}: "


class Issue(NamedTuple):
    """An error in a text. Line and column are 1-based, and column 0 means the whole line."""

    line: int
    message: str
    column: int = 0

    def __str__(self) -> str:
        return position_prefix(self.line, self.column) + self.message


class InvalidText(UsageError):
    """The text cannot be used. `issues` lists all of its errors, sorted by line."""

    def __init__(self, issues: Iterable[Issue], *, code: str = "invalid-text", hint: str = "") -> None:
        self.issues = tuple(sorted(issues, key=lambda issue: issue.line))
        more = f" (and {len(self.issues) - 1} more)" if len(self.issues) > 1 else ""
        super().__init__(f"{self.issues[0]}{more}", code=code, hint=hint)


def hash_comment_start(line: str) -> int:
    """Locate free text for most formats: the whole line is free text if it begins with `#`."""
    return 0 if line.lstrip().startswith("#") else len(line)


def read_text(data: bytes, find_free_text: FreeTextLocator = hash_comment_start) -> str:
    """Decode bytes to text with LF line ends and no byte order marks. Raises InvalidText."""
    return finish_decoding(decode_partially(data), find_free_text)


def decode_partially(data: bytes) -> str:
    """Decode text whose format is not known yet. Pass the result to `finish_decoding` later.

    Bytes that are not UTF-8 are kept as surrogates. Raises InvalidText for damaged UTF-16.
    """
    encoding = detect_utf16(data)
    if encoding:
        try:
            text = data.decode(encoding)
        except UnicodeDecodeError as error:
            before = _normalise_line_ends(data[: error.start].decode(encoding).removeprefix("\ufeff"))
            line, column = before.count("\n") + 1, len(before) - before.rfind("\n")
            raise _malformed_error([Issue(line, "the UTF-16 text is damaged or truncated here", column)]) from None
    else:
        text = data.decode("utf-8", "surrogateescape")
    return _BYTE_ORDER_MARKS.sub("", _normalise_line_ends(text)) if "\ufeff" in text else _normalise_line_ends(text)


def finish_decoding(text: str, find_free_text: FreeTextLocator = hash_comment_start) -> str:
    """Decode the remaining bytes in free text. Raises InvalidText, with an issue per line, for other invalid characters."""
    if _is_plain(text):
        return text
    lines, issues = text.split("\n"), []
    for number, line in enumerate(lines, start=1):
        if _SUSPECT.search(line) is None:
            continue
        free_start = find_free_text(line)
        invalid = _SUSPECT.search(line, 0, free_start)
        if invalid is None and "\r" in line:
            invalid = re.search("\r", line)  # a CR may hide the end of a comment
        if invalid is not None:
            issues.append(Issue(number, _describe_char(invalid[0]), invalid.start() + 1))
            if len(issues) == _MAX_ISSUES:
                break
        lines[number - 1] = line[:free_start] + _decode_windows_1252(line[free_start:])
    if issues:
        raise _malformed_error(issues)
    return "\n".join(lines)


def decode_comment(text: str) -> str:
    """Decode a comment or reason from an argument or a URL. Lines that are not UTF-8 are read as Windows-1252."""
    return "\n".join(map(_decode_windows_1252, text.split("\n"))) if has_undecoded_bytes(text) else text


def clean_argument(text: str) -> str:
    """Remove a leading byte order mark and CR line ends from a command-line argument. `$(cat FILE)` leaves them in."""
    if has_undecoded_bytes(text):  # the shell drops the NUL bytes of a UTF-16 file, and the locale may not be UTF-8
        text = _raw(text).removeprefix(BOM_UTF16_LE).removeprefix(BOM_UTF16_BE).decode("utf-8", "surrogateescape")
    return _normalise_line_ends(text.removeprefix("\ufeff").removesuffix("\r"))


def is_visible_char(char: str) -> bool:
    """Return whether a character displays as itself and does not move the cursor, hide text or reverse it. Any space counts."""
    return char.isprintable() or category(char) == "Zs"


def has_undecoded_bytes(text: str) -> bool:
    """Return whether the text still contains bytes that are not UTF-8."""
    return _ESCAPED_BYTE.search(text) is not None


def escape_undecoded_bytes(text: str) -> str:
    """Return the text for use in a message, with bytes that are not UTF-8 escaped as `\\xf6`."""
    return _ESCAPED_BYTE.sub(lambda byte: f"\\x{ord(byte[0]) - 0xDC00:02x}", text)


def detect_utf16(data: bytes) -> str:
    """Return the name of the encoding if the data is UTF-16, or an empty string otherwise.

    Without a byte order mark, UTF-16 is recognised if the first character and most others are ASCII. Each of those has one zero byte.
    """
    if data.startswith(BOM_UTF16_LE):
        return "utf-16-le"
    if data.startswith(BOM_UTF16_BE):
        return "utf-16-be"
    if b"\0" not in data[:2] or len(data) % 2:
        return ""
    first, second = data[::2], data[1::2]
    for chars, zeros, encoding in ((first, second, "utf-16-le"), (second, first, "utf-16-be")):
        if chars[:1] >= b"\t" and zeros[:1] == b"\0" and 2 * zeros.count(0) > len(zeros):
            return encoding
    return ""


def _is_plain(text: str) -> bool:
    """Return whether the text has no suspect characters. For large texts, this is much faster than a regex search."""
    try:
        raw = text.encode()
    except UnicodeEncodeError:
        return False
    return len(raw.translate(None, _CONTROLS)) == len(raw)


def _normalise_line_ends(text: str) -> str:
    """Convert line ends to LF: CRLF, CRLF that was converted twice, and CR if the text has no other line ends (classic Mac)."""
    if "\r" not in text:
        return text
    text = text.replace("\r\r\n", "\n").replace("\r\n", "\n")
    return text if "\n" in text else text.replace("\r", "\n")


def _decode_windows_1252(text: str) -> str:
    """Decode part of one line as Windows-1252 if it is not UTF-8."""
    return _raw(text).decode("latin-1").translate(_WINDOWS_1252) if has_undecoded_bytes(text) else text


def _raw(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def _malformed_error(issues: Iterable[Issue]) -> InvalidText:
    return InvalidText(issues, code="malformed", hint="Save the file as UTF-8 text")


def _describe_char(char: str) -> str:
    if char >= "\udc80":
        return f"byte 0x{ord(char) - 0xDC00:02x} is not UTF-8"
    return {"\0": "a NUL byte", "\r": "a CR within the line"}.get(char, f"the control character 0x{ord(char):02x}")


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
