"""A filter that separates unexpected warnings of the real parser about rendered files from expected ones.

Two kinds of warning are expected. A file rendered for a newer release may contain keywords that this release does not know. The
overrides are written by users, and Pathmesh's own check reports the lines that multipathd will reject. Any other warning is a bug
in the renderer or in that check.
"""

import re
from collections.abc import Mapping

from apply.files.header import has_marker, strip_header
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN
from apply.options.option import ToolsVersion
from apply.syntax.keywords import FILE_GRAMMAR, first_release
from apply.syntax.overrides import check_overrides_text
from apply.syntax.reader import Statement, read_conf
from scripts.hostlab.checks.dropin import ParserResult

UNSUPPORTED_VALUES = ("fpin",)
"""Values that Debian's build of multipath-tools does not support and warns about."""
_LOCATION = re.compile(r"conf\.d/([^ ]+) line ([0-9]+)[,:]")
_UNLOCATED_WARNINGS = (
    (re.compile(r"protocol section in ([^ ]+) missing type"), "overrides-incomplete"),
    (re.compile(r"device config in ([^ ]+) missing vendor or product parameter"), "overrides-incomplete"),
    (re.compile(r"duplicate device section for .* in ([^ ]+)"), "overrides-duplicate"),
    (re.compile(r"option 'features \"1 queue_if_no_path\"' is deprecated()"), ""),
)
"""Warnings without a line number, each with the code of the equivalent finding, or "" if no finding is required."""
_RENDERED = {**FILE_GRAMMAR.sections["defaults"].keywords, **FILE_GRAMMAR.sections["multipaths"].sections["multipath"].keywords}


def unexpected_warnings(files: Mapping[str, bytes], verdict: ParserResult, release: ToolsVersion) -> list[str]:
    """Return the unexpected warnings of that release's parser about `files`, which are keyed by their names in conf.d."""
    texts = {name: content.decode(errors="replace") for name, content in files.items()}
    return [line for line in verdict.warnings if not _is_expected(line, texts, release)]


def _is_expected(warning: str, texts: Mapping[str, str], release: ToolsVersion) -> bool:
    for pattern, code in _UNLOCATED_WARNINGS:
        match = pattern.search(warning)
        if match is not None and match[1] in (OVERRIDES_DROP_IN, "") and OVERRIDES_DROP_IN in texts:
            return not code or any(problem.code == code for problem in check_overrides_text(_user_text(texts[OVERRIDES_DROP_IN])))
    location = _LOCATION.search(warning)
    if location is None or location[1] not in texts:
        return False
    text, number = texts[location[1]], int(location[2])
    if location[1] == MAIN_DROP_IN:
        return _is_newer(text.split("\n")[number - 1], release)
    return location[1] == OVERRIDES_DROP_IN and number in _expected_lines(text, release)


def _is_newer(line: str, release: ToolsVersion) -> bool:
    """Return whether a rendered line has a keyword or value that is newer than `release` or omitted from this build."""
    values = read_conf(line).values(*_RENDERED)
    return any(value in UNSUPPORTED_VALUES or first_release(name, value, _RENDERED[name]) > release for name, value in values.items())


def _expected_lines(text: str, release: ToolsVersion) -> frozenset[int]:
    """Return the line numbers in a rendered overrides file that have a finding or use keywords newer than `release`."""
    user_text = _user_text(text)
    header = text.count("\n") - user_text.count("\n")
    lines = {problem.line for problem in check_overrides_text(user_text)}
    newer = {statement.line for section in read_conf(user_text).children for statement in _newer_statements(section, release)}
    return frozenset(header + line for line in lines | newer)


def _user_text(text: str) -> str:
    """Return the user-written part of a rendered overrides file."""
    return strip_header(text.encode()).decode() if has_marker(text.encode()) else text


def _newer_statements(section: Statement, release: ToolsVersion) -> list[Statement]:
    """Return the statements in a section that are newer than `release` or omitted from this build."""
    grammars = {**FILE_GRAMMAR.sections, **FILE_GRAMMAR.sections["devices"].sections, **FILE_GRAMMAR.sections["overrides"].sections}
    grammar = grammars.get(section.keyword)
    newer = []
    for child in section.children:
        keyword = grammar.keywords.get(child.keyword) if grammar is not None else None
        if child.value is None:
            newer += _newer_statements(child, release)
        elif keyword is not None and (child.value in UNSUPPORTED_VALUES or first_release(child.keyword, child.value, keyword) > release):
            newer.append(child)
    return newer
