"""Looking up, checking and describing options; the tables themselves are in `apply.options.tables`."""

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
"""The storage types that this version knows."""


def canonical_name(name: str) -> str:
    """The kebab-case form under which an option is kept; people may write `_` for `-`."""
    return name.replace("_", "-")


def storage_scope(kind: str) -> Scope | None:
    """The scope of a storage type, None if this version does not know the type."""
    return Scope(kind) if kind in STORAGE_TYPES else None


@lru_cache(maxsize=256)
def nearest(name: str, scope: Scope) -> str | None:
    """The option of `scope` that `name` was probably meant to be."""
    found = difflib.get_close_matches(canonical_name(name).lower(), TABLES[scope], n=1, cutoff=0.7)
    return found[0] if found else None


def find(scope: Scope, name: str) -> Option:
    """The option `name` (either spelling); raises UsageError that says why there is none and what to use."""
    canonical = canonical_name(name)
    option = TABLES[scope].get(canonical)
    if option is not None:
        return option
    refusal = _refused(scope).get(canonical)
    if refusal is not None:
        raise UsageError(f"{canonical} is not set here: {refusal.why}", code=refusal.code, hint=refusal.hint)
    similar = nearest(name, scope)
    known = f"there are {', '.join(TABLES[scope])}" if len(TABLES[scope]) < 12 else "docs/options.md lists them"
    hint = f"did you mean {similar}?" if similar else known
    raise UsageError(f"there is no option {shown(name)} here", code="unknown-option", hint=hint)


def check(scope: Scope, name: str, value: str) -> str:
    """The canonical value of an option; raises UsageError for an option that is not taken and for a bad value."""
    option = find(scope, name)
    try:
        return option.type.parse(value)
    except ValueError as error:
        message = f"{option.name} {cannot_be(value, option.type.text, error)}"
        raise UsageError(message, code="bad-value", hint=option.note) from None


def tool_value(option: Option, value: str) -> str:
    """What multipath.conf of the newest release takes for a canonical value."""
    return value + option.suffix


def supported(option: Option, value: str, version: Version | None) -> str | None:
    """The spelling that multipath-tools `version` takes for a tool value; None if it knows no such option or value.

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
    """One option for manuals and help texts; `since` is a release or empty, `refused` says why an option is not taken.

    `group` is what it is about, None for one that is refused.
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
"""What there is to know of how far an option holds."""


def describe() -> tuple[Description, ...]:
    """Every option by scope and group, and by name the refused ones of `defaults` and `wwid` sections."""
    rows = []
    for scope, table in TABLES.items():
        for option in table.values():
            since = ".".join(map(str, option.since)) if option.since > (0, 0, 0) else ""
            notes = [option.note] + [f"{word} since {'.'.join(map(str, v))}" for word, v in option.values_since.items()]
            notes += [_HOLDS[scope][option.name]] if option.name in _HOLDS.get(scope, {}) else []
            said = (option.type.text, option.default, since, "; ".join(notes))
            rows.append(Description(scope.value, option.group, option.name, *said, option.rendered, option.required))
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
    """How a value is best asked for."""

    CHOICE = "choice"
    """One of `words`."""
    NUMBER = "number"
    """A whole number from `low` to `high` in `unit`, or one of `words`."""
    LIST = "list"
    """Names separated by commas."""
    LINES = "lines"
    """Text that may have several lines, of at most `longest` bytes."""
    TEXT = "text"
    """Text of one line; `longest` characters, 0 if that alone does not bound it."""


@dataclass(frozen=True)
class Form:
    """How to ask for the values of an option. The types themselves judge what is written: this only helps to write it."""

    control: Control
    words: tuple[str, ...] = ()
    low: int | None = None
    high: int | None = None
    unit: str = ""
    longest: int = 0


def form_of(kind: ValueType) -> Form:
    """The form of a value type. Every word and every number of it is a value that the type takes."""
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
