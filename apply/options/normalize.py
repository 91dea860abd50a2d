"""Normalization of the option names and values that users type, shared by all commands, files and requests.

Only normalized options are stored. All nodes must interpret stored options identically, so `lookup.check_option` stays strict.
Alternative spellings are accepted here instead, and converted to the canonical spelling.
"""

from collections.abc import Iterator, Mapping

from apply.options.lookup import canonical_name, check, find
from apply.options.option import Scope
from apply.options.tables import REFUSED, TABLES
from apply.options.values import Choice, Selector, ValueType
from store.errors import UsageError

OLD_NAMES: Mapping[str, str] = {
    "checker": "path-checker",
    **{
        f"default-{name}": name
        for name in ("path-grouping-policy", "uid-attribute", "getuid-callout", "prio-callout", "features", "path-checker", "no-path-retry")
    },
    "default-selector": "path-selector",
}
"""Names that options had in older releases of multipath-tools (the keyword tables of 0.4.5 to 0.9.4)."""

_KNOWN = frozenset(name for table in TABLES.values() for name in table) | REFUSED.keys()


def option_name(text: str) -> str:
    """Return the stored name of an option that is written in any case, with `_` or `-`, or with an old name.

    An unknown name keeps its case.
    """
    name = canonical_name(text.strip().rstrip(":="))
    current_name = OLD_NAMES.get(name.lower(), name.lower())
    return current_name if current_name in _KNOWN else canonical_name(text)


def option_value(scope: Scope, name: str, text: str) -> str:
    """Return the canonical value of an option. Raise UsageError as `check_option` does.

    If the text is not valid as written, it is tried without a leading `=` and surrounding quotes, and then with the case and
    separators that the option itself uses.
    """
    value_type = find(scope, name).type
    for candidate in _meant(value_type, text):
        try:
            return value_type.parse(candidate)
        except ValueError:
            continue
    return check(scope, name, text)


def _meant(kind: ValueType, text: str) -> Iterator[str]:
    """Yield the possible interpretations of `text`, the most literal first."""
    yield text
    bare = text.strip().removeprefix("= ").strip()
    if len(bare) > 1 and bare[0] == bare[-1] and bare[0] in "\"'":
        bare = bare[1:-1].strip()
    yield bare
    if isinstance(kind, Choice | Selector):
        words = {_folded(word): word for word in (*kind.words, *(kind.aliases if isinstance(kind, Choice) else ()))}
        first, *rest = bare.split() or [""]
        yield " ".join([words.get(_folded(first), first), *rest])


def _folded(word: str) -> str:
    return word.lower().replace("_", "-")


def option_texts(values: Mapping[str, str | int | bool]) -> dict[str, str]:
    """Convert JSON values to text, keyed by normalized option name. Raise UsageError if an option is given in two spellings."""
    texts: dict[str, str] = {}
    for name, value in values.items():
        canonical = option_name(name)
        if canonical in texts:
            raise UsageError(f"{canonical} is given twice, in two spellings", code="duplicate-option")
        texts[canonical] = ("yes" if value else "no") if isinstance(value, bool) else str(value)
    return texts
