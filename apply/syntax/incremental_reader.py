"""A configuration that a program printed, read block by block: after an edit most blocks are those of before. Pure."""

from collections import deque
from collections.abc import Mapping
from functools import lru_cache
from itertools import compress, count
from operator import ne
from sys import intern
from typing import NamedTuple

from apply.syntax.reader import Statement, plain, read
from store.limits import limit

_BEGIN, _BETWEEN, _END = "\nmultipaths {\n\tmultipath {\n", "\n\t}\n\tmultipath {\n", "\n\t}\n}\n"


class _Root(Statement, frozen=True, gc=False):
    """The root of a text whose LUNs are known already."""

    known: Mapping[str, Mapping[str, str]] = {}

    def luns(self) -> Mapping[str, Mapping[str, str]]:
        return self.known


class _Luns(NamedTuple):
    """The text of each LUN's block, its section, and by WWID what it sets."""

    blocks: list[str]
    sections: list[Statement]
    values: dict[str, Mapping[str, str]]

    def patched(self, blocks: list[str]) -> "_Luns | None":
        """The same of other blocks; None unless the same LUNs stand in the same places, and most are as they were."""
        moved = [*compress(count(), map(ne, self.blocks, blocks))]
        if len(blocks) != len(self.blocks) or 2 * len(moved) > len(blocks):
            return None
        sections, values = self.sections.copy(), self.values.copy()
        for place in moved:
            found = _block(blocks[place])
            if found is None or found[1] != sections[place].values()["wwid"]:
                return None
            sections[place], wwid, values[wwid] = found
        return _Luns(blocks, sections, values)


_recent: deque[_Luns] = deque(maxlen=2)
"""Our file and the daemon's answer are read in turn."""


@lru_cache(maxsize=4)
def read_blocks(text: str) -> Statement:
    """What `read` gives, but its numbers of lines mean nothing."""
    head, _, rest = text.partition(_BEGIN)
    inside, ended, tail = rest.partition(_END)
    if not ended or (before := _beside(head)) is None or (after := _beside(tail)) is None:
        return read(text)
    blocks = inside.split(_BETWEEN)
    luns = next(filter(None, (known.patched(blocks) for known in tuple(_recent))), None) or _all_of(blocks)
    if luns is None:
        return read(text)
    _recent.appendleft(luns)
    multipaths = Statement("multipaths", None, children=tuple(luns.sections))
    return _Root("", None, children=[*before.children, multipaths, *after.children], known=luns.values)


def _all_of(blocks: list[str]) -> _Luns | None:
    """None unless each is the section of another LUN."""
    found = [each for each in map(_block, blocks) if each is not None]
    values = {wwid: values for _, wwid, values in found}
    return _Luns(blocks, [section for section, _, _ in found], values) if len(values) == len(blocks) else None


@lru_cache(maxsize=8)
def _beside(text: str) -> Statement | None:
    """What stands before or behind the LUNs, if it is whole by itself and has none."""
    root = plain(text)
    return None if root is None or root.luns() else root


@lru_cache(maxsize=3 * limit("luns_per_node"))  # in our spelling and in the daemon's, with room for edits
def _block(inside: str) -> tuple[Statement, str, Mapping[str, str]] | None:
    """The section of one LUN, its WWID, and what it sets."""
    root = plain(inside)
    if root is None or "wwid" not in (values := root.values()):
        return None
    return Statement("multipath", None, 0, 2, 2, root.children), intern(values["wwid"]), shared(values)


def shared(values: Mapping[str, str]) -> Mapping[str, str]:
    """One object for equal sections of a LUN, rendered or read: who compares a thousand need not look into them."""
    return _shared(*sorted(values.items()))


@lru_cache(maxsize=2 * limit("luns_per_node"))
def _shared(*values: tuple[str, str]) -> Mapping[str, str]:
    return {keyword: intern(value) for keyword, value in values}
