"""The matcher of LVM's `filter` and `global_filter` (lvm.conf(5); libdm/regex/parse_rx.c and lib/filters/filter-regex.c).

LVM has its own regular expressions, without `{n}`, `\\d` or `[:digit:]`, and matches them without backtracking. With Python's `re`,
some patterns would mean something else, and others would never finish. This matcher advances all positions in a name at once: bit N
of an integer is set if the expression so far can end before character N.
"""

from collections.abc import Iterable, Sequence
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

FILTERS = ("global_filter", "filter")
"""The settings in the section `devices`. A device must pass both."""
_START, _END = "\x02", "\x03"
"""LVM puts these characters around a name, and `^` and `$` stand for them."""
_ANCHORS = {"^": _START, "$": _END}
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t"}
_CLOSING = {"(": ")", "[": "]", "{": "}"}


class Action(StrEnum):
    """What a pattern does with a name that it matches."""

    ACCEPT = "a"
    REJECT = "r"
    NONE = ""


class _Characters(NamedTuple):
    members: frozenset[str]
    is_negated: bool = False


class _Term(NamedTuple):
    """A set of characters or a group, and the signs `*`, `+` and `?` after it."""

    body: "_Characters | _Branches"
    signs: str


_Branches = list[list[_Term]]


def action_for(patterns: Sequence[str], names: Iterable[str]) -> Action:
    """Return what a filter does with a device that has these names. Raises ValueError for a malformed pattern.

    The first pattern that matches decides on each name. One accepted name outweighs all rejected ones. LVM accepts a device for which
    the result is NONE.
    """
    parsed = [_parse(pattern) for pattern in patterns]
    result = Action.NONE
    for name in map(_Name, names):
        action = next((action for action, branches in parsed if name.matches(branches)), Action.NONE)
        if action is Action.ACCEPT:
            return action
        result = action or result
    return result


class _Name:
    def __init__(self, name: str) -> None:
        self._places: dict[str, int] = {}
        text = f"{_START}{name}{_END}"
        for index, character in enumerate(text):
            self._places[character] = self._places.get(character, 0) | 1 << index
        self._everywhere = (1 << len(text)) - 1

    def matches(self, branches: _Branches) -> bool:
        return bool(self._after(branches, self._everywhere))

    def _after(self, body: _Characters | _Branches, starts: int) -> int:
        """Return the positions at which a match that begins at one of `starts` can end."""
        if isinstance(body, _Characters):
            places = sum(self._places.get(character, 0) for character in body.members)
            return (starts & (self._everywhere ^ places if body.is_negated else places)) << 1
        ends = 0
        for branch in body:
            positions = starts
            for term in branch:
                positions = self._after_term(term, positions)
                if not positions:
                    break
            ends |= positions
        return ends

    def _after_term(self, term: _Term, starts: int) -> int:
        ends = self._after(term.body, starts)
        new = ends if "*" in term.signs or "+" in term.signs else 0
        while new:
            new = self._after(term.body, new) & ~ends
            ends |= new
        return ends | starts if "*" in term.signs or "?" in term.signs else ends


@lru_cache(maxsize=1024)
def _parse(pattern: str) -> tuple[Action, _Branches]:
    opening = pattern[1:2]
    if len(pattern) < 4 or pattern[0] not in "ar" or pattern[-1] != _CLOSING.get(opening, opening):
        raise ValueError(f"the pattern {pattern!r} is invalid")
    rest = list(reversed(f"{pattern[2:-1]})"))
    try:
        branches = _take_group(rest)
    except (IndexError, RecursionError):
        branches = []
    if rest or not branches:
        raise ValueError(f"the pattern {pattern!r} is invalid")
    return Action(pattern[0]), branches


def _take_group(rest: list[str]) -> _Branches:
    """Remove a group and its closing parenthesis from the reversed text. Raises IndexError if a part is missing."""
    branches: _Branches = [[]]
    while (character := rest.pop()) != ")":
        branch = branches[-1]
        if character == "|":
            branches.append([])
        elif character in "*+?":
            branch[-1] = branch[-1]._replace(signs=branch[-1].signs + character)
        else:
            branch.append(_Term(_take_body(character, rest), ""))
    if not all(branches):
        raise IndexError("an alternative is empty")
    return branches


def _take_body(first: str, rest: list[str]) -> _Characters | _Branches:
    if first == "(":
        return _take_group(rest)
    if first == "[":
        return _take_set(rest)
    if first == ".":
        return _Characters(frozenset("\n\r"), is_negated=True)
    return _Characters(frozenset(_ANCHORS.get(first) or _take_literal(first, rest)))


def _take_set(rest: list[str]) -> _Characters:
    is_negated = rest[-1] == "^"
    if is_negated:
        rest.pop()
    members: list[str] = []
    while (character := rest.pop()) != "]":
        if character == "-" and members:  # even before the closing bracket
            character = rest.pop()
            low, high = sorted((ord(members[-1]), ord(character)))
            members += map(chr, range(low, min(high, 0xFF) + 1))
            members.append(character)
        else:
            members.append(_take_literal(character, rest))
    return _Characters(frozenset(members), is_negated)


def _take_literal(first: str, rest: list[str]) -> str:
    if first != "\\":
        return first
    escaped = rest.pop()
    return _ESCAPES.get(escaped, escaped)
