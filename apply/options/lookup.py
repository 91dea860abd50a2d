"""Lookup, validation and description of options, and their input fields in the web page.

The option tables are in `apply.options.tables`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache

from apply.options.multipath import Precedence, precedence_of
from apply.options.option import Omitted, Option, OptionGroup, Scope, ToolsVersion, format_release
from apply.options.portals import PortalList
from apply.options.tables import OPTION_TABLES, REFUSED_OPTIONS, REFUSED_PER_LUN, STORAGE_TYPE_INFO
from apply.options.values import Choice, Comment, Integer, NameList, NumericFlag, Printable, Selector, ValueType, YesNo
from store.document import DEFAULTS, STORAGE_PREFIX, WWID_PREFIX, Options
from store.durations import parse_seconds
from store.errors import UsageError, describe_bad_value, quote_for_message
from store.section_config import MAX_VALUE_BYTES
from store.shell import shell_command

STORAGE_TYPES: tuple[str, ...] = tuple(sorted(scope.value for scope in STORAGE_TYPE_INFO))
"""The storage types that this version supports."""


def canonical_name(name: str) -> str:
    """Return the kebab-case name under which an option is stored. Users may write `_` for `-`."""
    return name.replace("_", "-")


def section_scope(key: str, options: Options) -> Scope | None:
    """Return the scope of a section of a document, or None if this version knows no options for it."""
    if key == DEFAULTS:
        return Scope.DEFAULTS
    if key.startswith(WWID_PREFIX):
        return Scope.WWID
    return storage_scope(options.get("type", "")) if key.startswith(STORAGE_PREFIX) else None


def storage_scope(kind: str) -> Scope | None:
    """Return the scope of a storage type, or None if this version does not support the type."""
    return Scope(kind) if kind in STORAGE_TYPES else None


def section_level(key: str, options: Options | None) -> int:
    """Return the feature level that a section needs because of its storage type, or 0."""
    scope = section_scope(key, options) if options else None
    return STORAGE_TYPE_INFO[scope].level if scope is not None and scope in STORAGE_TYPE_INFO else 0


@lru_cache(maxsize=256)
def closest_option(name: str, scope: Scope) -> str | None:
    """Return the option of `scope` that is most similar to the misspelled `name`, if any."""
    import difflib  # only needed for a misspelled option

    matches = difflib.get_close_matches(canonical_name(name).lower(), OPTION_TABLES[scope], n=1, cutoff=0.7)
    return matches[0] if matches else None


def find_option(scope: Scope, name: str) -> Option:
    """Return the option `name`, spelled with `-` or `_`. Raise UsageError with a hint if it is unknown or refused in `scope`."""
    canonical = canonical_name(name)
    option = OPTION_TABLES[scope].get(canonical)
    if option is not None:
        return option
    refusal = _refusals(scope).get(canonical)
    if refusal is not None:
        raise UsageError(f"{canonical} cannot be set here: {refusal.reason}", code=refusal.code, hint=refusal.hint)
    similar = closest_option(name, scope)
    available = (
        f"Use one of these options: {', '.join(OPTION_TABLES[scope])}"
        if len(OPTION_TABLES[scope]) < 12
        else "See docs/reference/options.md for the available options"
    )
    hint = f"Did you mean {similar}?" if similar else available
    raise UsageError(f"unknown option {quote_for_message(name)} for this section", code="unknown-option", hint=hint)


def check_option(scope: Scope, name: str, value: str) -> str:
    """Return the canonical form of an option's value. Raise UsageError if the option is unknown or refused, or the value is invalid."""
    option = find_option(scope, name)
    try:
        return option.type.parse(value)
    except ValueError as error:
        message = f"{option.name} {describe_bad_value(value, option.type.text, error)}"
        step = "Correct the value"
        if isinstance(option.type, Integer) and option.type.unit == "seconds":
            seconds = parse_seconds(value)
            if seconds is not None and seconds.is_integer() and option.type.low <= seconds <= option.type.high:
                step = f"Write the number of seconds, which is {seconds:.0f}"
        hint = f"{step}. `{shell_command('pathmesh', 'explain', option.name)}` describes the option"
        raise UsageError(message, code="bad-value", hint=hint) from None


def conf_value(option: Option, value: str) -> str:
    """Convert a canonical value to its multipath.conf spelling in the newest release of multipath-tools."""
    return value + option.suffix


def spelling_for_version(option: Option, value: str, version: ToolsVersion | None, *, backported: bool = False) -> str | None:
    """Return how multipath-tools `version` spells a result of `conf_value`, or None if the option or value is unsupported.

    Without a version, the newest release is assumed. A `backported` option is treated as in the release that introduced it.
    """
    if version is None:
        return value
    if backported:
        version = max(version, option.since)
    if version < option.since or version < option.values_since.get(value, (0, 0, 0)):
        return None
    if option.legacy_spellings is not None:
        first, end, spellings = option.legacy_spellings
        if first <= version < end:
            return spellings.get(value, value)
    return value


@dataclass(frozen=True)
class OptionDescription:
    """The description of one option for manuals and help texts.

    `since` is a release of multipath-tools, or empty. For a refused option, `refused` gives the reason and `group` is None.
    """

    scope: str
    group: OptionGroup | None
    name: str
    type: str
    default: str
    since: str
    note: str
    rendered: bool
    required: bool
    refused: str = ""


_PRECEDENCE_NOTES: Mapping[Scope, Mapping[str, str]] = {
    Scope.DEFAULTS: {
        name: "an array's own value takes precedence"
        if precedence_of(option.keyword) is Precedence.ARRAYS
        else "applies to all remote ports of a host"
        for name, option in OPTION_TABLES[Scope.DEFAULTS].items()
        if precedence_of(option.keyword) in (Precedence.ARRAYS, Precedence.PORTS)
    },
    Scope.WWID: dict.fromkeys(("prio", "path-grouping-policy"), "has no effect on an array that reports this through ALUA"),
}
"""Notes for the options whose value does not apply exactly to the LUNs of their section."""


def describe_options() -> tuple[OptionDescription, ...]:
    """Describe all options by scope and group, followed by the refused options of `defaults` and `wwid` sections by name."""
    rows = []
    for scope, table in OPTION_TABLES.items():
        for option in table.values():
            since = format_release(option.since) if option.since > (0, 0, 0) else ""
            notes = [option.note] + [f"{word} since {format_release(v)}" for word, v in option.values_since.items()]
            notes += [_PRECEDENCE_NOTES[scope][option.name]] if option.name in _PRECEDENCE_NOTES.get(scope, {}) else []
            columns = (option.type.text, option.default, since, "; ".join(notes))
            rows.append(OptionDescription(scope.value, option.group, option.name, *columns, option.rendered, option.required))
        for name, refusal in sorted(_refusals(scope).items()):
            why = "; ".join(filter(None, [refusal.reason, refusal.hint]))
            rows.append(OptionDescription(scope.value, None, name, "", "", "", "", False, False, why))
    return tuple(rows)


def _refusals(scope: Scope) -> Mapping[str, Omitted]:
    if scope is Scope.WWID:
        return {**REFUSED_OPTIONS, **REFUSED_PER_LUN}
    return REFUSED_OPTIONS if scope is Scope.DEFAULTS else {}


class InputControl(StrEnum):
    """The kind of input control that suits a value."""

    CHOICE = "choice"
    """One of `words`."""
    NUMBER = "number"
    """An integer from `low` to `high` in `unit`, or one of `words`."""
    LIST = "list"
    """Names separated by commas."""
    LINES = "lines"
    """Multi-line text of at most `longest` bytes."""
    TEXT = "text"
    """Single-line text of at most `longest` characters. `longest` is 0 if there is no simple length limit."""


@dataclass(frozen=True)
class InputField:
    """A description of the input field for an option. It only assists input: the value types do the validation."""

    control: InputControl
    words: tuple[str, ...] = ()
    low: int | None = None
    high: int | None = None
    unit: str = ""
    longest: int = 0


def input_field_for(value_type: ValueType) -> InputField:
    """Return the input field for a value type. Every word and number that the field offers is valid for the type."""
    match value_type:
        case YesNo():
            return InputField(InputControl.CHOICE, ("yes", "no"))
        case NumericFlag():
            return InputField(InputControl.CHOICE, ("1", "0"))
        case Choice(words=words) | Selector(words=words):
            return InputField(InputControl.CHOICE, words)
        case Integer(low=low, high=high, words=words, unit=unit):
            return InputField(InputControl.NUMBER, words, low, high, unit)
        case NameList() | PortalList():
            return InputField(InputControl.LIST)
        case Comment():
            return InputField(InputControl.LINES, longest=MAX_VALUE_BYTES)
        case Printable(max_length=longest):
            return InputField(InputControl.TEXT, longest=longest)
        case _:
            return InputField(InputControl.TEXT)
