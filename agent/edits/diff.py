"""What an edit changes, as a unified difference of both documents."""

from collections.abc import Collection, Iterator, Sequence
from difflib import unified_diff

from agent.view.config_text_cache import Text
from apply.files.line_diff import Piece, unified
from store.document import OVERRIDES, config_keys
from store.section_config import for_people

_AROUND = 2
"""So many sections have more lines than are shown around a change."""


def difference(old: Text, new: Text, changed: Collection[str]) -> str:
    """The lines that go and come, first of the configuration, then of the overrides. No other keys differ than those `changed`."""
    keys = config_keys(changed)
    same = [*_between(old, keys)]
    lines = [*unified(_pieces(old, keys, same), _pieces(new, keys, same), "config (now)", "config (after)")]
    if OVERRIDES in changed:
        first, second = (document.get(OVERRIDES, {}).get("text", "").splitlines() for document in (old.document, new.document))
        lines += unified_diff(first, second, "overrides (now)", "overrides (after)", lineterm="")
    return "\n".join([*lines, ""])


def _between(text: Text, keys: Sequence[str]) -> Iterator[list[str]]:
    """The lines before each of these sections, and the first ones behind the last; those that are never shown are only counted."""
    start = 0
    for span in map(text.span, keys):
        run, start = text.sections[start : span.start], span.stop
        head, rest = run[:_AROUND], run[_AROUND:]
        yield _lines(head) + [""] * "".join(rest[:-_AROUND]).count("\n") + _lines(rest[-_AROUND:])
    yield _lines(text.sections[start : start + _AROUND])


def _pieces(text: Text, keys: Sequence[str], between: Sequence[list[str]]) -> list[Piece]:
    pieces = [Piece(0, between[0])]
    for number, key in enumerate(keys, start=1):
        pieces += Piece(key, _lines(text.sections[text.span(key)])), Piece(number, between[number])
    return [piece for piece in pieces if piece.lines]


def _lines(sections: Sequence[str]) -> list[str]:
    return for_people("".join(sections)).split("\n")[:-1] if sections else []
