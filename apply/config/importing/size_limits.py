"""Size limits for imported files. They are checked before the import, so that rejecting a file is cheap."""

import re

from apply.syntax.reader import Statement, read_conf
from store.errors import UsageError, quote_for_message
from store.limits import limit
from store.text_decoding import InvalidText, Issue

_BLOCK = re.compile(r"^(?:[ \t]*multipath(?=[ \t{\r]|$)|wwid:)", re.MULTILINE)
_WWID = re.compile(r"^[ \t]*wwid:?[ \t]+\"?([^\s\"]+)", re.MULTILINE)


def check_size(text: str) -> None:
    """Raise UsageError `too-many-luns` or `file-too-long` if the file exceeds what a configuration can contain.

    Only LUNs with a section are counted. A host's state files may list many more LUNs that no longer exist.
    """
    max_luns = limit("wwid_sections")
    if sum(1 for _ in _BLOCK.finditer(text)) > max_luns:
        wwids: set[str] = set()
        for match in _WWID.finditer(text):
            wwids.add(match[1])
            if len(wwids) > max_luns:
                line = text.count("\n", 0, match.start(1)) + 1
                message = f"line {line}: more than {max_luns} LUNs; {quote_for_message(match[1])} is the first that is too much"
                raise UsageError(message, code="too-many-luns", hint="a host carries no more; leave out those that are gone")
    lines = text.count("\n")
    if lines > limit("import_lines"):
        message = f"the file has {lines:,} lines, and at most {limit('import_lines'):,} are read"
        raise UsageError(message, code="file-too-long", hint="leave out what is not about multipath, or take it over in parts")


def check_sections(text: str) -> None:
    """Raise InvalidText for a multipath.conf whose sections are nested too deeply for the import, which recurses once per level."""
    max_depth = limit("nesting_depth")
    chains: list[tuple[Statement, ...]] = [(section,) for section in read_conf(text).sections()]
    for _ in range(max_depth):
        chains = [(*chain, section) for chain in chains for section in chain[-1].sections()]
    if chains:
        # A valid file has two levels, so the section on the second level is the first that should have been closed.
        unclosed, too_deep = chains[0][1], chains[0][-1]
        hint = f"Check whether the section {quote_for_message(unclosed.keyword)} in line {unclosed.line} lacks its closing brace"
        raise InvalidText([Issue(too_deep.line, f"sections are nested too deeply (more than {max_depth} levels)")], hint=hint)
