"""A configuration that a program printed, read block by block: after an edit most blocks are those of before. Pure."""

from collections.abc import Mapping
from functools import lru_cache

from apply.syntax.reader import Statement, plain, read
from store.limits import limit

_BEGIN, _BETWEEN, _END = "\nmultipaths {\n\tmultipath {\n", "\n\t}\n\tmultipath {\n", "\n\t}\n}\n"


class _Root(Statement, frozen=True, gc=False):
    """The root of a text whose LUNs are known already."""

    known: Mapping[str, Mapping[str, str]] = {}

    def luns(self) -> Mapping[str, Mapping[str, str]]:
        return self.known


@lru_cache(maxsize=4)
def read_blocks(text: str) -> Statement:
    """What `read` gives, but its numbers of lines mean nothing."""
    head, _, rest = text.partition(_BEGIN)
    inside, ended, tail = rest.partition(_END)
    if not ended or (before := _beside(head)) is None or (after := _beside(tail)) is None:
        return read(text)
    blocks = [*map(_block, inside.split(_BETWEEN))]
    if not all(blocks):
        return read(text)
    sections, wwids, values = zip(*filter(None, blocks), strict=True)
    luns = dict(zip(wwids, values, strict=True))
    if len(luns) < len(blocks):
        return read(text)
    return _Root("", None, children=[*before.children, Statement("multipaths", None, children=sections), *after.children], known=luns)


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
    return Statement("multipath", None, 0, 2, 2, root.children), values["wwid"], values
