"""A parser that builds a tree from multipath.conf as multipathd does, for user input, files on disk and the daemon's output.

    section {
            keyword "value"
            subsection {
                    …
            }
    }

multipathd never rejects a file. It logs a warning and skips what it cannot interpret. This parser does the same and returns its
warnings as syntax errors. Validation uses those errors, while callers that only need the effective settings ignore them.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

import msgspec

from apply.syntax.keywords import FILE_GRAMMAR, SectionGrammar
from apply.syntax.lexer import CONF_LINE_BYTES, ConfLine, Token, TokenKind, is_brace, split_conf_lines, tokenise, value_of
from store.errors import quote_for_message
from store.limits import limit

# multipathd treats these words as section headers wherever they occur.
_HEADERS = frozenset({*FILE_GRAMMAR.sections, "device", "multipath"})
_MAY_OPEN = _HEADERS.union(*(section.sections for section in FILE_GRAMMAR.sections.values()))
_GENERATED_LINE = re.compile(r'([ \t]*)(?:([a-z_0-9]+) (?:"([ !#-~]*)"|([\w./:+-]+)|\{)|(\})|#.*|)', re.ASCII)
_MAX_GENERATED_LENGTH = CONF_LINE_BYTES // 4
"""A line of at most this many characters is never long enough to be read as two lines."""


class ConfSyntaxError(NamedTuple):
    """A syntax error and its 1-based position."""

    line: int
    column: int
    message: str


class Statement(msgspec.Struct, frozen=True, gc=False):
    """A keyword with its value, or a section with the statements in it (`value` None)."""

    keyword: str
    value: str | None
    line: int = 0
    column: int = 1
    value_column: int = 1
    children: Sequence["Statement"] = ()

    def values(self, *keywords: str) -> dict[str, str]:
        """Return the values of these keywords (default: all) in this section. The last occurrence takes precedence."""
        return {
            child.keyword: child.value for child in self.children if child.value is not None and (not keywords or child.keyword in keywords)
        }

    def sections(self, *names: str) -> Iterator["Statement"]:
        """Return the direct subsections with these names (default: all)."""
        return (child for child in self.children if child.value is None and (not names or child.keyword in names))

    def merged(self, name: str) -> dict[str, str]:
        """Return the combined values of all subsections called `name`. Later ones take precedence."""
        return {keyword: value for section in self.sections(name) for keyword, value in section.values().items()}

    def devices(self) -> list["Statement"]:
        """Return the `device` sections of all `devices` sections, in file order. Call this on the root statement."""
        return [device for section in self.sections("devices") for device in section.sections("device")]

    def luns(self) -> Mapping[str, Mapping[str, str]]:
        """Return the settings in `multipaths` by WWID. Call this on the root statement."""
        result: dict[str, dict[str, str]] = {}
        for section in self.sections("multipaths"):
            for values in (block.values() for block in section.sections("multipath")):
                if "wwid" in values:
                    result.setdefault(values["wwid"], {}).update(values)
        return result


EMPTY_CONF = Statement("", None)
"""The root of an empty text."""


def read_conf(text: str) -> Statement:
    """Parse a text into a nameless root statement that contains its sections, ignoring syntax errors."""
    return parse_conf(text)[0]


def read_confs(texts: Iterable[str]) -> Statement:
    """Return one root statement with the sections of several files, which are given in reading order."""
    return Statement("", None, children=[section for text in texts for section in read_conf(text).children])


@lru_cache(maxsize=16)
def parse_conf(text: str) -> tuple[Statement, tuple[ConfSyntaxError, ...]]:
    """Return the root statement of a text and all its syntax errors.

    Recent results are cached, because a host's configuration is read back repeatedly and rarely changes.
    """
    root = parse_generated(text)
    return (root, ()) if root is not None else _parse_tokens(text)


def parse_generated(text: str) -> Statement | None:
    """Parse error-free, machine-generated text without tokenizing it. This fast path returns None for any other text."""
    rows = text.split("\n")
    if max(map(len, rows)) > _MAX_GENERATED_LENGTH:
        return None
    children: list[Statement] = []
    parents: list[list[Statement]] = []
    for number, line in enumerate(map(_parse_generated_line, rows), start=1):
        if line is None:
            return None
        keyword, value, column, value_column = line
        if value is not None:
            children.append(Statement(keyword, value, number, column, value_column))
        elif keyword == "}":
            if not parents:
                return None
            children = parents.pop()
        elif keyword:
            parents.append(children)
            children = []
            parents[-1].append(Statement(keyword, None, number, column, column, children))
    return None if parents else Statement("", None, children=children)


@lru_cache(maxsize=8 * limit("luns_per_node"))
def _parse_generated_line(line: str) -> tuple[str, str | None, int, int] | None:
    """Return a line's keyword, value and their columns. The keyword is `}` at the end of a section, and "" for a blank or comment line."""
    match = _GENERATED_LINE.fullmatch(line)
    if match is None:
        return None
    indent, keyword, quoted, bare, closing = match.groups()
    value = bare or quoted
    if value is not None and keyword in _MAY_OPEN:
        return None
    return keyword or closing or "", value, len(indent) + 1, len(indent) + len(keyword or "") + 2


def _parse_tokens(text: str) -> tuple[Statement, tuple[ConfSyntaxError, ...]]:
    children: list[Statement] = []
    root = Statement("", None, children=children)
    errors: list[ConfSyntaxError] = []
    stack: list[tuple[Statement, list[Statement], SectionGrammar | None]] = [(root, children, FILE_GRAMMAR)]
    for line in split_conf_lines(text):
        tokens = tokenise(line)
        if not tokens:
            continue
        if is_brace(tokens[0], "}"):
            if len(tokens) > 1:
                errors.append(_misplaced_token(line, tokens[1], "}"))
            if len(stack) > 1:
                stack.pop()
            else:
                errors.append(_error_at(line, tokens[0], "'}' has no matching '{'"))
            continue
        _, siblings, grammar = stack[-1]
        if _is_header(tokens, grammar):
            children = []
            section = Statement(tokens[0].text, None, line.number, tokens[0].column, tokens[0].column, children)
            siblings.append(section)
            stack.append((section, children, grammar.sections.get(section.keyword) if grammar else None))
            error = _header_error(line, tokens)
        else:
            error, statement = _parse_setting(line, tokens)
            if statement is not None:
                siblings.append(statement)
        if error is not None:
            errors.append(error)
    for unclosed, _, _ in stack[1:]:
        errors.append(ConfSyntaxError(unclosed.line, unclosed.column, f"the section {quote_for_message(unclosed.keyword)} is never closed"))
    return root, tuple(errors)


def _is_header(tokens: Sequence[Token], grammar: SectionGrammar | None) -> bool:
    """Return whether multipathd treats the line as a section header."""
    first = tokens[0]
    if first.kind is not TokenKind.WORD:
        return False
    is_subsection = grammar is not None and first.text in grammar.sections and first.text not in grammar.keywords
    return is_subsection or first.text in _HEADERS or (len(tokens) > 1 and is_brace(tokens[1], "{"))


def _header_error(line: ConfLine, tokens: Sequence[Token]) -> ConfSyntaxError | None:
    if len(tokens) < 2 or not is_brace(tokens[1], "{"):
        return _error_at(line, tokens[0], f"'{{' must follow {quote_for_message(tokens[0].text)} on the same line")
    return _misplaced_token(line, tokens[2], "{") if tokens[2:] else None


def _misplaced_token(line: ConfLine, token: Token, brace: str) -> ConfSyntaxError:
    return _error_at(line, token, f"{quote_for_message(token.text)} follows '{brace}', but must be on a separate line")


def _parse_setting(line: ConfLine, tokens: list[Token]) -> tuple[ConfSyntaxError | None, Statement | None]:
    """Parse a `keyword value` line. Return its syntax error and its statement, each of which may be None."""
    first, rest = tokens[0], tokens[1:]
    if first.kind is not TokenKind.WORD:
        return _error_at(line, first, f"a line cannot begin with {first.text}"), None
    keyword, value = first.text, value_of(tokens)
    if value is None:
        if not rest:
            return _error_at(line, first, f"{quote_for_message(keyword)} has no value"), None
        return _error_at(line, rest[0], f"the value of {quote_for_message(keyword)} is a brace, which must be in double quotes"), None
    statement = Statement(keyword, value, line.number, first.column, rest[0].column)
    if rest[0].kind is TokenKind.WORD:
        hint = "Put it in double quotes, or multipathd uses only the first word"
        message = f"the value of {quote_for_message(keyword)} has several words. {hint}"
        return (_error_at(line, rest[1], message) if rest[1:] else None), statement
    after_quotes = [n for n, token in enumerate(rest[1:], start=2) if token.kind is TokenKind.QUOTE]
    if not after_quotes:
        return _error_at(line, rest[0], "the closing quote is missing"), statement
    if extra := rest[after_quotes[0] :]:
        message = f"{quote_for_message(extra[0].text)} is not allowed after the closing quote"
        return _error_at(line, extra[0], message), statement
    return None, statement


def _error_at(line: ConfLine, token: Token, message: str) -> ConfSyntaxError:
    return ConfSyntaxError(line.number, token.column, message)
