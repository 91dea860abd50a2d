"""Validation of the free-form overrides text, which is rejected if it would break multipathd.

multipathd only warns about a broken file and then runs without the parts that it did not understand. The checks here depend on the
text alone, so all nodes reach the same result. `apply.config.checks.overrides` checks how the text affects the cluster's LUNs and
options.
"""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache

from apply.options.lookup import canonical_name
from apply.options.posix_regex import read_rule
from apply.options.problems import Problem, shown
from apply.options.tables import PINNED, REFUSED
from apply.syntax.keywords import FILE, SYNONYMS, Effect, Expression, KnownSection, nearest
from apply.syntax.reader import Statement, parse
from store.codes.entry import Severity
from store.codes.settings import OVERRIDES_ACCESS
from store.codes.table import advice
from store.document import OVERRIDES
from store.limits import limit

MAX_BYTES = limit("value_bytes")
MAX_LINE_BYTES = limit("overrides_line_bytes")
MAX_FINDINGS = limit("overrides_findings")
MAX_STATES = limit("overrides_states")
_MAX_GUESSES = 20
"""The maximum number of unknown keywords for which a similar keyword is suggested, because the search is slow."""

_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_FORBIDDEN = frozenset(
    {"uid_attribute", "uid_attrs", "getuid_callout"} | {"bindings_file", "wwids_file", "prkeys_file", "config_dir", "multipath_dir"}
)
_ACCESS = frozenset({"uid", "gid", "mode"})
_FILTERS = ("blacklist", "blacklist_exceptions")
_WHOLE_FILE = "a whole multipath.conf is taken over with `pathmesh config import FILE`"


def check(text: str) -> tuple[Problem, ...]:
    """Return all problems of an overrides text, sorted by line. A text with an error is not rendered at all.

    Stored texts are validated with this function too, so it must never become stricter. Add new rules to `check_new_overrides`.
    """
    if len(text.encode(errors="replace")) > MAX_BYTES:
        return (Problem("overrides-too-large", OVERRIDES, f"the text is larger than {MAX_BYTES} bytes", "text"),)
    return _checked(text)


@lru_cache(maxsize=16)
def _checked(text: str) -> tuple[Problem, ...]:
    root, errors = parse(text)
    syntax_problems = (_at("overrides-syntax", *error) for error in errors)
    return bounded([*_check_characters(text), *syntax_problems, *_Checker().section("", FILE, root.children)])


@lru_cache(maxsize=16)
def check_new(text: str, severity: Severity = Severity.ERROR) -> tuple[Problem, ...]:
    """Return the additional problems for which a newly written text is rejected. An already stored text stays in effect despite them."""
    statements = [child for section in parse(text)[0].sections("defaults") for child in section.children if child.keyword in _ACCESS]
    reason = "can open every map on every host to a user; access to maps belongs to udev rules"
    return bounded(
        [
            finding(OVERRIDES_ACCESS, child, f"{child.keyword} in the overrides {reason}", advice(OVERRIDES_ACCESS), severity)
            for child in statements
        ]
    )


def bounded(problems: Sequence[Problem]) -> tuple[Problem, ...]:
    """Limit the problems to a readable number, sorted by line. Errors have priority, and a final entry counts the omitted problems."""
    most_severe = sorted(problems, key=lambda problem: problem.severity is not Severity.ERROR)[:MAX_FINDINGS]
    listed = sorted(most_severe, key=lambda problem: (problem.line, problem.column))
    if len(problems) > len(listed):
        text = f"there are {len(problems) - len(listed)} more findings"
        listed.append(Problem("overrides-more", OVERRIDES, text, "text", severity=Severity.INFO))
    return tuple(listed)


def finding(code: str, at: Statement, message: str, hint: str = "", severity: Severity = Severity.ERROR, *, value: bool = False) -> Problem:
    """Return a problem located at a statement or, with `value`, at its value."""
    column = at.value_column if value else at.column
    return Problem(code, OVERRIDES, f"line {at.line}, column {column}: {message}", "text", hint, severity, at.line, column)


# -- syntax -----------------------------------------------------------------------------------------------------------


def _check_characters(text: str) -> Iterator[Problem]:
    for line, content in enumerate(text.split("\n"), start=1):
        try:
            size = len(content.encode())
        except UnicodeEncodeError as error:
            yield _at("overrides-encoding", line, error.start + 1, "a character cannot be written as UTF-8")
            continue
        if size > MAX_LINE_BYTES:
            yield _at("overrides-syntax", line, 1, f"the line is longer than {MAX_LINE_BYTES} bytes")
        control = _CONTROL.search(content)
        if control is not None:
            name = {"\r": "CR (save the text with LF line ends)", "\0": "NUL"}.get(control[0], f"0x{ord(control[0]):02x}")
            yield _at("overrides-encoding", line, control.start() + 1, f"the line holds a control character: {name}")
        bare = 0 if content.isascii() else _bare_non_ascii(content)
        if bare:
            yield _at(
                "overrides-encoding", line, bare, f"{content[bare - 1]!r} is not ASCII: such characters must be in quotes or in a comment"
            )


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


def _at(code: str, line: int, column: int, message: str) -> Problem:
    return Problem(code, OVERRIDES, f"line {line}, column {column}: {message}", "text", line=line, column=column)


# -- semantics --------------------------------------------------------------------------------------------------------


class _Checker:
    """One pass over the statements of a text."""

    def __init__(self) -> None:
        self._guesses = 0
        self._states = 0

    def section(self, name: str, grammar: KnownSection, statements: Sequence[Statement]) -> Iterator[Problem]:
        """Yield the problems in the statements of one section."""
        first_lines: dict[str, int] = {}
        if name == "":
            yield from _intervals(statements)
        if name == "devices":
            yield from _same_devices(statements)
        for statement in statements:
            keyword = SYNONYMS.get(statement.keyword, statement.keyword)
            if keyword in first_lines and keyword not in grammar.repeats:
                detail = "more than once; the last one holds" if statement.value is not None else "more than once; keep one"
                message = f"{keyword} is here {detail} (first in line {first_lines[keyword]})"
                yield finding("overrides-duplicate", statement, message, severity=Severity.WARNING)
            first_lines.setdefault(keyword, statement.line)
            if statement.value is None:
                yield from self._subsection(name, grammar, statement)
            elif name == "":
                yield finding("overrides-syntax", statement, f"{shown(statement.keyword)} stands outside of a section")
            else:
                yield from self._value(name, grammar, statement)
                yield from _queueing(statement, retries=any(sibling.keyword == "no_path_retry" for sibling in statements))

    def _subsection(self, name: str, grammar: KnownSection, statement: Statement) -> Iterator[Problem]:
        keyword = statement.keyword
        if name == "" and keyword == "multipaths":
            message = "options of single LUNs do not belong here"
            yield finding("overrides-multipaths", statement, message, f"set them in the LUN's own entry: pathmesh lun set; {_WHOLE_FILE}")
        elif keyword in grammar.sections:
            yield from self.section(keyword, grammar.sections[keyword], statement.children)
            yield from _incomplete(name, statement)
        else:
            where = f"in {name!r}" if name else "at the top"
            offered = [section for section in grammar.sections if section != "multipaths"]
            similar = nearest(keyword, tuple(grammar.sections)) if grammar.sections else None
            hint = f"did you mean {similar}?" if similar else f"sections {where}: {', '.join(offered) or 'none'}"
            yield finding("overrides-syntax", statement, f"there is no section {shown(keyword)} {where}", hint)

    def _value(self, section: str, grammar: KnownSection, statement: Statement) -> Iterator[Problem]:
        keyword, value = statement.keyword, statement.value or ""
        spec = grammar.keywords.get(keyword)
        name = canonical_name(keyword)
        if keyword in _FORBIDDEN:
            yield finding("overrides-pinned", statement, f"{keyword} cannot be set: {REFUSED[name].why}")
        elif keyword in _PINNED:
            if value not in _PINNED[keyword]:
                message = f"{keyword} cannot be {shown(value)}: {REFUSED[name].why}"
                yield finding("overrides-pinned", statement, message, _WHOLE_FILE if section == "defaults" else "", value=True)
        elif spec is None:
            message = f"there is no keyword {shown(keyword)} in {section!r}; multipathd ignores it"
            yield finding("overrides-keyword", statement, message, self._guess(keyword, grammar), Severity.WARNING)
        else:
            outcome = spec.reader.read(value)
            if outcome.effect is not Effect.TAKEN:
                severity = Severity.ERROR if outcome.effect is Effect.BREAKS else Severity.WARNING
                yield finding("overrides-value", statement, f"{keyword} {outcome.why}", severity=severity, value=True)
            if outcome.effect is Effect.TAKEN and isinstance(spec.reader, Expression) and self._too_large(value, spec.reader):
                message = f"the regular expressions up to here are too large together (more than {MAX_STATES} states)"
                yield finding("overrides-value", statement, message, value=True)
            if spec.obsolete:
                yield finding("overrides-obsolete", statement, f"{keyword}: {spec.obsolete}", severity=Severity.WARNING)

    def _too_large(self, expression: str, reader: Expression) -> bool:
        """Add the expression's states to the total, and return whether it is the first to exceed the limit."""
        before = self._states
        self._states += read_rule(expression, invertible=reader.invertible).size
        return before <= MAX_STATES < self._states

    def _guess(self, keyword: str, grammar: KnownSection) -> str:
        """Return a hint for an unknown keyword: the section that it belongs in, or a similar keyword."""
        places = [name for name, section in FILE.sections.items() if name != "multipaths" and keyword in section.keywords]
        places += ["devices { device { } }"] if keyword in FILE.sections["devices"].sections["device"].keywords else []
        if places:
            return f"it belongs into {' or '.join(places)}"
        self._guesses += 1
        similar = nearest(keyword, tuple(grammar.keywords)) if self._guesses <= _MAX_GUESSES else None
        return f"did you mean {similar}?" if similar else ""


_PINNED = {name.replace("-", "_"): (value, *(["0"] if value == "no" else [])) for name, value in PINNED.items()}


def _incomplete(parent: str, statement: Statement) -> Iterator[Problem]:
    """Report a section that multipathd drops because it does not specify what it applies to."""
    if statement.keyword == "device":
        missing = {"vendor", "product"} - statement.values("vendor", "product").keys()
        if parent == "devices" and missing:
            message = f"a device without {' and '.join(sorted(missing, reverse=True))} is dropped by multipathd"
            yield finding("overrides-incomplete", statement, message, "both are regular expressions", Severity.WARNING)
        elif parent in _FILTERS and len(missing) == 2:
            message = "a device without vendor and product is dropped by multipathd"
            yield finding("overrides-incomplete", statement, message, severity=Severity.WARNING)
    elif statement.keyword == "protocol" and not any(_PROTOCOL_TYPE.read(kind).effect is Effect.TAKEN for kind in _types(statement)):
        message = "a protocol without a type that multipathd knows is dropped"
        yield finding("overrides-incomplete", statement, message, "such as type scsi:fcp", Severity.WARNING)


def _intervals(statements: Sequence[Statement]) -> Iterator[Problem]:
    """Report a max_polling_interval below polling_interval, in which case multipathd uses the maximum for both."""
    intervals: dict[str, tuple[int, Statement]] = {}
    for section in statements:
        for child in section.children if section.keyword == "defaults" else ():
            if child.keyword in ("polling_interval", "max_polling_interval") and child.value is not None and child.value.isdecimal():
                intervals[child.keyword] = (int(child.value), child)
    if len(intervals) == 2:
        (usual, _), (longest, statement) = intervals["polling_interval"], intervals["max_polling_interval"]
        if longest < usual:
            message = f"max_polling_interval {longest} is below polling_interval {usual}; multipathd takes {longest} for both"
            yield finding("overrides-value", statement, message, severity=Severity.WARNING, value=True)


_PROTOCOL_TYPE = FILE.sections["overrides"].sections["protocol"].keywords["type"].reader


def _types(protocol: Statement) -> list[str]:
    return [child.value for child in protocol.children if child.keyword == "type" and child.value is not None]


def _same_devices(statements: Sequence[Statement]) -> Iterator[Problem]:
    """Report devices with the same vendor, product and revision. multipathd merges them, and later values take precedence."""
    first_lines: dict[tuple[str | None, ...], int] = {}
    for device in statements:
        values = device.values("vendor", "product", "revision")
        key = tuple(values.get(keyword) for keyword in ("vendor", "product", "revision"))
        if device.keyword != "device" or device.value is not None or None in key[:2]:
            continue
        if key in first_lines:
            message = f"there is a device of the same vendor and product already (line {first_lines[key]}); multipathd makes one of both"
            yield finding("overrides-duplicate", device, message, severity=Severity.WARNING)
        first_lines.setdefault(key, device.line)


def _queueing(statement: Statement, *, retries: bool) -> Iterator[Problem]:
    """Report a setting that queues I/O indefinitely. `queue_if_no_path` has no effect if the section sets no_path_retry (`retries`)."""
    keyword, value = statement.keyword, statement.value or ""
    if (keyword == "no_path_retry" and value == "queue") or (keyword == "features" and "queue_if_no_path" in value.split() and not retries):
        message = f"{keyword} {value}: while no path is left, I/O and all that waits for it hang without end"
        yield finding("overrides-queueing", statement, message, "a number of checks bounds it", Severity.WARNING, value=True)
