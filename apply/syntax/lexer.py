"""A lexer that splits multipath.conf into lines and tokens as multipathd does. `apply.syntax.reader` builds the tree.

Outside double quotes, whitespace separates words, non-ASCII bytes count as whitespace, braces are separate tokens, and `#` or `!`
begins a comment. Inside double quotes, everything is text and `""` is a literal quote. A line ends at LF, at CR, or after 1,023
bytes, so a longer line is read as several lines. Sources: multipath.conf(5), and the behaviour of multipath-tools 0.9.4 and 0.14.
"""

import enum
import re
from collections.abc import Iterator
from typing import NamedTuple

CONF_LINE_BYTES = 1023
"""The maximum number of bytes that multipathd reads as one line."""

_BLANKS = re.compile(r"[ \t\n\v\f\r\u0080-\U0010ffff]*")
_WORD = re.compile(r'[^ \t\n\v\f\r\u0080-\U0010ffff!#{}"]+')
_STRING = re.compile(r'(?:[^"]|"")*+')
_LINE = re.compile(r"\r*[^\r\0]*")


class TokenKind(enum.Enum):
    """The type of a token."""

    WORD = "word"
    QUOTE = "quote"
    """A double quote that opens or closes a string. The string itself is a word."""
    BRACE = "brace"


class Token(NamedTuple):
    """A token and its 1-based column. In the word of a string, `""` is already replaced by one quote character."""

    kind: TokenKind
    text: str
    column: int


class ConfLine(NamedTuple):
    """One line as multipathd reads it. `number` and `column` give its 1-based start position in the text."""

    number: int
    text: str
    column: int = 1


def split_conf_lines(text: str) -> Iterator[ConfLine]:
    """Split a text into lines as multipathd does."""
    for number, line in enumerate(text.split("\n"), start=1):
        if len(line) * 3 <= CONF_LINE_BYTES or len(_encode(line)) <= CONF_LINE_BYTES:
            yield ConfLine(number, _truncate(line))
            continue
        raw, column = _encode(line), 1
        for start in range(0, len(raw), CONF_LINE_BYTES):
            # A character that is split here counts as whitespace on both sides, or as a replacement character inside a string.
            piece = raw[start : start + CONF_LINE_BYTES].decode("utf-8", "replace")
            yield ConfLine(number, _truncate(piece), column)
            column += len(piece)


def tokenise(line: ConfLine) -> list[Token]:
    """Return the tokens of one line, excluding its comment."""
    text, offset = line.text, line.column
    tokens: list[Token] = []
    pos, in_string = 0, False
    while True:
        if not in_string:
            pos = _match_end(_BLANKS, text, pos)
        if pos >= len(text) or (not in_string and text[pos] in "#!"):
            return tokens
        char = text[pos]
        if char == '"' and not (in_string and text[pos + 1 : pos + 2] == '"'):
            tokens.append(Token(TokenKind.QUOTE, '"', pos + offset))
            in_string = not in_string
            pos += 1
        elif not in_string and char in "{}":
            tokens.append(Token(TokenKind.BRACE, char, pos + offset))
            pos += 1
        else:
            end = _match_end(_STRING if in_string else _WORD, text, pos)
            word = text[pos:end].replace('""', '"') if in_string else text[pos:end]
            tokens.append(Token(TokenKind.WORD, word, pos + offset))
            pos = end


def is_brace(token: Token, text: str) -> bool:
    """Return whether `token` is the brace `text`."""
    return token.kind is TokenKind.BRACE and token.text == text


def value_of(tokens: list[Token]) -> str | None:
    """Return the value of a `keyword value` line, or None if it has none. Like multipathd, ignore any further tokens."""
    if len(tokens) < 2 or tokens[1].kind is TokenKind.BRACE:
        return None
    if tokens[1].kind is TokenKind.WORD:
        return tokens[1].text
    return tokens[2].text if len(tokens) > 2 and tokens[2].kind is TokenKind.WORD else ""


def quote(value: str) -> str:
    """Quote an arbitrary value for multipath.conf."""
    return '"' + value.replace('"', '""') + '"'


def _encode(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")


def _truncate(text: str) -> str:
    """Truncate a line at a CR or NUL."""
    return text[: _match_end(_LINE, text, 0)] if "\r" in text or "\0" in text else text


def _match_end(pattern: re.Pattern[str], text: str, pos: int) -> int:
    """Return the end of the match at `pos`. The pattern must accept the empty string, so that it always matches."""
    match = pattern.match(text, pos)
    return match.end() if match else pos
