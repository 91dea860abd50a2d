"""Options as people write them: one reading of names and values for every command, file and request.

Stored is only what comes out of here. What nodes make of stored options they must all decide alike, so `lookup.check` stays as strict as it
is, and a word that is understood here is written in its one canonical spelling.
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
    """The name under which an option is kept, in any case, with `_` or `-`, or by an old name; unknown ones keep their letters."""
    name = canonical_name(text.strip().rstrip(":="))
    known = OLD_NAMES.get(name.lower(), name.lower())
    return known if known in _KNOWN else canonical_name(text)


def option_value(scope: Scope, name: str, text: str) -> str:
    """The canonical value of an option; raises UsageError as `check` does.

    What is no value to the letter is looked at without a `=` before it, without quotes around it, and in the spelling of the option's own.
    """
    kind = find(scope, name).type
    for candidate in _meant(kind, text):
        try:
            return kind.parse(candidate)
        except ValueError:
            continue
    return check(scope, name, text)


def _meant(kind: ValueType, text: str) -> Iterator[str]:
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
    """Values of JSON as text, by the names of their options. Raises UsageError if one is there in two spellings."""
    texts: dict[str, str] = {}
    for name, value in values.items():
        canonical = option_name(name)
        if canonical in texts:
            raise UsageError(f"{canonical} is given twice, in two spellings", code="duplicate-option")
        texts[canonical] = ("yes" if value else "no") if isinstance(value, bool) else str(value)
    return texts
