"""An incremental parser for machine-generated multipath.conf text.

After an edit, most `multipath` blocks are unchanged, so the text is split into blocks and only the changed ones are parsed.
"""

from collections.abc import Mapping
from functools import lru_cache
from sys import intern

from apply.syntax.reader import Statement, parse_generated, read_conf
from store.limits import limit

_BEGIN, _BETWEEN, _END = "\nmultipaths {\n\tmultipath {\n", "\n\t}\n\tmultipath {\n", "\n\t}\n}\n"


class _Root(Statement, frozen=True, gc=False):
    """A root statement whose `luns()` result is precomputed."""

    cached_luns: Mapping[str, Mapping[str, str]] = {}

    def luns(self) -> Mapping[str, Mapping[str, str]]:
        return self.cached_luns


@lru_cache(maxsize=8)
def read_incrementally(text: str) -> Statement:
    """Return the same tree as `read_conf`, except that its line numbers are meaningless."""
    head, _, rest = text.partition(_BEGIN)
    inside, ended, tail = rest.partition(_END)
    if not ended or (before := _parse_surroundings(head)) is None or (after := _parse_surroundings(tail)) is None:
        return read_conf(text)
    texts = inside.split(_BETWEEN)
    blocks = [*filter(None, map(_parse_block, texts))]
    luns = {wwid: values for _, wwid, values in blocks}
    if len(luns) != len(texts):  # not every block is the section of a distinct LUN
        return read_conf(text)
    multipaths = Statement("multipaths", None, children=tuple(section for section, _, _ in blocks))
    return _Root("", None, children=[*before.children, multipaths, *after.children], cached_luns=luns)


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
