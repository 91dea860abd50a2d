"""The unified diff of the configuration and the overrides before and after an edit."""

from collections.abc import Collection, Iterator, Sequence
from difflib import unified_diff

from agent.view.config_text_cache import Text
from apply.files.line_diff import Piece, unified
from store.document import OVERRIDES, config_keys
from store.section_config import for_people

_AROUND = 2
"""The number of sections rendered on each side of a change. They always contain more lines than the diff's context needs."""


def difference(old: Text, new: Text, changed: Collection[str]) -> str:
    """Return the unified diff of the configuration followed by that of the overrides. Only the keys in `changed` may differ."""
    keys = config_keys(changed)
    unchanged = [*_between(old, keys)]
    lines = [*unified(_pieces(old, keys, unchanged), _pieces(new, keys, unchanged), "config (now)", "config (after)")]
    if OVERRIDES in changed:
        old_lines, new_lines = (document.get(OVERRIDES, {}).get("text", "").splitlines() for document in (old.document, new.document))
        lines += unified_diff(old_lines, new_lines, "overrides (now)", "overrides (after)", lineterm="")
    return "\n".join([*lines, ""])


def _between(text: Text, keys: Sequence[str]) -> Iterator[list[str]]:
    """Yield the unchanged lines before each of the sections `keys`, and then the first lines after the last section.

    Lines too far from a change to be shown are replaced by empty placeholders, which preserve the line numbers.
    """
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
