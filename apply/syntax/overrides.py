"""Validation of the free-form overrides text, which is rejected if it would break multipathd.

multipathd only warns about a broken file and then runs without the parts that it did not understand. The checks here depend on the
text alone, so all nodes reach the same result. `apply.config.checks.overrides` checks how the text affects the cluster's LUNs and
options.
"""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache

from apply.options.lookup import canonical_name
from apply.options.posix_regex import compile_regex
from apply.options.tables import PINNED, REFUSED_OPTIONS
from apply.syntax.corrections import placement_hint
from apply.syntax.keywords import FILE_GRAMMAR, SYNONYMS, Expression, SectionGrammar, ValueEffect, closest_keyword
from apply.syntax.reader import Statement, parse_conf
from store.codes.entry import Severity
from store.codes.finding import Finding, Parameter, finding_at
from store.codes.multipath_options import OVERRIDES_ACCESS
from store.codes.table import hint_for
from store.document import OVERRIDES
from store.errors import quote_for_message
from store.limits import limit

MAX_OVERRIDES_BYTES = limit("value_bytes")
MAX_LINE_BYTES = limit("overrides_line_bytes")
MAX_FINDINGS = limit("overrides_findings")
MAX_OVERRIDES_STATES = limit("overrides_states")
_MAX_GUESSES = 20
"""The maximum number of unknown keywords for which a similar keyword is suggested, because the search is slow."""

_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_FORBIDDEN = frozenset(
    {"uid_attribute", "uid_attrs", "getuid_callout"} | {"bindings_file", "wwids_file", "prkeys_file", "config_dir", "multipath_dir"}
)
_ACCESS = frozenset({"uid", "gid", "mode"})
_FILTERS = ("blacklist", "blacklist_exceptions")
_WHOLE_FILE = "To import a whole multipath.conf, run `pathmesh config import FILE`"


def check_overrides_text(text: str) -> tuple[Finding, ...]:
    """Return all problems of an overrides text, sorted by line. A text with an error is not rendered at all.

    Stored texts are validated with this function too, so it must never become stricter. Add new rules to `check_new_overrides`.
    """
    if len(text.encode(errors="replace")) > MAX_OVERRIDES_BYTES:
        return (finding_at("overrides-too-large", OVERRIDES, "the text is larger than {limit} bytes", "text", limit=MAX_OVERRIDES_BYTES),)
    return _check_cached(text)


@lru_cache(maxsize=16)
def _check_cached(text: str) -> tuple[Finding, ...]:
    root, errors = parse_conf(text)
    syntax_problems = (_problem_at_position("overrides-syntax", *error) for error in errors)
    return limit_problems([*_check_characters(text), *syntax_problems, *_Checker().check_section("", FILE_GRAMMAR, root.children)])


@lru_cache(maxsize=16)
def check_new_overrides(text: str, severity: Severity = Severity.ERROR) -> tuple[Finding, ...]:
    """Return the additional problems for which a newly written text is rejected. An already stored text stays in effect despite them."""
    statements = [child for section in parse_conf(text)[0].sections("defaults") for child in section.children if child.keyword in _ACCESS]
    reason = "in the overrides can give a user access to every map on every host. Use udev rules to control access to maps"
    hint = hint_for(OVERRIDES_ACCESS)
    return limit_problems([problem_at(OVERRIDES_ACCESS, child, f"{child.keyword} {reason}", hint, severity) for child in statements])


def limit_problems(problems: Sequence[Finding]) -> tuple[Finding, ...]:
    """Limit the problems to a readable number, sorted by line. Errors have priority, and a final entry counts the omitted problems."""
    most_severe = sorted(problems, key=lambda problem: problem.severity is not Severity.ERROR)[:MAX_FINDINGS]
    listed = sorted(most_severe, key=lambda problem: (problem.line, problem.column))
    if len(problems) > len(listed):
        text = "there are {count} more problems"
        listed.append(finding_at("overrides-more", OVERRIDES, text, "text", severity=Severity.INFO, count=len(problems) - len(listed)))
    return tuple(listed)


def problem_at(
    code: str,
    statement: Statement,
    message: str,
    hint: str = "",
    severity: Severity = Severity.ERROR,
    *,
    value: bool = False,
    **parameters: Parameter,
) -> Finding:
    """Return a problem located at a statement or, with `value`, at its value."""
    column = statement.value_column if value else statement.column
    return finding_at(code, OVERRIDES, message, "text", hint, severity, **parameters).at(statement.line, column)


# -- syntax -----------------------------------------------------------------------------------------------------------


def _check_characters(text: str) -> Iterator[Finding]:
    for line, content in enumerate(text.split("\n"), start=1):
        try:
            size = len(content.encode())
        except UnicodeEncodeError as error:
            yield _problem_at_position("overrides-encoding", line, error.start + 1, "a character cannot be encoded as UTF-8")
            continue
        if size > MAX_LINE_BYTES:
            yield _problem_at_position("overrides-syntax", line, 1, f"the line is longer than {MAX_LINE_BYTES} bytes")
        control = _CONTROL.search(content)
        if control is not None:
            name = {"\r": "CR (save the text with LF line endings)", "\0": "NUL"}.get(control[0], f"0x{ord(control[0]):02x}")
            yield _problem_at_position("overrides-encoding", line, control.start() + 1, f"the line contains a control character: {name}")
        bare = 0 if content.isascii() else _bare_non_ascii(content)
        if bare:
            message = f"{content[bare - 1]!r} is not ASCII, so it must be in quotes or in a comment"
            yield _problem_at_position("overrides-encoding", line, bare, message)


def _bare_non_ascii(line: str) -> int:
    """Return the column of the first non-ASCII character that multipathd would read as whitespace, or 0 if there is none."""
    in_string = False
    for column, char in enumerate(line, start=1):
        if char == '"':
            in_string = not in_string
        elif not in_string and char in "#!":
            return 0
        elif not in_string and not char.isascii():
            return column
    return 0


def _problem_at_position(code: str, line: int, column: int, message: str) -> Finding:
    return finding_at(code, OVERRIDES, message, "text").at(line, column)


# -- semantics --------------------------------------------------------------------------------------------------------


class _Checker:
    """One pass over the statements of a text."""

    def __init__(self) -> None:
        self._guesses = 0
        self._states = 0

    def check_section(self, name: str, grammar: SectionGrammar, statements: Sequence[Statement]) -> Iterator[Finding]:
        """Yield the problems in the statements of one section."""
        first_lines: dict[str, int] = {}
        if name == "":
            yield from _check_intervals(statements)
        if name == "devices":
            yield from _check_duplicate_devices(statements)
        for statement in statements:
            keyword = SYNONYMS.get(statement.keyword, statement.keyword)
            if keyword in first_lines and keyword not in grammar.repeats:
                detail = (
                    "more than once, and the last value applies"
                    if statement.value is not None
                    else "more than once, but is allowed only once"
                )
                message = f"{keyword} appears {detail} (first in line {first_lines[keyword]})"
                yield problem_at("overrides-duplicate", statement, message, severity=Severity.WARNING)
            first_lines.setdefault(keyword, statement.line)
            if statement.value is None:
                yield from self._check_subsection(name, grammar, statement)
            elif name == "":
                yield problem_at("overrides-syntax", statement, f"{quote_for_message(statement.keyword)} is outside of a section")
            else:
                yield from self._check_value(name, grammar, statement)
                yield from _check_queueing(statement, retries=any(sibling.keyword == "no_path_retry" for sibling in statements))

    def _check_subsection(self, name: str, grammar: SectionGrammar, statement: Statement) -> Iterator[Finding]:
        keyword = statement.keyword
        if name == "" and keyword == "multipaths":
            message = "options for individual LUNs do not belong in the overrides"
            hint = f"Set these options with `pathmesh lun set`. {_WHOLE_FILE}"
            yield problem_at("overrides-multipaths", statement, message, hint)
        elif keyword in grammar.sections:
            yield from self.check_section(keyword, grammar.sections[keyword], statement.children)
            yield from _check_incomplete(name, statement)
        else:
            where = f"in {name!r}" if name else "at the top level"
            offered = [section for section in grammar.sections if section != "multipaths"]
            similar = closest_keyword(keyword, tuple(grammar.sections)) if grammar.sections else None
            hint = f"Did you mean {similar}?" if similar else f"Valid sections {where}: {', '.join(offered) or 'none'}"
            yield problem_at("overrides-syntax", statement, f"there is no section {quote_for_message(keyword)} {where}", hint)

    def _check_value(self, section: str, grammar: SectionGrammar, statement: Statement) -> Iterator[Finding]:
        keyword, value = statement.keyword, statement.value or ""
        spec = grammar.keywords.get(keyword)
        name = canonical_name(keyword)
        if keyword in _FORBIDDEN:
            yield problem_at("overrides-pinned", statement, f"{keyword} cannot be set: {REFUSED_OPTIONS[name].reason}")
        elif keyword in _PINNED:
            if value not in _PINNED[keyword]:
                message = f"{keyword} cannot be {quote_for_message(value)}: {REFUSED_OPTIONS[name].reason}"
                yield problem_at("overrides-pinned", statement, message, _WHOLE_FILE if section == "defaults" else "", value=True)
        elif spec is None:
            message = f"there is no keyword {quote_for_message(keyword)} in {section!r}, so multipathd ignores it"
            yield problem_at("overrides-keyword", statement, message, self._suggest(keyword, grammar), Severity.WARNING)
        else:
            outcome = spec.reader.read(value)
            if outcome.effect is not ValueEffect.ACCEPTED:
                severity = Severity.ERROR if outcome.effect is ValueEffect.BREAKS else Severity.WARNING
                yield problem_at("overrides-value", statement, f"{keyword} {outcome.reason}", severity=severity, value=True)
            if outcome.effect is ValueEffect.ACCEPTED and isinstance(spec.reader, Expression) and self._too_large(value, spec.reader):
                message = f"the regular expressions up to this line are too large in total (more than {MAX_OVERRIDES_STATES} states)"
                yield problem_at("overrides-value", statement, message, value=True)
            if spec.obsolete:
                yield problem_at("overrides-obsolete", statement, f"{keyword}: {spec.obsolete}", severity=Severity.WARNING)

    def _too_large(self, expression: str, reader: Expression) -> bool:
        """Add the expression's states to the total, and return whether it is the first to exceed the limit."""
        before = self._states
        self._states += compile_regex(expression, invertible=reader.invertible).size
        return before <= MAX_OVERRIDES_STATES < self._states

    def _suggest(self, keyword: str, grammar: SectionGrammar) -> str:
        """Return a hint for an unknown keyword: the section that it belongs in, or a similar keyword."""
        if hint := placement_hint(keyword, allows_luns=False):
            return hint
        self._guesses += 1
        similar = closest_keyword(keyword, tuple(grammar.keywords)) if self._guesses <= _MAX_GUESSES else None
        return f"Did you mean {similar}?" if similar else ""


_PINNED = {name.replace("-", "_"): (value, *(["0"] if value == "no" else [])) for name, value in PINNED.items()}


def _check_incomplete(parent: str, statement: Statement) -> Iterator[Finding]:
    """Report a section that multipathd drops because it does not specify what it applies to."""
    if statement.keyword == "device":
        missing = {"vendor", "product"} - statement.values("vendor", "product").keys()
        if parent == "devices" and missing:
            message = f"multipathd ignores a device section without {' and '.join(sorted(missing, reverse=True))}"
            yield problem_at(
                "overrides-incomplete", statement, message, "Specify vendor and product as regular expressions", Severity.WARNING
            )
        elif parent in _FILTERS and len(missing) == 2:
            message = "multipathd ignores a device section without vendor and product"
            yield problem_at("overrides-incomplete", statement, message, severity=Severity.WARNING)
    elif statement.keyword == "protocol" and not any(map(_is_known_protocol_type, statement.children)):
        message = "multipathd ignores a protocol section without a known type"
        yield problem_at("overrides-incomplete", statement, message, "Specify a type, for example `type scsi:fcp`", Severity.WARNING)


def _check_intervals(statements: Sequence[Statement]) -> Iterator[Finding]:
    """Report a max_polling_interval below polling_interval, in which case multipathd uses the maximum for both."""
    intervals: dict[str, tuple[int, Statement]] = {}
    for section in statements:
        for child in section.children if section.keyword == "defaults" else ():
            if child.keyword in ("polling_interval", "max_polling_interval") and child.value is not None and child.value.isdecimal():
                intervals[child.keyword] = (int(child.value), child)
    if len(intervals) == 2:
        (usual, _), (longest, statement) = intervals["polling_interval"], intervals["max_polling_interval"]
        if longest < usual:
            message = f"max_polling_interval {longest} is less than polling_interval {usual}, so multipathd uses {longest} for both"
            yield problem_at("overrides-value", statement, message, severity=Severity.WARNING, value=True)


_PROTOCOL_TYPE = FILE_GRAMMAR.sections["overrides"].sections["protocol"].keywords["type"].reader


def _is_known_protocol_type(setting: Statement) -> bool:
    return setting.keyword == "type" and setting.value is not None and _PROTOCOL_TYPE.read(setting.value).effect is ValueEffect.ACCEPTED


def _check_duplicate_devices(statements: Sequence[Statement]) -> Iterator[Finding]:
    """Report devices with the same vendor, product and revision. multipathd merges them, and later values take precedence."""
    first_lines: dict[tuple[str | None, ...], int] = {}
    for device in statements:
        values = device.values("vendor", "product", "revision")
        key = tuple(values.get(keyword) for keyword in ("vendor", "product", "revision"))
        if device.keyword != "device" or device.value is not None or None in key[:2]:
            continue
        if key in first_lines:
            message = (
                f"a device section with the same vendor and product already exists (line {first_lines[key]}), so multipathd merges the two"
            )
            yield problem_at("overrides-duplicate", device, message, severity=Severity.WARNING)
        first_lines.setdefault(key, device.line)


def _check_queueing(statement: Statement, *, retries: bool) -> Iterator[Finding]:
    """Report a setting that queues I/O indefinitely. `queue_if_no_path` has no effect if the section sets no_path_retry (`retries`)."""
    keyword, value = statement.keyword, statement.value or ""
    if (keyword == "no_path_retry" and value == "queue") or (keyword == "features" and "queue_if_no_path" in value.split() and not retries):
        message = f"with {keyword} {value}, I/O and the processes that wait for it hang indefinitely while no path is usable"
        yield problem_at(
            "overrides-queueing",
            statement,
            message,
            "Once any outage is over, set no_path_retry to a number of checks to limit the wait",
            Severity.WARNING,
            value=True,
        )
