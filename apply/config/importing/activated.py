"""The parts of a multipath.conf that have no effect on a host, and get one through the import.

The import corrects old names, spellings and positions. The host that the file came from has run without these lines, maybe for years,
so the admin must hear of each. `tests/apply/config/importing/test_activated.py` compares the result with the real parser.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from apply.options.lookup import spelling_for_version
from apply.options.normalize import normalize_option_value
from apply.options.option import Scope, ToolsVersion, format_release
from apply.options.tables import OPTIONS_BY_KEYWORD
from apply.options.wwid import parse_wwid
from apply.syntax.corrections import OLD_SECTIONS, PARENT_SECTIONS, corrected_keyword, corrected_value, is_understood
from apply.syntax.keywords import FILE_GRAMMAR, AnyText, SectionGrammar, first_release
from apply.syntax.reader import Statement
from store.errors import quote_for_message


class Activated(NamedTuple):
    """A statement that takes effect only through the import. `reason` says what multipathd does with it in the file."""

    statement: Statement
    reason: str


@dataclass(frozen=True)
class Imported:
    """The result of an import."""

    positions: Collection[tuple[int, int]]
    """The line and column of each statement that was not skipped."""
    versions: Collection[ToolsVersion] = ()
    """The releases of multipath-tools on the nodes."""

    def has(self, statement: Statement) -> bool:
        """Return whether the statement, or any part of it, is imported."""
        return (statement.line, statement.column) in self.positions or any(map(self.has, statement.children))


def activated_statements(root: Statement, imported: Imported) -> Iterator[Activated]:
    """Yield the statements of a file that take effect only through its import. One for a section stands for its content."""
    for section in filter(imported.has, root.sections()):
        name = section.keyword
        if name in OLD_SECTIONS:
            yield Activated(section, f"multipathd ignores the section {name}, which is an old name of {OLD_SECTIONS[name]}")
        elif name in PARENT_SECTIONS:
            yield Activated(section, f"multipathd ignores a {name} section outside {PARENT_SECTIONS[name]} {{ }}")
        else:
            yield from _in_section(section, imported)


def _in_section(section: Statement, imported: Imported) -> Iterator[Activated]:
    unknown = None
    for grammar, parent, statement in _walk(FILE_GRAMMAR.sections[section.keyword], section):
        if statement.value is None:
            if unknown is None and statement.keyword not in grammar.sections:
                unknown = statement
        elif not imported.has(statement):
            if statement.keyword == "revision" and parent.keyword == "device" and imported.has(parent):
                yield from _invalid_revision(grammar, statement)
        elif unknown is not None:
            # multipathd skips only the first line of an unknown section, so its brace closes the enclosing one.
            yield Activated(statement, f"multipathd ignores the rest of {section.keyword} after the unknown section in line {unknown.line}")
            return
        elif reason := _why_without_effect(grammar, section.keyword, statement, imported.versions):
            yield Activated(statement, reason)


def _walk(grammar: SectionGrammar, section: Statement) -> Iterator[tuple[SectionGrammar, Statement, Statement]]:
    """Yield the statements in file order, each after the grammar and the statement of its section. Unknown sections are not entered."""
    for statement in section.children:
        yield grammar, section, statement
        if statement.value is None and statement.keyword in grammar.sections:
            yield from _walk(grammar.sections[statement.keyword], statement)


def _invalid_revision(grammar: SectionGrammar, revision: Statement) -> Iterator[Activated]:
    """Report a device section that matches no LUN, and that matches all revisions once the import has skipped this line."""
    spec = grammar.keywords.get(revision.keyword)
    if spec is not None and not is_understood(spec, revision.value or ""):
        yield Activated(revision, "multipathd applies this device section to no LUN, because its revision is invalid")


def _why_without_effect(grammar: SectionGrammar, top_level: str, setting: Statement, versions: Collection[ToolsVersion]) -> str:
    keyword = setting.keyword
    value = setting.value or ""
    spec = grammar.keywords.get(keyword)
    if spec is None:
        return f"multipathd ignores {quote_for_message(keyword)}, and knows it only as {corrected_keyword(keyword)}"
    if not is_understood(spec, value):
        corrected = corrected_value(spec, keyword, value)
        return f"multipathd does not understand {keyword} {quote_for_message(value)}, which stands for {quote_for_message(corrected)}"
    if top_level not in ("defaults", "multipaths"):
        return ""  # the overrides keep each value that multipathd understands
    if isinstance(spec.reader, AnyText) and (stored := _stored_text(top_level, keyword, value)) != value:
        return f"multipathd takes {keyword} {quote_for_message(value)} literally, and not as {quote_for_message(stored)}"
    for version in sorted(versions):
        is_too_old = version < first_release(keyword, value, spec)
        if is_too_old and keyword in OPTIONS_BY_KEYWORD and spelling_for_version(OPTIONS_BY_KEYWORD[keyword], value, version):
            return f"multipath-tools {format_release(version)} ignores {keyword} {value}, for which Pathmesh writes the older spelling"
    return ""


def _stored_text(top_level: str, keyword: str, value: str) -> str:
    if keyword == "wwid":
        return parse_wwid(value)
    return normalize_option_value(Scope.DEFAULTS if top_level == "defaults" else Scope.WWID, keyword, value)
