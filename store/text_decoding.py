"""The one door for text: what people save, type or send becomes text here, or is refused with its places. Pure.

Texts come as editors and systems save them: with a byte order mark, as UTF-16, with the line ends of Windows or of an old Mac. None of
that changes what they say. A byte that is not UTF-8 is read as Windows-1252 where people write as they like, in remarks, comments and
reasons, and line by line, so that one such byte changes nothing else. Anywhere else it is refused: nobody can tell what it should be.

Until that is decided, such a byte stays in the text as Python keeps it in arguments and file names (`surrogateescape`, PEP 383).
"""

import re
from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Callable, Iterable
from typing import NamedTuple
from unicodedata import category

from store.errors import UsageError

OwnWords = Callable[[str], int]
"""Where in a line the words begin that people write as they like; the line's length if it has none."""

_MOST_ISSUES = 100
"""After so many the rest is not looked at: it is no text at all, or saved as something else as a whole."""

_MARKS = re.compile(r"^\ufeff+", re.MULTILINE)
"""Byte order marks: also within a text, where two were joined."""
_LONE = re.compile(r"[\udc80-\udcff]")
_CONTROLS = bytes((*range(9), *range(13, 32), 127))
"""What no text has; tabs, and the blanks that are left of printers, are judged by each format."""
_SUSPECT = re.compile(f"[{re.escape(_CONTROLS.decode())}\udc80-\udcff]")
_WINDOWS_1252 = {byte: char for byte in range(0x80, 0xA0) if (char := bytes([byte]).decode("cp1252", "ignore"))}
"""What it has in place of the control characters of Latin-1. Five of these stay, as in browsers."""


class Issue(NamedTuple):
    """Something wrong in a text; line and column count from 1, and no column is the whole line."""

    line: int
    message: str
    column: int = 0

    def __str__(self) -> str:
        return f"line {self.line}, column {self.column}: {self.message}" if self.column else f"line {self.line}: {self.message}"


class InvalidText(UsageError):
    """A text that cannot be used; `issues` are all that is wrong with it, by line."""

    def __init__(self, issues: Iterable[Issue], *, code: str = "invalid-text", hint: str = "") -> None:
        self.issues = tuple(sorted(issues, key=lambda issue: issue.line))
        more = f" (and {len(self.issues) - 1} more)" if len(self.issues) > 1 else ""
        super().__init__(f"{self.issues[0]}{more}", code=code, hint=hint)


def remark(line: str) -> int:
    """The own words of most formats: a line that begins with `#`."""
    return 0 if line.lstrip().startswith("#") else len(line)


def read_text(data: bytes, own_words: OwnWords = remark) -> str:
    """The text that these bytes are, with LF line ends and without marks. Raises InvalidText."""
    return settled(undecided(data), own_words)


def undecided(data: bytes) -> str:
    """The same text, where it is not yet known what kind it is: for `settled`. Raises InvalidText for UTF-16 that is damaged."""
    encoding = utf16(data)
    if encoding:
        try:
            text = data.decode(encoding)
        except UnicodeDecodeError as error:
            before = _line_ends(data[: error.start].decode(encoding).removeprefix("\ufeff"))
            line, column = before.count("\n") + 1, len(before) - before.rfind("\n")
            raise _no_text([Issue(line, "the text is UTF-16 and damaged here, or cut in the middle of a character", column)]) from None
    else:
        text = data.decode("utf-8", "surrogateescape")
    return _MARKS.sub("", _line_ends(text)) if "\ufeff" in text else _line_ends(text)


def settled(text: str, own_words: OwnWords = remark) -> str:
    """The text with every byte read that was not UTF-8. Raises InvalidText for each line that has what no text has."""
    if _is_plain(text):
        return text
    lines, issues = text.split("\n"), []
    for number, line in enumerate(lines, start=1):
        if _SUSPECT.search(line) is None:
            continue
        own = own_words(line)
        found = _SUSPECT.search(line, 0, own)
        if found is None and "\r" in line:
            found = re.search("\r", line)  # it may hide the end of a remark
        if found is not None:
            issues.append(Issue(number, _said(found[0]), found.start() + 1))
            if len(issues) == _MOST_ISSUES:
                break
        lines[number - 1] = line[:own] + _windows(line[own:])
    if issues:
        raise _no_text(issues)
    return "\n".join(lines)


def comment(text: str) -> str:
    """A comment or reason that came as an argument or in an address: what is not UTF-8 is read as Windows-1252, line by line."""
    return "\n".join(map(_windows, text.split("\n"))) if has_bytes(text) else text


def argument(text: str) -> str:
    """A word of a command line without what a file left in it (`$(cat FILE)`): a byte order mark in front, a CR of its line ends."""
    if has_bytes(text):  # of a UTF-16 file the shell has dropped the zeros; and the locale may know less than UTF-8
        text = _raw(text).removeprefix(BOM_UTF16_LE).removeprefix(BOM_UTF16_BE).decode("utf-8", "surrogateescape")
    return _line_ends(text.removeprefix("\ufeff").removesuffix("\r"))


def visible(char: str) -> bool:
    """Whether a character shows as itself, a blank of any width too, and does nothing else: moves no cursor, hides and turns no text."""
    return char.isprintable() or category(char) == "Zs"


def has_bytes(text: str) -> bool:
    """Whether there are still bytes in it that are not UTF-8."""
    return _LONE.search(text) is not None


def written_out(text: str) -> str:
    """The text for a message, with bytes that are not UTF-8 as `\\xf6`."""
    return _LONE.sub(lambda byte: f"\\x{ord(byte[0]) - 0xDC00:02x}", text)


def utf16(data: bytes) -> str:
    """The encoding of a text that is UTF-16, else nothing.

    Without a mark it is certain if the text begins in ASCII, and so is most of it: of each such character one byte is a zero.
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
    """Whether there is nothing suspect in it; for large texts far quicker than a search."""
    try:
        raw = text.encode()
    except UnicodeEncodeError:
        return False
    return len(raw.translate(None, _CONTROLS)) == len(raw)


def _line_ends(text: str) -> str:
    """LF for the line ends of Windows, also doubled by a second conversion, and for those of an old Mac, which knows no others."""
    if "\r" not in text:
        return text
    text = text.replace("\r\r\n", "\n").replace("\r\n", "\n")
    return text if "\n" in text else text.replace("\r", "\n")


def _windows(words: str) -> str:
    """Words of one line, read as Windows-1252 if they are not UTF-8."""
    return _raw(words).decode("latin-1").translate(_WINDOWS_1252) if has_bytes(words) else words


def _raw(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def _no_text(issues: Iterable[Issue]) -> InvalidText:
    return InvalidText(issues, code="malformed", hint="save it as text in UTF-8")


def _said(char: str) -> str:
    if char >= "\udc80":
        return f"byte 0x{ord(char) - 0xDC00:02x} is not UTF-8"
    return {"\0": "a NUL byte", "\r": "a CR within the line"}.get(char, f"the control character 0x{ord(char):02x}")
