"""multipath.conf as a tree, cut as multipathd cuts it: what people write, what stands on a disk, and what the daemon prints.

    section {
            keyword "value"
            subsection {
                    …
            }
    }

multipathd refuses nothing: it warns, and leaves out what has no meaning. So does this reader; its warnings are the faults. Who must judge a
text looks at them, who wants to know what is in effect does not.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

import msgspec

from apply.options.problems import shown
from apply.syntax.keywords import FILE, KnownSection
from apply.syntax.lexer import LINE_BYTES, Line, Token, TokenKind, is_brace, lines, tokenise, value_of
from store.limits import limit

# multipathd takes these for headers wherever they stand.
_HEADERS = frozenset({*FILE.sections, "device", "multipath"})
_MAY_OPEN = _HEADERS.union(*(section.sections for section in FILE.sections.values()))
_PLAIN = re.compile(r'([ \t]*)(?:([a-z_0-9]+) (?:"([ !#-~]*)"|([\w./:+-]+)|\{)|(\})|#.*|)', re.ASCII)
_PLAIN_LENGTH = LINE_BYTES // 4
"""No line of so many characters is read as two."""


class SyntaxFault(NamedTuple):
    """What is wrong with the form of a text, and where, from 1."""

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
        """What these keywords, or else all, are set to in this section; the last one holds."""
        return {
            child.keyword: child.value for child in self.children if child.value is not None and (not keywords or child.keyword in keywords)
        }

    def sections(self, *names: str) -> Iterator["Statement"]:
        """The sections of these names, or else all, that stand in this one."""
        return (child for child in self.children if child.value is None and (not names or child.keyword in names))

    def merged(self, name: str) -> dict[str, str]:
        """What the sections of that name set together; later ones win."""
        return {keyword: value for section in self.sections(name) for keyword, value in section.values().items()}

    def luns(self) -> Mapping[str, Mapping[str, str]]:
        """WWID to what its section in `multipaths` sets; for the root of a text."""
        result: dict[str, dict[str, str]] = {}
        for section in self.sections("multipaths"):
            for values in (block.values() for block in section.sections("multipath")):
                if "wwid" in values:
                    result.setdefault(values["wwid"], {}).update(values)
        return result


NOTHING = Statement("", None)
"""The root of an empty text."""


def read(text: str) -> Statement:
    """What a text says: a nameless root with its sections."""
    return parse(text)[0]


@lru_cache(maxsize=16)
def parse(text: str) -> tuple[Statement, tuple[SyntaxFault, ...]]:
    """The same, and every fault of its form.

    The last few are remembered: a host is read back again and again, and what it says rarely changes.
    """
    root = plain(text)
    return (root, ()) if root is not None else _tokenised(text)


def plain(text: str) -> Statement | None:
    """The tree of a faultless text in the form that programs print, without cutting it into tokens; None for any other."""
    rows = text.split("\n")
    if max(map(len, rows)) > _PLAIN_LENGTH:
        return None
    inside: list[Statement] = []
    around: list[list[Statement]] = []
    for number, line in enumerate(map(_plain_line, rows), start=1):
        if line is None:
            return None
        keyword, value, column, value_column = line
        if value is not None:
            inside.append(Statement(keyword, value, number, column, value_column))
        elif keyword == "}":
            if not around:
                return None
            inside = around.pop()
        elif keyword:
            around.append(inside)
            inside = []
            around[-1].append(Statement(keyword, None, number, column, column, inside))
    return None if around else Statement("", None, children=inside)


@lru_cache(maxsize=8 * limit("luns_per_node"))
def _plain_line(line: str) -> tuple[str, str | None, int, int] | None:
    """Keyword, value and their columns; the keyword is `}` at a section's end, and empty where nothing is said."""
    found = _PLAIN.fullmatch(line)
    if found is None:
        return None
    indent, keyword, quoted, bare, closing = found.groups()
    value = bare or quoted
    if value is not None and keyword in _MAY_OPEN:
        return None
    return keyword or closing or "", value, len(indent) + 1, len(indent) + len(keyword or "") + 2


def _tokenised(text: str) -> tuple[Statement, tuple[SyntaxFault, ...]]:
    inside: list[Statement] = []
    root = Statement("", None, children=inside)
    faults: list[SyntaxFault] = []
    opened: list[tuple[Statement, list[Statement], KnownSection | None]] = [(root, inside, FILE)]
    for line in lines(text):
        tokens = tokenise(line)
        if not tokens:
            continue
        if is_brace(tokens[0], "}"):
            if len(tokens) > 1:
                faults.append(_fault(line, tokens[1], f"{shown(tokens[1].text)} stands behind '}}': put it on a line of its own"))
            if len(opened) > 1:
                opened.pop()
            else:
                faults.append(_fault(line, tokens[0], "'}' closes nothing"))
            continue
        _, siblings, grammar = opened[-1]
        if _opens(tokens, grammar):
            inside = []
            section = Statement(tokens[0].text, None, line.number, tokens[0].column, tokens[0].column, inside)
            siblings.append(section)
            opened.append((section, inside, grammar.sections.get(section.keyword) if grammar else None))
            fault = _header_fault(line, tokens)
        else:
            fault, statement = _setting(line, tokens)
            if statement is not None:
                siblings.append(statement)
        if fault is not None:
            faults.append(fault)
    faults += [SyntaxFault(each.line, each.column, f"the section {shown(each.keyword)} is never closed") for each, _, _ in opened[1:]]
    return root, tuple(faults)


def _opens(tokens: Sequence[Token], grammar: KnownSection | None) -> bool:
    """Whether a line is the header of a section, as far as multipathd is concerned."""
    first = tokens[0]
    if first.kind is not TokenKind.WORD:
        return False
    known = grammar is not None and first.text in grammar.sections and first.text not in grammar.keywords
    return known or first.text in _HEADERS or (len(tokens) > 1 and is_brace(tokens[1], "{"))


def _header_fault(line: Line, tokens: Sequence[Token]) -> SyntaxFault | None:
    if len(tokens) < 2 or not is_brace(tokens[1], "{"):
        return _fault(line, tokens[0], f"there is no '{{' behind {shown(tokens[0].text)}: both must stand on one line")
    return _fault(line, tokens[2], f"{shown(tokens[2].text)} stands behind '{{': put it on a line of its own") if tokens[2:] else None


def _setting(line: Line, tokens: list[Token]) -> tuple[SyntaxFault | None, Statement | None]:
    """What is wrong with the line of a keyword, and the statement on it if there is one."""
    first, rest = tokens[0], tokens[1:]
    if first.kind is not TokenKind.WORD:
        return _fault(line, first, f"a line cannot begin with {first.text}"), None
    keyword, value = first.text, value_of(tokens)
    if value is None:
        if not rest:
            return _fault(line, first, f"{shown(keyword)} has no value"), None
        return _fault(line, rest[0], f"the value of {shown(keyword)} is a brace, which must be in double quotes"), None
    statement = Statement(keyword, value, line.number, first.column, rest[0].column)
    if rest[0].kind is TokenKind.WORD:
        extra = f"the value of {shown(keyword)} has several words: put it in double quotes, or multipathd drops all after its first word"
        return (_fault(line, rest[1], extra) if rest[1:] else None), statement
    behind = [n for n, token in enumerate(rest[1:], start=2) if token.kind is TokenKind.QUOTE]
    if not behind:
        return _fault(line, rest[0], "the closing quote is missing"), statement
    return (
        _fault(line, rest[behind[0]], f"{shown(rest[behind[0]].text)} stands behind the closing quote, where nothing may")
        if rest[behind[0] :]
        else None
    ), statement


def _fault(line: Line, token: Token, message: str) -> SyntaxFault:
    return SyntaxFault(line.number, token.column, message)
