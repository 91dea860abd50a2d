"""The keywords and sections that a host's multipathd does not know. An apply does not report them, because they are often harmless."""

from collections.abc import Iterator, Mapping, Set
from typing import NamedTuple

from apply.options.option import ToolsVersion, format_release
from apply.syntax.corrections import correction
from apply.syntax.keywords import SectionGrammar, closest_keyword, first_release
from apply.syntax.reader import ConfSyntaxError, Statement
from store.errors import quote_for_message

_IGNORED_SINCE: Mapping[str, ToolsVersion] = dict.fromkeys(("getuid_callout", "config_dir", "multipath_dir"), (0, 9, 0))
_REQUIRED = {("devices", "device"): ("vendor", "product"), ("multipaths", "multipath"): ("wwid",)}


class Dialect(NamedTuple):
    """The release of a multipathd, if known, and the settings that it prints. These prove the keywords that a distribution has added."""

    version: ToolsVersion | None = None
    printed: Set[tuple[str, str, str | None]] = frozenset()
    """Each setting as (section, keyword, value), and also with None as its value."""


def printed_settings(section: Statement) -> Iterator[tuple[str, str, str | None]]:
    """Yield the entries of `Dialect.printed` for a daemon's configuration."""
    for child in section.children:
        yield section.keyword, child.keyword, child.value
        yield section.keyword, child.keyword, None
        yield from printed_settings(child)


def ignored_lines(grammar: SectionGrammar, section: Statement, dialect: Dialect) -> Iterator[ConfSyntaxError]:
    """Yield the ignored statements of a section and of its subsections."""
    for statement in section.children:
        if reason := _why_ignored(grammar, section.keyword, statement, dialect):
            yield ConfSyntaxError(statement.line, statement.column, reason)
        elif statement.value is None and statement.keyword in grammar.sections:
            yield from ignored_lines(grammar.sections[statement.keyword], statement, dialect)


def corrections_by_line(grammar: SectionGrammar, section: Statement) -> dict[int, str]:
    """Return the known corrections of a section and of its subsections, which are those of the import."""
    corrections = {}
    for statement in section.children:
        if hint := correction(grammar, statement):
            corrections[statement.line] = hint
        elif statement.value is None and statement.keyword in grammar.sections:
            corrections |= corrections_by_line(grammar.sections[statement.keyword], statement)
    return corrections


def _why_ignored(grammar: SectionGrammar, parent: str, statement: Statement, dialect: Dialect) -> str:
    keyword, value = statement.keyword, statement.value
    is_printed = (parent, keyword, None) in dialect.printed
    known = grammar.sections if value is None else grammar.keywords
    if keyword not in known:
        if is_printed:
            return ""
        similar = closest_keyword(keyword, tuple(known))
        place = f"in the section {parent}" if parent else "outside a section"
        return f"multipathd ignores {quote_for_message(keyword)} {place}" + (f" (did you mean {similar}?)" if similar else "")
    if missing := [name for name in _REQUIRED.get((parent, keyword), ()) if name not in statement.values()]:
        return f"multipathd ignores a {keyword} section without {' and '.join(missing)}"
    if dialect.version is None:
        return ""
    tools = f"multipath-tools {format_release(dialect.version)}"
    if keyword in _IGNORED_SINCE and dialect.version >= _IGNORED_SINCE[keyword] and not is_printed:
        return f"{tools} no longer supports {keyword} and ignores it"
    since = known[keyword].since
    if since > dialect.version:
        is_backported = is_printed or ("defaults", keyword, None) in dialect.printed
        return "" if is_backported else f"{tools} ignores {keyword}, which needs {format_release(since)}"
    if value is not None and (parent, keyword, value) not in dialect.printed:
        since = first_release(keyword, value, grammar.keywords[keyword])
    return f"{tools} ignores {keyword} {value}, which needs {format_release(since)}" if since > dialect.version else ""
