"""The simulated daemon's parser for `multipath.conf`. Every syntax error is a warning, and none is fatal.

A line is a keyword with one value, a section header that ends with `{`, or `}`. Outside double quotes, a non-ASCII byte is
whitespace and `#` or `!` starts a comment. Inside them, `""` is a literal quote.

Source: multipath.conf(5) and the behaviour of the 0.9.4 daemon.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from apply.simulated.conf.dialect import dialect_of
from apply.simulated.conf.keywords import ConfSectionGrammar
from apply.simulated.releases import USUAL_RELEASE, ReleaseQuirks

LINE_BUFFER_BYTES = 1023
"""The size of the daemon's line buffer. A longer line is split, and each piece is parsed as a separate line."""

_BLANK = frozenset(" \t\v\f\r\n")


@dataclass(frozen=True, slots=True)
class ConfSetting:
    """A keyword and its raw value. `source` is the original line."""

    keyword: str
    value: str
    line: int
    source: str = ""


@dataclass(frozen=True, slots=True)
class Block:
    """A section with its settings and subsections in file order."""

    name: str
    line: int
    items: tuple["ConfSetting | Block", ...]


class ConfWarning(NamedTuple):
    """A warning and the line at which the daemon logs it. Warnings about the whole file come after the last line."""

    line: int
    text: str


@dataclass(frozen=True, slots=True)
class ParsedFile:
    """The sections of one file, and the warnings that the daemon would log for it."""

    file: str
    blocks: tuple[Block, ...]
    warnings: tuple[ConfWarning, ...]
    lines: int


def parse_conf_file(content: bytes, file: str, release: ReleaseQuirks = USUAL_RELEASE) -> ParsedFile:
    """Parse one file. `file` is the name used in warnings."""
    reader = _Parser(content, file)
    blocks = reader.parse_section(dialect_of(release).grammar, "", top=True)
    return ParsedFile(file, tuple(b for b in blocks if isinstance(b, Block)), tuple(reader.warnings), reader.line)


class _Parser:
    def __init__(self, content: bytes, file: str) -> None:
        self._lines = _lines(content)
        self._file = file
        self._warned_unclosed = False
        self.line = 0
        self.warnings: list[ConfWarning] = []

    def parse_section(self, grammar: ConfSectionGrammar, name: str, *, top: bool = False) -> list[ConfSetting | Block]:
        """Parse to the end of the current section. An unclosed section extends to the end of its file, but no further."""
        items: list[ConfSetting | Block] = []
        seen_keywords: set[str] = set()
        for source in self._lines:
            self.line += 1
            words = _tokenize(source)
            if not words or not self._check_syntax(words, grammar):
                continue
            keyword = words[0].text
            if keyword == "}" and words[0].is_delimiter:
                if not top:
                    return items
                self._warn(f"unmatched '}}' at line {self.line} of {self._file}")
            is_known = keyword in grammar.sections or keyword in grammar.keywords
            if not is_known:
                place = "" if top else f" in the {name} section"
                self._warn(f"{self._file} line {self.line}, invalid keyword{place}: {keyword}")
                continue
            if keyword in seen_keywords and keyword not in grammar.repeatable:
                self._warn(f"{self._file} line {self.line}, duplicate keyword: {keyword}")
            seen_keywords.add(keyword)
            if keyword in grammar.sections and _opens_section(words, grammar, keyword):
                line = self.line
                items.append(Block(keyword, line, tuple(self.parse_section(grammar.sections[keyword], keyword))))
            else:
                items.append(ConfSetting(keyword, _value(words), self.line, source))
        if not top and not self._warned_unclosed:
            self._warned_unclosed = True
            self._warn(f"missing '}}' at end of {self._file}")
        return items

    def _check_syntax(self, words: list["_Token"], grammar: ConfSectionGrammar) -> bool:
        """Warn about syntax errors in the line. Return False if the daemon skips the line."""
        where = f"on line {self.line} of {self._file}"
        first = words[0]
        if first.is_delimiter and first.text == '"':
            self._warn(f"can't parse option {where}")
            return False
        if first.is_delimiter and first.text == "}":
            self._warn_extra_data(words, 1)
            return True
        if first.is_delimiter:
            self._warn(f"invalid keyword '{first.text}' {where}")
            return False
        if first.text in grammar.sections and first.text not in grammar.keywords:
            if len(words) == 1:
                self._warn(f"missing '{{' {where}")
            elif not (words[1].is_delimiter and words[1].text == "{"):
                self._warn(f"expecting '{{' {where}. found '{words[1].text}'")
            else:
                self._warn_extra_data(words, 2)
            return True
        if len(words) == 1:
            self._warn(f"missing value for option '{first.text}' {where}")
            return False
        if not (words[1].is_delimiter and words[1].text == '"'):
            self._warn_extra_data(words, 2)
            return True
        closing = next((n for n in range(2, len(words)) if words[n].is_delimiter and words[n].text == '"'), None)
        if closing is None:
            self._warn(f"missing closing quotes {where}")
        else:
            self._warn_extra_data(words, closing + 1)
        return True

    def _warn_extra_data(self, words: list["_Token"], start: int) -> None:
        if len(words) > start:
            self._warn(f"ignoring extra data starting with '{words[start].text}' on line {self.line} of {self._file}")

    def _warn(self, text: str) -> None:
        self.warnings.append(ConfWarning(self.line, text))


@dataclass(frozen=True, slots=True)
class _Token:
    """A token of a line. `is_delimiter` distinguishes a bare brace or quote from quoted text with the same content."""

    text: str
    is_delimiter: bool = False


def _opens_section(words: list[_Token], grammar: ConfSectionGrammar, keyword: str) -> bool:
    """Return whether the line opens a section. A keyword that is also a setting opens one only if a brace follows."""
    return keyword not in grammar.keywords or (len(words) > 1 and words[1].is_delimiter and words[1].text == "{")


def _lines(content: bytes) -> Iterator[str]:
    """Yield lines as the daemon buffers them: split if too long, and truncated at a NUL or CR. Each character is one byte."""
    for whole in content.split(b"\n"):
        for start in range(0, max(len(whole), 1), LINE_BUFFER_BYTES):
            piece = whole[start : start + LINE_BUFFER_BYTES].split(b"\0", 1)[0].lstrip(b"\r").split(b"\r", 1)[0]
            yield piece.decode("latin-1")


def _tokenize(line: str) -> list[_Token]:
    words: list[_Token] = []
    offset = 0
    end = len(line)
    while True:
        while offset < end and (line[offset] in _BLANK or line[offset] > "\x7f"):
            offset += 1
        if offset == end or line[offset] in "!#":
            return words
        if line[offset] == '"':
            offset += 1
            words.append(_Token('"', is_delimiter=True))
            text, offset, closed = _read_quoted(line, offset)
            if text or not closed:
                words.append(_Token(text))
            if not closed:
                return words
            words.append(_Token('"', is_delimiter=True))
        elif line[offset] in "{}":
            words.append(_Token(line[offset], is_delimiter=True))
            offset += 1
        else:
            start = offset
            while offset < end and line[offset] not in '!#{}"' and line[offset] not in _BLANK and line[offset] <= "\x7f":
                offset += 1
            words.append(_Token(line[start:offset]))


def _read_quoted(line: str, start: int) -> tuple[str, int, bool]:
    """Return the text from `start` to the closing quote, the offset after that quote, and whether the quote was found."""
    text = ""
    offset = start
    while True:
        closing = line.find('"', offset)
        if closing < 0:
            return text + line[offset:], len(line), False
        text += line[offset:closing]
        if line[closing + 1 : closing + 2] != '"':
            return text, closing + 1, True
        text += '"'
        offset = closing + 2


def _value(words: list[_Token]) -> str:
    raw = words[1].text
    if words[1].is_delimiter and raw == '"':
        raw = words[2].text if len(words) > 2 and not words[2].is_delimiter else ""
    return raw.encode("latin-1").decode("utf-8", "surrogateescape")
