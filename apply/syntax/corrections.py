"""What a line of multipath.conf was meant to be, if multipathd does not understand it.

The import makes these corrections, or gives them as hints. The audit and the check of the overrides give the same hints.
"""

from apply.options.lookup import conf_value, find_option
from apply.options.normalize import normalize_option_name, normalize_option_value
from apply.options.option import Scope
from apply.syntax.keywords import FILE_GRAMMAR, Keyword, SectionGrammar, ValueEffect
from apply.syntax.lexer import quote
from apply.syntax.reader import Statement
from store.errors import UsageError

OLD_SECTIONS = {"devnode_blacklist": "blacklist"}
"""The sections of old releases, with their current names."""
PARENT_SECTIONS = {"device": "devices", "multipath": "multipaths"}
"""Subsections that array manuals often show on their own, and the sections that they belong in."""

_PLACES = {
    **FILE_GRAMMAR.sections,
    "devices { device { } }": FILE_GRAMMAR.sections["devices"].sections["device"],
}
_LUN_SECTION = FILE_GRAMMAR.sections["multipaths"].sections["multipath"]


def is_understood(spec: Keyword, value: str) -> bool:
    """Return whether multipathd neither ignores a value nor breaks on it."""
    return spec.reader.read(value).effect not in (ValueEffect.IGNORED, ValueEffect.BREAKS)


def corrected_keyword(keyword: str) -> str:
    """Return the current keyword for an old name, or for one with capital letters or hyphens."""
    return normalize_option_name(keyword).replace("-", "_")


def corrected_value(spec: Keyword, keyword: str, value: str) -> str:
    """Return the spelling of a value that multipathd accepts, or the value itself if it needs or has no other."""
    if is_understood(spec, value):
        return value
    name = normalize_option_name(keyword)
    try:
        canonical = conf_value(find_option(Scope.DEFAULTS, name), normalize_option_value(Scope.DEFAULTS, name, value))
    except UsageError:
        return value
    for candidate in (value.lower(), canonical):
        if spec.reader.read(candidate).effect is ValueEffect.ACCEPTED:
            return candidate
    return value


def placement_hint(keyword: str, *, allows_luns: bool = True) -> str:
    """Return the hint for a misplaced keyword, or "" if no section has it. The overrides allow no sections for LUNs."""
    places = [name for name, section in _PLACES.items() if keyword in section.keywords]
    if allows_luns and keyword in _LUN_SECTION.keywords:
        places.append("multipaths { multipath { } }")
    return f"Move the keyword to {' or '.join(places)}" if places else ""


def correction(grammar: SectionGrammar, statement: Statement) -> str:
    """Return the edit after which multipathd understands a statement in a section with this grammar, or "" if none is known or needed."""
    keyword = statement.keyword
    if statement.value is None:
        return "" if keyword in grammar.sections else _section_correction(keyword, is_top_level=grammar is FILE_GRAMMAR)
    current = keyword if keyword in grammar.keywords else corrected_keyword(keyword)
    if current not in grammar.keywords:
        return placement_hint(current)
    value = corrected_value(grammar.keywords[current], current, statement.value)
    if value != statement.value:
        return f"Write the line as `{current} {quote(value)}`"
    return f"Write the keyword as `{current}`" if current != keyword else ""


def _section_correction(keyword: str, *, is_top_level: bool) -> str:
    if not is_top_level:
        is_known = keyword in FILE_GRAMMAR.sections or keyword in PARENT_SECTIONS
        return "Check whether a '}' is missing before the section" if is_known else ""
    if keyword in OLD_SECTIONS:
        return f"If its rules should apply, rename the section to `{OLD_SECTIONS[keyword]}`"
    return f"Move the section into {PARENT_SECTIONS[keyword]} {{ }}" if keyword in PARENT_SECTIONS else ""
