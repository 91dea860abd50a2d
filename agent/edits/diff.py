"""The unified diff of the configuration and the overrides before and after an edit."""

from collections.abc import Collection, Iterator, Sequence
from difflib import unified_diff

from agent.cluster.view.config_text_cache import ConfigText
from apply.files.line_diff import DiffChunk, unified_chunk_diff
from store.document import OVERRIDES, config_keys
from store.section_config import to_display_text

_CONTEXT_SECTIONS = 2
"""The number of sections rendered on each side of a change. They always contain more lines than the diff's context needs."""


def edit_diff(old: ConfigText, new: ConfigText, changed: Collection[str]) -> str:
    """Return the unified diff of the configuration followed by that of the overrides. Only the keys in `changed` may differ."""
    keys = config_keys(changed)
    unchanged = [*_unchanged_runs(old, keys)]
    lines = [*unified_chunk_diff(_pieces(old, keys, unchanged), _pieces(new, keys, unchanged), "config (now)", "config (after)")]
    if OVERRIDES in changed:
        old_lines, new_lines = (document.get(OVERRIDES, {}).get("text", "").splitlines() for document in (old.document, new.document))
        lines += unified_diff(old_lines, new_lines, "overrides (now)", "overrides (after)", lineterm="")
    return "\n".join([*lines, ""])


def _unchanged_runs(text: ConfigText, keys: Sequence[str]) -> Iterator[list[str]]:
    """Yield the unchanged lines before each of the sections `keys`, and then the first lines after the last section.

    Lines too far from a change to be shown are replaced by empty placeholders, which preserve the line numbers.
    """
    start = 0
    for span in map(text.span, keys):
        run, start = text.sections[start : span.start], span.stop
        head, rest = run[:_CONTEXT_SECTIONS], run[_CONTEXT_SECTIONS:]
        yield _lines(head) + [""] * "".join(rest[:-_CONTEXT_SECTIONS]).count("\n") + _lines(rest[-_CONTEXT_SECTIONS:])
    yield _lines(text.sections[start : start + _CONTEXT_SECTIONS])


def _pieces(text: ConfigText, keys: Sequence[str], between: Sequence[list[str]]) -> list[DiffChunk]:
    pieces = [DiffChunk(0, between[0])]
    for number, key in enumerate(keys, start=1):
        pieces += DiffChunk(key, _lines(text.sections[text.span(key)])), DiffChunk(number, between[number])
    return [piece for piece in pieces if piece.lines]


def _lines(sections: Sequence[str]) -> list[str]:
    return to_display_text("".join(sections)).split("\n")[:-1] if sections else []
