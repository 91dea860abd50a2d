"""A filter that separates unexpected warnings of the real parser about rendered files from expected ones.

Two kinds of warning are expected. A file rendered for a newer release may contain keywords that this release does not know. The
overrides are written by users, and Pathmesh's own check reports the lines that multipathd will reject. Any other warning is a bug
in the renderer or in that check.
"""

import re
from collections.abc import Mapping

from apply.files.header import body, is_ours
from apply.files.render import MAIN, OVERRIDES
from apply.options.option import Version
from apply.syntax.keywords import FILE, since
from apply.syntax.overrides import check
from apply.syntax.reader import Statement, read
from scripts.hostlab.checks.dropin import Verdict

BUILT_OUT = ("fpin",)
"""Values that Debian's build of multipath-tools does not support and warns about."""
_PLACE = re.compile(r"conf\.d/([^ ]+) line ([0-9]+)[,:]")
_PLACELESS = (
    (re.compile(r"protocol section in ([^ ]+) missing type"), "overrides-incomplete"),
    (re.compile(r"device config in ([^ ]+) missing vendor or product parameter"), "overrides-incomplete"),
    (re.compile(r"duplicate device section for .* in ([^ ]+)"), "overrides-duplicate"),
    (re.compile(r"option 'features \"1 queue_if_no_path\"' is deprecated()"), ""),
)
"""Warnings without a line number, each with the code of the equivalent finding, or "" if no finding is required."""
_RENDERED = {**FILE.sections["defaults"].keywords, **FILE.sections["multipaths"].sections["multipath"].keywords}


def objections(files: Mapping[str, bytes], verdict: Verdict, release: Version) -> list[str]:
    """Return the unexpected warnings of that release's parser about `files`, which are keyed by their names in conf.d."""
    texts = {name: content.decode(errors="replace") for name, content in files.items()}
    return [line for line in verdict.warnings if not _expected(line, texts, release)]


def _expected(warning: str, texts: Mapping[str, str], release: Version) -> bool:
    for pattern, code in _PLACELESS:
        match = pattern.search(warning)
        if match is not None and match[1] in (OVERRIDES, "") and OVERRIDES in texts:
            return not code or any(problem.code == code for problem in check(_own(texts[OVERRIDES])))
    location = _PLACE.search(warning)
    if location is None or location[1] not in texts:
        return False
    text, number = texts[location[1]], int(location[2])
    if location[1] == MAIN:
        return _is_newer(text.split("\n")[number - 1], release)
    return location[1] == OVERRIDES and number in _remarked(text, release)


def _is_newer(line: str, release: Version) -> bool:
    """Return whether a rendered line has a keyword or value that is newer than `release` or omitted from this build."""
    values = read(line).values(*_RENDERED)
    return any(value in BUILT_OUT or since(name, value, _RENDERED[name]) > release for name, value in values.items())


def _remarked(text: str, release: Version) -> frozenset[int]:
    """Return the line numbers in a rendered overrides file that have a finding or use keywords newer than `release`."""
    user_text = _own(text)
    header = text.count("\n") - user_text.count("\n")
    lines = {problem.line for problem in check(user_text)}
    newer = {statement.line for section in read(user_text).children for statement in _later(section, release)}
    return frozenset(header + line for line in lines | newer)


def _own(text: str) -> str:
    """Return the user-written part of a rendered overrides file."""
    return body(text.encode()).decode() if is_ours(text.encode()) else text


def _later(section: Statement, release: Version) -> list[Statement]:
    """Return the statements in a section that are newer than `release` or omitted from this build."""
    grammars = {**FILE.sections, **FILE.sections["devices"].sections, **FILE.sections["overrides"].sections}
    grammar = grammars.get(section.keyword)
    newer = []
    for child in section.children:
        keyword = grammar.keywords.get(child.keyword) if grammar is not None else None
        if child.value is None:
            newer += _later(child, release)
        elif keyword is not None and (child.value in BUILT_OUT or since(child.keyword, child.value, keyword) > release):
            newer.append(child)
    return newer
