"""Lookup, validation and description of options. The option tables are in `apply.options.tables`."""

import difflib
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache

from apply.options.option import Option, OptionGroup, Refusal, Scope, Version
from apply.options.portals import PortalList
from apply.options.precedence import Reach, reach_of
from apply.options.problems import cannot_be, shown
from apply.options.tables import REFUSED, REFUSED_PER_LUN, STORAGES, TABLES
from apply.options.values import Choice, Comment, Flag, Integer, NameList, Printable, Selector, ValueType, YesNo
from store.errors import UsageError
from store.section_config import MAX_VALUE_BYTES

STORAGE_TYPES: tuple[str, ...] = tuple(sorted(scope.value for scope in STORAGES))
"""The storage types that this version supports."""


def canonical_name(name: str) -> str:
    """Return the kebab-case name under which an option is stored. Users may write `_` for `-`."""
    return name.replace("_", "-")


def storage_scope(kind: str) -> Scope | None:
    """Return the scope of a storage type, or None if this version does not support the type."""
    return Scope(kind) if kind in STORAGE_TYPES else None


@lru_cache(maxsize=256)
def nearest(name: str, scope: Scope) -> str | None:
    """Return the option of `scope` that is most similar to the misspelled `name`, if any."""
    matches = difflib.get_close_matches(canonical_name(name).lower(), TABLES[scope], n=1, cutoff=0.7)
    return matches[0] if matches else None


def find(scope: Scope, name: str) -> Option:
    """Return the option `name`, spelled with `-` or `_`. Raise UsageError with a hint if it is unknown or refused in `scope`."""
    canonical = canonical_name(name)
    option = TABLES[scope].get(canonical)
    if option is not None:
        return option
    refusal = _refused(scope).get(canonical)
    if refusal is not None:
        raise UsageError(f"{canonical} is not set here: {refusal.why}", code=refusal.code, hint=refusal.hint)
    similar = nearest(name, scope)
    available = f"there are {', '.join(TABLES[scope])}" if len(TABLES[scope]) < 12 else "docs/options.md lists them"
    hint = f"did you mean {similar}?" if similar else available
    raise UsageError(f"there is no option {shown(name)} here", code="unknown-option", hint=hint)


def check(scope: Scope, name: str, value: str) -> str:
    """Return the canonical form of an option's value. Raise UsageError if the option is unknown or refused, or the value is invalid."""
    option = find(scope, name)
    try:
        return option.type.parse(value)
    except ValueError as error:
        message = f"{option.name} {cannot_be(value, option.type.text, error)}"
        raise UsageError(message, code="bad-value", hint=option.note) from None


def tool_value(option: Option, value: str) -> str:
    """Convert a canonical value to its multipath.conf spelling in the newest release of multipath-tools."""
    return value + option.suffix


def supported(option: Option, value: str, version: Version | None) -> str | None:
    """Return how multipath-tools `version` spells a result of `conf_value`, or None if it lacks the option or the value.

    Without a version, the newest release is assumed.
    """
    if version is None:
        return value
    if version < option.since or version < option.values_since.get(value, (0, 0, 0)):
        return None
    if option.before is not None and version < option.before[0]:
        return option.before[1].get(value, value)
    return value


@dataclass(frozen=True)
class Description:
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


_HOLDS: Mapping[Scope, Mapping[str, str]] = {
    Scope.DEFAULTS: {
        name: "an array's own value goes before" if reach_of(option.keyword) is Reach.ARRAYS else "holds for all remote ports of a host"
        for name, option in TABLES[Scope.DEFAULTS].items()
        if reach_of(option.keyword) in (Reach.ARRAYS, Reach.PORTS)
    },
    Scope.WWID: dict.fromkeys(("prio", "path-grouping-policy"), "an array with ALUA says it by itself, and then this has no effect"),
}
"""Notes for the options whose value does not apply exactly to the LUNs of their section."""


def describe() -> tuple[Description, ...]:
    """Describe all options by scope and group, followed by the refused options of `defaults` and `wwid` sections by name."""
    rows = []
    for scope, table in TABLES.items():
        for option in table.values():
            since = ".".join(map(str, option.since)) if option.since > (0, 0, 0) else ""
            notes = [option.note] + [f"{word} since {'.'.join(map(str, v))}" for word, v in option.values_since.items()]
            notes += [_HOLDS[scope][option.name]] if option.name in _HOLDS.get(scope, {}) else []
            columns = (option.type.text, option.default, since, "; ".join(notes))
            rows.append(Description(scope.value, option.group, option.name, *columns, option.rendered, option.required))
        for name, refusal in sorted(_refused(scope).items()):
            why = "; ".join(filter(None, [refusal.why, refusal.hint]))
            rows.append(Description(scope.value, None, name, "", "", "", "", False, False, why))
    return tuple(rows)


def _refused(scope: Scope) -> dict[str, Refusal]:
    match scope:
        case Scope.DEFAULTS:
            return dict(REFUSED)
        case Scope.WWID:
            return {**REFUSED, **REFUSED_PER_LUN}
        case _:
            return {}


class Control(StrEnum):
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
class Form:
    """A description of the input field for an option. It only assists input: the value types do the validation."""

    control: Control
    words: tuple[str, ...] = ()
    low: int | None = None
    high: int | None = None
    unit: str = ""
    longest: int = 0


def form_of(kind: ValueType) -> Form:
    """Return the input field for a value type. Every word and number that the field offers is valid for the type."""
    match kind:
        case YesNo():
            return Form(Control.CHOICE, ("yes", "no"))
        case Flag():
            return Form(Control.CHOICE, ("1", "0"))
        case Choice(words=words) | Selector(words=words):
            return Form(Control.CHOICE, words)
        case Integer(low=low, high=high, words=words, unit=unit):
            return Form(Control.NUMBER, words, low, high, unit)
        case NameList() | PortalList():
            return Form(Control.LIST)
        case Comment():
            return Form(Control.LINES, longest=MAX_VALUE_BYTES)
        case Printable(longest=longest):
            return Form(Control.TEXT, longest=longest)
        case _:
            return Form(Control.TEXT)
