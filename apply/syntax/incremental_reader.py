"""An incremental parser for machine-generated multipath.conf text.

After an edit, most `multipath` blocks are unchanged, so the text is split into blocks and only the changed ones are parsed.
"""

from collections import deque
from collections.abc import Mapping
from functools import lru_cache
from itertools import compress, count
from operator import ne
from sys import intern
from typing import NamedTuple

from apply.syntax.reader import Statement, parse_generated, read_conf
from store.limits import limit

_BEGIN, _BETWEEN, _END = "\nmultipaths {\n\tmultipath {\n", "\n\t}\n\tmultipath {\n", "\n\t}\n}\n"


class _Root(Statement, frozen=True, gc=False):
    """A root statement whose `luns()` result is precomputed."""

    cached_luns: Mapping[str, Mapping[str, str]] = {}

    def luns(self) -> Mapping[str, Mapping[str, str]]:
        return self.cached_luns


class _ParsedLuns(NamedTuple):
    """The parsed `multipaths` section: the text and the statement of each block, and the settings by WWID."""

    blocks: list[str]
    sections: list[Statement]
    values: dict[str, Mapping[str, str]]

    def patched(self, blocks: list[str]) -> "_ParsedLuns | None":
        """Return a copy updated for `blocks`, or None unless the same LUNs are in the same order and most blocks are unchanged."""
        changed = [*compress(count(), map(ne, self.blocks, blocks))]
        if len(blocks) != len(self.blocks) or 2 * len(changed) > len(blocks):
            return None
        sections, values = self.sections.copy(), self.values.copy()
        for index in changed:
            parsed = _parse_block(blocks[index])
            if parsed is None or parsed[1] != sections[index].values()["wwid"]:
                return None
            sections[index], wwid, values[wwid] = parsed
        return _ParsedLuns(blocks, sections, values)


_recent_cache: deque[_ParsedLuns] = deque(maxlen=2)
"""The last two results, because the managed file and the daemon's reply are parsed alternately."""


@lru_cache(maxsize=4)
def read_incrementally(text: str) -> Statement:
    """Return the same tree as `read_conf`, except that its line numbers are meaningless."""
    head, _, rest = text.partition(_BEGIN)
    inside, ended, tail = rest.partition(_END)
    if not ended or (before := _parse_surroundings(head)) is None or (after := _parse_surroundings(tail)) is None:
        return read_conf(text)
    blocks = inside.split(_BETWEEN)
    luns = next(filter(None, (cached.patched(blocks) for cached in tuple(_recent_cache))), None) or _parse_blocks(blocks)
    if luns is None:
        return read_conf(text)
    _recent_cache.appendleft(luns)
    multipaths = Statement("multipaths", None, children=tuple(luns.sections))
    return _Root("", None, children=[*before.children, multipaths, *after.children], cached_luns=luns.values)


def _parse_blocks(blocks: list[str]) -> _ParsedLuns | None:
    """Parse all blocks. Return None unless each is the section of a distinct LUN."""
    parsed = [block for block in map(_parse_block, blocks) if block is not None]
    values = {wwid: values for _, wwid, values in parsed}
    return _ParsedLuns(blocks, [section for section, _, _ in parsed], values) if len(values) == len(blocks) else None


@lru_cache(maxsize=8)
def _parse_surroundings(text: str) -> Statement | None:
    """Parse the text before or after the LUNs. Return None unless it is complete on its own and contains no LUNs."""
    root = parse_generated(text)
    return None if root is None or root.luns() else root


@lru_cache(maxsize=3 * limit("luns_per_node"))  # each block as rendered and as the daemon prints it, with room for edits
def _parse_block(inside: str) -> tuple[Statement, str, Mapping[str, str]] | None:
    """Return the section, the WWID and the settings of one LUN's block."""
    root = parse_generated(inside)
    if root is None or "wwid" not in (values := root.values()):
        return None
    return Statement("multipath", None, 0, 2, 2, root.children), intern(values["wwid"]), intern_section(values)


def intern_section(values: Mapping[str, str]) -> Mapping[str, str]:
    """Return one object for all equal LUN sections, rendered or parsed, so that comparing thousands needs only identity checks."""
    return _intern_items(*sorted(values.items()))


@lru_cache(maxsize=2 * limit("luns_per_node"))
def _intern_items(*values: tuple[str, str]) -> Mapping[str, str]:
    return {keyword: intern(value) for keyword, value in values}
